//! The rows of format 1 stay readable.

use bytes::Bytes;
use oncegate_core::domain::Timestamp;

use crate::store::rows::{Head, Holder, SessionId, SessionRow};

#[test]
fn a_head_and_a_session_are_written_as_they_were() {
    let head = r#"{"format":1,"id":"6c1b0a36-5f0e-4a55-9d0e-0d8f1f6f2a11","created_at":5,"phase":{"open":{"source":null}},"stopped":null,"server":"a","lineage":"b","token_base":7,"generation":2,"accepted_loss":null}"#;
    assert_eq!(Head::decode(head.as_bytes()).unwrap().encode(), head);

    let session = r#"{"gateway":"g","wants":18446744073709551615,"counter":3,"server":"a","timeout_ms":12000,"clock":5,"is_ended":false}"#;
    let row = SessionRow::decode(session.as_bytes()).unwrap();
    assert_eq!(row.encode(Timestamp::from_millis(5)), (0, session.into()));
    let head =
        head.strip_suffix('}').unwrap().to_owned() + r#","earlier":["c"],"replaced_by":"db:1"}"#;
    assert_eq!(Head::decode(head.as_bytes()).unwrap().encode(), head);
    assert!(
        Head::decode(head.replace(r#"1"}"#, r#"1","was_idle":true}"#).as_bytes()).unwrap().was_idle
    );
    // Only 0.7.0 has written the last member.
    let session = session.replace('}', r#","keys":9,"changed":2,"knows_provisional":true}"#);
    let row = SessionRow::decode(session.as_bytes()).unwrap();
    assert_eq!((row.keys, row.changed), (Some(9), Some(2)));
    assert_eq!(SessionId(0x1f).name(), "s000000000000001f");
}

#[test]
fn a_key_starts_with_its_holder() {
    for (holder, bytes) in [
        (Holder::None, &b"\0value"[..]),
        (Holder::Beginning(SessionId(5)), b"\x01\0\0\0\0\0\0\0\x05value"),
        (Holder::Session(SessionId(5)), b"\x02\0\0\0\0\0\0\0\x05value"),
    ] {
        assert_eq!(holder.before(b"value"), bytes);
        assert_eq!(Holder::strip(&Bytes::from(bytes)), Some((holder, "value".into())));
    }
    for malformed in [&b""[..], b"\x01\0", b"\x03value"] {
        assert_eq!(Holder::strip(&Bytes::from(malformed)), None);
    }
}
