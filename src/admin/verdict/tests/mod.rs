//! Tables for the three questions. `tests/gateway/operator/verdicts` compares the second with real retries.

mod paid;
mod report;
mod retry;
mod search;

use std::collections::BTreeMap;

use crate::admin::types::{Key, KeyRequest, KeyResponse, State};

pub(crate) fn unknown(id: &str) -> Key {
    Key {
        id: id.into(),
        state: State::Unknown,
        route: "charges".into(),
        attempt: 1,
        fencing_token: 7,
        earlier_attempt_may_have_run: false,
        gateway: "gateway-1".into(),
        request_id: "request-1".into(),
        trace_id: None,
        begun_at: None,
        since: "2027-01-08T12:00:00.000Z".into(),
        age_seconds: 0,
        may_still_run_seconds: 0,
        expires_at: None,
        cause: None,
        awaits_retry_until: None,
        not_resent: None,
        sent_with_receipt: false,
        event: false,
        order: false,
        probe: None,
        release_after: None,
        release_held_back: None,
        decided_by: None,
        erased_by: None,
        waiters: 0,
        request: KeyRequest {
            compared_body: "raw".into(),
            compared_headers: Vec::new(),
            fingerprint: String::new(),
            key: Some(id.into()),
            keyless: false,
            method: None,
            path: None,
        },
        references: BTreeMap::new(),
        response: None,
        watched: None,
        matched: None,
        verdict: None,
    }
}

fn completed(id: &str, status: u16) -> Key {
    let response = KeyResponse {
        body_bytes: Some(2),
        encrypted: false,
        erased: false,
        headers: Vec::new(),
        next_hop: false,
        order: false,
        releasable: status >= 500,
        releasable_by_id: (400..500).contains(&status),
        replayable: true,
        status,
    };
    Key { state: State::Completed, response: Some(response), ..unknown(id) }
}

fn order(id: &str, status: u16) -> Key {
    let key = completed(id, status);
    let change = |it| KeyResponse { order: true, releasable: true, releasable_by_id: false, ..it };
    Key { response: key.response.map(change), ..key }
}

fn resent(key: Key) -> Key {
    Key { attempt: 2, earlier_attempt_may_have_run: true, ..key }
}
