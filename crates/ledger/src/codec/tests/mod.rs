//! Values are read as they were written, and everything else is refused.

mod notes;
mod pinned;
mod sealed;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use hyper::ext::ReasonPhrase;
use oncegate_core::domain::{
    Annex, AttemptId, BodyMode, BodyPlace, Cause, ClientRequest, FencingToken, Fingerprint, Intent,
    KeptName, KeyId, Origin, Outline, Recipe, Record, Retention, StoredBody, StoredKey,
    StoredResponse, Timestamp, TracePoint,
};
use proptest::{collection::vec, option, prelude::*, strategy::ValueTree};

use super::{Codec, DecodeError, Stored};

const KEY: KeyId = KeyId::from_bytes([1; 32]);

impl Stored {
    fn origin_mut(&mut self) -> &mut Origin {
        match self {
            Self::Intent { intent, .. } => &mut intent.origin,
            Self::Completed(record) => &mut record.origin,
        }
    }

    fn fingerprint_mut(&mut self) -> &mut Fingerprint {
        match self {
            Self::Intent { intent, .. } => &mut intent.fingerprint,
            Self::Completed(record) => &mut record.fingerprint,
        }
    }
}

/// With the parts that it ignores.
fn body_mode() -> impl Strategy<Value = (BodyMode, Vec<String>)> {
    let modes = vec![BodyMode::Raw, BodyMode::Form, BodyMode::Multipart, BodyMode::None];
    prop_oneof![
        (Just(BodyMode::Json), vec("(/|query:)[a-z~/]{0,9}", 0..3)),
        (proptest::sample::select(modes), vec("(query|form):[a-z]{1,9}", 0..3)),
    ]
}

fn header_name() -> impl Strategy<Value = HeaderName> {
    // Few names, so that lines of the same name are common.
    "(location|x-[a-c]|content-encoding)".prop_map(|name| name.parse().unwrap())
}

fn header_value() -> impl Strategy<Value = HeaderValue> {
    vec(prop_oneof![32_u8..127, 128_u8..=255], 0..20)
        .prop_map(|bytes| HeaderValue::from_bytes(&bytes).unwrap())
}

fn headers() -> impl Strategy<Value = HeaderMap> {
    vec((header_name(), header_value()), 0..8).prop_map(|lines| {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(name, value);
        }
        headers
    })
}

fn fingerprint() -> impl Strategy<Value = Fingerprint> {
    let digests = (any::<[u8; 32]>(), option::of(any::<[u8; Outline::LENGTH]>()));
    (body_mode(), vec(header_name(), 0..3), any::<bool>(), digests).prop_map(
        |((mode, ignored), headers, authority, (digest, outline))| {
            let recipe = Recipe::new(mode, headers, authority).ignoring(ignored);
            let outline = outline.map(Outline::from_bytes);
            Fingerprint { recipe: Arc::new(recipe), digest, outline }
        },
    )
}

fn origin() -> impl Strategy<Value = Origin> {
    let trace = option::of(any::<([u8; 16], [u8; 8])>());
    (".{0,9}", ".{0,9}", ".{0,9}", trace).prop_map(|(route, gateway, request_id, trace)| Origin {
        route: route.into(),
        gateway: gateway.into(),
        request_id: request_id.into(),
        trace: trace.map(|(trace_id, span_id)| TracePoint { trace_id, span_id }),
        link: None,
    })
}

fn response() -> impl Strategy<Value = StoredResponse> {
    let body = prop_oneof![
        Just(StoredBody::Dropped),
        any::<usize>().prop_map(|length| {
            StoredBody::Apart(BodyPlace { id: AttemptId::random(), length })
        }),
        vec(any::<u8>(), 0..200).prop_map(|body| StoredBody::Kept(body.into())),
    ];
    let reason = option::of("[ -~]{0,9}")
        .prop_map(|text| text.map(|text| ReasonPhrase::try_from(text).unwrap()));
    (100_u16..1000, reason, headers(), body).prop_map(|(status, reason, headers, body)| {
        StoredResponse {
            reason,
            ..StoredResponse::new(StatusCode::from_u16(status).unwrap(), headers, body)
        }
    })
}

