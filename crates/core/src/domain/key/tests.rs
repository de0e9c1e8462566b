//! Which headers are valid keys.

use std::assert_matches;

use http::{HeaderMap, HeaderName, HeaderValue};
use proptest::prelude::*;

use super::{AcceptedKeys, IdempotencyKey, KeyError, KeyFormat};

const NAME: HeaderName = HeaderName::from_static("idempotency-key");
const RULES: AcceptedKeys = AcceptedKeys { max_length: 255, format: KeyFormat::Any };

fn read_by(rules: AcceptedKeys, lines: &[&[u8]]) -> Result<Option<String>, KeyError> {
    let mut headers = HeaderMap::new();
    for line in lines {
        // HTTP parsers refuse other values.
        headers.append(NAME, HeaderValue::from_bytes(line).unwrap());
    }
    let key = IdempotencyKey::read(&headers, &NAME, rules)?;
    Ok(key.map(|key| key.as_str().to_owned()))
}

fn read(line: &str) -> Result<String, KeyError> {
    read_by(RULES, &[line.as_bytes()]).map(Option::unwrap)
}

#[test]
fn without_a_header_there_is_no_key() {
    assert_eq!(read_by(RULES, &[]), Ok(None));
}

#[test]
fn the_quoted_and_the_raw_form_are_the_same_key() {
    assert_eq!(read("abc-1"), Ok("abc-1".to_owned()));
    assert_eq!(read("\"abc-1\""), Ok("abc-1".to_owned()));
}

#[test]
fn the_keys_that_sdks_make_are_accepted() {
    for key in [
        // Of Mollie, Stripe and Stainless.
        "Wyd/+Wbi5XYtzT2POqIFfwsj",
        "stripe-node-retry-8e03978e-40d5-43e8-bc93-6894a57f9324",
        "stainless-node-retry-8e03978e-40d5-43e8-bc93-6894a57f9324",
    ] {
        assert_eq!(read(key), Ok(key.to_owned()));
    }
}

#[test]
fn a_key_from_elsewhere_has_the_same_limits() {
    let read = |text: &str, rules| IdempotencyKey::from_content(text, rules).map(drop);
    assert_eq!(read("", RULES), Err(KeyError::Empty));
    assert_eq!(read("a\tb", RULES), Err(KeyError::Control { at: 1 }));
    let max = AcceptedKeys { max_length: 2, ..RULES };
    assert_eq!(read("abc", max), Err(KeyError::TooLong { length: 3, max: 2 }));
    let uuid = AcceptedKeys { format: KeyFormat::Uuid, ..RULES };
    assert_eq!(read("abc", uuid), Err(KeyError::NotUuid));
}

#[test]
fn white_space_around_a_key_does_not_count() {
    assert_eq!(read(" \tabc\t "), Ok("abc".to_owned()));
    assert_eq!(read("  \"abc\" "), Ok("abc".to_owned()));
}

