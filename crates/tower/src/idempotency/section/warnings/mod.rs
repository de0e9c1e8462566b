//! Warns about the `idempotency` of one route.

mod authorization;
mod keyless;
mod keys;
mod orders;
mod outcomes;
mod retries;
mod scope;
mod webhooks;

use oncegate_core::{
    settings::{Name, Warnings},
    telemetry::KeyNaming,
};

use super::UpstreamFacts;
use crate::idempotency::{Mode, Protection};

/// The warnings about one route.
#[derive(Debug)]
pub struct RouteWarnings<'a, 'b> {
    pub all: &'a mut Warnings<'b>,
    /// The path of its section `idempotency`.
    pub section: &'a [&'a str],
}

// === impl RouteWarnings ===

impl RouteWarnings<'_, '_> {
    /// Finds what weakens protection. That also distorts the report of a watched route.
    pub fn weaknesses(
        &mut self,
        rules: &Protection,
        upstream: Option<UpstreamFacts<'_>>,
        naming: KeyNaming,
    ) {
        self.keys(rules, naming);
        self.scope(rules);
        self.authorization(rules);
        self.keyless(rules);
        self.orders(rules);
        self.duplicates(rules);
        self.webhook(rules);
        self.retention(rules, upstream);
        self.responses(&rules.policy.responses);
        self.response_rules(rules);
    }

    /// Finds what matters only if the route stores keys.
    pub fn storage(&mut self, rules: &Protection, has_key_secret: bool) {
        self.mode(rules);
        self.outcomes(rules, has_key_secret);
        if !self.all.has(&[self.section, &["namespace"]].concat()) {
            self.warn(
                Name::NamespaceMissing,
                &["namespace"],
                "the namespace is the route's name, so every key would be new after the route is \
                 renamed; write `namespace`",
            );
        }
    }

    fn mode(&mut self, rules: &Protection) {
        let (name, text) = match rules.mode {
            Mode::Protect => return,
            Mode::Retire => (
                Name::ModeRetire,
                "new keys are not stored, so their retries run again; `oncegate doctor` shows when \
                 you can remove the route",
            ),
            // Only the ledger knows under which of its two ids a key has run.
            Mode::Bypass if rules.receipts.is_some() && rules.previous.is_some() => (
                Name::ModeBypass,
                "every retry runs again, and a key with a previous id gets another receipt, so the \
                 API can't recognize it; write `protect` or `retire` as soon as the ledger works",
            ),
            Mode::Bypass => (
                Name::ModeBypass,
                "every retry runs again, even if its key is stored; write `protect` or `retire` as \
                 soon as the ledger works",
            ),
        };
        self.warn(name, &["mode"], text);
    }

    fn warn(&mut self, name: Name, path: &[&str], text: &str) {
        self.all.warn(name, &[self.section, path].concat(), text);
    }

    fn refuse(&mut self, name: Name, subject: &str, path: &[&str], text: &str) {
        self.all.refuse_subject(name, subject, &[self.section, path].concat(), text);
    }
}
