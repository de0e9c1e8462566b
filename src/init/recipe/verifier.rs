//! Writes the verifier of a first configuration file.

use std::env::VarError;

use oncegate_core::settings::Environment;

#[derive(Clone, Debug)]
pub(crate) struct FirstVerifier {
    /// The name of its section, like `jwt`.
    pub(crate) kind: &'static str,
    pub(crate) settings: Vec<(&'static str, String)>,
    pub(crate) require: Vec<(String, String)>,
    /// The name of a verifier of the file that exists. Then `settings` are examples, and are not written.
    pub(crate) stands_for: Option<String>,
}

/// An environment that has the secret of a client or a webhook, which users only set before the start.
pub(crate) struct WithClientSecret<'a>(pub(crate) &'a dyn Environment);

// === impl FirstVerifier ===

impl FirstVerifier {
    /// The variable that keeps the secret out of the file and the shell's history.
    pub(crate) const CLIENT_SECRET: &str = "ONCEGATE_CLIENT_SECRET";

    /// The same for the signing secret of a webhook.
    pub(crate) const WEBHOOK_SECRET: &str = "WEBHOOK_SECRET";

    /// The line for a route's `idempotency`.
    pub(super) const USE: &str = "verifier: callers # checks each request, even before a replay";

    pub(crate) fn needs_secret(&self) -> bool {
        self.kind == "introspection"
    }

    /// The section `verifiers`.
    pub(super) fn text(&self) -> String {
        let line = |name: &str, value: &str| format!("      {name}: {}\n", json(value));
        let mut text = format!(
            "\nverifiers:\n  callers: # keep this name: it is a part of the stored keys\n    {}:\n",
            self.kind
        );
        text.extend(self.settings.iter().map(|(name, value)| line(name, value)));
        if self.needs_secret() {
            text += &line("client_secret", &format!("${{{}}}", Self::CLIENT_SECRET));
        }
        if !self.require.is_empty() {
            text += "    require:\n";
            text.extend(self.require.iter().map(|(name, value)| line(&json(name), value)));
        }
        text
    }
}

// === impl WithClientSecret ===

impl Environment for WithClientSecret<'_> {
    fn variable(&self, name: &str) -> Result<String, VarError> {
        if name.starts_with(FirstVerifier::CLIENT_SECRET) {
            return Ok("set-before-the-gateway-starts".to_owned());
        }
        if name.starts_with(FirstVerifier::WEBHOOK_SECRET) {
            return Ok("whsec_AAAA".to_owned());
        }
        self.0.variable(name)
    }
}

fn json(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
