//! The section `ledger.zookeeper`.

use std::{collections::HashSet, time::Duration};

use oncegate_core::{
    domain::Secret,
    section,
    settings::{
        Field, Measure, Shape, Text, Value,
        certificates::{self, GATEWAY_CERTIFICATE, PRIVATE_KEY},
        forms::{GIB, MIB, PATH, TIMEOUT},
    },
    tls::{Files, Side, can_be_certified},
};
use oncegate_ledger::section::access::{is_server, usable};

section! {
    fn read(section);

    /// The servers, and how to use them.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Ensemble {
        /// Each as `host:port`. Never empty.
        pub servers: Vec<String> = Field::mandatory(
            "servers",
            Shape::Filled(&Shape::Text(Text {
                pattern: r"([^/?#@, ]+:[0-9]{1,5} *, *)*[^/?#@, ]+:[0-9]{1,5}(/|(/[A-Za-z0-9._-]+)*)",
                form: "`host:port`",
            })),
            "All ZooKeeper servers, or a connect string like `zk1:2181,zk2:2181/pay`. Its chroot comes before `root`.",
        ) => read_servers(section).map(|(servers, _)| servers),
        /// The path that has all nodes of one deployment below it. It does not end with a slash.
        pub root: String = Field::default(
            "root",
            "/dedup",
            Shape::Text(Text { pattern: "(/[A-Za-z0-9._-]+)+", form: "a path like `/dedup`" }),
            "The node that contains everything. Gateways with the same root share their keys.",
        ) => read_root(section),
        /// The timeout to ask for. The servers may give another one.
        pub session_timeout: Duration = Field::default(
            "session_timeout",
            "12s",
            TIMEOUT,
            "The session timeout that the gateway asks for. The servers can choose another.",
        ),
        /// The servers' tick time. Half of it shortens the lease.
        pub tick_time: Duration = Field::default("tick_time", "2s", TIMEOUT, "Must be the same as `tickTime` of the servers."),
        /// How many sessions the keys are spread over, at least 1.
        pub sessions: usize = Field::default(
            "sessions",
            "2",
            Shape::Number(Measure::Count, 1..=16),
            "The number of sessions. Each can lock up to 8,000 keys.",
        ),
        /// Credentials, all of which are presented. With any of them, nodes are closed to others.
        pub auth: Vec<Auth> = Field::optional(
            "auth",
            Shape::List(&Shape::Section(AUTH)),
            "Credentials for ZooKeeper. With them, other programs can't read or change the stored responses.",
        ) => read_logins(section),
        /// Without TLS, others on the network can read the stored answers.
        pub tls: Option<Files> = Field::optional(
            "tls",
            Shape::Section(TLS),
            "Encrypts the connection. Write the servers' `secureClientPort` into `servers`.",
        ) => section.optional("tls", |tls| certificates::read(tls, Side::Client, usable)),
    }
    also [HEAP, CREATE]
}

const CREATE: Field = Field::default(
    "create",
    "false",
    Shape::Flag,
    "Lets a gateway create a missing ledger. Only for tests, because retries then run again after a typo in `root` or a wipe. Otherwise create the ledger once, with `oncegate ledger init`.",
);

/// Below the minimum, the last third is too small for the server itself.
const HEAP: Field = Field::optional(
    "heap",
    Shape::Number(Measure::Size, 64 * MIB..=1024 * GIB),
    "The smallest server's heap, less what its other users need. For `-Xmx512m`, that is at most `512MiB`. New keys get 503 once the ledger takes two thirds of it. Without it, the servers can run out of memory.",
);

/// Credentials of this gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Auth {
    /// Usually `digest`, `sasl`, `kerberos` or `x509`.
    pub scheme: String,
    /// For `digest` and `sasl`, `user:password`. Empty for `kerberos` and `x509`.
    pub credentials: Secret,
}

const AUTH: &[Field] = &[
    Field::mandatory(
        "scheme",
        Shape::OneOf(&["digest", "sasl", "kerberos", "x509"]),
        "How the gateway logs in. `digest` and `sasl` (DIGEST-MD5) use `credentials`, `kerberos` uses a ticket, and `x509` uses `tls.certificate`.",
    ),
    Field::optional("credentials", Shape::Secret, "`user:password`, for `digest` and `sasl`."),
];

const TLS: &[Field] = &[
    Field::mandatory(
        "ca",
        PATH,
        "The authorities that signed the servers' certificates, and revocation lists, as PEM.",
    ),
    Field::optional("certificate", PATH, GATEWAY_CERTIFICATE),
    Field::optional("private_key", PATH, PRIVATE_KEY),
];

const SERVER_FORM: &str = "write `host:port`, like `zk1:2181`";

// === impl Ensemble ===

impl Ensemble {
    pub(crate) fn has(&self, scheme: &str) -> bool {
        self.auth.iter().any(|auth| auth.scheme == scheme)
    }

    pub(crate) fn sasl_credentials(&self) -> Option<&Secret> {
        self.auth.iter().find(|auth| auth.scheme == Auth::SASL).map(|auth| &auth.credentials)
    }

    /// Keeps only the user. Unlike the password, it decides who owns the nodes.
    pub(crate) fn forget_sasl_password(&mut self) {
        for auth in self.auth.iter_mut().filter(|auth| auth.scheme == Auth::SASL) {
            let user = auth.credentials.expose().split(|byte| *byte == b':').next();
            auth.credentials = Secret::new(user.unwrap_or_default());
        }
    }
}

// === impl Auth ===

