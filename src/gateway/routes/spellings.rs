//! Finds the protected routes for whose paths a lenient server could take a request.

use std::mem;

use oncegate_tower::routing::pattern::{PathPattern, PathTree, Segment};

use crate::gateway::lenient::{INDEX, LenientPath, LenientSegment};

/// The paths of protected routes, as lenient servers read them.
#[derive(Debug, Default)]
pub(super) struct Spellings {
    tree: PathTree<Spelling>,
    /// No fixed segment has more bytes. Without it, a name full of dots takes quadratic time.
    longest: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Spelling {
    pub(super) route: usize,
    /// The route's path has a file extension, and this is the path without it.
    pub(super) is_stem: bool,
    /// That extension names a format, so servers take any other for the same path.
    has_format: bool,
    /// The request has such another extension, or lacks the route's `index.php`.
    pub(super) is_other_format: bool,
}

/// Extensions that choose a format. Others can be a part of the name, as in `/chat.delete`.
const FORMATS: [&str; 9] = ["json", "xml", "csv", "html", "js", "txt", "yaml", "yml", "pdf"];

// === impl Spellings ===

impl Spellings {
    pub(super) fn insert(&mut self, pattern: &PathPattern, route: usize) {
        let mut segments = Vec::new();
        for segment in pattern.segments().iter().skip(1) {
            let (Segment::Fixed(text) | Segment::Placeholder(text)) = segment;
            for (at, LenientSegment { name, .. }) in LenientPath::read(text).segments().enumerate()
            {
                self.longest = self.longest.max(name.len());
                match segment {
                    Segment::Placeholder(_) if at == 0 => {
                        segments.push(Segment::Placeholder(name.into()));
                    }
                    Segment::Placeholder(_) | Segment::Fixed(_) => {
                        segments.extend((!name.is_empty()).then(|| Segment::Fixed(name.into())));
                    }
                }
            }
        }
        let own = Spelling { route, is_stem: false, has_format: false, is_other_format: false };
        let is_index = |it: &Segment| matches!(it, Segment::Fixed(name) if **name == *INDEX);
        // Without the script, these patterns would cover all other scripts of its folder.
        let is_needed = |at: &usize| match &segments[at + 1..] {
            [] => pattern.is_prefix(),
            [Segment::Placeholder(_)] => true,
            _ => false,
        };
        if let Some(at) = segments.iter().position(is_index).filter(|at| !is_needed(at)) {
            let short = [&segments[..at], &segments[at + 1..]].concat();
            self.add(short, pattern.is_prefix(), Spelling { is_other_format: true, ..own });
        }
        self.add(segments, pattern.is_prefix(), own);
    }

    fn add(&mut self, segments: Vec<Segment>, is_prefix: bool, own: Spelling) {
        if let Some((last, before)) = segments.split_last() {
            let (Segment::Fixed(text) | Segment::Placeholder(text)) = last;
            for stem in stems(text) {
                let last = match last {
                    Segment::Fixed(_) if stem.is_empty() => continue,
                    Segment::Fixed(_) => Segment::Fixed(stem.into()),
                    Segment::Placeholder(_) => Segment::Placeholder(stem.into()),
                };
                let has_format = FORMATS.contains(&&text[stem.len() + 1..]);
                let stem = PathPattern::of_segments([before, &[last]].concat(), false);
                self.tree.insert(&stem, Spelling { is_stem: true, has_format, ..own });
            }
        }
        let pattern = PathPattern::of_segments(segments, is_prefix);
        self.tree.insert(&pattern, own);
    }

    /// Visits what a server could take `path` for. Follows all readings at once, so a path that has
    /// many costs no more.
    pub(super) fn matching(&self, path: &LenientPath, visit: &mut impl FnMut(Spelling)) {
        self.matching_without(path, LenientSegment::is_script, visit);
    }

    /// The same for servers that leave out only these segments, besides empty ones.
    pub(super) fn matching_without<'a>(
        &self,
        path: &'a LenientPath,
        is_left_out: impl Fn(LenientSegment<'a>) -> bool,
        visit: &mut impl FnMut(Spelling),
    ) {
        // A value can consist of what only other servers ignore, or take for a separator.
        let min_bytes = usize::from(!path.has_lost_characters);
        let (mut nodes, mut next) = (vec![PathTree::<Spelling>::ROOT], Vec::new());
        for segment in path.segments() {
            for &at in &nodes {
                let node = self.tree.node(at);
                node.prefixes.iter().copied().for_each(&mut *visit);
                next.extend(node.fixed(segment.name));
                next.extend((segment.can_be_skipped || is_left_out(segment)).then_some(at));
                if segment.can_be_last {
                    if segment.can_vanish() {
                        self.ending(at).for_each(&mut *visit);
                    }
                    let stems = stems(segment.name).take_while(|stem| stem.len() <= self.longest);
                    for child in stems.filter_map(|stem| node.fixed(stem)) {
                        let found = self.ending(child).filter(|it| !it.is_stem || it.has_format);
                        for it in found {
                            visit(Spelling {
                                is_other_format: it.is_other_format || it.is_stem,
                                ..it
                            });
                        }
                    }
                }
                if node.has_placeholders() {
                    next.extend(
                        segment.readings().flat_map(|text| node.placeholders(text, min_bytes)),
                    );
                    // The value goes on for a server that sees no separator here.
                    next.extend(segment.can_continue.then_some(at));
                }
            }
            next.sort_unstable();
            next.dedup();
            mem::swap(&mut nodes, &mut next);
            next.clear();
            if segment.can_end_path {
                nodes.iter().flat_map(|&at| self.ending(at)).for_each(&mut *visit);
            }
        }
    }

    fn ending(&self, at: usize) -> impl Iterator<Item = Spelling> {
        let node = self.tree.node(at);
        node.prefixes.iter().chain(&node.templates).copied()
    }
}

/// The name without each of its possible file extensions, the shortest first.
fn stems(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('.').map(|(at, _)| &name[..at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_extension_at_the_end_is_ignored() {
        let is_below = |path: &str, prefix: &str| {
            let (mut spellings, mut is_found) = (Spellings::default(), false);
            spellings.insert(&PathPattern::prefix(prefix), 0);
            spellings.matching(&LenientPath::read(path), &mut |_| is_found = true);
            is_found
        };
        assert!(is_below("/v1/charges.json", "/v1/charges"));
        assert!(is_below("/v1/charges", "/v1/charges.json"));
        assert!(is_below("/v1/charges/1.json", "/v1/charges"));
        assert!(is_below("/v1/charges.xml", "/v1/charges.json"));
        assert!(is_below("/anything", "/"));
        assert!(!is_below("/", "/.well-known"));
        assert!(!is_below("/v1.1/charges", "/v1"));
        assert!(!is_below("/v1/charges-old", "/v1/charges"));
        assert!(!is_below("/chat.delete", "/chat.post"));
        assert!(!is_below("/v1", "/v1/charges"));
    }

    #[test]
    fn a_placeholder_behind_the_index_covers_no_other_script() {
        let is_covered = |path: &str| {
            let (mut spellings, mut is_found) = (Spellings::default(), false);
            spellings.insert(&PathPattern::template("/index.php/{action}").unwrap(), 0);
            spellings.matching(&LenientPath::read(path), &mut |_| is_found = true);
            is_found
        };
        assert!(is_covered("/Index.php/pay"));
        assert!(!is_covered("/upload.php"));
    }
}
