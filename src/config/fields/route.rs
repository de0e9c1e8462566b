//! Describes the fields of a route.

use super::{
    DAY, GIB, HEADER, HEADERS, HOUR, MIB, NAME, ORIGIN, SECOND, probe::PROBE,
    response_rule::RESPONSE_RULE,
};
use crate::{
    domain::IdempotencyKey,
    settings::{Field, Measure, Shape, Text},
};

pub(super) const ROUTE: &[Field] = &[
    Field::mandatory("name", Shape::Text(NAME), "The name in metrics, logs and records."),
    Field::mandatory(
        "match",
        Shape::Section(MATCH),
        "Which requests this route handles. All conditions must be true.",
    ),
    Field::mandatory("upstream", Shape::Text(NAME), "The name of one of the `upstreams`."),
    Field::default(
        "errors",
        "problem",
        Shape::OneOf(&["problem", "stripe", "acp"]),
        "The format of the gateway's own errors: `problem` for most clients, `stripe` for Stripe's SDKs, `acp` for the Agentic Commerce Protocol.",
    ),
    Field::optional(
        "cors_origins",
        Shape::List(&Shape::Text(ORIGIN)),
        "The origins of pages that may read the gateway's errors, replays and headers, also with cookies. `*` adds all others, without cookies. The API still answers preflights.",
    )
    .extra(),
    Field::optional(
        "idempotency",
        Shape::Section(IDEMPOTENCY),
        "Protects the requests of this route. Without it they are only forwarded.",
    ),
    Field::optional(
        "unprotected",
        Shape::OneOf(&["allowed"]),
        "`allowed` lets this route forward requests that another route protects under another host name. Otherwise such a configuration is refused.",
    ),
];

const PATH: Shape = Shape::Text(Text {
    pattern: r"/[^\s?#*]*",
    form: "write a path in quotes, like `\"/v1/orders/{id}\"`",
});

const PREFIX: Shape = Shape::Text(Text {
    pattern: r"/[^\s?#*{}]*",
    form: "write a path like `/v1/charges`, or `/` for all",
});

const MATCH: &[Field] = &[
    Field::optional(
        "host",
        Shape::Text(Text {
            pattern: r"[^\s:/]+|\[[0-9A-Fa-f:.]+\]",
            form: "write a host name without a port, like `api.example.com`",
        }),
        "The host that the client names, without a port.",
    ),
    Field::optional(
        "path",
        Shape::AnyOf(&[PATH, Shape::Filled(&PATH)]),
        "The whole path, or a list of them. `{name}` stands for one segment, as in `/v2/payments/{id}/refund`. A route has `path` or `path_prefix`.",
    )
    .extra(),
    Field::optional(
        "path_prefix",
        Shape::AnyOf(&[PREFIX, Shape::Filled(&PREFIX)]),
        "This path and everything below it, or a list of such paths: `/v1/charges` matches `/v1/charges/1`, but not `/v1/charges1`. There are no wildcards.",
    ),
    Field::optional(
        "methods",
        Shape::Filled(&Shape::Text(Text {
            pattern: super::HEADER_NAME,
            form: "write a method, like `POST`",
        })),
        "The methods that this route handles, by default all. A route with `idempotency` protects these methods, by default only POST and PATCH.",
    ),
];

