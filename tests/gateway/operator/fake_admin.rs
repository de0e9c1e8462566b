//! Whole responses of the admin API, for the tests that script one.

use serde_json::{Value, json};

pub(crate) fn key(id: &str, state: &str) -> Value {
    json!({
        "id": id, "state": state, "route": "r", "attempt": 1, "fencing_token": 7,
        "earlier_attempt_may_have_run": false, "gateway": "g", "request_id": "q", "trace_id": null,
        "begun_at": null, "since": "s", "age_seconds": 0, "may_still_run_seconds": 0, "expires_at": null,
        "cause": null, "awaits_retry_until": null, "not_resent": null, "probe": null, "release_after": null,
        "decided_by": null, "erased_by": null, "waiters": 0, "references": {}, "response": null,
        "request": {
            "compared_body": "raw", "compared_headers": [], "fingerprint": "", "key": null, "method": null,
            "path": null,
        },
    })
}

/// It has only the members that 0.12.0 sends.
pub(crate) fn status() -> Value {
    json!({
        "version": "0.12.0", "gateway": "g", "started_at": "", "uptime_seconds": 0, "ready": true,
        "trouble": null, "ledger_trouble": null, "store_used_percent": null, "unknown_keys": 0,
        "keys_awaiting_retry": 0, "keys_ignored": {}, "operator": null, "role": "decider",
        "routes": [{ "name": "r", "protected": true, "scope": [], "probe": false }],
    })
}
