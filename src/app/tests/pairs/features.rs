//! The features of a route, one row each: its settings, and what the API and the client do for it.

use Duty::{
    AsksForBody, ChecksSignatures, Declines, HonoursKeys, KeepsReceipts, Redirects, ReportsInBody,
    Searches,
};
use Naming::{Both, Header, NewKeys, Nothing, Source};

/// Each name is a path below `idempotency`, and each value is YAML.
pub(super) type Settings = &'static [(&'static str, &'static str)];

#[derive(Debug)]
pub(super) struct Feature {
    pub(super) name: &'static str,
    /// Two features with different values for one setting are variants, and make no pair.
    pub(super) settings: Settings,
    /// The settings that it needs beside them, unless the other feature has its own.
    pub(super) needs: &'static [Settings],
    /// Lines for the top level of the file.
    pub(super) file: &'static str,
    pub(super) api: &'static [Duty],
    /// The clients that it adds. Each of them meets each situation.
    pub(super) clients: &'static [Naming],
}

/// What the API does only if a feature asks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    /// It follows `docs/lost-responses/receipt-protocol.md`.
    KeepsReceipts,
    /// It runs each key of a caller once.
    HonoursKeys,
    /// It finds operations by their reference, or by their key. The key of an operation is its key
    /// header, or without one, its order.
    Searches,
    /// It sends `100 Continue` before it acts.
    AsksForBody,
    /// It refuses a wrong signature with 401.
    ChecksSignatures,
    /// It sends each request from `/v1` to `/v2` with a 307.
    Redirects,
    /// It declines the first try of each payment with a 402.
    Declines,
    /// It does the same in a 200, and also reports a lost response in a 200.
    ReportsInBody,
}

/// How a client names its payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Naming {
    /// It sends a key header, and no order.
    Header,
    /// It sends only the order, where `key.from` looks for it.
    Source,
    /// It sends the order, and the same text as its key header.
    Both,
    /// It sends the order, and a new key header with each try.
    NewKeys,
    Nothing,
}

const PLAIN: Feature =
    Feature { name: "", settings: &[], needs: &[], file: "", api: &[], clients: &[] };

const IN_BODY: Settings = &[("key.from", "/order")];
const IGNORES_HEADER: Settings = &[("key.client_key", "ignore")];

/// A webhook retries by default.
const REJECTS: Settings = &[("unknown_outcome", "reject")];

const SEARCH: Settings = &[
    ("probe.request", "GET /search?key={key}"),
    ("probe.host", "api.example"),
    ("probe.list", "/data"),
    ("probe.key", "/key"),
    ("probe.caller", "/caller"),
    ("probe.created", "/created"),
    ("probe.answers", "[{ when: { /result: paid }, status: 201 }]"),
];