impl Auth {
    pub(crate) const DIGEST: &'static str = "digest";
    pub(crate) const SASL: &'static str = "sasl";
    pub(crate) const KERBEROS: &'static str = "kerberos";
    pub(crate) const X509: &'static str = "x509";
}

/// Reads the servers and the chroot, which may be empty. Each item can be a part of a connect string.
fn read_servers<'a>(section: &Value<'a>) -> Option<(Vec<String>, &'a str)> {
    let (list, has_tls) = (section.get("servers")?, section.get("tls").is_some());
    let items = list.items();
    let (mut servers, mut seen, mut chroot) = (Vec::new(), HashSet::new(), "");
    let mut read = |item: &Value<'a>, is_last: bool| {
        let names;
        (names, chroot) = split_chroot(item, is_last)?;
        let subject = if names.contains(',') { "has a part that " } else { "" };
        for name in names.split(',').map(str::trim) {
            let (wrong, right) = if !is_server(name) {
                ("is not a server", SERVER_FORM)
            } else if !seen.insert(name) {
                ("is already in the list", "leave it out")
            } else if has_tls && !can_be_certified(name) {
                ("can't be verified with TLS", "write a valid host name or an IP address")
            } else {
                servers.push(name.to_owned());
                continue;
            };
            return item.is_not(&format!("{subject}{wrong}"), right);
        }
        Some(())
    };
    let valid =
        items.iter().zip(1..).filter_map(|(item, at)| read(item, at == items.len())).count();
    (list.is_list() && valid == items.len()).then_some((servers, chroot))
}

fn split_chroot<'a>(item: &Value<'a>, is_last: bool) -> Option<(&'a str, &'a str)> {
    let text = item.text()?;
    let Some(slash) = text.find('/').filter(|_| !text.contains("://")) else {
        return Some((text, ""));
    };
    let (names, chroot) = text.split_at(slash);
    if !is_last || chroot.contains(',') {
        let right = "write it once at the end, like `zk1:2181,zk2:2181/pay`";
        return item.is_not("has a chroot before the last server", right);
    }
    if chroot == "/" {
        return Some((names, ""));
    }
    match fault_of_path(chroot) {
        Some(wrong) => item.is_not(&format!("has a chroot that {wrong}"), "write one like `/pay`"),
        None => Some((names, chroot)),
    }
}

/// Begins with the chroot of the servers.
fn read_root(section: &Value<'_>) -> Option<String> {
    let value = section.get("root")?;
    let text = value.text()?;
    match fault_of_path(text) {
        Some(wrong) => value.is_not(wrong, "write a path like `/dedup`"),
        None => Some(format!("{}{text}", read_servers(section)?.1)),
    }
}

fn fault_of_path(text: &str) -> Option<&'static str> {
    let is_inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let is_step =
        |step: &str| !step.is_empty() && !matches!(step, "." | "..") && step.chars().all(is_inner);
    match text.strip_prefix('/') {
        Some(steps) if steps.split('/').next() == Some("zookeeper") => {
            Some("is reserved for the servers")
        }
        Some(steps) if steps.split('/').all(is_step) => None,
        Some(_) | None => Some("is not a path"),
    }
}

fn read_logins(section: &Value<'_>) -> Option<Vec<Auth>> {
    let Some(list) = section.get("auth") else { return Some(Vec::new()) };
    let has_certificate = section.get("tls").is_some_and(|tls| tls.get("certificate").is_some());
    let all = list.each(|auth| read_auth(auth, has_certificate))?;
    let is_sasl = |auth: &Auth| matches!(auth.scheme.as_str(), Auth::SASL | Auth::KERBEROS);
    let Some((second, _)) = list.items().into_iter().zip(&all).filter(|it| is_sasl(it.1)).nth(1)
    else {
        return Some(all);
    };
    second.error("is a second SASL login", "keep one entry with `sasl` or `kerberos`");
    None
}

fn read_auth(value: &Value<'_>, has_certificate: bool) -> Option<Auth> {
    let field = value.get("scheme")?;
    let scheme = field.text()?;
    let credentials = match (scheme, value.get("credentials")) {
        (Auth::DIGEST | Auth::SASL, Some(credentials)) => read_credentials(&credentials, scheme)?,
        (Auth::DIGEST | Auth::SASL, None) => {
            return field.is_not("needs `credentials`", "write `user:password` there");
        }
        (_, Some(credentials)) => {
            credentials.error("is only for `digest` and `sasl`", "leave it out");
            return None;
        }
        (Auth::KERBEROS, None) if !cfg!(feature = "kerberos") => {
            let right = "use the Debian package or the image, or build with `cargo build --features kerberos`";
            return field.is_not("is not built into this program", right);
        }
        (Auth::X509, None) if !has_certificate => {
            let right = "write `certificate` and `private_key` in `ledger.zookeeper.tls`";
            return field.is_not("needs a client certificate", right);
        }
        (_, None) => "",
    };
    Some(Auth { scheme: scheme.to_owned(), credentials: Secret::new(credentials.as_bytes()) })
}

fn read_credentials<'a>(value: &Value<'a>, scheme: &str) -> Option<&'a str> {
    let text = value.text()?;
    let (user, password) = text.split_once(':').unwrap_or_default();
    if user.is_empty() || password.is_empty() {
        value.error("has no user or no password", "write `user:password`");
        return None;
    }
    // The client library does not escape them.
    if scheme == Auth::SASL && user.contains(['"', '\\']) {
        value.error("has a quote or a backslash in its user", "choose another user");
        return None;
    }
    Some(text)
}