const IDEMPOTENCY: &[Field] = &[
    Field::default(
        "mode",
        "protect",
        Shape::OneOf(&["protect", "watch"]),
        "`watch` protects nothing. It forwards all requests and counts what `protect` would have done, for `oncegate report`.",
    ),
    Field::default("header", "Idempotency-Key", HEADER, "The header that contains the key."),
    Field::default(
        "required",
        "true",
        Shape::Flag,
        "If false, requests without a key are forwarded without protection.",
    ),
    Field::mandatory(
        "scope",
        Shape::AnyOf(&[Shape::Filled(&IDENTITY), Shape::OneOf(&["none"])]),
        "What identifies the caller: headers, `claim:NAME` for a claim from the `verifier`, or `certificate:uri`, `certificate:dns` or `certificate:subject` for a name in the client's certificate. A request may lack a part that begins with `optional:`, but not all parts. `none` if there is only one caller. A webhook needs none.",
    )
    .unless("verifier"),
    Field::default(
        "scope_missing",
        "reject",
        Shape::OneOf(&["reject", "anonymous"]),
        "What to do if a part of `scope` is missing. `reject` answers 400. `anonymous` treats all such requests as one caller.",
    ),
    Field::optional(
        "verifier",
        Shape::Text(NAME),
        "The name of one of the `verifiers`. It checks each protected request, so a replay needs valid credentials, too.",
    ).extra(),
    Field::optional(
        "previous_scope",
        Shape::AnyOf(&[Shape::Filled(&IDENTITY), Shape::OneOf(&["none"])]),
        "The `scope` that this file replaces, which can be `none`. Retries still find the keys that were stored with it.",
    )
    .extra(),
    Field::optional(
        "namespace",
        Shape::Text(NAME),
        "Routes with the same namespace share their keys. The default is the route's name.",
    ),
    Field::default(
        "key",
        "{}",
        Shape::Section(KEY),
        "Which keys are accepted, and where they are.",
    ),
    Field::default(
        "fingerprint",
        "{}",
        Shape::Section(FINGERPRINT),
        "What a retry must repeat, in addition to the method, host, path and query.",
    ),
    Field::default(
        "in_progress",
        "{ wait: 10s }",
        Shape::AnyOf(&[Shape::OneOf(&["reject"]), Shape::Section(IN_PROGRESS)]),
        "What a retry gets while the first request is running. `reject` answers 409 at once. `wait` waits for the answer first.",
    ),
    Field::default(
        "unknown_outcome",
        "reject",
        Shape::AnyOf(&[Shape::OneOf(&["reject", "retry"]), Shape::Section(UNKNOWN_OUTCOME)]),
        "What a retry gets if the first request may have run, but its answer was lost. `reject` answers 409. `retry` sends the request again, up to 3 times in all.",
    ),
    Field::default(
        "on_session_loss",
        "abort",
        Shape::OneOf(&["abort", "settle"]),
        "What happens to a running request if the gateway loses its session with the ledger. `abort` aborts it. `settle` lets it finish and stores the answer for retries.",
    ),
    Field::default("retention", "{}", Shape::Section(RETENTION), "How long keys are remembered."),
    Field::default(
        "max_request_body",
        "1MiB",
        Shape::Number(Measure::Size, 1..=GIB),
        "The largest request body.",
    ),
    Field::default(
        "max_stored_body",
        "64KiB",
        Shape::Number(Measure::Size, 1..=16 * MIB),
        "The largest answer that is stored. A larger one reaches only the first client.",
    ),
    Field::optional(
        "responses",
        Shape::Statuses(&["store", "release", "unknown"]),
        "What an answer of the upstream means. `store` replays it to retries. `release` lets retries run. `unknown` refuses retries, because the request may have run. Use `release` for a 409 only if the API recognises the forwarded key.",
    ),
    Field::optional(
        "response_rules",
        Shape::List(&Shape::Section(RESPONSE_RULE)),
        "Up to 64 rules that also look at the headers and the body of a response. They come before `responses`. The first rule whose conditions all hold decides.",
    ).extra(),
    Field::optional(
        "receipts",
        Shape::Flag,
        "If true, you guarantee that every server of the API records `Idempotency-Receipt` in the transaction of the payment. Retries of unknown keys are then sent, and each payment runs exactly once. First upgrade all gateways.",
    ).extra(),
    Field::optional(
        "references",
        Shape::Map(&REFERENCE_NAME, &REFERENCE_SOURCE),
        "Up to 8 named values that show operators which payment a key is. Each comes from a JSON pointer, `query:NAME`, `form:NAME`, `claim:NAME` or `header:NAME`, and has up to 128 bytes. With `key_secret`, they are encrypted. First upgrade all gateways.",
    ).extra(),
    Field::optional(
        "expect_continue",
        Shape::Flag,
        "If true, you guarantee that the API can't act on this route without the body. The body then waits for `100 Continue`. A request whose body never left goes to another server, or its key is free.",
    ).extra(),
    Field::optional(
        "probe",
        Shape::Section(PROBE),
        "Asks the API about unknown outcomes, and gives retries the answer that it finds. It frees a key only with `release_after`. Stores the client's keys, like `store_key`.",
    ),
    Field::default(
        "store_key",
        "false",
        Shape::Flag,
        "If true, the ledger stores the method, path and key of each request until it is answered, so that operators can look up an unknown outcome. With `key_secret`, the key is encrypted. First upgrade all gateways.",
    ),
    Field::default(
        "forward_key",
        "pass",
        Shape::OneOf(&["pass", "strip"]),
        "`pass` forwards the key to the upstream, `strip` does not.",
    ),
    Field::default(
        "replay_header",
        "Idempotent-Replayed",
        HEADER,
        "This header is `true` on replayed answers.",
    ),
    Field::optional(
        "reused_status",
        Shape::Number(Measure::Count, 400..=422),
        "The status of `key-reused`: 400, 409 or 422. By default it is 422, or 400 with `errors: stripe`.",
    ).extra(),
    Field::optional("drop_headers", HEADERS, "More headers that replays leave out."),
    Field::optional("echo_headers", HEADERS, "Headers that a replay copies from the retry.").extra(),
];

