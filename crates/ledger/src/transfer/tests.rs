//! An export is read as it was written, and nothing else opens a target.

use std::{assert_matches, time::Duration};

use oncegate_core::domain::{FencingToken, KeyId, ProbeResult, Probed, StoredBody, Timestamp};
use proptest::{collection::vec, option, prelude::*, strategy::ValueTree, test_runner::TestRunner};
use uuid::Uuid;

use super::{
    Contents, Item, Key, Phase, Refusal, Standing, marked,
    stream::{Header, Next, Reader, StreamError, Writer},
};
use crate::{
    Counts, Day, RouteCounts,
    codec::{Stored, tests::stored},
    lifecycle::{decide::ensure_releasable, expiry, state::Unknown},
};

const SOURCE: Uuid = Uuid::from_u128(1);
const TARGET: Uuid = Uuid::from_u128(2);
const OTHER: Uuid = Uuid::from_u128(3);
const TOKEN: FencingToken = FencingToken::new(77);

fn header() -> Header {
    let source = Contents { id: SOURCE, rules: b"{\"routes\":[]}\n".to_vec(), keys: Some(3) };
    Header { source, target: TARGET }
}

fn item() -> impl Strategy<Value = Item> {
    let key =
        (any::<[u8; 32]>(), stored(), option::of(any::<u32>())).prop_map(|(id, stored, at)| {
            let (id, start) = (KeyId::from_bytes(id), Timestamp::from_millis(0));
            Item::from(match stored {
                Stored::Completed(mut record) => {
                    if let StoredBody::Apart(_) = record.response.body {
                        record.response.body = StoredBody::Dropped;
                    }
                    Key::completed(id, record)
                }
                Stored::Intent { intent, ended_at } => {
                    let at = at.map(|at| Timestamp::from_millis(at.into()));
                    let note = at.map(|at| Probed::after(None, ProbeResult::NotFound, at));
                    Key { note, ..Key::unknown(id, intent, ended_at, start, Duration::ZERO) }
                }
            })
        });
    let counts = (any::<u32>(), ".{0,9}", any::<u64>()).prop_map(|(time, gateway, requests)| {
        let mut counts = Counts::default();
        counts
            .routes
            .insert("charges".to_owned(), RouteCounts { requests, ..RouteCounts::default() });
        let day = Day::of(Timestamp::from_millis(u64::from(time) * 1000));
        Item::Counts { day, gateway, counts }
    });
    prop_oneof![4 => key, 1 => counts]
}

fn written(items: &[Item]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut writer = Writer::start(&mut bytes, &header()).unwrap();
    for item in items {
        writer.item(item).unwrap();
    }
    writer.end(TOKEN).unwrap();
    bytes
}

/// The items that a reader returns, and how it ends.
fn read(bytes: &[u8]) -> (Vec<Item>, Result<FencingToken, StreamError>) {
    let mut items = Vec::new();
    let end = Reader::start(bytes).and_then(|(mut reader, found)| {
        assert_eq!(found, header());
        loop {
            match reader.next()? {
                Next::Item(item) => items.push(item),
                Next::End(token) => return Ok(token),
            }
        }
    });
    (items, end)
}

fn sample() -> (Vec<Item>, Vec<u8>) {
    let items = vec(item(), 3).new_tree(&mut TestRunner::deterministic()).unwrap().current();
    let bytes = written(&items);
    (items, bytes)
}

proptest! {
    #[test]
    fn every_item_arrives_as_it_left(items in vec(item(), 0..6)) {
        let (found, end) = read(&written(&items));
        prop_assert_eq!(found, items);
        prop_assert_eq!(end.unwrap(), TOKEN);
    }

    #[test]
    fn no_bytes_after_a_valid_start_pass_for_an_export(tail in vec(any::<u8>(), 0..200)) {
        let empty = written(&[]);
        let end_frame = 1 + 4 + 16 + 32;
        let (found, end) = read(&[&empty[..empty.len() - end_frame], &tail].concat());
        prop_assert!(found.is_empty() && end.is_err());
    }

    #[test]
    fn an_unknown_key_expires_and_can_be_released_no_earlier_than_in_its_source(
        stored in stored(),
        (begun, written, age) in any::<(u32, u32, u16)>(),
        (timeout, call) in (0..60_u64, option::of(0..600_u64)),
    ) {
        let Stored::Intent { mut intent, ended_at } = stored else { return Ok(()) };
        let at = |millis: u32| Timestamp::from_millis(millis.into());
        let (written, timeout) = (at(written), Duration::from_secs(timeout));
        (intent.begun_at, intent.settles_within) = (at(begun), call.map(Duration::from_secs));
        let key = Key::unknown(KeyId::sample(None), intent.clone(), ended_at, written, timeout);
        prop_assert!(key.expires_at() >= expiry::of_intent(&intent, ended_at, written, timeout));

        let now = written.max(at(begun)).after(Duration::from_secs(age.into()) / 100);
        let is_open = ensure_releasable(&Unknown { intent, ended_at }, now.since(written)).is_err();
        let Stored::Intent { intent, ended_at } = key.stored else { unreachable!() };
        let age = now.since(intent.begun_at);
        prop_assert!(intent.cause.is_some());
        let stays_open = ensure_releasable(&Unknown { intent, ended_at }, age).is_err();
        prop_assert!(stays_open || !is_open);
    }
}

