//! Describes every field of the file. The reader takes names, bounds and defaults from here; the
//! schema and `docs/configuration.md` are generated from it.

mod admin;
mod probe;
mod records;
mod response_rule;
mod route;
pub(super) mod stores;
#[cfg(test)]
mod tests;
mod tls;
mod tracing;
mod upstream;
mod verifiers;
pub(super) mod webhook;

pub(super) use self::route::{MAX_ATTEMPTS, RETRY_ATTEMPTS};
use crate::settings::{
    Field, Measure, Shape, Text,
    forms::{
        COUNT, DAY, GIB, HEADER, HEADER_NAME, HEADERS, HOUR, KIB, MIB, NAME, PATH, POINTER, SECOND,
        TIMEOUT,
    },
};

const ADDRESS: Shape = Shape::Text(Text {
    pattern: r"\S*:[0-9]{1,5}",
    form: "write an IP address and a port, like `127.0.0.1:8080` or `[::]:8080`",
});

pub(super) const ORIGIN: Text = Text {
    pattern: r"\*|[A-Za-z0-9+.-]+://[^/?#@* ]+/?",
    form: "write an origin like `https://shop.example`, in ASCII and without a path or a pattern",
};

/// The whole file.
pub(super) const FILE: &[Field] = &[
    Field::optional(
        "allow",
        Shape::List(&Shape::Text(Text {
            pattern: "[a-z-]+",
            form: "write the name of a warning, like `ledger-embedded`",
        })),
        "Warnings that you accept. `oncegate check` no longer prints them.",
    ),
    Field::mandatory("listen", Shape::Section(LISTEN), "The address for clients, and its limits."),
    Field::mandatory(
        "admin",
        Shape::Section(admin::ADMIN),
        "The address for metrics, health checks and the API for keys.",
    ),
    Field::default(
        "gateway_id",
        "${HOSTNAME:-gateway}",
        Shape::Text(NAME),
        "The name of this gateway in records and logs. Each start adds a random suffix.",
    ),
    Field::mandatory("ledger", Shape::Section(LEDGER), "Where keys and answers are stored."),
    Field::default("limits", "{}", Shape::Section(LIMITS), "Limits for the whole gateway."),
    Field::optional(
        "key_secret",
        Shape::Secret,
        "Key ids and fingerprints are computed with this secret, so that others can't guess keys from them.",
    ),
    Field::optional(
        "previous_key_secret",
        Shape::Secret,
        "The `key_secret` that this file replaces, or `none` if there was none. Retries still find the keys that were stored with it.",
    )
    .extra(),
    Field::optional(
        "answer_secrets",
        Shape::Filled(&Shape::Secret),
        "Encrypts stored responses. Up to 8 secrets, each 32 random bytes as base64. The first encrypts, and all decrypt. `none` in first place stores clear text.",
    )
    .extra(),
    Field::mandatory("upstreams", Shape::Named(upstream::UPSTREAM), "The APIs behind the gateway."),
    Field::optional(
        "verifiers",
        Shape::Named(verifiers::VERIFIER),
        "Ways to check who sent a request. Each has exactly one kind, like `jwt`.",
    )
    .extra(),
    Field::mandatory(
        "routes",
        Shape::Filled(&Shape::Section(route::ROUTE)),
        "The first route that matches a request handles it. At most 5,000 can be protected.",
    ),
    Field::default(
        "drain_delay",
        "0s",
        Shape::Number(Measure::Duration, 0..=HOUR),
        "After SIGTERM, the gateway accepts requests for this long, so that load balancers can notice.",
    ),
    Field::default(
        "drain_timeout",
        "40s",
        TIMEOUT,
        "After that, running requests may take this long to finish. Set it above every `request_timeout`.",
    ),
    Field::default("log", "{}", Shape::Section(LOG), "The log, on standard error."),
    Field::optional(
        "tracing",
        Shape::Section(tracing::TRACING),
        "Sends spans of requests to a collector. By default there are none. Write `{}` to take everything from the `OTEL_` variables.",
    ),
];

