//! Decides under which ids a request looks for its key, and what it may write there.
//!
//! Every ledger does the same:
//!
//! 1. It reads the [`StoredRules`], and then makes the request's [`Visit`]s in order. Each must see all
//!    keys that were created under earlier versions of the rules.
//! 2. It asks for a [`Permit`] before it writes an intent. The write must fail if the rules have changed.
//!    The request then starts again.
//! 3. If no visit decides, and the rules are the newest, it returns [`lacks_active_id`].

use std::sync::Arc;

use oncegate_core::domain::Timestamp;

use super::{
    Begin, Candidates, Generation, KeyRules, LedgerError, RuleNames, Side,
    lifecycle::begin::Opening,
};

/// One version of the key rules in a ledger.
#[derive(Debug)]
pub struct StoredRules {
    pub text: Vec<u8>,
    /// The rules of this gateway, which can interpret the text.
    pub own: Option<Arc<dyn KeyRules>>,
    generation: Option<Arc<dyn Generation>>,
}

/// A request's look at one of its ids.
#[derive(Clone, Copy, Debug)]
pub struct Visit<'a> {
    pub side: Side,
    pub request: &'a Begin,
    pub is_active: bool,
    /// `None` if the request lacks the active id.
    rule_names: Option<&'a RuleNames>,
    rules: &'a StoredRules,
}

/// What a request does with a key that is open to it.
#[derive(Debug)]
pub enum Permit {
    Write,
    /// Delete what has expired, so that no gateway with a slower clock uses it. Then make the next visit.
    Clear,
    /// Replace the rules with this text, unless they have changed. Then start again.
    Prolong(Vec<u8>),
    /// The request lacks the active id.
    Refuse,
}

/// Returns the text that replaces the stored rules, or `None` to leave them.
pub type Amendment<'a> = &'a (dyn Fn(&[u8]) -> Option<Vec<u8>> + Sync);

/// One step marks the stored rules, and one changes the active ids. A ledger can be stored between the two.
pub const SWITCH_STEPS: usize = 2;

/// Makes all steps of a switch, for a ledger that no other gateway uses.
pub fn switch_at_once(rules: &dyn KeyRules, text: Vec<u8>, now: Timestamp) -> Vec<u8> {
    (0..SWITCH_STEPS).fold(text, |text, _| rules.switch(&text, now).unwrap_or(text))
}

pub fn lacks_active_id() -> LedgerError {
    let reason = "the ledger identifies keys by a scope or `key_secret` that this request or this \
        gateway's configuration lacks";
    LedgerError::Unavailable { reason: reason.to_owned(), source: None }
}

// === impl StoredRules ===

impl StoredRules {
    pub fn new(text: Vec<u8>, own: Option<Arc<dyn KeyRules>>) -> Self {
        let reader = own.as_ref().filter(|_| !text.is_empty());
        Self { generation: reader.and_then(|own| own.generation(&text)), text, own }
    }

    /// The inactive ids come first.
    pub fn visits<'a>(&'a self, ids: &'a Candidates) -> impl Iterator<Item = Visit<'a>> {
        let side = match &self.generation {
            Some(generation) => generation.active(ids.rule_names.as_deref()),
            None => (!ids.is_changing()).then_some(Side::Current),
        };
        let active = side.and_then(|side| match side {
            Side::Current => Some(ids.current.key),
            Side::Previous => ids.previous.as_ref().map(|it| it.key),
        });
        let rule_names = active.and(ids.rule_names.as_deref());
        let mut visits = ids.sides().map(|(side, request)| Visit {
            side,
            request,
            is_active: active == Some(request.key),
            rule_names,
            rules: self,
        });
        let mut visits = [visits.next(), visits.next()];
        visits.sort_by_key(|visit| visit.is_some_and(|it| it.is_active));
        let has_inactive = self
            .generation
            .as_ref()
            .zip(ids.rule_names.as_deref())
            .is_none_or(|(generation, rule_names)| generation.has_inactive(rule_names));
        visits.into_iter().flatten().filter(move |visit| visit.is_active || has_inactive)
    }
}

// === impl Visit ===

impl Visit<'_> {
    pub fn permit(&self, opening: &Opening, now: Timestamp) -> Permit {
        if self.is_active {
            return Permit::Write;
        }
        if !opening.may_have_run() {
            return Permit::Clear;
        }
        let (Some(own), Some(rule_names)) = (&self.rules.own, self.rule_names) else {
            return Permit::Refuse;
        };
        let text = own.prolong(&self.rules.text, rule_names, now);
        text.filter(|text| *text != self.rules.text).map_or(Permit::Write, Permit::Prolong)
    }
}