fn cause() -> impl Strategy<Value = Cause> {
    prop_oneof![
        Just(Cause::Interrupted),
        Just(Cause::TimedOut),
        any::<u16>().prop_map(Cause::Status),
        Just(Cause::SessionLost),
        Just(Cause::Stopped),
        Just(Cause::HolderGone),
        Just(Cause::InUse),
    ]
}

fn record() -> impl Strategy<Value = Stored> {
    (fingerprint(), origin(), response(), any::<(u32, u64, u64, u64)>()).prop_map(
        |(fingerprint, origin, response, (attempt, token, completed_at, expires_at))| {
            Stored::Completed(Record {
                attempt_id: AttemptId::random(),
                attempt,
                token: FencingToken::new(token),
                fingerprint,
                origin,
                response,
                name: None,
                completed_at: Timestamp::from_millis(completed_at),
                expires_at: Timestamp::from_millis(expires_at),
            })
        },
    )
}

fn client_request() -> impl Strategy<Value = Arc<ClientRequest>> {
    let key = (option::of(any::<[u8; 16]>()), vec(any::<u8>(), 0..20)).prop_map(|(salt, bytes)| {
        let bytes = bytes.into();
        match salt {
            None => StoredKey::Plain(bytes),
            Some(salt) => StoredKey::Sealed { salt, bytes },
        }
    });
    ("[A-Z]{1,9}", "/[^?]{0,9}", key).prop_map(|(method, path, key)| {
        Arc::new(ClientRequest { method: method.into(), path: path.into(), key })
    })
}

fn intent() -> impl Strategy<Value = Stored> {
    let durations =
        (any::<Duration>(), option::of(any::<Duration>()), option::of(any::<Duration>()));
    let times = (durations, option::of(any::<u64>()));
    let counts = any::<(u32, u64, u64, bool)>();
    let origin = (origin(), option::of(client_request()));
    (fingerprint(), origin, option::of(cause()), times, counts).prop_map(
        |(fingerprint, origin, cause, ((completed, unknown, settles_within), ended_at), counts)| {
            let (origin, request) = origin;
            let (attempt, token, begun_at, may_have_run) = counts;
            let intent = Intent {
                attempt_id: AttemptId::random(),
                attempt,
                token: FencingToken::new(token),
                may_have_run,
                fingerprint,
                retention: Retention { completed, unknown },
                settles_within,
                origin,
                request,
                annex: None,
                begun_at: Timestamp::from_millis(begun_at),
                cause,
            };
            Stored::Intent { intent, ended_at: ended_at.map(Timestamp::from_millis) }
        },
    )
}

pub(crate) fn stored() -> impl Strategy<Value = Stored> {
    prop_oneof![record(), intent()]
}

fn encode(codec: &Codec, stored: &Stored) -> Vec<u8> {
    match stored {
        Stored::Intent { intent, ended_at } => codec.encode_intent(&KEY, intent, *ended_at),
        Stored::Completed(record) => codec.encode_record(&KEY, record),
    }
}

fn compact(stored: &Stored) -> Vec<u8> {
    encode(&Codec::default(), stored)
}

fn readable(stored: &Stored) -> Vec<u8> {
    encode(&Codec::default().with_summary(), stored)
}

