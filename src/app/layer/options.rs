//! Reads the options of a layer like a configuration file, so that both have the same defaults and checks.

use std::{collections::BTreeMap, fmt};

use serde_json::{Value, json};

use crate::{config::Setup, domain::ClaimValues, telemetry::Chain};

const TARGET: &str = "oncegate::app::layer::options";

/// Why a layer could not start or stop. The message says what to change.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub(super) String);

/// Values by the names of their settings. A later one wins.
#[derive(Clone, Default)]
pub(super) struct Options(Vec<(String, Value)>);

/// The settings of the file that apply to a layer, and those of its route.
const OF_FILE: [&str; 8] = [
    "allow",
    "answer_secrets",
    "drain_timeout",
    "gateway_id",
    "key_secret",
    "ledger",
    "limits",
    "previous_key_secret",
];
const OF_ROUTE: [&str; 2] = ["errors", "idempotency"];

/// The name under which the program verifies claims. It is a part of stored keys.
const VERIFIER: &str = "layer";

/// More than any setting has.
const MAX_DEPTH: usize = 8;

// === impl Error ===

impl Error {
    pub(super) fn of(error: &(dyn std::error::Error + 'static)) -> Self {
        Self(Chain(error).to_string())
    }
}

// === impl Options ===

impl Options {
    pub(super) fn set(&mut self, setting: &str, value: Value) {
        self.0.push((setting.to_owned(), value));
    }

    /// The first route of the result is the layer's. Logs the warnings.
    pub(super) fn read(&self, name: &str) -> Result<Setup, Error> {
        let mut file = self.file(name)?;
        allow_claims(&mut file)?;
        if !file["routes"][0]["idempotency"]["expect_continue"].is_null() {
            let text = "idempotency.expect_continue: needs the gateway's connections; leave it out";
            return Err(Error(text.to_owned()));
        }
        if file["ledger"].is_null() {
            let text = "choose a ledger: call `file`, `postgres`, `redis`, `etcd`, `zookeeper` or `memory`";
            return Err(Error(text.to_owned()));
        }
        // Values are literal, not references to the environment.
        let text = file.to_string().replace("${", "$${");
        let mut setup = Setup::parse("", text.as_bytes(), &BTreeMap::new()).map_err(|errors| {
            let lines = errors.iter().map(|it| format!("{}: {}", setting(it.field()), it.text()));
            Error(lines.collect::<Vec<_>>().join("\n"))
        })?;
        for warning in &setup.warnings {
            let setting = setting(warning.field());
            if [
                "answer_secrets",
                "key_secret",
                "previous_key_secret",
                "ledger",
                "limits",
                "idempotency",
            ]
            .contains(&section(setting))
            {
                tracing::warn!(target: TARGET, setting, warning = warning.text(), "configuration");
            }
        }
        setup.config.verifiers.clear();
        if let Some(protection) = &mut setup.config.routes[0].idempotency {
            protection.verifier = None;
        }
        Ok(setup)
    }

    /// Nothing listens on its addresses or connects to its upstream. With the second route, the ledger
    /// notices when a method loses its protection.
    fn file(&self, name: &str) -> Result<Value, Error> {
        let mut file = json!({
            "listen": { "address": "127.0.0.1:0" },
            "admin": { "address": "127.0.0.1:0" },
            "gateway_id": "layer",
            "upstreams": { "service": { "endpoints": ["http://service.invalid"] } },
            "routes": [
                {
                    "name": name,
                    "match": { "path_prefix": "/", "methods": ["POST", "PATCH"] },
                    "upstream": "service",
                    "idempotency": {},
                },
                {
                    "name": "other-methods",
                    "match": { "path_prefix": "/" },
                    "upstream": "service",
                    "unprotected": "allowed",
                },
            ],
        });
        for (at, (setting, value)) in self.0.iter().enumerate() {
            let below = format!("{setting}.");
            if let Some((lost, _)) = self.0[..at].iter().find(|it| it.0.starts_with(&below)) {
                return Err(Error(format!("{setting}: would discard {lost}; set that afterwards")));
            }
            let mut place = match section(setting) {
                "methods" => &mut file["routes"][0]["match"],
                section if OF_ROUTE.contains(&section) => &mut file["routes"][0],
                section if OF_FILE.contains(&section) => &mut file,
                _ => return Err(Error(format!("{setting}: is not a setting of the layer"))),
            };
            for key in setting.splitn(MAX_DEPTH, '.') {
                if !place.is_object() {
                    *place = json!({});
                }
                place = &mut place[key];
            }
            place.clone_from(value);
        }
        Ok(file)
    }
}

/// Leaves out the values, which can be secrets.
impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(setting, _)| setting)).finish()
    }
}

/// In a file, claims need a verifier. This one stands for the program, and is removed after reading.
fn allow_claims(file: &mut Value) -> Result<(), Error> {
    let rules = &mut file["routes"][0]["idempotency"];
    if !rules["verifier"].is_null() {
        let text = "idempotency.verifier: needs the gateway; insert `Claims` into each request";
        return Err(Error(text.to_owned()));
    }
    let has_claim = |scope: &str| rules[scope].to_string().contains(ClaimValues::PREFIX);
    if has_claim("scope") || has_claim("previous_scope") {
        rules["verifier"] = VERIFIER.into();
        file["verifiers"][VERIFIER]["jwt"] =
            json!({ "issuer": VERIFIER, "audience": VERIFIER, "jwks": "http://service.invalid" });
    }
    Ok(())
}

fn setting(field: &str) -> &str {
    field.trim_start_matches("routes[0].").trim_start_matches("match.")
}

fn section(setting: &str) -> &str {
    setting.split('.').next().unwrap_or_default()
}
