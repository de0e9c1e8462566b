//! A header line is a key exactly if RFC 9651 or the raw form says so, and it is that key.

#![no_main]

use http::{HeaderMap, HeaderName, HeaderValue};
use libfuzzer_sys::fuzz_target;
use oncegate_core::domain::{AcceptedKeys, IdempotencyKey, KeyFormat};

const NAME: HeaderName = HeaderName::from_static("idempotency-key");
const MAX_LENGTH: usize = 40;

/// The key that a line stands for.
fn expected(line: &str) -> Option<String> {
    let line = line.trim_matches([' ', '\t']);
    let key = match line.strip_prefix('"') {
        Some(quoted) => unquoted(quoted)?,
        None if line.contains(['"', ',', ';']) => return None,
        None => line.to_owned(),
    };
    let is_printable = line.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    (is_printable && (1..=MAX_LENGTH).contains(&key.len())).then_some(key)
}

/// RFC 9651 section 4.2.5, from behind the opening quote.
fn unquoted(quoted: &str) -> Option<String> {
    let (mut key, mut characters) = (String::new(), quoted.chars());
    loop {
        match characters.next()? {
            '"' => return characters.next().is_none().then_some(key),
            '\\' => key.push(characters.next().filter(|next| matches!(next, '"' | '\\'))?),
            other => key.push(other),
        }
    }
}

/// As RFC 9562 writes it.
fn is_uuid(key: &str) -> bool {
    key.len() == 36
        && key.char_indices().all(|(at, character)| match at {
            8 | 13 | 18 | 23 => character == '-',
            _ => character.is_ascii_hexdigit(),
        })
}

fuzz_target!(|line: &[u8]| {
    // Another value doesn't get past the HTTP parser.
    let Ok(value) = HeaderValue::from_bytes(line) else { return };
    let headers = HeaderMap::from_iter([(NAME, value)]);
    let read = |format| {
        let rules = AcceptedKeys { max_length: MAX_LENGTH, format };
        let key = IdempotencyKey::read(&headers, &NAME, rules).ok()?.expect("there is a line");
        Some(key.as_str().to_owned())
    };

    let key = str::from_utf8(line).ok().and_then(expected);

    assert_eq!(read(KeyFormat::Any), key);
    assert_eq!(read(KeyFormat::Uuid), key.filter(|key| is_uuid(key)));
});
