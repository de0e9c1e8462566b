//! The configuration of a test: a small valid file with changes.

use std::{collections::BTreeSet, fmt::Write as _, net::SocketAddr};

/// A file with a protected route `charges` at `/v1/charges`, and a plain route for everything else.
///
/// Each field except the endpoints is YAML that is inserted into the file: fields of a section,
/// separated by commas, or whole lines for the top level and the list of routes.
#[derive(Clone, Debug)]
pub struct Config {
    pub endpoints: Vec<SocketAddr>,
    pub listen: String,
    pub admin: String,
    pub ledger: String,
    pub durability: &'static str,
    pub limits: String,
    /// With `tls` among them, the endpoints are `https`.
    pub upstream: String,
    /// The format of the keyed route's errors.
    pub errors: &'static str,
    /// The `idempotency` of the protected route, including `scope`.
    pub rules: String,
    /// Routes before the two above.
    pub routes: String,
    /// Lines of the top level.
    pub top: String,
}

// === impl Config ===

impl Config {
    /// With a ledger in memory.
    pub fn to(endpoint: SocketAddr) -> Self {
        Self::to_all([endpoint])
    }

    pub fn to_all(endpoints: impl IntoIterator<Item = SocketAddr>) -> Self {
        Self {
            endpoints: endpoints.into_iter().collect(),
            listen: String::new(),
            admin: String::new(),
            ledger: String::new(),
            durability: "memory",
            limits: String::new(),
            upstream: String::new(),
            errors: "problem",
            rules: "scope: [X-Api-Key]".into(),
            routes: String::new(),
            top: String::new(),
        }
    }

    /// With a ledger in a file, which survives the process.
    pub fn durable(self) -> Self {
        Self { durability: "fsync", ..self }
    }

    /// Adds fields to the `idempotency` of the protected route.
    pub fn rules(mut self, fields: &str) -> Self {
        self.rules = format!("{}, {fields}", self.rules);
        self
    }

    pub fn limits(self, fields: &str) -> Self {
        Self { limits: fields.into(), ..self }
    }

    pub fn listen(self, fields: &str) -> Self {
        Self { listen: fields.into(), ..self }
    }

    pub fn admin(self, fields: &str) -> Self {
        Self { admin: format!(", {fields}"), ..self }
    }

    pub fn upstream(self, fields: &str) -> Self {
        Self { upstream: fields.into(), ..self }
    }

    pub fn errors(self, format: &'static str) -> Self {
        Self { errors: format, ..self }
    }

    pub fn ledger(self, fields: &str) -> Self {
        Self { ledger: fields.into(), ..self }
    }

    /// Adds a route before the others.
    pub fn route(mut self, fields: &str) -> Self {
        writeln!(self.routes, "  - {{ {fields}, upstream: payments }}").unwrap();
        self
    }

    pub fn top(mut self, line: &str) -> Self {
        self.top.push_str(line);
        self.top.push('\n');
        self
    }

    /// Adds names to `allow`, separated by commas.
    pub fn allow(self, names: &str) -> Self {
        self.top(&format!("allow: [{names}]"))
    }

    /// The text of the file, with the ledger at `path`.
    pub fn text(&self, path: &str) -> String {
        let scheme = if self.upstream.contains("tls: {") { "https" } else { "http" };
        let endpoints: Vec<_> =
            self.endpoints.iter().map(|endpoint| format!("'{scheme}://{endpoint}'")).collect();
        let Self { durability, .. } = self;
        let storage = match *durability {
            "memory" => "durability: memory".to_owned(),
            _ => format!("path: '{path}', durability: {durability}"),
        };
        let lines = [
            format!("listen: {{ address: '127.0.0.1:0', {} }}", self.listen),
            format!("admin: {{ address: '127.0.0.1:0'{} }}", self.admin),
            "gateway_id: tested".into(),
            format!("ledger: {{ kind: embedded, embedded: {{ {storage} }}, {} }}", self.ledger),
            format!("limits: {{ {} }}", self.limits),
            "upstreams:".into(),
            format!("  payments: {{ endpoints: [{}], {} }}", endpoints.join(", "), self.upstream),
            "routes:".into(),
            self.routes.trim_end().into(),
            "  - name: charges".into(),
            "    match: { path_prefix: /v1/charges }".into(),
            format!("    errors: {}", self.errors),
            "    upstream: payments".into(),
            format!("    idempotency: {{ {} }}", self.rules),
            "  - name: plain".into(),
            "    match: { path_prefix: / }".into(),
            "    upstream: payments".into(),
            self.top.clone(),
        ];
        with_statements(&lines.join("\n"))
    }
}

/// The headers that tests use as "another scope". None is a credential.
const PLAIN_SCOPES: [&str; 6] =
    ["Host", "X-Account", "X-Forwarded-For", "X-Other", "X-Tenant", "X-User"];

/// Adds what most tests state to the `allow` of a file that has each section on one line: the admin
/// address is open, a proxy sets the [`PLAIN_SCOPES`], and retries without a key are equal.
pub fn with_statements(file: &str) -> String {
    let mut names = Vec::new();
    for line in file.lines() {
        let has_any = |parts: &[&str]| parts.iter().any(|part| line.contains(part));
        if line.starts_with("admin: {") && !has_any(&["token:", "operators:", "sso:"]) {
            names.push("admin-without-token");
        }
        if PLAIN_SCOPES.iter().any(|header| line.contains(&format!(" scope: [{header}]"))) {
            names.push("scope-forgeable");
        }
        if line.contains("keyless: {") && !has_any(&[" body:"]) {
            names.push("keyless-bytes");
        }
        if line.contains("keyless: {") && !has_any(&["cookie:", "claim:"]) {
            names.push("keyless-scope");
        }
    }
    allowing(file, &names.join(", "))
}

/// Adds `names` to the `allow` of a file. Joins all lines `allow: [NAMES]` into one, at the end.
pub fn allowing(file: &str, names: &str) -> String {
    fn list(line: &str) -> Option<&str> {
        Some(line.strip_prefix("allow: [")?.split_once(']')?.0)
    }
    let lists = file.lines().filter_map(list).chain([names]);
    let all = lists.flat_map(|list| list.split(',')).map(str::trim).filter(|it| !it.is_empty());
    let all = Vec::from_iter(all.collect::<BTreeSet<_>>());
    if all.is_empty() {
        return file.to_owned();
    }
    let others: Vec<_> = file.lines().filter(|line| list(line).is_none()).collect();
    format!("{}\nallow: [{}]\n", others.join("\n"), all.join(", "))
}