pub(super) const FEATURES: &[Feature] = &[
    Feature { name: "header", settings: &[("header", "X-Payment-Key")], ..PLAIN },
    Feature { name: "key.from", settings: IN_BODY, clients: &[Source], ..PLAIN },
    Feature {
        name: "order in the path",
        settings: &[("key.from", "path:cart")],
        clients: &[Source],
        ..PLAIN
    },
    Feature {
        name: "client_key: ignore",
        settings: IGNORES_HEADER,
        needs: &[IN_BODY],
        clients: &[Both, NewKeys],
        ..PLAIN
    },
    Feature {
        name: "resent order",
        settings: &[
            ("key.client_key", "ignore"),
            ("forward_key", "replace"),
            ("unknown_outcome.retry.within", "23h"),
        ],
        needs: &[IN_BODY],
        api: &[HonoursKeys],
        clients: &[NewKeys],
        ..PLAIN
    },
    Feature {
        name: "keyless",
        settings: &[("keyless.window", "6s"), ("keyless.unknown", "1h")],
        clients: &[Nothing],
        ..PLAIN
    },
    Feature {
        name: "other_headers",
        settings: &[
            ("keyless.window", "6s"),
            ("keyless.unknown", "1h"),
            ("keyless.other_headers", "compare"),
        ],
        clients: &[Nothing],
        ..PLAIN
    },
    Feature {
        name: "webhook",
        settings: &[("verifier", "signed")],
        file: "verifiers: { signed: { webhook: \
               { sender: hmac, secrets: [secret-of-the-sender], signature: { header: X-Signature } } } }\n",
        api: &[ChecksSignatures],
        ..PLAIN
    },
    Feature {
        name: "unverified webhook",
        settings: &[("verifier", "unverified")],
        file: "verifiers: { unverified: { webhook: { sender: unverified } } }\n",
        api: &[ChecksSignatures],
        ..PLAIN
    },
    Feature { name: "previous_scope", settings: &[("previous_scope", "[X-Token]")], ..PLAIN },
    Feature {
        name: "previous_key",
        settings: &[("previous_key", "header")],
        needs: &[IN_BODY, IGNORES_HEADER],
        clients: &[Source, NewKeys],
        ..PLAIN
    },
    Feature {
        name: "required: false",
        settings: &[("required", "false")],
        clients: &[Header, Nothing],
        ..PLAIN
    },
    Feature { name: "receipts", settings: &[("receipts", "true")], api: &[KeepsReceipts], ..PLAIN },
    Feature {
        name: "limited receipts",
        settings: &[("receipts.within", "23h"), ("receipts.attempts", "5")],
        api: &[KeepsReceipts],
        ..PLAIN
    },
    Feature { name: "retry", settings: &[("unknown_outcome", "retry")], ..PLAIN },
    Feature {
        name: "retry.within",
        settings: &[("unknown_outcome.retry.within", "23h")],
        api: &[HonoursKeys],
        ..PLAIN
    },
    Feature { name: "probe", settings: SEARCH, needs: &[REJECTS], api: &[Searches], ..PLAIN },
    Feature {
        name: "release_after",
        settings: &[("probe.release_after", "8s")],
        needs: &[SEARCH, REJECTS],
        api: &[Searches],
        ..PLAIN
    },
    Feature {
        name: "probe by reference",
        settings: &[
            ("references", "{ payment: /reference }"),
            ("probe.request", "GET /search?reference={ref.payment}"),
            ("probe.key", "/reference"),
            ("probe.release_after", "8s"),
        ],
        needs: &[SEARCH, REJECTS],
        api: &[Searches],
        ..PLAIN
    },
    Feature {
        name: "expect_continue",
        settings: &[("expect_continue", "true")],
        api: &[AsksForBody],
        ..PLAIN
    },
    Feature {
        name: "settle",
        settings: &[("on_session_loss", "settle")],
        needs: &[REJECTS],
        ..PLAIN
    },
    Feature { name: "forward_key: replace", settings: &[("forward_key", "replace")], ..PLAIN },
    Feature { name: "forward_key: strip", settings: &[("forward_key", "strip")], ..PLAIN },
    Feature { name: "store_key: always", settings: &[("store_key", "always")], ..PLAIN },
    Feature { name: "redirects", api: &[Redirects], ..PLAIN },
    Feature {
        name: "cookies",
        settings: &[("scope", "[\"cookie:sessionid\"]"), ("replay_cookies", "true")],
        file: "answer_secrets: [\"nFq2uT0Zb7c1xK9yWm4vLr8sHd3gJp6aEe5oYi2UkQw=\"]\n",
        ..PLAIN
    },
    Feature {
        name: "responses",
        settings: &[("responses", "{ \"402\": release }")],
        api: &[Declines],
        ..PLAIN
    },
    Feature {
        name: "response_rules",
        settings: &[(
            "response_rules",
            "[{ status: 200, body: { /result: declined }, then: release }, \
             { status: 200, body: { /result: timeout }, then: unknown }]",
        )],
        api: &[ReportsInBody],
        ..PLAIN
    },
    Feature { name: "circuit_breaker", settings: &[("circuit_breaker", "true")], ..PLAIN },
    Feature { name: "mode: protect", settings: &[("mode", "protect")], ..PLAIN },
    Feature { name: "mode: watch", settings: &[("mode", "watch")], ..PLAIN },
    Feature { name: "mode: retire", settings: &[("mode", "retire")], ..PLAIN },
    Feature { name: "mode: bypass", settings: &[("mode", "bypass")], ..PLAIN },
];

const REFUSES: &str = "only refuses a request before anything else happens";
const COMPARES: &str = "only decides which two requests are equal";
const EXPIRES: &str = "only decides when a key expires, and `keyless` brings a short time";

/// The settings, and the words of settings, that have no row. Each has its reason.
pub(super) const WITHOUT_ROW: &[(&str, &str)] = &[
    ("namespace", "names the keys, and only matters with a second route"),
    ("scope: none", "is a scope without parts"),
    ("previous_scope: none", "is a scope without parts"),
    ("scope_missing", "only chooses the caller of a request that names none"),
    ("scope_missing: anonymous", "only chooses the caller of a request that names none"),
    ("key.client_key: compare", "is the default"),
    ("key.max_length", REFUSES),
    ("key.format", REFUSES),
    ("key.format: uuid", REFUSES),
    ("max_request_body", REFUSES),
    ("keyless: none", "is a route without `keyless`, on the way to removing it"),
    ("fingerprint", COMPARES),
    ("fingerprint.body", COMPARES),
    ("fingerprint.body: json", COMPARES),
    ("fingerprint.body: form", COMPARES),
    ("fingerprint.body: multipart", COMPARES),
    ("fingerprint.body: none", COMPARES),
    ("fingerprint.ignore", COMPARES),
    ("fingerprint.headers", COMPARES),
    ("fingerprint.host", COMPARES),
    ("fingerprint.host: ignore", COMPARES),
    ("in_progress", "only limits how long a retry waits"),
    ("in_progress: reject", "only limits how long a retry waits"),
    ("in_progress.wait", "only limits how long a retry waits"),
    ("unknown_outcome.retry.attempts", "is a limit of `retry`"),
    ("on_session_loss: abort", "is the default with the ledger of this test"),
    ("on_session_loss: pause", "needs ZooKeeper, whose own tests cover it"),
    ("retention", EXPIRES),
    ("retention.completed", EXPIRES),
    ("retention.unknown", EXPIRES),
    ("max_stored_body", "is a limit"),
    ("probe.headers", "only words the probe's question"),
    ("probe.more", "only reads the probe's answer"),
    ("probe.every", "only paces the probe"),
    ("probe.rate", "only paces the probe"),
    ("replay_header", "only changes the headers of a replay"),
    ("drop_headers", "only changes the headers of a replay"),
    ("echo_headers", "only changes the headers of a replay"),
    ("reused_status", "only changes the status of an error"),
];
