//! Notes are stored among the header lines, and are never read back as headers.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header::LOCATION};
use oncegate_core::domain::{NoteKind, StoredBody, StoredResponse};

use crate::codec::{as_stored, head};

fn redirect(lines: &[(&'static str, &'static str)]) -> StoredResponse {
    let mut headers = HeaderMap::from_iter([(LOCATION, HeaderValue::from_static("/next"))]);
    for (name, value) in lines {
        headers.append(*name, HeaderValue::from_static(value));
    }
    StoredResponse::new(StatusCode::TEMPORARY_REDIRECT, headers, StoredBody::Kept(Bytes::new()))
}

fn written(response: &StoredResponse) -> Vec<u8> {
    postcard::to_vec(&head::lines(response)).unwrap()
}

fn read_back(response: &StoredResponse) -> StoredResponse {
    let (headers, notes) = head::read(postcard::from_bytes(&written(response)).unwrap()).unwrap();
    StoredResponse { headers, notes, ..response.clone() }
}

#[test]
fn a_text_is_read_as_it_was_written() {
    for text in ["on-call", "sso:Zoë.O'Neil@example.com", "sso:auth0|100%41 x", "302 /thanks/…"]
    {
        for kind in [NoteKind::DecidedBy, NoteKind::Watched] {
            let mut response = redirect(&[("oncegate-of-the-api", "1")]);
            response.note(kind, text);
            let read = read_back(&response);
            assert_eq!((read.notes.text(kind), &read), (Some(text), &response));
        }
    }
}

#[test]
fn a_text_that_fits_into_no_name_leaves_the_response_readable() {
    let mut response = redirect(&[]);
    response.note(NoteKind::DecidedBy, "A".repeat(30_000));
    assert_eq!(read_back(&response), redirect(&[]));
}

#[test]
fn a_header_with_the_name_of_a_note_keeps_its_bytes_and_is_not_replayed() {
    let given =
        redirect(&[("oncegate-watched-z", "a"), ("x-a", "b"), ("oncegate-cookies-at", "c")]);
    let stored = as_stored(given.clone());
    assert_eq!(stored.headers, redirect(&[("x-a", "b")]).headers);
    assert_eq!(written(&stored), written(&given));
    assert_eq!(read_back(&given), stored);
}

#[test]
fn a_damaged_note_still_counts_and_outlives_a_tombstone() {
    let lines = [("oncegate-sealed", "*"), ("oncegate-next-hop", "7 8")];
    let tombstone = read_back(&redirect(&lines)).into_tombstone();
    assert!(tombstone.is_sealed() && tombstone.notes.has(NoteKind::NextHop));
    assert_eq!(tombstone.next_hop(), None);
    assert_eq!(written(&tombstone), written(&redirect(&lines)));
}
