//! Checks the description of the file against its reader.

mod reference;

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;
use crate::config::Setup;

/// The words to choose from.
fn choices(shape: &Shape) -> Vec<&'static str> {
    match shape {
        // A single word needs no explanation of its own.
        Shape::OneOf([_])
        | Shape::Number(..)
        | Shape::Flag
        | Shape::Text(_)
        | Shape::Secret
        | Shape::Password
        | Shape::Section(_)
        | Shape::List(_)
        | Shape::Filled(_)
        | Shape::Named(_)
        | Shape::Map(..)
        | Shape::NotBuilt(_) => Vec::new(),
        Shape::OneOf(words) | Shape::Statuses(words) => words.to_vec(),
        Shape::AnyOf(shapes) => {
            let words = shapes.iter().filter_map(|shape| {
                if let Shape::OneOf(words) = shape { Some(*words) } else { None }
            });
            words.flatten().copied().collect()
        }
    }
}

fn each_field(fields: &'static [Field], look: &mut impl FnMut(&'static Field)) {
    for field in fields {
        look(field);
        each_below(&field.shape, look);
    }
}

fn each_below(shape: &'static Shape, look: &mut impl FnMut(&'static Field)) {
    match shape {
        Shape::Section(fields) | Shape::Named(fields) => each_field(fields, look),
        Shape::List(item) | Shape::Filled(item) => each_below(item, look),
        Shape::AnyOf(shapes) => shapes.iter().for_each(|shape| each_below(shape, look)),
        Shape::Number(..)
        | Shape::Flag
        | Shape::Text(_)
        | Shape::Secret
        | Shape::Password
        | Shape::OneOf(_)
        | Shape::Statuses(_)
        | Shape::Map(..)
        | Shape::NotBuilt(_) => {}
    }
}

#[test]
fn each_word_that_can_be_chosen_is_described() {
    each_field(FILE, &mut |field| {
        for word in choices(&field.shape) {
            let (key, about) = (field.key, field.about);
            assert!(about.contains(&format!("`{word}`")), "{key}: `{word}` is not in: {about}");
        }
    });
}

/// Calls `look` with each word that can be chosen, and the place of its value as a JSON pointer.
fn each_word(fields: &[Field], above: &str, look: &mut impl FnMut(&str, &'static str)) {
    for field in fields {
        let place = format!("{above}/{}", field.key);
        match &field.shape {
            Shape::Section(fields) => each_word(fields, &place, look),
            Shape::Named(fields) => each_word(fields, &format!("{place}/payments"), look),
            Shape::List(Shape::Section(fields)) | Shape::Filled(Shape::Section(fields)) => {
                each_word(fields, &format!("{place}/0"), look);
            }
            Shape::Statuses(words) => {
                for word in *words {
                    look(&format!("{place}/404"), word);
                }
            }
            Shape::Number(..)
            | Shape::Flag
            | Shape::Text(_)
            | Shape::Secret
            | Shape::Password
            | Shape::OneOf(_)
            | Shape::List(_)
            | Shape::Filled(_)
            | Shape::Map(..)
            | Shape::AnyOf(_)
            | Shape::NotBuilt(_) => {
                for word in choices(&field.shape) {
                    look(&place, word);
                }
            }
        }
    }
}

/// Puts `word` at `place`, and adds the sections around it.
fn set(file: &mut Value, place: &str, word: &str) {
    let value = place.split('/').skip(1).fold(file, |value, key| match key.parse::<usize>() {
        Ok(index) if value.is_array() => &mut value[index],
        Ok(_) | Err(_) => &mut value[key],
    });
    *value = word.into();
}

#[test]
fn each_word_that_can_be_chosen_is_read_as_itself_or_refused_with_a_reason() {
    let file = json!({
        "listen": { "address": "127.0.0.1:8080" },
        "admin": { "address": "127.0.0.1:9090" },
        "ledger": {
            "kind": "embedded",
            "embedded": { "path": "ledger.redb" },
            "zookeeper": { "servers": ["zk1:2181"] },
        },
        "upstreams": { "payments": { "endpoints": ["http://10.0.0.7"] } },
        "routes": [{
            "name": "charges",
            "match": { "path_prefix": "/v1/charges" },
            "upstream": "payments",
            "idempotency": { "scope": ["X-Api-Key"] },
        }],
    });
    let mut read = Vec::new();
    each_word(FILE, "", &mut |place, word| {
        let mut file = file.clone();
        set(&mut file, place, word);
        match Setup::parse("x.yaml", file.to_string().as_bytes(), &BTreeMap::new()) {
            Ok(loaded) => {
                let shown = loaded.effective();
                let value = shown.pointer(place).unwrap();
                assert!(value == word || value.get(word).is_some(), "{place}: {word} is {value}");
                read.push(word);
            }
            Err(errors) => assert!(!errors.is_empty(), "{place}: {word} is refused silently"),
        }
    });
    assert!(read.len() > 30 && read.contains(&"zookeeper"), "{read:?}");
}
