//! Files with many keys, as people and spreadsheets write them.

use oncegate_core::domain::FencingToken;

use super::{Expected, Row, parse, write_csv_with_results};
use crate::admin::{types::MatchedValues, verdict::tests::unknown};

fn row(status: Option<u16>, body: &str) -> Row {
    Row {
        id: "abcd".into(),
        token: Some(FencingToken::new(7)),
        status,
        body: body.into(),
        headers: Vec::new(),
    }
}

fn rows(text: &str, expected: Expected) -> Vec<Row> {
    parse(text.as_bytes().to_vec(), expected)
        .unwrap_or_else(|wrong| panic!("{text}: {wrong:?}"))
        .rows
}

#[test]
fn an_answer_is_the_same_however_it_was_saved() {
    let (body, cell) = (r#"{"a":1,"b":"; # ä"}"#, r#""{""a"":1,""b"":""; # ä""}""#);
    for text in [
        format!("abcd 7: 201 {body}"),
        format!("abcd 7: 201 {body} # checked"),
        format!("abcd 7: 201 {cell}"),
        format!("abcd,7:,201,{body},,"),
        format!("abcd;7;201;{cell};;\r\n;;;;;\r\n"),
        format!("\"abcd\",\"7\",\"201\",{cell}"),
        format!("\"abcd 7: 201 {};;", &cell[1..]),
        format!("ID TOKEN: STATUS BODY\r# ran\rabcd\t7:\t201\t{cell}\r"),
        format!("Outage;;\n\nBody;Note;ID;Fencing Token;Status\n;;;;\n{cell};\"a\nb\";abcd;t7;201"),
        format!("id,token,status,body\nabcd,'7,201.0,{cell}\nid,token,status,body\nbeef,8,,"),
    ] {
        assert_eq!(rows(&text, Expected::Json), [row(Some(201), body)], "{text}");
    }
}

#[test]
fn a_body_that_is_right_as_written_stays_as_it_is() {
    for body in ["", "a, b,", "order # 7", "\"a\"\"b\"", "; a", "200 OK"] {
        assert_eq!(rows(&format!("abcd 7: 201 {body}"), Expected::Text), [row(Some(201), body)]);
    }
    for body in ["", "\"ok\"", "[1, 2]", "200"] {
        assert_eq!(rows(&format!("abcd,7:,201,{body}"), Expected::Json), [row(Some(201), body)]);
    }
}

#[test]
fn an_id_keeps_its_token_however_it_was_saved() {
    for text in
        ["abcd 7 # no", "abcd,7,,", "\"abcd\";\"t7\"", "Keys\n\"abcd 7\"", "id;token\nabcd;7"]
    {
        assert_eq!(rows(text, Expected::Ids), [row(None, "")], "{text}");
    }
    let latin = parse(b"abcd 7 # gepr\xfcft".to_vec(), Expected::Ids);
    assert_eq!(latin.unwrap().rows, [row(None, "")]);
}

#[test]
fn a_mistake_names_its_line() {
    for (text, expected, line, reason) in [
        (&b"abcd 201 {}\n\nbeef 201 {} x"[..], Expected::Json, 3, "not JSON"),
        (b"abcd,345,201,a", Expected::Text, 1, "two cells"),
        (b"abcd 204 a", Expected::Text, 1, "has no body"),
        (b"abcd 201 \xe4", Expected::Text, 1, "UTF-8"),
        (b"id,status,body\r\n\r\n\r\nabcd,,a", Expected::Text, 4, "no status"),
        (b"id,status,body\nabcd,201,a,b", Expected::Text, 2, "more cells"),
        (b"id,status,body\nabcd,201,\"a\nbeef,201,b", Expected::Text, 2, "not closed"),
        (b"id,token,status,text\nabcd,7,201,a", Expected::Text, 1, "`body`"),
        (b"id,attempt\nabcd,7", Expected::Ids, 1, "`fencing_token`"),
        (b"id,token,status\nabcd,7,\nbeef,8,201", Expected::Ids, 3, "may have run"),
        (b"id;token\nabcd;1,79817E+15", Expected::Ids, 2, "round"),
        (b"id,token\nabcd,", Expected::Ids, 2, "missing"),
        (b"abcd 7\nThese ran\nbeef 8", Expected::Ids, 2, "no key id"),
        (b"x0123456789abcdef 7\nbeef 8", Expected::Ids, 1, "no key id"),
        (b"hello", Expected::Ids, 1, "no key id"),
        (b"order-1", Expected::Ids, 1, "`oncegate keys find`"),
    ] {
        let mistakes = parse(text.to_vec(), expected).unwrap_err().first;
        let is_named = mistakes[0].0 == line && mistakes[0].1.contains(reason);
        assert!(is_named, "{}: {mistakes:?}", text.escape_ascii());
    }
}

#[test]
fn a_spreadsheet_neither_runs_nor_rounds_a_cell() {
    let mut key = unknown("abcd");
    (key.request.key, key.request_id) = (Some("=1+1;@a".into()), "007".into());
    key.matched = Some(MatchedValues { key: true, references: Vec::new(), counts: true });
    let text = write_csv_with_results(&[&key]);
    assert!(text.ends_with(",,,'=1+1;'@a,'007,,,,,key\n"), "{text}");
    assert_eq!(rows(&text, Expected::Ids), [row(None, "")]);
}
