//! The conflicts between the settings of a route, a row each.
//!
//! A row has the form `Next SETTING, [CONDITIONS] => "what is wrong", "what to write";`. The error points
//! at the setting, and appears if all conditions hold. `{value}` is the setting's value as the file has
//! it. With `Stop` in place of `Next`, the error hides the rest of its group.
//!
//! The reader of a setting checks its group once the values that the group needs are valid. So one
//! mistake doesn't cause errors about its consequences.

use super::term::{
    Conflict,
    Term::{Any, Has, Is, No},
    Then,
};
#[cfg_attr(
    not(test),
    expect(clippy::wildcard_imports, reason = "the terms exist for this table")
)]
use super::terms::*;

macro_rules! conflicts {
    ($($group:ident {
        $($then:ident $at:expr, [$($with:expr),+] => $wrong:literal, $right:literal;)+
    })+) => {
        $(pub(crate) const $group: &[Conflict] = &[$({
            assert!($at.has_place(), "an error needs a place");
            Conflict {
                then: Then::$then,
                at: $at,
                with: &[$($with),+],
                wording: |value, found| [words!($wrong, value, found), words!($right, value, found)],
            }
        }),+];)+
    };
}

/// The empty places let a text leave out either argument.
macro_rules! words {
    ($text:literal, $value:ident, $found:ident) => {
        format!(concat!($text, "{value:.0}{found:.0}"), value = $value, found = $found)
    };
}

