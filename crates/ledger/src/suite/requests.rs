//! Requests for the tests, and checks of their results.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use oncegate_core::domain::{
    Annex, BodyMode, ClientRequest, Fingerprint, Forwarded, Intent, KeyId, Origin, Recipe, Record,
    ResendMark, Retention, Sighting, StoredBody, StoredKey, StoredResponse, Subject, Timestamp,
};
use tokio::time::Instant;

use crate::{Begin, Begun, Hold, Ledger, Takeover};

pub const COMPLETED: Duration = Duration::from_hours(24);
pub const UNKNOWN: Duration = Duration::from_hours(7 * 24);

/// Longer than a slow machine needs between two steps of a test. Some ledgers cannot stop time.
pub(crate) const MARGIN: Duration = Duration::from_mins(1);

/// A request with key number `key`. All of them are equal unless a test changes them.
pub fn request(key: u8) -> Begin {
    let subject = Subject {
        method: Method::POST,
        authority: "api.example.com".into(),
        path: "/v1/charges".into(),
        query: None,
        headers: HeaderMap::new(),
        body: Bytes::from_static(b"amount=100"),
        secret: None,
    };
    Begin {
        key: KeyId::from_bytes([key; 32]),
        subject: Arc::new(subject),
        fingerprint: fingerprint(1),
        origin: Origin {
            route: "charges".into(),
            gateway: "gateway-1".into(),
            request_id: "request-1".into(),
            trace: None,
            link: None,
        },
        client_request: Some(Arc::new(ClientRequest {
            method: "POST".into(),
            path: "/v1/charges".into(),
            key: StoredKey::Plain([key].into()),
        })),
        annex: None,
        retention: Retention { completed: COMPLETED, unknown: Some(UNKNOWN) },
        settles_within: None,
        takeover: Takeover::Never,
        wait_until: None,
        arrived_at: None,
        is_caller_over_limit: false,
        observer: None,
    }
}

/// A different request with the same key.
pub fn other(key: u8) -> Begin {
    Begin { fingerprint: fingerprint(2), ..request(key) }
}

/// A request that waits for another holder as long as a test may take.
pub fn patient(key: u8) -> Begin {
    Begin { wait_until: Some(Instant::now() + Duration::from_mins(1)), ..request(key) }
}

pub fn takeover(key: u8, most: u32) -> Begin {
    Begin { takeover: Takeover::UpTo(most), ..request(key) }
}

pub(crate) fn annexed(key: u8, annex: &Annex) -> Begin {
    Begin { annex: annex.clone().shared(), ..request(key) }
}

/// A request of a route with `receipts`, which arrives at this time.
pub(crate) fn with_receipt(key: u8, since: Timestamp) -> Begin {
    let mark = ResendMark { since, length: UNKNOWN, forwarded: Forwarded::Receipt, limit: None };
    annexed(key, &Annex { resend: Some(mark), ..Annex::default() })
}

/// A request of a route with `release_after`.
pub(crate) fn unseen(key: u8) -> Begin {
    annexed(key, &Annex { sighting: Some(Sighting::Unseen("".into())), ..Annex::default() })
}

fn fingerprint(digest: u8) -> Fingerprint {
    let recipe = Recipe::new(BodyMode::Raw, Vec::new(), true);
    Fingerprint { recipe: Arc::new(recipe), digest: [digest; 32], outline: None }
}

/// An answer with repeated header lines, bytes that are not UTF-8, and a body.
pub fn answer(body: &'static str) -> StoredResponse {
    let mut headers = HeaderMap::new();
    headers.append("x-note", HeaderValue::from_bytes(b"caf\xe9").unwrap());
    headers.append("location", HeaderValue::from_static("/v1/charges/1"));
    headers.append("x-note", HeaderValue::from_static("second"));
    StoredResponse::new(
        StatusCode::CREATED,
        headers,
        StoredBody::Kept(Bytes::from_static(body.as_bytes())),
    )
}

#[track_caller]
pub fn owner(begun: Begun) -> Hold {
    let Begun::Owner(hold) = begun else { panic!("expected to own the key: {begun:?}") };
    hold
}

#[track_caller]
pub fn completed(begun: Begun) -> Arc<Record> {
    let Begun::Completed(record) = begun else { panic!("expected an answer: {begun:?}") };
    record
}

#[track_caller]
pub fn unknown(begun: Begun) -> Intent {
    let Begun::Unknown(intent) = begun else { panic!("expected an unknown outcome: {begun:?}") };
    intent
}

pub async fn begin(ledger: &Arc<dyn Ledger>, begin: Begin) -> Begun {
    ledger.begin(begin).await.expect("the ledger works")
}

/// Begins an attempt and opens its gate, as if it were being executed.
pub async fn executing(ledger: &Arc<dyn Ledger>, request: Begin) -> Hold {
    let hold = owner(begin(ledger, request).await);
    hold.gate().open().expect("the lease runs");
    hold
}
