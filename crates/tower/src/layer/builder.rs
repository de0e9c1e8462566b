//! Collects the options of a layer.

use oncegate_core::domain::Clock;
use serde_json::Value;

use super::{
    options::{Error, Options},
    service::IdempotencyLayer,
};
use crate::{common::Surroundings, key_rules::KeyRuleSet};

/// Builds an [`IdempotencyLayer`]. It needs a [`scope`](Self::scope) and a ledger. All other settings
/// have the defaults of the configuration file. Before the first start, create the ledger with [`init`](Self::init).
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    pub(super) name: String,
    pub(super) options: Options,
}

// === impl IdempotencyLayer ===

impl IdempotencyLayer {
    /// Starts a layer. `name` appears in logs and metrics, and is part of each key.
    pub fn builder(name: &str) -> Builder {
        Builder { name: name.to_owned(), options: Options::default() }
    }
}

// === impl Builder ===

impl Builder {
    /// Names the headers that identify the caller. Each caller has its own keys. A request may lack
    /// a header like `optional:stripe-account`, and needs exactly one of those that begin with `either:`.
    ///
    /// If credentials can change, name [`Claims`](crate::idempotency::Claims) instead, like `claim:account`.
    pub fn scope(self, headers: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.set("idempotency.scope", list(headers))
    }

    /// Also takes the key from a JSON pointer, `query:NAME` or `form:NAME`. Several make one key together.
    pub fn key_from(self, parts: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.set("idempotency.key.from", list(parts))
    }

    /// Protects requests without a key: an equal request of the same caller gets the first one's
    /// response for `window`, from a second to an hour. **That also stops a second purchase that was meant.**
    /// It also needs the setting `idempotency.fingerprint.body`, and a scope with a claim or a cookie.
    pub fn keyless(self, window: std::time::Duration) -> Self {
        self.set("idempotency.keyless.window", format!("{}ms", window.as_millis()))
    }

    /// Protects these methods instead of POST and PATCH. Other requests pass through.
    pub fn methods(self, methods: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.set("methods", list(methods))
    }

    /// Gives each request an `Idempotency-Receipt`, and runs the retries of unknown keys. Your service
    /// must record it in the transaction of the payment, as `docs/lost-responses/receipt-protocol.md` describes.
    /// **Otherwise a retry runs again.**
    ///
    /// Retries run for 23 hours after the first attempt. For other limits, [`set`](Self::set)
    /// `idempotency.receipts.within` and `idempotency.receipts.attempts`.
    pub fn receipts(self) -> Self {
        self.set("idempotency.receipts", true)
    }

    /// Stores keys in a file, for a service with one process. The path must be UTF-8.
    #[cfg(feature = "embedded")]
    pub fn file(self, path: impl AsRef<std::path::Path>) -> Self {
        self.set("ledger.kind", "embedded")
            .set("ledger.embedded", serde_json::json!({ "path": path.as_ref().to_str() }))
    }

    /// Stores keys in ZooKeeper below `root`, for any number of processes. Each server is `host:port`.
    #[cfg(feature = "zookeeper")]
    pub fn zookeeper(self, servers: impl IntoIterator<Item: AsRef<str>>, root: &str) -> Self {
        self.set("ledger.kind", "zookeeper")
            .set("ledger.zookeeper.servers", list(servers))
            .set("ledger.zookeeper.root", root)
    }

    /// Stores keys in PostgreSQL, for any number of processes. `url` is like
    /// `postgres://user:password@host/database?sslmode=verify-full`.
    #[cfg(feature = "postgres")]
    pub fn postgres(self, url: &str) -> Self {
        self.set("ledger.kind", "postgres").set("ledger.postgres.url", url)
    }

    /// Stores keys in Redis or Valkey under `prefix`, for any number of processes. Each host is
    /// `host:port`.
    #[cfg(feature = "redis")]
    pub fn redis(self, hosts: impl IntoIterator<Item: AsRef<str>>, prefix: &str) -> Self {
        self.set("ledger.kind", "redis")
            .set("ledger.redis.hosts", list(hosts))
            .set("ledger.redis.prefix", prefix)
    }

    /// Stores keys in etcd below a `prefix` like `/payments`, for any number of processes. Each host is
    /// `host:port`.
    #[cfg(feature = "etcd")]
    pub fn etcd(self, hosts: impl IntoIterator<Item: AsRef<str>>, prefix: &str) -> Self {
        self.set("ledger.kind", "etcd")
            .set("ledger.etcd.hosts", list(hosts))
            .set("ledger.etcd.prefix", prefix)
    }

