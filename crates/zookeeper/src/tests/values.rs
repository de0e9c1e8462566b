//! The contents of record nodes.

use std::sync::Arc;

use bytes::Bytes;
use oncegate_core::domain::{
    AttemptId, Cause, FencingToken, Fingerprint, Intent, Outline, Timestamp,
};
use oncegate_ledger::{
    codec::{Codec, Stored},
    suite::requests::{answer, request},
};

fn intent() -> Intent {
    let request = request(1);
    Intent {
        attempt_id: AttemptId::random(),
        attempt: 2,
        token: FencingToken::new(7),
        may_have_run: true,
        fingerprint: Fingerprint {
            recipe: Arc::clone(&request.fingerprint.recipe),
            digest: [9; 32],
            outline: Some(Outline::from_bytes([171; Outline::LENGTH])),
        },
        retention: request.retention,
        settles_within: None,
        origin: request.origin,
        request: None,
        annex: None,
        begun_at: Timestamp::from_millis(5),
        cause: Some(Cause::Status(500)),
    }
}

#[test]
fn a_value_begins_with_its_version_and_a_readable_line() {
    let (codec, key) = (Codec::default().with_summary(), request(1).key);
    let intent = intent();
    let record = intent.clone().complete(answer("line\nfeed"), Timestamp::from_millis(7));
    let ended = Some(Timestamp::from_millis(6));
    for (bytes, state, stored) in [
        (
            codec.encode_intent(&key, &intent, None),
            "intent",
            Stored::Intent { intent: intent.clone(), ended_at: None },
        ),
        (
            codec.encode_intent(&key, &intent, ended),
            "unknown",
            Stored::Intent { intent: intent.clone(), ended_at: ended },
        ),
        (codec.encode_record(&key, &record), "completed", Stored::Completed(record.clone())),
    ] {
        assert_eq!(bytes[0], 2);
        let line = bytes[1..].split(|byte| *byte == b'\n').next().unwrap();
        let summary: serde_json::Value = serde_json::from_slice(line).unwrap();
        assert_eq!(summary["state"], state);
        assert_eq!(summary["gateway"], "gateway-1");
        assert_eq!(codec.decode(&key, &Bytes::from(bytes)), Ok(stored));
    }
}

#[test]
fn a_truncated_value_is_refused() {
    let (codec, key) = (Codec::default().with_summary(), request(1).key);
    let whole = codec.encode_intent(&key, &intent(), None);
    for length in 0..whole.len() {
        assert!(codec.decode(&key, &Bytes::copy_from_slice(&whole[..length])).is_err(), "{length}");
    }
}
