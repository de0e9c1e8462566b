//! Decides what an upstream's response means for its key, by its status, headers and body.

use std::cell::LazyCell;

use http::{HeaderMap, HeaderName, StatusCode};
use oncegate_core::domain::{Json, StatusRange, is_turned_away};

use super::in_use::{self, can_say_in_use, says_in_use};
use crate::{
    arbiter::Disposition,
    message::{Overflow, Unreadable, content},
};

/// The most bytes of a body that rules read, before and after decoding.
const MAX_BODY: u64 = 512 * 1024;

/// With the value `true`, an API promises that this request has begun nothing that can pay.
const NOTHING_PAID: &str = "nothing-paid";

/// An item of `response_rules`. It fits if all its conditions hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResponseRule {
    pub(crate) status: Option<StatusRange>,
    pub(crate) headers: Vec<(HeaderName, Box<str>)>,
    /// JSON pointers, and the values that must be there.
    pub(crate) body: Vec<(Box<str>, Box<str>)>,
    pub(crate) then: Disposition,
}

/// The head of a response, with what its route says about it.
#[derive(Debug)]
pub struct ResponseHead<'a> {
    pub(super) status: StatusCode,
    pub(super) headers: &'a HeaderMap,
    pub(super) rules: &'a [ResponseRule],
    /// Applies if no rule fits.
    pub(super) by_status: Disposition,
    /// Otherwise a response that would be stored frees its key.
    pub(super) may_be_stored: bool,
    /// Whether the API can recognise the next request by its key.
    pub(super) is_recognised: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    Answered(Disposition),
    /// An earlier copy of the request may still run.
    InUse,
}

// === impl ResponseRule ===

impl ResponseRule {
    /// Whether it fits only responses that have `Nothing-Paid: true`.
    pub(crate) fn needs_nothing_paid(&self) -> bool {
        let mut headers = self.headers.iter();
        headers.any(|(name, value)| name == NOTHING_PAID && value.eq_ignore_ascii_case("true"))
    }

    /// Whether it frees the key for some response in `range`.
    pub fn may_release(&self, range: StatusRange) -> bool {
        let overlaps = |own: StatusRange| match (own, range) {
            (StatusRange::One(own), StatusRange::One(other)) => own == other,
            _ => own.class() == range.class(),
        };
        self.then == Disposition::Release && self.status.is_none_or(overlaps)
    }

    /// The headers and the pointers that it looks at. Its values may come from the environment.
    pub fn places(&self) -> impl Iterator<Item = &str> {
        let headers = self.headers.iter().map(|(name, _)| name.as_str());
        headers.chain(self.body.iter().map(|(pointer, _)| &**pointer))
    }

    fn fits_head(&self, status: StatusCode, headers: &HeaderMap) -> bool {
        let has = |(name, value): &(HeaderName, Box<str>)| {
            let lines = headers.get_all(name).iter();
            let mut equal = lines.map(|it| it.as_bytes().eq_ignore_ascii_case(value.as_bytes()));
            // Lines that contradict each other must not free a key.
            equal.next().is_some_and(|first| match self.then {
                Disposition::Release => first && equal.all(|it| it),
                Disposition::Store | Disposition::Unknown => first || equal.any(|it| it),
            })
        };
        self.status.is_none_or(|range| range.contains(status)) && self.headers.iter().all(has)
    }

    fn fits_body(&self, document: &Json) -> bool {
        self.body.iter().all(|(pointer, wanted)| match document.pointer(pointer) {
            Some(Json::String(text)) => **text == **wanted,
            Some(Json::Array(_) | Json::Object(_)) | None => false,
            Some(scalar) => Json::parse(wanted.as_bytes()).is_some_and(|wanted| *scalar == wanted),
        })
    }
}

// === impl ResponseHead ===

impl ResponseHead<'_> {
    /// How many bytes of the body can matter, even if it is too large to store.
    pub fn bytes_to_read(&self) -> u64 {
        if self.candidates().next().is_some_and(|rule| !rule.body.is_empty()) {
            MAX_BODY
        } else if can_say_in_use(self.status) {
            in_use::MAX_BODY
        } else {
            0
        }
    }

    /// `body` is the whole body, or the reason why it is not in memory.
    pub fn meaning(&self, body: Result<&[u8], Overflow>) -> Meaning {
        let (disposition, rule) = self.apply_rules(body.ok());
        // A rule for transient errors in general was not written for a copy that may be charging.
        let releases_status = disposition == Disposition::Release
            && (self.is_recognised || self.status != StatusCode::CONFLICT)
            && !rule.is_some_and(ResponseRule::needs_nothing_paid)
            && rule.is_none_or(|rule| rule.status == Some(StatusRange::One(self.status)));
        let is_in_use = can_say_in_use(self.status)
            && !releases_status
            && match body {
                Ok(body) => says_in_use(self.status, self.headers, body),
                Err(Overflow::TooLarge) => false,
                // It may say so.
                Err(Overflow::OutOfMemory(_)) => true,
            };
        if is_in_use {
            Meaning::InUse
        } else if disposition == Disposition::Store && !self.may_be_stored {
            Meaning::Answered(Disposition::Release)
        } else {
            Meaning::Answered(disposition)
        }
    }

    /// The index of the rule that fits.
    pub fn fitting_rule(&self, body: &[u8]) -> Option<usize> {
        let rule = self.apply_rules(Some(body)).1?;
        self.rules.iter().position(|it| std::ptr::eq(it, rule))
    }

    /// Whether a response that releases is the result of the payment. A rate limit or a validation
    /// can refuse a request before its key is looked up, and says nothing about an earlier one. Nor does
    /// `Nothing-Paid`.
    pub(super) fn is_decline(&self, body: &[u8]) -> bool {
        let status = self.status;
        let rule = LazyCell::new(|| self.apply_rules(Some(body)).1);
        let is_named = || rule.is_some_and(|rule| !rule.body.is_empty());
        let is_result = status.is_success()
            || status == StatusCode::PAYMENT_REQUIRED
            || status.is_client_error() && !is_turned_away(status) && is_named();
        is_result && !rule.is_some_and(ResponseRule::needs_nothing_paid)
    }

    /// Also returns the rule that fits.
    fn apply_rules(&self, body: Option<&[u8]>) -> (Disposition, Option<&ResponseRule>) {
        let document = LazyCell::new(|| match body {
            Some([]) => Err(Unreadable::NotJson),
            Some(body) if body.len() as u64 <= MAX_BODY => {
                content::json(self.headers, body, MAX_BODY)
            }
            Some(_) | None => Err(Unreadable::TooLarge),
        });
        let mut undecided = Vec::new();
        let rule = self.candidates().find(|rule| {
            rule.body.is_empty()
                || match &*document {
                    Ok(document) => rule.fits_body(document),
                    Err(Unreadable::NotJson) => false,
                    Err(Unreadable::TooLarge | Unreadable::Coding) => {
                        undecided.push(rule.then);
                        false
                    }
                }
        });
        let found = rule.map_or(self.by_status, |rule| rule.then);
        // A rule that keeps the key may have fitted. Skipping it could let a later one free the key.
        let is_certain = undecided.iter().all(|it| [found, Disposition::Release].contains(it));
        (if is_certain { found } else { Disposition::Unknown }, rule)
    }

    fn candidates(&self) -> impl Iterator<Item = &ResponseRule> {
        self.rules.iter().filter(|rule| rule.fits_head(self.status, self.headers))
    }
}