const KEY_SOURCE: Shape = Shape::Text(Text {
    pattern: r"(optional:)?((/([^~]|~[01])*)+|(query|form):[^\s%&+;=#]{1,128})",
    form: "write a JSON pointer like `/idempotency_key`, `query:NAME` or `form:NAME`",
});

const REFERENCE_NAME: Text = Text {
    pattern: "[A-Za-z][A-Za-z0-9_-]{0,31}",
    form: "write up to 32 letters, digits, underscores and dashes, a letter first",
};

const REFERENCE_SOURCE: Shape = Shape::Text(Text {
    pattern: r"(/([^~]|~[01])*)+|(query|form):[^\s%&+;=#]{1,128}|(claim|header):[!-~]{1,256}",
    form: "write a JSON pointer like `/order_id`, `query:NAME`, `form:NAME`, `claim:NAME` or `header:NAME`",
});

const KEY: &[Field] = &[
    Field::optional(
        "from",
        Shape::AnyOf(&[KEY_SOURCE, Shape::Filled(&KEY_SOURCE)]),
        "Where the key is, for clients that send no header: a JSON pointer into the body, `query:NAME` or `form:NAME`. A list of up to 8 makes one key of all its parts. A request may lack a part that begins with `optional:`. It can also have the header, if both are equal.",
    ),
    Field::default(
        "max_length",
        "255",
        Shape::Number(Measure::Count, 1..=IdempotencyKey::MAX_LENGTH as u64),
        "The longest key, in bytes.",
    ),
    Field::default(
        "format",
        "any",
        Shape::OneOf(&["any", "uuid"]),
        "`any` accepts all keys, `uuid` only UUIDs.",
    ),
];

const FINGERPRINT: &[Field] = &[
    Field::default(
        "body",
        "raw",
        Shape::OneOf(&["raw", "json", "form", "multipart", "none"]),
        "How to compare bodies. `raw` compares the bytes, `json` the values, `form` and `multipart` the fields. `none` ignores the body.",
    ),
    Field::optional(
        "ignore",
        Shape::List(&Shape::Text(Text {
            pattern: "(/([^~]|~[01])*)+|(query|form):[^&=%*;]+",
            form: "write a JSON pointer like `/meta/sent_at`, `query:NAME` or `form:NAME`",
        })),
        "What a retry may change: parameters of the query, fields of a form (with `body: raw` or `form`), and parts of the JSON (with `body: json`). Upgrade all gateways before you use `query:` or `form:`.",
    ),
    Field::optional("headers", HEADERS, "More headers that a retry must repeat."),
    Field::default(
        "host",
        "compare",
        Shape::OneOf(&["compare", "ignore"]),
        "With `compare`, a retry must name the same host. With `ignore` it can name another one, for clients that reach the API under several names.",
    ),
];

const IN_PROGRESS: &[Field] = &[Field::mandatory(
    "wait",
    Shape::Number(Measure::Duration, 1..=HOUR),
    "How long a retry waits for the answer. After that it gets 409.",
)];

const UNKNOWN_OUTCOME: &[Field] = &[Field::mandatory(
    "retry",
    Shape::Section(RETRY),
    "Sends the request again, with a higher fencing token.",
)];

const IDENTITY: Shape = Shape::Text(Text {
    form: "write the name of a header that identifies the caller, like `X-Api-Key`",
    pattern: "(optional:)?(claim:[!-~]{1,256}|certificate:(uri|dns|subject)|[A-Za-z0-9!#$%&'*+.^_`|~-]+)",
});

/// Applies to a plain `unknown_outcome: retry`, too.
pub(in crate::config) const RETRY_ATTEMPTS: &str = "3";

pub(in crate::config) const MAX_ATTEMPTS: u32 = 100;

const RETRY: &[Field] = &[Field::default(
    "attempts",
    RETRY_ATTEMPTS,
    Shape::Number(Measure::Count, 2..=MAX_ATTEMPTS as u64),
    "How often the request is sent at most, including the first time.",
)];

const RETENTION: &[Field] = &[
    Field::default(
        "completed",
        "24h",
        Shape::Number(Measure::Duration, SECOND..=3650 * DAY),
        "How long an answer is replayed.",
    ),
    Field::default(
        "unknown",
        "7d",
        Shape::AnyOf(&[
            Shape::Number(Measure::Duration, SECOND..=3650 * DAY),
            Shape::OneOf(&["never"]),
        ]),
        "How long an unknown outcome is remembered. With `never`, until an operator decides.",
    ),
];