#[test]
fn an_export_that_is_cut_anywhere_has_no_end() {
    let (items, bytes) = sample();
    assert_matches!(read(&[]).1, Err(StreamError::Empty));
    for length in 1..bytes.len() {
        let (found, end) = read(&bytes[..length]);
        assert!(matches!(end, Err(StreamError::Cut(_))), "{length}: {end:?}");
        assert!(items.starts_with(&found));
    }
}

#[test]
fn a_change_of_any_byte_yields_neither_an_end_nor_a_changed_item() {
    let (items, bytes) = sample();
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 1 << (at % 8);
        let (found, end) = read(&changed);
        assert!(end.is_err() && items.starts_with(&found), "{at}");
    }
}

#[test]
fn a_missing_frame_and_bytes_after_the_end_are_noticed() {
    let (items, bytes) = sample();
    let end_frame = 1 + 4 + 16 + 32;
    let [one, two] = [1, 2].map(|count| written(&items[..count]).len() - end_frame);
    for changed in [[&bytes[..one], &bytes[two..]].concat(), [&bytes[..], b"\r\n"].concat()] {
        assert_matches!(read(&changed).1, Err(StreamError::Damaged { .. }));
    }
}

#[test]
fn a_conversion_like_text_is_told_from_other_input() {
    let (_, bytes) = sample();
    let text = String::from_utf8_lossy(&bytes);
    let utf16 =
        [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').collect();
    let ascii = text.replace(|c: char| !c.is_ascii(), "?").into_bytes();
    for converted in [utf16, text.as_bytes().to_vec(), lines.join(&b"\r\n"[..]), ascii] {
        assert_matches!(read(&converted).1, Err(StreamError::Converted));
    }
    for foreign in [&b"\x1f\x8b\x08\0"[..], b"oncegate: the ledger is sealed\n", b"{}"] {
        assert_matches!(read(foreign).1, Err(StreamError::Foreign));
    }
    let mut newer = bytes.clone();
    newer[20] = 2;
    assert_matches!(read(&newer).1, Err(StreamError::Version(2)));
}

#[test]
fn a_source_is_sealed_for_one_other_ledger_only() {
    let source = |phase| Standing { id: SOURCE, phase };
    let (open, sealed) = (Phase::Open { source: None }, Phase::Sealed { target: TARGET });
    assert_eq!(source(open).sealed_for(TARGET), Ok(sealed));
    assert_eq!(source(sealed).sealed_for(TARGET), Ok(sealed));
    assert_eq!(source(sealed).sealed_for(OTHER), Err(Refusal::Sealed(TARGET)));
    assert_eq!(source(open).sealed_for(SOURCE), Err(Refusal::OwnTarget(SOURCE)));
    assert_eq!(source(Phase::Importing).sealed_for(TARGET), Err(Refusal::Importing(SOURCE)));
    assert_eq!(source(sealed).unsealed(TARGET), Ok(open));
    assert_eq!(source(sealed).unsealed(OTHER), Err(Refusal::Sealed(TARGET)));
    assert_eq!(source(Phase::Abandoned).unsealed(TARGET), Err(Refusal::Abandoned));
}

#[test]
fn a_target_that_was_ever_open_is_never_abandoned() {
    let target = |phase| Standing { id: TARGET, phase };
    for phase in [Phase::Open { source: Some(SOURCE) }, Phase::Sealed { target: OTHER }] {
        assert_eq!(target(phase).abandoned(TARGET), Err(Refusal::WasOpen(TARGET)));
    }
    for phase in [Phase::Importing, Phase::Abandoned] {
        assert_eq!(target(phase).abandoned(TARGET), Ok(Phase::Abandoned));
        assert!(target(phase).abandoned(OTHER).is_err());
    }
    assert_eq!(target(Phase::Abandoned).ensure_importing(TARGET), Err(Refusal::Abandoned));
}

#[test]
fn marked_rules_keep_their_text_and_are_no_json() {
    let rules = b"{\"routes\":\n[]}";
    for phase in [Phase::Importing, Phase::Sealed { target: TARGET }, Phase::Abandoned] {
        let stored = marked::write(phase, rules);
        let expected = (Standing { id: SOURCE, phase }, &rules[..]);
        assert_eq!(marked::read(SOURCE, None, &stored), Ok(expected));
        assert!(serde_json::from_slice::<serde_json::Value>(&stored).is_err());
    }
    assert_eq!(marked::write(Phase::Open { source: None }, rules), rules);
    let newer = String::from_utf8(marked::write(Phase::Importing, rules)).unwrap();
    let newer = newer.replace("importing", "of_the_future");
    assert_eq!(marked::ensure_open(SOURCE, newer.as_bytes()), Err(Refusal::Unreadable));
}
