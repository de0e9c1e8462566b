//! Writes the part of a first configuration file that says where its keys and its API are.

use std::{net::SocketAddr, path::Path};

use oncegate_core::settings::is_local;

use super::{
    allow::ACCEPTS,
    value::{literal, quoted},
};

/// What a first configuration needs beside its routes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FirstSite<'a> {
    /// For the file of an embedded ledger.
    pub(crate) folder: &'a Path,
    /// `None` for an embedded ledger.
    pub(crate) store: Option<&'a FirstStore>,
    /// Gives even an embedded ledger a `key_secret`. It is the end of that setting's comment, and can be empty.
    pub(crate) secret_use: Option<&'a str>,
    /// Replayed cookies also need `answer_secrets`.
    pub(crate) has_cookies: bool,
    /// The servers of the API after the first.
    pub(crate) more_upstreams: &'a [String],
    pub(crate) health: Option<&'a str>,
    /// `None` for the usual address.
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) admin: Option<SocketAddr>,
    /// The items of `listen.trusted_proxies`.
    pub(crate) proxies: &'a [String],
    /// Whether the upstream gets [`KEEP`].
    pub(crate) keeps_forwarded: bool,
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

/// The first line of a file whose clients send keys.
pub(super) const TITLE: &str = "# Runs each Idempotency-Key at most once. After a change, run `oncegate check --config FILE`.\n";

/// The setting of each upstream that is the user's own API.
pub(super) const KEEP: &str = ", forwarded_headers: keep";

// === impl FirstSite ===

impl<'a> FirstSite<'a> {
    /// The file of an embedded ledger.
    pub(crate) const LEDGER: &'static str = "oncegate.redb";

    pub(crate) fn embedded(folder: &'a Path) -> Self {
        Self {
            folder,
            store: None,
            secret_use: None,
            has_cookies: false,
            more_upstreams: &[],
            health: None,
            listen: None,
            admin: None,
            proxies: &[],
            keeps_forwarded: true,
        }
    }

    /// Whether the file names the secret file [`FirstStore::KEY_SECRET`].
    pub(crate) fn has_key_secret(&self) -> bool {
        self.has_answer_secret() || self.secret_use.is_some()
    }

    /// The same for [`FirstStore::ANSWER_SECRET`].
    pub(crate) fn has_answer_secret(&self) -> bool {
        self.store.is_some() || self.has_cookies
    }

    /// Adds the health check to the upstream of a new file.
    pub(crate) fn with_health_in(&self, text: &str) -> String {
        let upstream = text.lines().find(|line| line.starts_with("  api: { endpoints: "));
        match (upstream.and_then(|line| line.strip_suffix(" }")), self.health()) {
            (Some(start), Some(health)) => text.replacen(start, &format!("{start}, {health}"), 1),
            _ => text.to_owned(),
        }
    }

    /// The file up to its routes, with more `settings` for the upstream.
    pub(super) fn head(&self, upstream: &str, settings: &str) -> String {
        let upstream = self.upstream(upstream, settings);
        format!("{}upstreams:\n  api: {upstream}\n\nroutes:\n", self.top(TITLE, &[], &upstream))
    }

    /// The file before its `upstreams`. The routes need the `allowed` warnings.
    pub(super) fn top(&self, title: &str, allowed: &[&str], upstreams: &str) -> String {
        // An API on this machine often has the gateway's usual port.
        let is_taken = ["localhost", "127.0.0.1", "0.0.0.0"]
            .iter()
            .any(|host| upstreams.to_ascii_lowercase().contains(&format!("//{host}:8080")));
        let mut ledger = self.listen(if is_taken { 8081 } else { 8080 });
        let admin = self.address("ADMIN", self.admin, 9090);
        ledger.extend([
            "admin: { address: ",
            &admin,
            " } # metrics, health checks and `oncegate keys`\n\n",
        ]);
        ledger += &self.store.map_or_else(|| embedded(self.folder), FirstStore::text);
        if self.has_key_secret() {
            ledger += match (self.store, self.has_cookies) {
                (Some(_), _) => {
                    "\n# All gateways need the same secrets. Back them up: without them, the stored keys are lost.\n"
                }
                (None, true) => {
                    "\n# Back these secrets up: without them, the stored keys are lost.\n"
                }
                (None, false) => "\n# Back this secret up: without it, the stored keys are lost.\n",
            };
            let also = self.secret_use.filter(|_| !self.has_answer_secret()).unwrap_or_default();
            ledger.extend([&key_secret(), also, "\n"]);
        }
        ledger.extend(self.has_answer_secret().then(answer_secrets));
        format!("{title}\n{}{ledger}\n", self.allow(allowed))
    }

    /// The gateways of a shared ledger use one file, so a `variable` can change their address.
    fn address(&self, variable: &str, given: Option<SocketAddr>, usual_port: u16) -> String {
        let address = given.unwrap_or_else(|| ([127, 0, 0, 1], usual_port).into());
        match self.store {
            Some(_) => format!("\"${{{variable}:-{address}}}\""),
            None if address.is_ipv6() => format!("\"{address}\""),
            None => address.to_string(),
        }
    }