const LISTEN: &[Field] = &[
    Field::mandatory("address", ADDRESS, "The IP address and port."),
    Field::optional(
        "trusted_proxies",
        Shape::List(&Shape::Text(Text {
            pattern: "[0-9A-Fa-f.:]+(/[0-9]{1,3})?",
            form: "write a network or an address, like `10.0.0.0/8` or `::1`",
        })),
        "Proxies in front of the gateway. It trusts `X-Forwarded-*` headers only from them.",
    ),
    Field::optional(
        "proxy_headers",
        HEADERS,
        "More headers that only trusted proxies may set, like `X-User`. `Forwarded`, `X-Forwarded-*` and `X-Real-Ip` are always among them.",
    ),
    Field::default(
        "header_timeout",
        "10s",
        TIMEOUT,
        "How long a client may take to send the request head.",
    ),
    Field::default(
        "body_timeout",
        "30s",
        TIMEOUT,
        "How long a client may take to send the body of a protected request. For other requests, the longest pause between bytes.",
    ),
    Field::default("max_connections", "10000", COUNT, "The maximum number of client connections."),
    Field::default(
        "max_header_size",
        "64KiB",
        // The HTTP implementation reads at least 8 KiB at once.
        Shape::Number(Measure::Size, 8 * KIB..=MIB),
        "The largest request head. An HTTP/1 request can also have at most 100 header lines.",
    ),
    Field::default(
        "http2",
        "true",
        Shape::Flag,
        "Whether clients may speak HTTP/2. Without TLS they must know that they can (`curl --http2-prior-knowledge`).",
    ),
    Field::default(
        "max_connection_age",
        "1h",
        Shape::Number(Measure::Duration, SECOND..=DAY),
        "After this time, more or less a tenth, a connection ends as soon as its running requests are answered.",
    ),
    Field::optional(
        "tls",
        Shape::Section(tls::LISTEN),
        "With it, the address speaks HTTPS only. A change of the files needs no restart.",
    ),
    Field::default(
        "proxy_protocol",
        "false",
        Shape::Flag,
        "If true, each connection must begin with a PROXY header, version 1 or 2, from one of `trusted_proxies`. The address in it then counts as the client's.",
    ),
];

const LEDGER: &[Field] = &[
    Field::mandatory(
        "kind",
        Shape::OneOf(&["embedded", "zookeeper", "postgres", "redis", "etcd"]),
        "`embedded` is a local file for one gateway. `zookeeper`, `postgres`, `redis` and `etcd` work with any number of gateways.",
    ),
    Field::default(
        "timeout",
        "5s",
        TIMEOUT,
        "If the ledger fails, a protected request waits this long before the gateway refuses it.",
    ),
    Field::optional(
        "id",
        Shape::Text(Text {
            pattern: "[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}",
            form: "write the id that `oncegate doctor` prints",
        }),
        "The id that `oncegate doctor` prints. With it, the gateway never creates a ledger, and uses no other one. Set it in production, after the first start.",
    )
    .extra(),
    stores::WRITE_BACK,
    Field::optional("embedded", Shape::Section(EMBEDDED), "Settings for `kind: embedded`."),
    Field::optional("zookeeper", Shape::Section(ZOOKEEPER), "Settings for `kind: zookeeper`."),
    Field::optional("postgres", Shape::Section(stores::POSTGRES), "Settings for `kind: postgres`.").extra(),
    Field::optional("redis", Shape::Section(stores::REDIS), "Settings for `kind: redis`, which also works with Valkey.").extra(),
    Field::optional("etcd", Shape::Section(stores::ETCD), "Settings for `kind: etcd`.").extra(),
    Field::optional(
        "records",
        Shape::Section(records::RECORDS),
        "With `kind: zookeeper`: moves answers to PostgreSQL after a minute, so that ZooKeeper needs little memory. By default they stay in ZooKeeper until they expire.",
    ),
];

const ZOOKEEPER: &[Field] = &[
    Field::mandatory(
        "servers",
        Shape::Filled(&Shape::Text(Text {
            pattern: r"([^/?#@, ]+:[0-9]{1,5} *, *)*[^/?#@, ]+:[0-9]{1,5}(/|(/[A-Za-z0-9._-]+)*)",
            form: "write `host:port`",
        })),
        "All ZooKeeper servers, or a connect string like `zk1:2181,zk2:2181/pay`. Its chroot comes before `root`.",
    ),
    Field::default(
        "root",
        "/dedup",
        Shape::Text(Text { pattern: "(/[A-Za-z0-9._-]+)+", form: "write a path like `/dedup`" }),
        "The node that contains everything. Gateways with the same root share their keys.",
    ),
    Field::default(
        "session_timeout",
        "12s",
        TIMEOUT,
        "The session timeout that the gateway asks for. The servers can choose another.",
    ),
    Field::default("tick_time", "2s", TIMEOUT, "Must be the same as `tickTime` of the servers."),
    Field::default(
        "sessions",
        "2",
        Shape::Number(Measure::Count, 1..=16),
        "The number of sessions. Each can lock up to 8,000 keys.",
    ),
    Field::optional(
        "auth",
        Shape::List(&Shape::Section(ZOOKEEPER_AUTH)),
        "Credentials for ZooKeeper. With them, other programs can't read or change the stored answers.",
    ),
    Field::optional(
        "tls",
        Shape::Section(tls::ZOOKEEPER),
        "Encrypts the connection. Write the servers' `secureClientPort` into `servers`.",
    ),
];

