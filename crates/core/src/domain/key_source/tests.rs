//! Tests of keys in queries and bodies.

use http::{HeaderValue, header::CONTENT_TYPE};
use proptest::{prelude::*, test_runner::RngSeed};
use serde_json::json;

use super::*;

const FORM: &str = "application/x-www-form-urlencoded";
const JSON: &str = "application/json";

type Read = Result<Option<String>, SourceError>;

/// Reads like a route that doesn't require keys.
fn read(from: &[&str], query: &str, content_type: &str, body: &str) -> Read {
    let sources = KeySources::new(from.iter().map(|it| KeyPart::parse(it).unwrap()).collect());
    let headers =
        HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_str(content_type).unwrap())]);
    let request = KeyCarrier {
        path: &PathValues::default(),
        query,
        headers: &headers,
        body: body.as_bytes(),
    };
    Ok(sources.read(request, AcceptedKeys::ANY, false)?.map(|key| key.as_str().to_owned()))
}

/// A query and a form must give the same result.
fn field(name: &str, text: &str) -> Read {
    let in_query = read(&[&format!("query:{name}")], text, "", "");
    assert_eq!(in_query, read(&[&format!("form:{name}")], "", FORM, text), "{text}");
    in_query
}

#[test]
fn an_integer_keeps_all_its_digits_and_other_numbers_are_refused() {
    let id = |json: &str| read(&["/a/1"], "", JSON, &format!("{{ \"a\" : [ 0 ,\n{json} ] }}"));
    for digits in ["0", "-7", "9007199254740993", "1000000000000000000000000"] {
        assert_eq!(id(digits), Ok(Some(digits.to_owned())));
    }
    for other in ["1.0", "1e3", "-0", "true", "[1]", "{}"] {
        assert_eq!(id(other), Err(SourceError::NotScalar), "{other}");
    }
}

#[test]
fn a_field_is_found_beside_others_that_no_server_takes_for_it() {
    for text in ["txn%5Fid=a%20b", "&parent_txn_id=x&txn_id=a+b&txn_id2=y&txn=z&n=1;2&a[txn_id]"] {
        assert_eq!(field("txn_id", text), Ok(Some("a b".to_owned())), "{text}");
    }
    assert_eq!(field("meta[id]", "meta[at]=1&meta%5Bid%5D=a"), Ok(Some("a".to_owned())));
    assert_eq!(field("txn_id", "amount=5"), Ok(None));
}

#[test]
fn a_field_that_servers_read_differently_is_refused() {
    for (text, error) in [
        ("txn_id=a&txn%5fid=a", SourceError::Repeated),
        ("txn_id=a;b", SourceError::Semicolon),
        ("x=1;txn_id=a", SourceError::Semicolon),
        ("txn_id=%zz", SourceError::Escape),
        ("%u0074xn_id=a", SourceError::Escape),
        ("txn_id", KeyError::Empty.into()),
        ("txn_id=%ff", SourceError::NotUtf8),
    ] {
        assert_eq!(field("txn_id", text), Err(error), "{text}");
    }
    for name in ["TXN_ID", "txn.id", "+txn_id", "txn[id", "txn_id[]", "txn_id[0]", "txn_id%00x"] {
        assert_eq!(field("txn_id", &format!("{name}=b")), Err(SourceError::Alike), "{name}");
    }
    assert_eq!(field("meta[id]", "meta[id]=a&meta=b"), Err(SourceError::Alike));
}

