//! Writes the configuration as JSON, with all defaults and without secrets.
//!
//! Each setting follows from its row in the table of fields.

mod resolved;

use oncegate_core::{
    domain::Secret,
    settings::{
        Measure, Shape, secrets,
        tree::{Entry, Kind, Node},
    },
};
use serde_json::Value;

use super::{fields, model::Config};

/// The settings of a checked file.
#[derive(Clone, Debug)]
pub(super) struct Shown {
    /// As a text, which takes far less memory than a [`Value`]. It still has what `hidden` points to.
    written: Secret,
    /// The JSON pointers of the values that may hold a secret, whatever their type.
    hidden: Vec<String>,
}

/// Replaces each secret.
const HIDDEN: &str = "<hidden>";

// === impl Shown ===

impl Shown {
    pub(super) fn new(tree: &Node) -> Self {
        let written = json(tree, &Shape::Section(fields::FILE)).to_string();
        Self { written: Secret::new(written.as_bytes()), hidden: hidden(tree, "") }
    }

    /// For operators. Read as a file, it gives the same configuration, apart from the secrets. But its
    /// limits are then written, so they lend nothing.
    pub(super) fn masked(&self, config: &Config) -> Value {
        let mut shown = self.comparable(config);
        for pointer in &self.hidden {
            // The only item of a list can be shown without the list.
            let places = [pointer.as_str(), pointer.trim_suffix("/0")];
            let place = places.into_iter().find(|place| shown.pointer(place).is_some());
            if let Some(value) = place.and_then(|place| shown.pointer_mut(place)) {
                *value = HIDDEN.into();
            }
        }
        shown
    }

    /// Masks only the settings that are always secrets, so never show it.
    pub(super) fn comparable(&self, config: &Config) -> Value {
        let mut shown = serde_json::from_slice(self.written.expose()).expect("`new` writes JSON");
        resolved::write(config, &mut shown);
        remove_nulls(&mut shown);
        shown
    }
}

/// Masks each value that is a secret by its shape. Null if `node` has another shape.
fn json(node: &Node, shape: &Shape) -> Value {
    let members = |entries: &[Entry], shape: &Shape| -> Value {
        entries.iter().map(|entry| (&entry.key, json(&entry.value, shape))).collect()
    };
    match (&node.kind, shape) {
        // One text is shown in the same way with and without brackets.
        (Kind::Sequence(items), Shape::AnyOf([one @ Shape::Text(_), _])) if items.len() == 1 => {
            json(&items[0], one)
        }
        (_, Shape::AnyOf(shapes)) => {
            let mut values = shapes.iter().map(|shape| json(node, shape));
            values.find(|value| !value.is_null()).into()
        }
        (Kind::Scalar(_), Shape::Secret | Shape::Password) => HIDDEN.into(),
        (Kind::Scalar(it), Shape::Text(_)) => it.value.as_str().into(),
        (Kind::Scalar(it), Shape::OneOf(words)) => {
            words.iter().copied().find(|word| *word == it.value).into()
        }
        (Kind::Scalar(it), Shape::Flag) => it.value.parse::<bool>().ok().into(),
        (Kind::Scalar(it), Shape::Number(measure, bounds)) => match measure.read(&it.value, bounds)
        {
            Ok(count) if *measure == Measure::Count => count.into(),
            amount => amount.ok().map(|amount| measure.show(amount)).into(),
        },
        (Kind::Sequence(items), Shape::List(shape) | Shape::Filled(shape)) => {
            items.iter().map(|item| json(item, shape)).collect()
        }
        (Kind::Mapping(entries), Shape::Section(fields)) => {
            let set = fields.iter().filter_map(|field| {
                let entry = entries.iter().find(|entry| entry.key == field.key)?;
                Some((field.key, json(&entry.value, &field.shape)))
            });
            set.collect()
        }
        (Kind::Mapping(entries), Shape::Named(fields)) => members(entries, &Shape::Section(fields)),
        (Kind::Mapping(entries), Shape::Statuses(words)) => members(entries, &Shape::OneOf(words)),
        (Kind::Mapping(entries), Shape::Map(_, shape)) => members(entries, shape),
        _ => Value::Null,
    }
}

fn hidden(node: &Node, pointer: &str) -> Vec<String> {
    let below = |node, key: &str| {
        hidden(node, &format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1")))
    };
    match &node.kind {
        Kind::Scalar(it) if secrets::is_hidden(&it.written, &it.value) => vec![pointer.to_owned()],
        Kind::Scalar(_) | Kind::Invalid => Vec::new(),
        Kind::Sequence(items) => {
            items.iter().enumerate().flat_map(|(at, item)| below(item, &at.to_string())).collect()
        }
        Kind::Mapping(entries) => entries.iter().flat_map(|it| below(&it.value, &it.key)).collect(),
    }
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