conflicts! {
    // Callers
    SCOPE_PART {
        Stop SCOPE_HEADER, [SAME_AS_KEY_HEADER] =>
            "{value} is the header of the key", "name a header that identifies the caller";
    }
    SCOPE {
        Stop Is("scope_missing", "anonymous"), [Is("scope", "none")] =>
            "has no effect with `scope: none`", "leave it out";
        Stop SCOPE_WITH_CLAIM, [No(&Has("verifier"))] =>
            "has a claim, but nothing verifies it", "name one of the `verifiers` in `verifier`";
        Stop ANONYMOUS, [SCOPE_WITH_CLAIM] =>
            "{value} would give all callers without the claim each other's responses", "leave it out";
        Stop ALTERNATIVE, [ONE_ALTERNATIVE] =>
            "has only one part with `either:`", "write `either:` before each alternative, or before none";
        Stop ALTERNATIVE, [CLAIM_BESIDE_ALTERNATIVE] =>
            "has a claim with `either:`, which stands for the whole token, and another claim",
            "write `optional:` before the other claims, like `optional:claim:org`";
    }
    PREVIOUS_SCOPE {
        Next Has("previous_scope"), [SAME_SCOPE] =>
            "is the same as `scope`", "write the old scope here, or leave it out";
    }
    CLAIMS {
        Stop CLAIM, [WEBHOOK] => "a webhook has no claims", "leave it out";
        Stop CLAIM_THAT_IS_NO_HEADER, [FORWARD_AUTH] =>
            "has a claim that is not a header name",
            "with `forward_auth`, name a header of the service's response, like `X-Account-Id`";
    }
    TOKEN {
        Stop ALTERNATIVE_CLAIM, [TOKEN_IN_SCOPE] =>
            "has a claim with `either:`, and also the header of the verifier's token",
            "leave that header out, or give the token another `header` in the verifier";
    }
    VERIFIER {
        Stop ALTERNATIVE_CLAIM, [FORWARD_AUTH] =>
            "has a claim with `either:`, but no header shows which requests are for `forward_auth`",
            "let the service check each kind of credential, and name only its claim";
        Stop Has("verifier"), [No(&Has("scope")), No(&WEBHOOK)] =>
            "{value} needs a `scope`", "add one like `scope: [\"claim:sub\"]`";
        Next Is("scope", "none"), [WEBHOOK] =>
            "the caller of a webhook is the name of its verifier", "leave it out";
        Next Is("scope_missing", "anonymous"), [WEBHOOK] =>
            "the caller of a webhook is the name of its verifier", "leave it out";
        Next Has("previous_scope"), [UNVERIFIED] =>
            "can't find a key that has the digest of a body", "leave it out";
        Next Has("probe"), [UNVERIFIED] =>
            "can't find a key that has the digest of a body", "leave it out";
        Next SCOPE_LIST, [SIGNED_ID] =>
            "would let a signed event run again with other headers",
            "leave it out: the caller of this webhook is the name of its verifier";
        Next STRIP, [STANDARD_WEBHOOK] =>
            "the handler needs the id to check the signature", "leave it out";
        Next OWN_HEADER, [WEBHOOK, Has("key.from")] =>
            "is ignored, because the event's id is at `key.from`", "leave it out";
        Next RENEWED_HEADER, [WEBHOOK] =>
            "can change when an event is redelivered", "name a header that stays the same";
        Next Is("circuit_breaker", "true"), [WEBHOOK] =>
            "doesn't apply to a webhook, whose failed events run again anyway", "leave it out";
        Next STORED_FAILURE, [WEBHOOK] =>
            "a webhook stores only 2xx, because a replayed failure loses the event",
            "write `release` or `unknown`";
    }

    // Keys
    KEY_FROM {
        Stop KEY_IN_JSON, [Any(&[Is("fingerprint.body", "form"), Is("fingerprint.body", "multipart")])] =>
            "finds keys in JSON only, but `fingerprint.body` is `{found}`",
            "write `body: json` there, or leave this out";
        Stop KEY_IN_FORM, [Any(&[Is("fingerprint.body", "json"), Is("fingerprint.body", "multipart")])] =>
            "finds keys in URL-encoded forms only, but `fingerprint.body` is `{found}`",
            "write `body: form` there, or leave this out";
        Stop KEY_OF_PARTS, [PROBE_BY_KEY] =>
            "has several parts, but `probe` asks the API about one value",
            "name one part, or write `store_key: true` in place of `probe`";
        Stop KEY_IN_REQUEST, [STRIP] =>
            "is a part of the {found}, which `forward_key: strip` can't change", "write `forward_key: pass`";
    }
    PLACEHOLDER {
        Stop PATH_SOURCE, [PLACEHOLDER_NOT_ONCE] =>
            "{value} needs exactly one placeholder of this name in each `match.path` of a gateway's route",
            "write a path like `/carts/{{cart}}/complete` for `path:cart`, or name another source";
        Stop PATH_SOURCE, [PATHS_DISAGREE] =>
            "{value} has two values in a request that matches two paths of the route",
            "write a route for each path";
    }
    ORDER {
        Next IGNORE, [No(&Has("key.from"))] =>
            "leaves requests without a key", "name the order in `key.from`";
        Next Has("previous_key"), [No(&IGNORE)] =>
            "has no effect, because the header still counts",
            "write `key.from` and `key.client_key: ignore`, or leave it out";
        Next REPLACE, [PROBE_BY_KEY, No(&IGNORE)] =>
            "hides the key for which `probe` asks the API",
            "write `pass`, or let the probe search by one of the `references`";
        Stop IGNORE, [WEBHOOK] => "doesn't apply to a webhook", "leave it out";
        Stop REPLACE, [WEBHOOK] => "doesn't apply to a webhook", "leave it out";
        Next RETRY, [IGNORE, No(&REPLACE)] =>
            "would resend an order under a new key of its client, which is a new payment for the API",
            "add `forward_key: replace`, or write `reject`";
        Next PARTIAL_FINGERPRINT, [RETRY, Any(&[IGNORE, REPLACE])] =>
            "lets a resend differ from the first attempt, so its response may not be about that attempt",
            "leave it out, or write `unknown_outcome: reject`";
        Next UNSURE_RELEASE, [Any(&[IGNORE, REPLACE, KEYLESS_WINDOW]), No(&WEBHOOK)] =>
            "would release a {found}, which can follow a payment, and the API can't recognise the \
             next request by its key",
            "write `unknown`, or name the exact status of a decline, like `402`";
    }
    KEYLESS {
        Stop Has("keyless"), [WEBHOOK] =>
            "doesn't apply to a webhook, whose events have ids", "leave it out";
        Next Has("keyless"), [Is("scope", "none")] =>
            "would merge the equal requests of all customers with `scope: none`",
            "name the payer in `scope`, like `cookie:sessionid` or `claim:sub`";
        Next Has("keyless"), [Is("previous_scope", "none")] =>
            "would merge the equal requests of all customers with `previous_scope: none`",
            "add it after the change of the scope has ended";
        Next Has("keyless"), [ANONYMOUS] =>
            "would merge the equal requests of all guests with `scope_missing: anonymous`",
            "write `scope_missing: reject`";
        Next Has("keyless"), [Is("fingerprint.body", "none")] =>
            "would merge different payments with `fingerprint.body: none`",
            "write `raw`, `json` or `form` there";
        Next Has("keyless"), [WITH_RECEIPTS] =>
            "can't be combined with `receipts`, whose row would stop an equal payment after the window",
            "leave one of them out";
        Next Has("keyless"), [RETRY] =>
            "can't be combined with `unknown_outcome: retry`, because an equal request may be no retry",
            "write `unknown_outcome: reject`";
    }

    // Fingerprints
    COMPARED_HEADER {
        Stop FINGERPRINT_HEADER, [SAME_AS_KEY_HEADER] =>
            "{value} is the header of the key", "leave it out";
    }
    IGNORED_PART {
        Stop IGNORED_POINTER, [No(&Is("fingerprint.body", "json"))] =>
            "{value} only works with `body: json`", "write that, or leave this out";
        Stop IGNORED_FIELD, [No(&Any(&[Is("fingerprint.body", "form"), Is("fingerprint.body", "raw")]))] =>
            "{value} only works with `body: form` or `body: raw`", "write that, or leave this out";
    }

    // Unknown outcomes
    RECEIPTS {
        Stop WITH_RECEIPTS, [WEBHOOK] =>
            "keeps a failure for all retries, but a webhook runs until it succeeds",
            "leave it out, and let the handler record the event's id";
        Next RETRY, [WITH_RECEIPTS] =>
            "also sends retries that have no receipt, which `receipts` must refuse",
            "leave it out: `receipts` sends all retries that are safe";
        Next Is("on_session_loss", "settle"), [WITH_RECEIPTS] =>
            "the call would still run when `receipts` sends the request again", "write `abort`";
        Next RULE_AGAINST_RECEIPTS, [WITH_RECEIPTS] =>
            "contradicts `receipts` for status {found}", "leave the rule out, or name other statuses";
    }
    RESENDS {
        Next STRIP, [Has("unknown_outcome.retry.within")] =>
            "hides the key from the API, so each retry that `retry.within` sends would run again",
            "write `pass`, or `unknown_outcome: reject`";
        Next WITHIN, [EXPIRES_WITHIN] =>
            "must be shorter than `retention.unknown`, or a key expires and runs again before a person sees it",
            "raise `retention.unknown`, and leave some days for the decision";
    }
    EACH_DELIVERY {
        Stop OWN_UNKNOWN_OUTCOME, [RELEASED_SUCCESS] =>
            "would drop deliveries, but `2xx: release` runs each", "leave it out";
    }
    SETTLE {
        Stop Is("on_session_loss", "settle"), [RETRY] =>
            "the call would still run when `unknown_outcome: retry` sends the request again",
            "write `abort`, or `unknown_outcome: reject`";
    }
    PAUSE {
        Stop Is("on_session_loss", "pause"), [WEBHOOK] =>
            "the call would still run when the webhook's sender delivers the event again",
            "write `abort`, or leave it out";
        Stop Is("on_session_loss", "pause"), [WITH_RECEIPTS] =>
            "the call would still run when `receipts` sends the request again",
            "write `abort`, or leave it out";
        Stop Is("on_session_loss", "pause"), [RETRY] =>
            "the call would still run when `unknown_outcome: retry` sends the request again",
            "write `abort`, or leave it out";
    }
    REFERENCE {
        Stop HEADER_REFERENCE, [CREDENTIAL] =>
            "{value} can carry a credential, which operators must not see",
            "name a value that describes the payment, or a claim like `claim:sub`";
        Stop CLAIM_REFERENCE, [No(&VERIFIER_WITH_CLAIMS)] =>
            "{value} needs a `verifier` with claims", "add one, or name another source";
        Stop UNFIT_CLAIM_REFERENCE, [FORWARD_AUTH] =>
            "{value} is not a header name, or can carry a credential",
            "name a header of the service's response, like `claim:X-Account-Id`";
    }

    // Probes
    PROBE {
        Next PROBE_BY_KEY, [STRIP] =>
            "needs the API to know the key, but `forward_key: strip` removes it", "write `forward_key: pass`";
        Next Has("probe"), [RETRY] =>
            "asks the API how a request ended, but `unknown_outcome: retry` sends it again before that",
            "write `unknown_outcome: reject`";
        Stop Has("probe.request"), [MISSING_REFERENCE] =>
            "searches by a reference that the route doesn't have",
            "add it to the route's `references`, like `references: {{ order: /order_id }}`";
        Stop Has("probe.request"), [SCOPE_REFERENCE] =>
            "searches by a reference with the source `scope`, which the API doesn't know",
            "search by the order, like `{{ref.order}}`";
    }
    PROBE_HOST {
        Next Has("probe.host"), [HOST_OF_ENDPOINT] =>
            "has no effect, because the upstream has `host_header: endpoint`", "leave it out";
        Stop Has("probe"), [No(&Has("probe.host")), ANY_HOST, No(&HOST_OF_ENDPOINT)] =>
            "has no `host`, and neither has the `match` of this route",
            "write the host that the API expects, like `host: api.example.com`";
    }
    // The response must show whose operation it is. Otherwise one caller could get another's.
    PROBE_CALLER {
        Stop Has("probe"), [SENDS_OTHER_HEADER] =>
            "has a header with a `{{scope.…}}` that is not in `scope`", "name the headers of `scope` only";
        Stop Has("probe"), [Has("probe.caller"), ONE_CALLER] =>
            "has a `caller`, but with `scope: none` there is only one", "leave `caller` out";
        Stop Has("probe"), [Has("probe.caller"), SCOPE_OF_PARTS] =>
            "compares one value with `caller`, but `scope` has several",
            "send them all in `headers`, like `X-Api-Key: \"{{scope.X-Api-Key}}\"`";
        Stop Has("probe"), [No(&Has("probe.caller")), UNSENT_SCOPE_PART] =>
            "doesn't say whose operation the response is",
            "write `caller`, or send the caller's own values in `headers`, like `X-Api-Key: \
             \"{{scope.X-Api-Key}}\"`";
    }
    PROBE_MORE {
        Stop Has("probe.more"), [No(&Has("probe.list"))] =>
            "has no effect without `list`", "write that too, or leave this out";
    }
    PROBE_RELEASE {
        Stop RELEASE_AFTER, [SLOW_UPSTREAM] =>
            "{value} is less than twice the upstream's `request_timeout`",
            "write at least `{found}`, and more than any request can take in the API";
        Stop RELEASE_AFTER, [EXPIRES_BEFORE_RELEASE] =>
            "{value} is not less than `retention.unknown`, so keys would expire first",
            "write a shorter time, or raise that";
    }

    // Replays and browsers
    REPLAY_HEADER {
        Next NAME_OF_REPLAY_HEADER, [SAME_AS_KEY_HEADER] => "is the header of the key", "name another one";
    }
    ECHOED_HEADER {
        // A proxy in front may add a credential that its clients must not see.
        Stop ECHO, [NAMED_IN_SCOPE] =>
            "{value} identifies the caller, and can be a secret", "leave it out";
        Stop ECHO, [DESCRIBES_RESPONSE] =>
            "{value} describes the response, so a client can't set it", "leave it out";
    }
    COOKIES {
        Next Is("replay_cookies", "true"), [No(&REQUIRED_COOKIE)] =>
            "could give one browser the cookies of another",
            "add a secret cookie to `scope`, like `cookie:sessionid`, without `optional:`";
        Next Is("replay_cookies", "true"), [ANONYMOUS] =>
            "would give all browsers without the cookie each other's cookies", "write `scope_missing: reject`";
        Next Is("replay_cookies", "true"), [No(&SEALING)] =>
            "would store cookies in clear text",
            "begin `answer_secrets` with a secret from `openssl rand -base64 32`";
        Next Is("replay_cookies", "true"), [DROPPED_COOKIES] =>
            "contradicts `Set-Cookie` in `drop_headers`", "leave one of them out";
    }
    CORS {
        Next PROTECTED_OPTIONS, [CORS_ORIGINS] =>
            "would ask for a key in preflights, and browsers send none",
            "leave it out: with `cors_origins`, preflights reach the API anyway";
    }
}
