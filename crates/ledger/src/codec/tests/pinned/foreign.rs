//! Generates stored bytes with parts that are damaged, or come from a newer release.
//!
//! Our types can't make those. So a value is encoded with a placeholder, which is then overwritten.

use http::{HeaderMap, HeaderName, StatusCode};
use memchr::memmem;
use oncegate_core::domain::{Annex, Sighting, StoredBody};

use super::{
    Random, compact,
    constructors::{self, EarlyNotes},
    generated,
};
use crate::codec::{SUMMARY, Stored};

/// Whole parts too, so that they come twice, and in any order.
const PARTS: [&str; 26] = [
    "receipt=1800000000000-3600000",
    "resend=1-2.bare.api",
    "limit=5-2",
    "uuid=00000000-0000-0000-0000-000000000000.2",
    "unseen=%2fref",
    "seen=1",
    "client=1",
    "keep=1",
    "method=POST",
    "path=%2F%C3",
    "references=AWEBNw",
    "sealed=AAAAAAAAAAAAAAAAAAAAAP__",
    "key=Nw",
    "new=1",
    "newer=a+b%26c?d",
    "resend=1-2.uuid-7.api",
    "receipt=1",
    "receipt=01-+2",
    "limit=many",
    "uuid=7",
    "references=*",
    "sealed=AA",
    "keep=2",
    "seen",
    "=%",
    "",
];

const NOTES: [(&str, &str); 9] = [
    ("oncegate-annex", "references=AWEBNw&new=1"),
    ("oncegate-annex", "references=*"),
    ("oncegate-next-hop", "7 8"),
    ("oncegate-cookies-at", "soon"),
    ("oncegate-erased", "2"),
    ("oncegate-decided-by.%ff", "1"),
    ("oncegate-watched-7", "1"),
    ("oncegate-newer-note", "1"),
    ("idempotency-expires", "tomorrow"),
];

pub(super) fn intent(random: &mut Random) -> Vec<u8> {
    const NAME: &str = "unseen=";
    let mut text = parts(random);
    while text.len() < NAME.len() {
        text = parts(random);
    }
    let filler = "x".repeat(text.len() - NAME.len());
    let sighting = Some(Sighting::Unseen(filler.as_str().into()));
    let annex = Annex { sighting, ..Annex::default() };
    let request = random.maybe(generated::request);
    let intent = generated::intent_with(random, request, annex);
    let bytes = compact(&Stored::Intent { intent, ended_at: random.maybe(Random::time) });
    overwrite(bytes, &format!("{NAME}{filler}"), &text)
}

pub(super) fn record(random: &mut Random) -> Vec<u8> {
    let (name, value) = random.pick(&NOTES);
    let filler = "x".repeat(name.len());
    let mut headers = HeaderMap::new();
    headers.insert("location", "/7".parse().unwrap());
    headers.insert(HeaderName::try_from(&filler).unwrap(), value.parse().unwrap());
    let status = StatusCode::from_u16(random.pick(&[201, 307, 500])).unwrap();
    let body = random.pick(&[StoredBody::Dropped, StoredBody::Kept("paid".into())]);
    let response = constructors::response((status, None), headers, body, EarlyNotes::default());
    let mut intent = generated::intent_with(random, None, Annex::default());
    intent.fingerprint.outline = None;
    let record = intent.complete(response, random.time());
    let bytes = overwrite(compact(&Stored::Completed(record)), &filler, name);
    match random.maybe(parts) {
        Some(kept_name) => {
            let line = format!("{{\"name\":\"{kept_name}\"}}\n");
            [&[bytes[0] + SUMMARY], line.as_bytes(), &bytes[1..]].concat()
        }
        None => bytes,
    }
}

fn parts(random: &mut Random) -> String {
    random.list(6, |random| random.pick(&PARTS)).join("&")
}

fn overwrite(mut bytes: Vec<u8>, placeholder: &str, text: &str) -> Vec<u8> {
    let start = memmem::rfind(&bytes, placeholder.as_bytes()).unwrap();
    bytes[start..start + placeholder.len()].copy_from_slice(text.as_bytes());
    bytes
}