    /// Stores keys in memory, for tests. After a restart, retries run again.
    #[cfg(feature = "embedded")]
    pub fn memory(self) -> Self {
        self.set("ledger.kind", "embedded")
            .set("ledger.embedded", serde_json::json!({ "durability": "memory" }))
    }

    /// Uses only the ledger with this [id](IdempotencyLayer::ledger_id), and never creates one. Set it
    /// in production, after the first start.
    pub fn ledger_id(self, id: &str) -> Self {
        self.set("ledger.id", id)
    }

    /// Sets any other setting by its name in `docs/reference/configuration.md`.
    ///
    /// These apply: `ledger`, `limits`, `key_secret`, `answer_secrets`, `gateway_id`, `drain_timeout`,
    /// `allow`, and a route's `errors` and `idempotency`.
    ///
    /// ```
    /// let builder = oncegate_tower::IdempotencyLayer::builder("payments")
    ///     .set("idempotency.retention.completed", "72h")
    ///     .set("limits.max_in_flight", 500);
    /// ```
    pub fn set(mut self, setting: &str, value: impl Into<Value>) -> Self {
        self.options.set(setting, value.into());
        self
    }

    /// Creates the ledger unless it exists, like `oncegate ledger init`. Each ledger needs this once,
    /// except one in memory. Several processes can call it at the same time.
    ///
    /// **Call it from a separate command, not at each start.** A missing volume or a wiped store looks like a
    /// first start, and with a new ledger every retry runs again.
    ///
    /// ```no_run
    /// # async fn start(url: &str) -> Result<(), Box<dyn std::error::Error>> {
    /// let builder = oncegate_tower::IdempotencyLayer::builder("payments").scope(["x-api-key"]).postgres(url);
    /// if std::env::args().nth(1).as_deref() == Some("init") {
    ///     return Ok(builder.init().await?);
    /// }
    /// let once = builder.build().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// A setting is invalid, the store is unavailable or refuses, or it lacks the ledger with that id.
    pub async fn init(&self) -> Result<(), Error> {
        let backend = self.options.read(&self.name)?.plan().backend();
        if !backend.is_durable() {
            return Ok(());
        }
        backend.init(false).await.map(drop).map_err(|error| Error::of(&*error))
    }

    /// Opens the ledger, and never creates one. If its servers can't be reached, protected requests get 503
    /// until they can.
    ///
    /// # Errors
    ///
    /// A setting is missing or invalid, or the ledger can't be used. That includes a ledger whose keys
    /// have another name, scope, key header or secret, because their retries would run again. See
    /// [`rebind`](Self::rebind).
    pub async fn build(self) -> Result<IdempotencyLayer, Error> {
        let settings = self.options.read(&self.name)?;
        IdempotencyLayer::open(&settings, &Surroundings::REAL).await
    }

    /// Lets [`build`](Self::build) use a ledger whose keys have other rules, like `oncegate keys rebind`.
    /// **Retries of earlier requests then run again.** Call it once, not at each start.
    ///
    /// # Errors
    ///
    /// A setting is invalid, or the ledger is unavailable or in use. It also fails while paid orders, or keys
    /// from before a change of the scope or `key_secret`, could run again, and names the date on which they
    /// expire.
    pub async fn rebind(&self) -> Result<(), Error> {
        self.replace_rules(false).await
    }

    /// Like [`rebind`](Self::rebind), but also forgets paid orders and keys under previous ids. **They can
    /// then be paid again.**
    ///
    /// # Errors
    ///
    /// A setting is invalid, or the ledger is unavailable or in use.
    pub async fn force_rebind(&self) -> Result<(), Error> {
        self.replace_rules(true).await
    }

    async fn replace_rules(&self, is_forced: bool) -> Result<(), Error> {
        let settings = self.options.read(&self.name)?;
        let plan = settings.plan();
        let (backend, rules) = (plan.backend(), plan.key_rule_set());
        let inventory = backend.inventory().await.map_err(|error| Error::of(&error))?;
        let now = Clock::system().wall();
        if !is_forced {
            let unknown = KeyRuleSet::awaited_keys(&*backend, &inventory.rules).await;
            let unknown = unknown.map_err(|error| Error::of(&*error))?;
            if let Some(lost) = rules.keys_lost_by_rebind(&*backend, &inventory, &unknown, now) {
                return Err(Error(format!("{lost}; to forget them, call `Builder::force_rebind`")));
            }
        }
        let rules = rules.rebound(&inventory.rules, now);
        backend.rebind(&rules).await.map_err(|error| Error::of(&error))
    }
}

fn list(items: impl IntoIterator<Item: AsRef<str>>) -> Value {
    items.into_iter().map(|item| item.as_ref().to_owned()).collect()
}
