//! The text with which a rehearsal begins: its addresses, how it differs from the file, and the drills.

use oncegate_core::settings::{Words, one_of, visible};
use oncegate_tower::idempotency::Mode;

use super::{history::MIN_KEYS, test_system::TestSystem};
use crate::{
    app::Addresses,
    config::{Config, Upstream},
    gateway::NamedVerifier,
};

pub(super) struct Introduction {
    scheme: &'static str,
    token: String,
    /// The rows about the test systems and the verifiers.
    rows: String,
    notes: String,
}

const DRILLS: &str = "\
Send the drills to the gateway, each with a new key. The result is always your API's own count of charges.

  1. Send a test charge twice. The API must get one call, and the second response must be a replay.
  2. Cut the gateway off from the API, and pay with each of your clients. Each must retry with the same key.
  3. Break the API after a charge: let the handler throw an exception, also your provider's 429, let the
     provider respond too late, and let the process die. Repair it, and retry. There must be one charge.
  4. Pay with a wrong password or API key. It must get 401, because a stored 403 or 500 is replayed.
";

fn row(label: &str, text: &str) -> String {
    format!("  {label:<10}{}\n", visible(text))
}

/// Shows only the host, because the rest of a URL can have a credential.
fn verifier_row(verifier: &NamedVerifier) -> String {
    let name = verifier.name();
    let text = match verifier.settings().kind.url().and_then(|url| url.host()) {
        Some(host) => format!("{name} calls {host}, as in production"),
        None => format!("{name} calls nothing"),
    };
    row("verifier", &text)
}

fn upstream_notes(upstream: &Upstream, system: &TestSystem) -> Vec<String> {
    let (name, mut notes) = (&upstream.name, Vec::new());
    if !upstream.rewrite.base_path.is_empty() && system.base_path.is_empty() {
        notes.push(format!("`{name}` has a base path in the file, but none in --upstream."));
    }
    if system.is_secure {
        notes.push(format!(
            "`{name}` uses nothing of the file's `tls`. To trust a private authority, set SSL_CERT_FILE."
        ));
    }
    if upstream.health.is_some() {
        notes.push(format!("`{name}` gets no health checks."));
    }
    notes
}

fn route_notes(file: &Config) -> Vec<String> {
    let mut notes = Vec::new();
    for route in &file.routes {
        let (name, Some(rules)) = (&route.name, &route.idempotency) else { continue };
        if rules.mode != Mode::Protect {
            let mode = rules.mode.word();
            notes.push(format!("`{name}` keeps `mode: {mode}`, so its retries run again."));
        }
        if rules.probe.is_some() {
            notes.push(format!(
                "`{name}` runs no probe, so decide its unknown keys in the console."
            ));
        }
        if let Some(host) = &route.matching.host {
            notes.push(format!(
                "`{name}` needs `Host: {host}`. That must not lead on to production."
            ));
        }
    }
    if file.routes.iter().all(|route| route.idempotency.is_none()) {
        notes.push("No route has `idempotency`, so nothing is protected.".to_owned());
    }
    notes
}

// === impl Introduction ===

impl Introduction {
    /// `isolated` is what runs. `unresolved` are the upstreams whose real addresses are not known.
    pub(super) fn new(
        file: &Config,
        isolated: &Config,
        systems: &[TestSystem],
        unresolved: &[String],
        token: String,
    ) -> Self {
        let (mut rows, mut notes) = (String::new(), route_notes(file));
        for (upstream, system) in file.upstreams.iter().zip(systems) {
            rows += &row("API", &format!("{system} in place of {}", upstream.name));
            notes.extend(upstream_notes(upstream, system));
        }
        rows.extend(isolated.verifiers.iter().map(verifier_row));
        if !unresolved.is_empty() {
            let names: Vec<&str> = unresolved.iter().map(String::as_str).collect();
            notes.push(format!(
                "This machine finds no address for {}. Make sure that no test system is another name for it.",
                one_of(&names, "and")
            ));
        }
        if file.listen.tls.is_some() && isolated.listen.tls.is_none() {
            notes.push(
                "The gateway speaks plain HTTP, although the file has `listen.tls`.".to_owned(),
            );
        }
        if file.listen.proxy_protocol {
            notes.push("The gateway expects no PROXY header.".to_owned());
        }
        Self {
            scheme: if isolated.listen.tls.is_some() { "https" } else { "http" },
            token,
            rows,
            notes: notes.iter().map(|note| row("note", note)).collect(),
        }
    }

    pub(super) fn text(&self, Addresses { public, admin }: Addresses) -> String {
        let Self { scheme, token, rows, notes } = self;
        format!(
            "\
Rehearsing: each watched route protects, the ledger is in memory, and there is no probe and no tracing.

  gateway   {scheme}://{public}
  console   http://{admin}/
  token     {token}
{rows}{notes}
For `oncegate keys`, put that token into ONCEGATE_ADMIN_TOKEN, and add `--admin http://{admin}`.

{DRILLS}
A line with !!! means that one of the last {MIN_KEYS} keys has reached the API again.
Stop with Ctrl-C. After a change of the file, start again.

"
        )
    }
}
