//! What the conditions of the table can look at.

use http::HeaderName;
use oncegate_core::{domain::CallerRule, settings::Value};

use crate::{
    idempotency::{Proof, section::UpstreamFacts},
    probe::Rule,
    routing::Matcher,
    webhook::Scheme,
};

/// What is known of a route so far. A part is `None` if it has errors, or has not been read yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts<'a> {
    /// The route's `idempotency`, with its defaults.
    pub(crate) rules: &'a Value<'a>,
    /// The value that is being read.
    pub(crate) this: Option<&'a Value<'a>>,
    pub(crate) matching: Option<&'a Matcher>,
    pub(crate) upstream: Option<UpstreamFacts<'a>>,
    /// The header of the key.
    pub(crate) header: Option<&'a HeaderName>,
    pub(crate) scope: Option<&'a CallerRule>,
    pub(crate) previous_scope: Option<&'a CallerRule>,
    /// The names of the claims in `this`.
    pub(crate) claims: &'a [&'a str],
    /// That of the verifier.
    pub(crate) proof: Option<Proof<'a>>,
    /// The header in which the verifier finds its token.
    pub(crate) token_header: Option<&'a HeaderName>,
    pub(crate) probe: Option<&'a Rule>,
    /// Whether `answer_secrets` encrypts new responses.
    pub(crate) is_sealing: bool,
}

// === impl Facts ===

impl<'a> Facts<'a> {
    pub(crate) fn of(rules: &'a Value<'a>) -> Self {
        Self {
            rules,
            this: None,
            matching: None,
            upstream: None,
            header: None,
            scope: None,
            previous_scope: None,
            claims: &[],
            proof: None,
            token_header: None,
            probe: None,
            is_sealing: false,
        }
    }

    pub(crate) fn about(self, this: &'a Value<'a>) -> Self {
        Self { this: Some(this), ..self }
    }

    /// The field at a path like `key.from`.
    pub(crate) fn get(&self, path: &str) -> Option<Value<'a>> {
        let mut keys = path.split('.');
        let first = self.rules.get(keys.next()?)?;
        keys.try_fold(first, |section, key| section.get(key))
    }

    pub(crate) fn is_webhook(&self) -> bool {
        self.scheme().is_some()
    }

    /// How the sender of a webhook signs.
    pub(super) fn scheme(&self) -> Option<&'a Scheme> {
        if let Proof::Signature(webhook) = self.proof? { Some(&webhook.scheme) } else { None }
    }

    /// The items of the list at `path`. A single value counts as a list of one.
    pub(crate) fn items(&self, path: &str) -> Vec<Value<'a>> {
        let items = |field: Value<'a>| if field.is_list() { field.items() } else { vec![field] };
        self.get(path).map_or_default(items)
    }
}
