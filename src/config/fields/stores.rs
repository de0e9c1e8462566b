//! Describes the fields of `ledger.postgres`, `ledger.redis` and `ledger.etcd`.

use super::{GIB, HOUR, MIB, SECOND, tls};
use crate::{
    ledger::shared::MIN_SESSION_TIMEOUT,
    settings::{Field, Measure, Shape, Text},
};

/// The role in PostgreSQL, unless the file names one.
pub(in crate::config) const DEFAULT_ROLE: &str = "oncegate";

/// The kinds of ledger whose failovers can lose writes.
pub(in crate::config) const WRITE_BACK_KINDS: [&str; 2] = ["postgres", "redis"];

pub(in crate::config) const REDIS_PREFIX: Text = Text {
    pattern: r"[A-Za-z0-9._:-]{1,128}|[A-Za-z0-9._:-]*\{[A-Za-z0-9._:-]+\}[A-Za-z0-9._:-]*",
    form: "write up to 128 letters, digits, dots, colons, underscores and dashes, and at most one hash tag like `\"{pay}\"`",
};

pub(in crate::config) const ETCD_PREFIX: Text = Text {
    pattern: "(/[A-Za-z0-9._-]+)+",
    form: "write a path like `/oncegate`, with up to 128 characters",
};

const NAME: Shape = Shape::Text(Text { pattern: r"\S+", form: "write a name without spaces" });

pub(super) const HOSTS: Shape = Shape::Filled(&Shape::Text(Text {
    pattern: r"[^/?#@, ]+:[0-9]{1,5}",
    form: "write `host:port`",
}));

pub(super) const URL: Field = Field::optional(
    "url",
    Shape::Password,
    "A URL like `postgres://user:password@host:5432/database?sslmode=verify-full`, instead of `hosts` and `database`. Use `${file:PATH}`.",
);

pub(super) const DATABASE: Field =
    Field::default("database", "oncegate", NAME, "The name of the database.").unless("url");

pub(super) const ROLE: Field =
    Field::default("user", DEFAULT_ROLE, NAME, "The role that the gateway uses.").unless("url");

pub(super) const ROLE_PASSWORD: Field =
    Field::optional("password", Shape::Password, "The password of the role. Use `${file:PATH}`.");

pub(super) const TLS: Field = Field::optional(
    "tls",
    Shape::Section(tls::STORE),
    "Encrypts the connections. Write `{}` to trust the CAs of the system.",
);

const SESSIONS: Field = Field::default(
    "sessions",
    "2",
    Shape::Number(Measure::Count, 1..=16),
    "The number of sessions. Each has one transaction in flight, with up to 64 keys.",
);

const SESSION_TIMEOUT: Field = Field::default(
    "session_timeout",
    "12s",
    Shape::Number(Measure::Duration, MIN_SESSION_TIMEOUT.as_secs() * SECOND..=HOUR),
    "When a gateway dies, its keys stay in progress for this long. A gateway that can't reach the store for a second less gives up its running requests.",
);

const AFTER_RESTART: Field = Field::default(
    "after_restart",
    "verify",
    Shape::OneOf(&["verify", "trust"]),
    "What happens if a gateway dies around a failover. With `verify`, protected requests get 503 until you run `oncegate ledger accept-loss`, because its writes may be lost. With `trust`, the others continue. `oncegate doctor` says which value fits.",
);

pub(super) const WRITE_BACK: Field = Field::default(
    "write_back",
    "64MiB",
    Shape::AnyOf(&[Shape::OneOf(&["off"]), Shape::Number(Measure::Size, MIB..=16 * GIB)]),
    "With `kind: postgres` or `redis`: the memory for the last changes of keys. The gateway writes them back if a failover loses them. With `off`, any loss stops the ledger.",
)
.only_for(&WRITE_BACK_KINDS)
.extra();

pub(super) const POSTGRES: &[Field] = &[
    URL,
    Field::mandatory(
        "hosts",
        HOSTS,
        "The primary and its standbys, in any order. The gateway uses the one that accepts writes. Leave it out with `url`.",
    )
    .unless("url"),
    DATABASE,
    ROLE,
    ROLE_PASSWORD,
    TLS,
    SESSIONS,
    SESSION_TIMEOUT,
    AFTER_RESTART,
];

pub(super) const REDIS: &[Field] = &[
    Field {
        about: "A URL like `rediss://user:password@host:6379/0`, instead of `hosts`. `redis://` is without TLS. Use `${file:PATH}`.",
        ..URL
    },
    Field::mandatory(
        "hosts",
        HOSTS,
        "The primary and its replicas, in any order. The gateway uses the one that accepts writes. Leave it out with `url`.",
    )
    .unless("url"),
    Field::default(
        "prefix",
        "oncegate",
        Shape::Text(REDIS_PREFIX),
        "The start of the names of the ledger's keys in Redis. Gateways with the same prefix share their keys. A cluster with one shard needs a hash tag, like `\"{oncegate}\"`.",
    ),
    Field::optional("user", NAME, "The ACL user, if it is not the default one. Needs `password`."),
    Field::optional("password", Shape::Password, "The password. Use `${file:PATH}`."),
    TLS,
    Field::default(
        "min_replicas",
        "0",
        Shape::Number(Measure::Count, 0..=16),
        "How many replicas must have a write before the gateway relies on it.",
    ),
    Field::default(
        "durability",
        "fsync",
        Shape::OneOf(&["fsync", "unchecked"]),
        "With `fsync`, the gateway uses only a server that syncs each write to disk and evicts nothing. With `unchecked` it uses any server, also one that forbids `CONFIG`.",
    ),
    SESSIONS,
    SESSION_TIMEOUT,
    Field {
        about: "What happens if a gateway dies around a failover. With `verify`, protected requests get 503 until you run `oncegate ledger accept-loss`. With `trust`, the others continue, and its last keys can run again. That needs `min_replicas` of 1 or more.",
        ..AFTER_RESTART
    },
];

pub(super) const ETCD: &[Field] = &[
    Field::mandatory("hosts", HOSTS, "The client addresses of the members, in any order."),
    Field::default(
        "prefix",
        "/oncegate",
        Shape::Text(ETCD_PREFIX),
        "The start of the ledger's keys in etcd. Gateways with the same prefix share their keys.",
    ),
    Field::optional("user", NAME, "The user, if etcd has authentication. Needs `password`."),
    Field::optional("password", Shape::Password, "The password of `user`. Use `${file:PATH}`."),
    TLS,
    Field::default(
        "quota",
        "2GiB",
        Shape::Number(Measure::Size, MIB..=1024 * GIB),
        "Must be the same as `--quota-backend-bytes` of the members. At 80% of it, requests with new keys get 503.",
    ),
    SESSIONS,
    SESSION_TIMEOUT,
    AFTER_RESTART,
];