    fn listen(&self, usual_port: u16) -> String {
        const COMMENT: &str = "# for clients; 0.0.0.0 lets other machines connect";
        let address = self.address("LISTEN", self.listen, usual_port);
        if self.proxies.is_empty() {
            return format!("listen: {{ address: {address} }} {COMMENT}\n");
        }
        let who = if self.proxies.iter().all(|it| is_local(it)) {
            "A proxy or tunnel on this machine"
        } else {
            "Each of these proxies"
        };
        let proxies: Vec<_> = self.proxies.iter().map(|it| literal(it)).collect();
        format!(
            "\
listen:
  address: {address} {COMMENT}
  # {who} must overwrite Forwarded, X-Forwarded-* and X-Real-Ip, or clients can forge them.
  trusted_proxies: [{}]
",
            proxies.join(", ")
        )
    }

    fn allow(&self, of_routes: &[&str]) -> String {
        let own = match self.store {
            None => Some(("ledger-embedded", "no warning that this ledger is for one gateway")),
            Some(store) => {
                store.is_synchronous.then_some(("ledger-trust", "no warning about `after_restart`"))
            }
        };
        let (names, comment) = match (own, of_routes) {
            (None, []) => return String::new(),
            (Some((name, comment)), []) => (name.to_owned(), comment),
            _ => {
                let names = own.iter().map(|it| it.0).chain(of_routes.iter().copied());
                (names.collect::<Vec<_>>().join(", "), ACCEPTS)
            }
        };
        format!("allow: [{names}] # {comment}\n\n")
    }

    /// The value of an upstream, with more `settings`.
    pub(super) fn upstream(&self, url: &str, settings: &str) -> String {
        let health = self.health().map_or_default(|it| format!(", {it}"));
        let keep = if self.keeps_forwarded { KEEP } else { "" };
        format!("{{ endpoints: {}{settings}{keep}{health} }}", self.endpoints(url))
    }

    pub(super) fn endpoints(&self, first: &str) -> String {
        let urls = [first].into_iter().chain(self.more_upstreams.iter().map(String::as_str));
        format!("[{}]", urls.map(quoted).collect::<Vec<_>>().join(", "))
    }

    pub(super) fn health(&self) -> Option<String> {
        self.health.map(|path| format!("health: {{ path: {} }}", quoted(path)))
    }
}

/// The setting, without the end of its line.
pub(super) fn key_secret() -> String {
    format!("key_secret: {} # keeps others from guessing keys", private(FirstStore::KEY_SECRET))
}

pub(super) fn answer_secrets() -> String {
    let secret = private(FirstStore::ANSWER_SECRET);
    format!("answer_secrets: [{secret}] # encrypts stored responses\n")
}

/// The value that reads a secret file.
pub(crate) fn private(name: &str) -> String {
    format!("\"${{file:{}/{name}}}\"", FirstStore::PRIVATE)
}

fn embedded(folder: &Path) -> String {
    // If the folder can't be named, the path stays relative and gets a warning.
    let ledger = Some(folder.join(FirstSite::LEDGER)).filter(|path| path.is_absolute());
    let ledger = ledger.as_deref().and_then(Path::to_str);
    let ledger = ledger.map_or_else(|| format!("./{}", FirstSite::LEDGER), literal);
    format!(
        "\
ledger:
  kind: embedded # keys and responses are in a file; several gateways need a shared store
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
    const NO_ID: &str = "  # With the id that `oncegate ledger init` prints, no gateway \
                                    starts on another ledger.\n  # id: ID\n";
    pub(crate) const LOGIN: &str = "zookeeper-login";
    pub(crate) const PASSWORD: &str = "ledger-password";
    /// The chart also gives this key of its Secret to `oncegate keys`, as an environment variable.
    pub(crate) const ADMIN_TOKEN: &str = "admin-token";

    /// The line for ZooKeeper's heap, until an answer replaces it.
    pub(crate) const NO_HEAP: &str = "    # heap: 512MiB\n";

    /// Whether the address can't have a login, and `init` creates none.
    pub(crate) fn lacks_login(&self) -> bool {
        self.kind != "zookeeper" && !self.has_url()
    }

    /// The settings for a login, as comments.
    fn login(&self) -> String {
        if !self.lacks_login() {
            return String::new();
        }
        let names = match self.kind {
            "postgres" => "    # database: oncegate\n    # user: oncegate\n",
            "redis" => "    # user: oncegate # only for an ACL user\n",
            _ => "    # user: oncegate\n",
        };
        format!("{names}    # password: {}\n", private(Self::PASSWORD))
    }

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
        let login = self.login();
        let more = if kind == "zookeeper" {
            format!(
                "    auth: [{{ scheme: digest, credentials: {} }}]
    # The smallest server's heap, less what its other users need. Without it, the keys can fill the heap.
{}",
                private(Self::LOGIN),
                Self::NO_HEAP
            )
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
        format!(
            "\
ledger:
  kind: {kind}
{}  {kind}:
    {access}
{login}{more}",
            Self::NO_ID
        )
    }
}

/// Leaves out the address.
impl std::fmt::Debug for FirstStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FirstStore").field("kind", &self.kind).finish_non_exhaustive()
    }
}