proptest! {
    #[test]
    fn a_value_is_read_as_it_was_written(stored in stored()) {
        let bytes = Bytes::from(compact(&stored));
        prop_assert_eq!(Stored::decode(&bytes), Ok(stored));
    }

    #[test]
    fn a_value_with_a_summary_is_read_as_it_was_written(stored in stored()) {
        prop_assert_eq!(Stored::decode(&Bytes::from(readable(&stored))), Ok(stored));
    }

    /// Builds read all versions up to their own newest, so a value may have a higher one only for
    /// what those builds do not know.
    #[test]
    fn the_version_of_a_value_grows_only_with_what_is_in_it(
        mut stored in prop_oneof![record(), intent()],
        trace in any::<([u8; 16], [u8; 8])>(),
    ) {
        let is_extended = match &stored {
            Stored::Intent { intent, .. } => {
                intent.cause == Some(Cause::InUse) || intent.settles_within.is_some()
            }
            Stored::Completed(Record { response, .. }) => {
                response.reason.is_some() || matches!(response.body, StoredBody::Apart(_))
            }
        };
        let first = match &stored {
            Stored::Intent { intent, .. } if intent.request.is_some() => 9,
            Stored::Intent { .. } | Stored::Completed(_) if is_extended => 5,
            Stored::Intent { .. } | Stored::Completed(_) => 1,
        };
        stored.origin_mut().trace = None;
        stored.fingerprint_mut().outline = None;
        let (plain, summarised) = (compact(&stored), readable(&stored));
        prop_assert_eq!((plain[0], summarised[0]), (first, first + 1));
        prop_assert_eq!(Stored::decode(&Bytes::from(plain.clone())), Ok(stored.clone()));
        stored.origin_mut().trace = Some(TracePoint { trace_id: trace.0, span_id: trace.1 });
        let traced = compact(&stored);
        prop_assert_eq!((traced[0], readable(&stored)[0]), (first + 2, first + 3));
        prop_assert_eq!(&traced[1..25], &[&trace.0[..], &trace.1].concat());
        prop_assert_eq!(&traced[25..], &plain[1..]);
    }

    /// Builds that don't know the outline skip the whole line.
    #[test]
    fn an_outline_needs_no_new_version(mut stored in prop_oneof![record(), intent()]) {
        stored.fingerprint_mut().outline = Some(Outline::from_bytes([255; Outline::LENGTH]));
        stored.origin_mut().trace = None;
        let bytes = compact(&stored);
        let line = bytes[1..].split(|byte| *byte == b'\n').next().unwrap();
        prop_assert_eq!(line, br#"{"outline":"////////////////////"}"#);
        stored.fingerprint_mut().outline = None;
        let plain = compact(&stored);
        prop_assert_eq!(bytes[0], plain[0] + 1);
        prop_assert_eq!(&bytes[line.len() + 2..], &plain[1..]);
    }

    /// Earlier releases skip the line, and would replay a header.
    #[test]
    fn a_name_is_only_in_the_line_of_json(unnamed in record(), name in "[a-z=&%_-]{1,99}") {
        let mut named = unnamed.clone();
        let Stored::Completed(record) = &mut named else { unreachable!() };
        record.name = Some(KeptName(name.as_bytes().into()));
        let without = readable(&unnamed);
        let end = |bytes: &[u8]| bytes[1..].iter().position(|byte| *byte == b'\n').unwrap() + 1;
        for bytes in [compact(&named), readable(&named)] {
            let line: serde_json::Value = serde_json::from_slice(&bytes[1..end(&bytes)]).unwrap();
            prop_assert_eq!(line["name"].as_str(), Some(&*name));
            prop_assert_eq!((bytes[0], &bytes[end(&bytes)..]), (without[0], &without[end(&without)..]));
            prop_assert_eq!(&Stored::decode(&bytes.into()).unwrap(), &named);
        }
    }

    /// Earlier releases skip the line. Texts and bodies that look like the mark are none.
    #[test]
    fn a_confirmation_is_only_in_the_line_of_json(mut stored in record(), is_named: bool) {
        const MARK: &str = "\"confirmed\":true";
        let Stored::Completed(record) = &mut stored else { unreachable!() };
        record.origin.request_id = MARK.into();
        record.response.body = StoredBody::Kept(format!("{MARK}\n").into());
        if is_named {
            record.name = Some(KeptName((*b"a=1").into()));
        }
        let (key, record) = (crate::suite::stalls::form().key, record.clone());
        for codec in [Codec::default(), Codec::default().with_summary()] {
            let bytes = codec.encode_confirmed(&key, &record);
            let line = bytes[1..].split(|byte| *byte == b'\n').next().unwrap();
            let line: serde_json::Value = serde_json::from_slice(line).unwrap();
            prop_assert_eq!(line["confirmed"].as_bool(), Some(true));
            prop_assert!(codec.is_confirmed(&key, &bytes));
            prop_assert!(!codec.is_confirmed(&key, &codec.encode_record(&key, &record)));
            prop_assert_eq!(&Stored::decode(&bytes.into()).unwrap(), &stored);
        }
    }

    /// Earlier releases would take the annex for a part of the path, or replay it as a header.
    #[test]
    fn an_annex_needs_a_version_above_32(stored in intent(), status in 200_u16..600) {
        let Stored::Intent { intent, ended_at } = stored else { panic!("an intent") };
        let references = Some(StoredKey::Plain([1, b'a', 1, b'7'].into()));
        let intent = Intent { annex: Annex { references, ..Annex::default() }.shared(), ..intent };
        let (status, body) = (StatusCode::from_u16(status).unwrap(), StoredBody::Dropped);
        let response = StoredResponse::new(status, HeaderMap::new(), body);
        let record = intent.clone().complete(response, Timestamp::from_millis(5));
        for (stored, has_annex) in [(Stored::Intent { intent, ended_at }, true), (Stored::Completed(record), status.is_server_error())] {
            let bytes = Bytes::from(compact(&stored));
            prop_assert_eq!(bytes[0] > 32, has_annex);
            prop_assert_eq!(Stored::decode(&bytes), Ok(stored));
        }
    }

    #[test]
    fn a_value_that_was_cut_or_grew_is_corrupt(stored in stored()) {
        let bytes = compact(&stored);
        let cut = Bytes::from(bytes[..bytes.len() - 1].to_vec());
        prop_assert!(Stored::decode(&cut).is_err());
        let grown = Bytes::from([&bytes[..], &[0]].concat());
        prop_assert!(Stored::decode(&grown).is_err());
    }

    #[test]
    fn any_bytes_are_refused_or_read_but_never_panic(bytes in vec(any::<u8>(), 0..300)) {
        for version in 1..65 {
            drop(Stored::decode(&Bytes::from([&[version], &bytes[..]].concat())));
        }
    }

    #[test]
    fn a_version_from_the_future_is_named(version in 65_u8.., rest in vec(any::<u8>(), 0..9)) {
        let bytes = Bytes::from([vec![version], rest].concat());
        prop_assert_eq!(Stored::decode(&bytes), Err(DecodeError::Version(version)));
    }

    /// Otherwise every retry would be refused as a different request.
    #[test]
    fn a_fingerprint_from_the_future_is_named(
        mut stored in prop_oneof![record(), intent()],
        version in 6_u8..,
    ) {
        let fingerprint = match &mut stored {
            Stored::Intent { intent, .. } => &mut intent.fingerprint,
            Stored::Completed(record) => &mut record.fingerprint,
        };
        Arc::make_mut(&mut fingerprint.recipe).version = version;
        let bytes = Bytes::from(compact(&stored));
        prop_assert_eq!(Stored::decode(&bytes), Err(DecodeError::Recipe(version)));
    }
}

#[test]
fn a_kept_body_is_not_copied() {
    let runner = &mut proptest::test_runner::TestRunner::deterministic();
    let Stored::Completed(mut record) = record().new_tree(runner).unwrap().current() else {
        panic!("a record")
    };
    record.response.body = StoredBody::Kept(Bytes::from_static(b"receipt"));
    let bytes = Bytes::from(compact(&Stored::Completed(record)));

    let Ok(Stored::Completed(read)) = Stored::decode(&bytes) else { panic!("a record") };

    let StoredBody::Kept(body) = read.response.body else { panic!("a body") };
    assert!(bytes.as_ptr_range().contains(&body.as_ptr()));
}

#[test]
fn an_empty_value_is_refused() {
    assert_eq!(Stored::decode(&Bytes::new()), Err(DecodeError::Empty));
}

#[test]
fn a_large_body_is_stored_as_it_is_and_refused_if_truncated() {
    let (codec, body) = (Codec::default().with_summary(), Bytes::from_static(b"receipt"));
    let place = BodyPlace { id: AttemptId::random(), length: body.len() };
    assert_eq!(codec.encode_body(&KEY, place, body.clone()), body);
    assert!(codec.decode_body(&KEY, place, body.slice(..3)).is_err());
    assert_eq!(codec.decode_body(&KEY, place, body.clone()), Ok(body));
}