#[test]
fn a_quoted_key_may_hold_what_a_raw_one_may_not() {
    assert_eq!(read(r#""a, b; \"c\" \\""#), Ok(r#"a, b; "c" \"#.to_owned()));
    assert_eq!(read(r#"" a ""#), Ok(" a ".to_owned()));
}

#[test]
fn an_empty_key_is_refused() {
    for line in ["", "  ", "\"\""] {
        assert_eq!(read(line), Err(KeyError::Empty), "{line:?}");
    }
}

#[test]
fn two_lines_are_refused_even_when_they_are_equal() {
    assert_eq!(read_by(RULES, &[b"a", b"a"]), Err(KeyError::Repeated { lines: 2 }));
}

#[test]
fn a_list_is_refused() {
    assert_eq!(read("a,b"), Err(KeyError::List { at: 1 }));
    assert_eq!(read("a, b"), Err(KeyError::List { at: 1 }));
    assert_eq!(read(r#""a", "b""#), Err(KeyError::List { at: 3 }));
    assert_eq!(read(r#""a" ,"b""#), Err(KeyError::List { at: 4 }));
}

#[test]
fn parameters_are_refused() {
    assert_eq!(read("a;q=1"), Err(KeyError::Parameters { at: 1 }));
    assert_eq!(read(r#""a";q="1""#), Err(KeyError::Parameters { at: 3 }));
    assert_eq!(read(r#""a";"#), Err(KeyError::Parameters { at: 3 }));
}

#[test]
fn the_error_of_a_malformed_key_has_its_position() {
    assert_eq!(read("a\"b"), Err(KeyError::Quote { at: 1 }));
    assert_eq!(read("\"ab"), Err(KeyError::Unterminated));
    assert_eq!(read("\"ab\\"), Err(KeyError::Unterminated));
    assert_eq!(read("\"ab\\\""), Err(KeyError::Unterminated));
    assert_eq!(read("\""), Err(KeyError::Unterminated));
    assert_eq!(read("\"a\"b"), Err(KeyError::Malformed { at: 3 }));
    assert_matches!(read(r#""a\n""#), Err(KeyError::Malformed { .. }));
}

#[test]
fn control_and_non_ascii_bytes_are_refused_in_both_forms() {
    assert_eq!(read("a\tb"), Err(KeyError::Control { at: 1 }));
    assert_eq!(read("\"a\tb\""), Err(KeyError::Control { at: 2 }));
    assert_eq!(read("aé"), Err(KeyError::NotAscii { at: 1 }));
    assert_eq!(read_by(RULES, &[b"\"a\xff\""]), Err(KeyError::NotAscii { at: 2 }));
}

#[test]
fn the_length_counts_after_unquoting() {
    let rules = AcceptedKeys { max_length: 3, ..RULES };
    assert_eq!(read_by(rules, &[b"abc"]), Ok(Some("abc".to_owned())));
    assert_eq!(read_by(rules, &[br#""a\\c""#]), Ok(Some("a\\c".to_owned())));
    assert_eq!(read_by(rules, &[b"abcd"]), Err(KeyError::TooLong { length: 4, max: 3 }));
    assert_eq!(read_by(rules, &[b"\"abcd\""]), Err(KeyError::TooLong { length: 4, max: 3 }));
}

#[test]
fn no_configuration_allows_more_than_the_maximum() {
    let rules = AcceptedKeys { max_length: usize::MAX, ..RULES };
    assert!(read_by(rules, &[&[b'a'; 1024]]).is_ok());
    let error = KeyError::TooLong { length: 1025, max: 1024 };
    assert_eq!(read_by(rules, &[&[b'a'; 1025]]), Err(error));
}

#[test]
fn a_route_can_require_uuids_with_hyphens() {
    let rules = AcceptedKeys { format: KeyFormat::Uuid, ..RULES };
    let uuid = b"8e03978e-40d5-43e8-bc93-6894a57f9324";
    assert!(read_by(rules, &[uuid]).is_ok());
    assert!(read_by(rules, &[b"\"8E03978E-40D5-43E8-BC93-6894A57F9324\""]).is_ok());
    for line in ["8e03978e40d543e8bc936894a57f9324", "8e03978e-40d5-43e8-bc93-6894a57f932g", "1"] {
        assert_eq!(read_by(rules, &[line.as_bytes()]), Err(KeyError::NotUuid), "{line}");
    }
}

#[test]
fn inner_spaces_belong_to_the_key() {
    assert_eq!(read(" a  b "), Ok("a  b".to_owned()));
}

#[test]
fn neither_debug_nor_an_error_shows_the_key() {
    let mut headers = HeaderMap::new();
    headers.append(NAME, HeaderValue::from_static("card-4242"));
    let key = IdempotencyKey::read(&headers, &NAME, RULES).unwrap().unwrap();
    assert_eq!(format!("{key:?}"), "IdempotencyKey(<9 bytes>)");
    assert!(!read("card-4242,x").unwrap_err().to_string().contains("4242"));
}

proptest! {
    #[test]
    fn any_line_is_read_without_a_panic(line in prop::collection::vec(any::<u8>(), 0..40)) {
        if let Ok(value) = HeaderValue::from_bytes(&line) {
            let headers = HeaderMap::from_iter([(NAME, value)]);
            drop(IdempotencyKey::read(&headers, &NAME, RULES));
        }
    }

    #[test]
    fn lines_of_the_grammars_own_characters_are_read_without_a_panic(line in r#"["\\,; a=\t]{0,9}"#) {
        drop(read(&line));
    }

    #[test]
    fn every_raw_key_equals_its_quoted_form(key in r"[!#-+\--:<-~]{1,255}") {
        let quoted = format!("\"{}\"", key.replace('\\', "\\\\"));
        prop_assert_eq!(read(&key), Ok(key.clone()));
        prop_assert_eq!(read(&quoted), Ok(key));
    }

    #[test]
    fn a_key_from_elsewhere_equals_the_header_with_it(key in "[ -~]{1,255}") {
        let other = IdempotencyKey::from_content(&key, RULES).unwrap();
        prop_assert_eq!(other.as_str(), &*key);
        prop_assert_eq!(read(&other.to_header()), Ok(key));
    }

    #[test]
    fn a_quoted_key_is_what_was_quoted(key in "[ -~]{1,255}") {
        let quoted = format!("\"{}\"", key.replace('\\', "\\\\").replace('"', "\\\""));
        prop_assert_eq!(read(&quoted), Ok(key));
    }
}

#[test]
fn the_quick_reading_of_a_key_agrees_with_the_full_one() {
    for (first, last) in (0..=u8::MAX).flat_map(|first| (0..=u8::MAX).map(move |it| (first, it))) {
        let value = [first, b'k', last];
        if let Some(key) = super::ordinary(&value) {
            assert_eq!(super::examined(&value), Ok(key.into()));
        }
    }
    assert!(super::ordinary(b"order_7:0b9e6c1e-5f0a-4c3e-9d1f-2a7b8c9d0e1f").is_some());
}
