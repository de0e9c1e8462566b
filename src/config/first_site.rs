//! Writes the part of a first configuration file that says where its keys and its API are.

use std::path::Path;

use super::first_value::{literal, quoted};

/// What a first configuration needs beside its routes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FirstSite<'a> {
    /// For the file of an embedded ledger.
    pub(crate) folder: &'a Path,
    /// `None` for an embedded ledger.
    pub(crate) store: Option<&'a FirstStore>,
    /// Receipts need a `key_secret`, also with an embedded ledger.
    pub(crate) has_receipts: bool,
    /// The servers of the API after the first.
    pub(crate) more_upstreams: &'a [String],
    pub(crate) health: Option<&'a str>,
}

/// The servers of a shared ledger.
#[derive(Clone)]
pub(crate) struct FirstStore {
    /// Its word in `ledger.kind`.
    pub(crate) kind: &'static str,
    /// A URL, which can have a password, or servers with commas between them.
    pub(crate) address: String,
    /// Whether a failover promotes only a standby that has every commit.
    pub(crate) is_synchronous: bool,
}

// === impl FirstSite ===

impl<'a> FirstSite<'a> {
    pub(crate) fn embedded(folder: &'a Path) -> Self {
        Self { folder, store: None, has_receipts: false, more_upstreams: &[], health: None }
    }

    /// Whether the file names the secret file [`FirstStore::KEY_SECRET`].
    pub(crate) fn has_key_secret(&self) -> bool {
        self.store.is_some() || self.has_receipts
    }

    /// The file up to its routes, with more `settings` for the upstream.
    pub(super) fn head(&self, upstream: &str, settings: &str) -> String {
        let ledger = match self.store {
            Some(store) => store.text(),
            None if self.has_key_secret() => format!(
                "{}
# Back this secret up: without it, the stored keys are lost.
key_secret: {} # keeps others from guessing keys and receipts
",
                embedded(self.folder),
                private(FirstStore::KEY_SECRET)
            ),
            None => embedded(self.folder),
        };
        let urls = [upstream].into_iter().chain(self.more_upstreams.iter().map(String::as_str));
        // An API on this machine often has the gateway's usual port.
        let is_taken = urls.clone().any(|url| {
            let hosts = ["localhost", "127.0.0.1", "0.0.0.0"];
            hosts.iter().any(|host| url.to_ascii_lowercase().contains(&format!("//{host}:8080")))
        });
        let ledger =
            if is_taken { ledger.replacen("127.0.0.1:8080", "127.0.0.1:8081", 1) } else { ledger };
        let urls = urls.map(quoted).collect::<Vec<_>>().join(", ");
        let health = self.health.map(|path| format!(", health: {{ path: {} }}", quoted(path)));
        let health = health.unwrap_or_default();
        format!(
            "\
# Runs each Idempotency-Key at most once. After a change, run `oncegate check --config FILE`.

{ledger}
upstreams:
  api: {{ endpoints: [{urls}]{settings}{health} }}

routes:
"
        )
    }
}

/// The value that reads a secret file.
fn private(name: &str) -> String {
    format!("\"${{file:{}/{name}}}\"", FirstStore::PRIVATE)
}

fn embedded(folder: &Path) -> String {
    // If the folder can't be named, the path stays relative and gets a warning.
    let ledger = Some(folder.join("oncegate.redb")).filter(|path| path.is_absolute());
    let ledger = ledger.as_deref().and_then(Path::to_str);
    let ledger = ledger.map_or_else(|| "./oncegate.redb".to_owned(), literal);
    format!(
        "\
allow: [ledger-embedded] # no warning that this ledger is for one gateway

listen: {{ address: 127.0.0.1:8080 }} # for clients; 0.0.0.0 lets other machines connect
admin: {{ address: 127.0.0.1:9090 }} # metrics, health checks and `oncegate keys`

ledger:
  kind: embedded # keys and answers are in a file; several gateways need a shared store
  embedded: {{ path: {ledger} }}
"
    )
}

// === impl FirstStore ===

impl FirstStore {
    /// The folder of the secret files, next to the configuration.
    pub(crate) const PRIVATE: &str = "private";

    pub(crate) const KEY_SECRET: &str = "key-secret";
    pub(crate) const ANSWER_SECRET: &str = "answers-1";
    pub(crate) const URL: &str = "ledger-url";
    pub(crate) const LOGIN: &str = "zookeeper-login";

    /// Whether the address belongs into the file [`URL`](Self::URL).
    pub(crate) fn has_url(&self) -> bool {
        matches!(self.kind, "postgres" | "redis") && self.address.contains("://")
    }

    /// The section `ledger` with the address itself, so that it can be checked before any file exists.
    pub(crate) fn trial(&self) -> String {
        let kind = self.kind;
        format!(
            "ledger: {{ kind: {kind}, {kind}: {{ {} }} }}",
            self.access(&literal(&self.address))
        )
    }

    fn access(&self, url: &str) -> String {
        if self.has_url() {
            return format!("url: {url}");
        }
        let servers: Vec<_> = self.address.split(',').map(|it| literal(it.trim())).collect();
        let field = if self.kind == "zookeeper" { "servers" } else { "hosts" };
        format!("{field}: [{}]", servers.join(", "))
    }

    fn text(&self) -> String {
        let (kind, access) = (self.kind, self.access(&private(Self::URL)));
        let allow = if self.is_synchronous {
            "allow: [ledger-trust] # no warning about `after_restart`\n\n"
        } else {
            ""
        };
        let more = if kind == "zookeeper" {
            format!("    auth: [{{ scheme: digest, credentials: {} }}]\n", private(Self::LOGIN))
        } else if kind == "postgres" {
            format!(
                "    # If a gateway dies around a failover, `verify` refuses payments until an operator decides.
    # `trust` continues, which is safe if only a synchronous standby can be promoted.
    after_restart: {}\n",
                if self.is_synchronous { "trust" } else { "verify" }
            )
        } else {
            String::new()
        };
        let (key_secret, answer_secret) = (private(Self::KEY_SECRET), private(Self::ANSWER_SECRET));
        format!(
            "\
{allow}listen: {{ address: \"${{LISTEN:-127.0.0.1:8080}}\" }} # for clients; 0.0.0.0 lets other machines connect
admin: {{ address: \"${{ADMIN:-127.0.0.1:9090}}\" }} # metrics, health checks and `oncegate keys`

ledger:
  kind: {kind}
  # With the id that `oncegate ledger init` prints, no gateway starts on an empty or wrong ledger.
  # id: ID
  {kind}:
    {access}
{more}
# All gateways need the same secrets. Back them up: without them, the stored keys are lost.
key_secret: {key_secret} # keeps others from guessing keys
answer_secrets: [{answer_secret}] # encrypts stored responses
"
        )
    }
}

/// Leaves out the address.
impl std::fmt::Debug for FirstStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FirstStore").field("kind", &self.kind).finish_non_exhaustive()
    }
}
