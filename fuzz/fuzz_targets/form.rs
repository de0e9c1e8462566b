//! If two forms are the same request, PHP reads the same variables from both.
//!
//! PHP makes more of the names of fields than other frameworks do: it builds arrays, and takes some
//! different names for one.

#![no_main]

use std::{borrow::Cow, collections::BTreeMap};

use libfuzzer_sys::fuzz_target;
use oncegate_core::domain::BodyMode;
use oncegate_fuzz::{is_same, with_insertion};
use percent_encoding::percent_decode;

const FORM: &str = "application/x-www-form-urlencoded";

#[derive(Debug, PartialEq)]
enum Variable {
    Text(Vec<u8>),
    Array(Array),
}

/// Without the order of its elements, which no upstream should depend on.
type Array = BTreeMap<Vec<u8>, Variable>;

fn variables(form: &[u8]) -> Array {
    let mut variables = Array::new();
    for pair in form.split(|&byte| byte == b'&') {
        let mut halves = pair.splitn(2, |&byte| byte == b'=').map(decoded);
        let (name, value) = (halves.next().unwrap_or_default(), halves.next().unwrap_or_default());
        register(&mut variables, &name, value);
    }
    variables
}

fn decoded(text: &[u8]) -> Vec<u8> {
    let spaced: Vec<u8> = text.iter().map(|&byte| if byte == b'+' { b' ' } else { byte }).collect();
    percent_decode(&spaced).collect()
}

/// As `php_register_variable_ex` does.
fn register(variables: &mut Array, name: &[u8], value: Vec<u8>) {
    let name = name.split(|&byte| byte == 0).next().unwrap_or_default();
    let name = &name[name.iter().take_while(|&&byte| byte == b' ').count()..];
    let bracket = name.iter().position(|&byte| byte == b'[').unwrap_or(name.len());
    let (base, mut rest) = name.split_at(bracket);
    if base.is_empty() {
        return;
    }
    let mut key: Cow<'_, [u8]> = base.iter().map(|&byte| plain(byte)).collect();
    let mut array = variables;
    while let Some(inner) = rest.strip_prefix(b"[") {
        let Some(end) = inner.iter().position(|&byte| byte == b']') else {
            // The bracket is no bracket but a part of the name.
            if std::ptr::eq(rest, &name[bracket..]) {
                key.to_mut().extend(rest.iter().map(|&byte| plain(byte)));
            }
            break;
        };
        let next = array.entry(key.into_owned()).or_insert_with(|| Variable::Array(Array::new()));
        if let Variable::Text(_) = next {
            *next = Variable::Array(Array::new());
        }
        let Variable::Array(inside) = next else { unreachable!("it has just been made one") };
        array = inside;
        key = match &inner[..end] {
            [] | [b' ' | b'\t'..=b'\r'] => next_index(array).into(),
            index => index.into(),
        };
        rest = &inner[end + 1..];
    }
    array.insert(key.into_owned(), Variable::Text(value));
}

/// What PHP writes for a byte that a variable's name can't have.
fn plain(byte: u8) -> u8 {
    if matches!(byte, b' ' | b'.' | b'[') { b'_' } else { byte }
}

fn next_index(array: &Array) -> Vec<u8> {
    let indices = array.keys().filter_map(|key| str::from_utf8(key).ok()?.parse::<u64>().ok());
    indices.max().map_or(0, |last| last.wrapping_add(1)).to_string().into_bytes()
}

/// The form with one of its pairs at the start.
fn rearranged(form: &[u8], first: u8) -> Vec<u8> {
    let mut pairs: Vec<&[u8]> = form.split(|&byte| byte == b'&').collect();
    let first = usize::from(first) % pairs.len();
    pairs[..=first].rotate_right(1);
    pairs.join(&b'&')
}

fuzz_target!(|input: &[u8]| {
    let Some((one, longer)) = with_insertion(input) else { return };
    for other in [rearranged(one, input[0]), longer] {
        if is_same(BodyMode::Form, FORM, one, &other) {
            assert_eq!(variables(one), variables(&other), "{}", other.escape_ascii());
        }
    }
});