#[test]
fn a_form_in_another_type_or_charset_is_refused() {
    let typed = |content_type: &str| read(&["form:id"], "", content_type, "id=a");
    assert!(typed(&format!("{FORM}; charset=\"Windows-1252\"")).is_ok());
    assert_eq!(typed(&format!("{FORM}; charset=ibm037")), Err(SourceError::Charset));
    for other in [JSON, "multipart/form-data; boundary=b", &format!("{FORM};a=b, {JSON}")] {
        assert_eq!(typed(other), Err(SourceError::NotForm), "{other}");
    }
    assert_eq!(read(&["form:id"], "", FORM, r#"{"id":"a"}"#), Err(SourceError::NotForm));
}

#[test]
fn a_body_must_not_compete_with_the_key_of_the_query() {
    let multipart = "multipart/form-data; boundary=b";
    let part =
        |name| format!("--b\r\nContent-Disposition: form-data; {name}\r\n\r\nname=id\r\n--b--");
    for (content_type, body, is_accepted) in [
        (FORM, "id=b", false),
        ("", "x=1;ID=b", false),
        (JSON, r#"{"id":"b"}"#, false),
        (JSON, r#"{"ID":"b"}"#, false),
        (JSON, r#"{"id":"a","id":"b"}"#, false),
        (multipart, &part("name=\"id\""), false),
        (multipart, &part("\r\n name*=utf-8''id"), false),
        (multipart, &part("name=\"file\"; filename=\"id\""), true),
        (FORM, "note=5%", true),
        (JSON, r#"{"id":"a","url":"?x&id=b"}"#, true),
        ("text/xml", "<id>b</id>", true),
    ] {
        assert_eq!(read(&["query:id"], "id=a", content_type, body).is_ok(), is_accepted, "{body}");
    }
}

#[test]
fn json_has_no_key_only_if_none_can_hide_in_the_request() {
    let graphql = |query, content_type, body| read(&["/variables/id"], query, content_type, body);
    for body in ["", "{}", r#"{"variables":null}"#, r#"{"variables":{"id":null}}"#] {
        assert_eq!(graphql("", JSON, body), Ok(None), "{body}");
    }
    // PHP writes an empty object as `[]`.
    for body in [r#"{"variables":{}}"#, r#"{"variables":[ ]}"#] {
        assert_eq!(graphql("", FORM, body), Ok(None), "{body}");
    }
    for (query, content_type, body) in [
        ("", JSON, r#"[{"variables":{"id":"a"}}]"#),
        ("", JSON, r#"{"variables":"{\"id\":\"a\"}"}"#),
        ("variables=x", JSON, "{}"),
        ("", FORM, r#"{"a":"&variables[id]=a&"}"#),
        ("", "application/json; charset=utf-7", "{}"),
    ] {
        assert!(graphql(query, content_type, body).is_err(), "{query} {body}");
    }
}

#[test]
fn a_joined_key_has_a_fixed_form_and_needs_all_its_parts() {
    let joined = |query| read(&["/ref", "query:n"], query, JSON, r#"{"ref":"a/5%"}"#);
    assert_eq!(joined("n=1"), Ok(Some("a%2F5%25/1".to_owned())));
    assert_eq!(joined(""), Err(SourceError::Incomplete));
}

/// The values of `a_b` for a server with the habits of PHP and ASP.NET.
fn lenient_values(text: &str, separators: &[char]) -> Vec<String> {
    let decode = |text: &str| {
        percent_encoding::percent_decode_str(&text.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned()
    };
    let fields = text.split(separators).map(|it| it.split_once('=').unwrap_or((it, "")));
    let named = fields.filter(|(name, _)| {
        let name = decode(name).trim_start().to_lowercase().replace(['.', ' '], "_");
        name.split(['[', '\0']).next() == Some("a_b")
    });
    named.map(|(_, value)| decode(value)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(2000) })]

    #[test]
    fn a_lenient_server_finds_exactly_the_key_that_was_accepted(
        text in r"((a_b|c|\+?(a|A|%61)[_.+]b(\[\]|%00x|c)?)=(1|2|%31|%3B|\+){1,2}(&|&|;)){0,3}",
    ) {
        if let Ok(key) = field("a_b", &text) {
            for separators in [&['&'][..], &['&', ';']] {
                prop_assert_eq!(lenient_values(&text, separators), key.as_slice());
            }
        }
    }

    #[test]
    fn the_parts_can_be_read_back_from_a_joined_key(a in "[/%2F5a]{1,5}", b in "[ -~]{1,5}") {
        let body = format!("{:#}", json!({ "a": a, "b": b }));
        let key = read(&["/a", "/b"], "", JSON, &body).unwrap().unwrap();
        let parts = key.split('/').map(|it| percent_encoding::percent_decode_str(it).decode_utf8_lossy());
        prop_assert_eq!(parts.collect::<Vec<_>>(), [a, b]);
    }
}

/// Key ids depend on these texts.
#[test]
fn an_optional_part_is_the_same_when_it_is_absent_null_or_empty() {
    let key = |body: &str| read(&["/id", "optional:/version"], "", JSON, body).unwrap();
    for body in [r#"{"id":"a"}"#, r#"{"id":"a","version":null}"#, r#"{"id":"a","version":""}"#] {
        assert_eq!(key(body).as_deref(), Some("a/"), "{body}");
    }
    assert_eq!(key(r#"{"id":"a","version":"v/1"}"#).as_deref(), Some("a/v%2F1"));
    assert_eq!(key(r#"{"version":"v1"}"#), None);
}
