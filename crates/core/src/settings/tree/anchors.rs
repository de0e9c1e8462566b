//! Expands aliases and merge keys, and limits how much they make of a small file.

use std::collections::{HashMap, HashSet};

use super::{Broken, Cause, Entry, Kind, Limits, Node};
use crate::settings::{source::Span, units::Measure};

/// About the memory of a value without its text.
const VALUE_BYTES: usize = 128;

/// The values with an anchor, by the number that the parser gave it.
pub(super) struct Anchors {
    values: HashMap<usize, (Node, Extent)>,
    limits: Limits,
    copied: usize,
}

#[derive(Clone, Copy)]
struct Extent {
    bytes: usize,
    levels_below: usize,
}

// === impl Anchors ===

impl Anchors {
    pub(super) fn new(limits: Limits) -> Self {
        Self { values: HashMap::new(), limits, copied: 0 }
    }

    pub(super) fn define(&mut self, anchor: usize, node: &Node) -> Result<(), Broken> {
        let extent = Extent::of(node);
        self.copied = self.after_copy(extent, node.span)?;
        self.values.insert(anchor, (node.clone(), extent));
        Ok(())
    }

    /// The value of the alias at `span`. Its parts keep the places where they are written.
    pub(super) fn copy(&mut self, anchor: usize, span: Span, depth: usize) -> Result<Node, Broken> {
        // The parser knows an anchor from its start, and this table from its end.
        let Some((node, extent)) = self.values.get(&anchor) else {
            let wrong = "this alias is inside the value that it names".to_owned();
            return Err(Broken {
                cause: Cause::Other,
                span,
                wrong,
                right: "move it out of that value",
            });
        };
        self.limits.allow_depth(depth + extent.levels_below, span)?;
        self.copied = self.after_copy(*extent, span)?;
        Ok(Node { span, kind: node.kind.clone() })
    }

    fn after_copy(&self, extent: Extent, span: Span) -> Result<usize, Broken> {
        let copied = self.copied.saturating_add(extent.bytes);
        if copied <= self.limits.copied {
            return Ok(copied);
        }
        let limit = Measure::Size.show(self.limits.copied as u64);
        Err(Broken {
            cause: Cause::Other,
            span,
            wrong: format!("anchors and aliases expand to more than {limit} here"),
            right: "repeat smaller values, and write fewer aliases inside values with an anchor",
        })
    }
}

// === impl Extent ===

impl Extent {
    fn of(node: &Node) -> Self {
        let mut extent = Self { bytes: VALUE_BYTES, levels_below: 0 };
        match &node.kind {
            Kind::Scalar(scalar) => extent.bytes += scalar.written.len(),
            Kind::Sequence(items) => items.iter().for_each(|item| extent.include("", item)),
            Kind::Mapping(all) => all.iter().for_each(|it| extent.include(&it.key, &it.value)),
            Kind::Invalid => {}
        }
        extent
    }

    fn include(&mut self, key: &str, child: &Node) {
        let child = Self::of(child);
        self.bytes += key.len() + child.bytes;
        self.levels_below = self.levels_below.max(child.levels_below + 1);
    }
}

/// Inserts at `at` the entries that `value` of a `<<` offers. Own keys win, then earlier sections.
pub(super) fn merge(entries: &mut Vec<Entry>, at: usize, value: Node) -> Result<(), Broken> {
    let sections = if let Kind::Sequence(items) = value.kind { items } else { vec![value] };
    let mut taken: HashSet<String> = entries.iter().map(|entry| entry.key.clone()).collect();
    let later = entries.split_off(at);
    for Node { span, kind } in sections {
        let Kind::Mapping(mut offered) = kind else {
            let wrong = "`<<` merges only sections".to_owned();
            return Err(Broken {
                cause: Cause::Other,
                span,
                wrong,
                right: "name a section, like `<<: *defaults`",
            });
        };
        // A key that one section has twice stays twice, so that the check reports it.
        offered.retain(|entry| !taken.contains(&entry.key));
        taken.extend(offered.iter().map(|entry| entry.key.clone()));
        entries.extend(offered);
    }
    entries.extend(later);
    Ok(())
}