const ZOOKEEPER_AUTH: &[Field] = &[
    Field::mandatory(
        "scheme",
        Shape::OneOf(&["digest", "sasl", "kerberos", "x509"]),
        "How the gateway logs in. `digest` and `sasl` (DIGEST-MD5) use `credentials`, `kerberos` uses a ticket, and `x509` uses `tls.certificate`.",
    ),
    Field::optional("credentials", Shape::Secret, "`user:password`, for `digest` and `sasl`."),
];

const EMBEDDED: &[Field] = &[
    Field::optional("path", PATH, "The ledger file. Not used with `durability: memory`."),
    Field::default(
        "durability",
        "fsync",
        Shape::OneOf(&["fsync", "memory"]),
        "`fsync` writes each answer to disk before the client gets it. `memory` loses all keys at a restart.",
    ),
];

const STORED: Shape = Shape::Number(Measure::Size, 64 * KIB..=1024 * 1024 * GIB);

const LIMITS: &[Field] = &[
    Field::default(
        "max_in_flight",
        "10000",
        COUNT,
        "The maximum number of requests at once. Requests without a key can use three quarters of them.",
    ),
    Field::default(
        "max_in_flight_per_scope",
        "1000",
        COUNT,
        "The maximum number of protected requests of one caller at once. Does not apply with `scope: none`.",
    ),
    Field::default(
        "max_waiters_per_key",
        "100",
        COUNT,
        "The maximum number of retries that wait for the same key.",
    ),
    Field::default(
        "buffered_bodies",
        "512MiB",
        Shape::Number(Measure::Size, 64 * KIB..=1024 * GIB),
        "The memory for request and response bodies.",
    ),
    Field::optional(
        "buffered_bodies_per_scope",
        Shape::Number(Measure::Size, 64 * KIB..=1024 * GIB),
        "The part of `buffered_bodies` that one caller can use. By default a quarter, or as much as the largest request needs.",
    ),
    Field::default(
        "replay_cache",
        "64MiB",
        Shape::Number(Measure::Size, 64 * KIB..=64 * GIB),
        "The memory for stored answers.",
    ),
    Field::optional(
        "stored_bytes",
        STORED,
        "The most bytes of answers in the ledger. Above that, the gateway stores only that a request ran, and retries get 409 `not-replayable`.",
    ),
    Field::optional(
        "stored_bytes_per_scope",
        STORED,
        "The part of `stored_bytes` that one caller can use. By default a tenth. Does not apply with `scope: none`.",
    ),
];

const TLS_MIN_VERSION: Field = Field::default(
    "min_version",
    "\"1.2\"",
    Shape::OneOf(&["1.2", "1.3"]),
    "The oldest version of TLS to accept, `1.2` or `1.3`.",
);

const GATEWAY_CERTIFICATE: &str =
    "The gateway's certificate chain as PEM, if the servers ask for one. Needs `private_key`.";

const PRIVATE_KEY: &str = "The key of `certificate` as PEM, not encrypted.";

const LOG: &[Field] = &[
    Field::default(
        "format",
        "json",
        Shape::OneOf(&["json", "text"]),
        "`json` is for programs, `text` for people.",
    ),
    Field::default(
        "level",
        "info",
        Shape::OneOf(&["error", "warn", "info", "debug", "trace"]),
        "How much to log, from `error` (least) through `warn`, `info` and `debug` to `trace` (most). With `info`, each request has one line. `debug` adds each change of a key's lock.",
    ),
    Field::default(
        "keys",
        "plain",
        Shape::OneOf(&["plain", "hashed"]),
        "`plain` logs idempotency keys, `hashed` only their ids.",
    ),
];
