//! Warns about settings by which a retry can run again, or waits too long.

use std::time::Duration;

use http::StatusCode;
use oncegate_core::{domain::BodyMode, settings::Name};
use oncegate_ledger::Takeover;

use super::{RouteWarnings, webhooks::needs_no_body};
use crate::{
    arbiter::{Disposition, Responses},
    idempotency::{Protection, ResponseRule, section::UpstreamFacts},
};

/// Clients and load balancers usually give up earlier.
const LONG_WAIT: Duration = Duration::from_secs(80);

/// A layer doesn't know how long its service may take.
const USUAL_REQUEST: Duration = Duration::from_secs(30);

impl RouteWarnings<'_, '_> {
    /// What happens to a second request with the same key.
    pub(super) fn duplicates(&mut self, rules: &Protection) {
        if rules.wait.is_some_and(|wait| wait > LONG_WAIT) {
            self.warn(
                Name::LongWait,
                &["in_progress", "wait"],
                "clients and load balancers usually give up earlier; write 80s or less",
            );
        }
        if let (Takeover::UpTo(attempts), None) = (rules.policy.takeover, rules.webhook())
            && !rules.resends()
        {
            let text = format!(
                "a request can run up to {attempts} times unless the API checks \
                 `Idempotency-Fencing-Token`; write `reject` if it must not run twice"
            );
            self.warn(Name::RunsAgain, &["unknown_outcome"], &text);
        }
        if rules.resends()
            && rules.receipts.is_none()
            && rules.key_from.is_some()
            && !rules.order.replaces_key
        {
            self.warn(
                Name::RunsAgain,
                &["unknown_outcome"],
                "with `key.from`, a request can lack the key's header, so each resend runs again \
                 unless the API reads its key from the same place; write `reject` if it doesn't",
            );
        }
        if rules.recipe.mode == BodyMode::None && !needs_no_body(rules) {
            self.warn(
                Name::BodyNotCompared,
                &["fingerprint", "body"],
                "a key that is reused with another body gets the first response instead of an error; \
                 write `raw` or `json`",
            );
        }
    }

    pub(super) fn retention(&mut self, rules: &Protection, upstream: Option<UpstreamFacts<'_>>) {
        let (completed, unknown) =
            (rules.policy.retention.completed, rules.policy.retention.unknown);
        for (field, time) in [("completed", Some(completed)), ("unknown", unknown)] {
            if time
                .is_some_and(|time| time < upstream.map_or(USUAL_REQUEST, |it| it.request_timeout))
            {
                let limit = upstream.map_or("a slow request".to_owned(), |upstream| {
                    format!("`upstreams.{}.request_timeout`", upstream.name)
                });
                let text = format!(
                    "keys expire before {limit} is over, so a client that \
                     waits that long and then retries runs the request again; write a longer time"
                );
                self.warn(Name::RetentionShort, &["retention", field], &text);
            }
        }
        if unknown.is_some_and(|unknown| unknown < completed) {
            self.warn(
                Name::RetentionShort,
                &["retention", "unknown"],
                "a key whose outcome is unknown expires, and can run again, before a completed one; \
                 write at least the time of `completed`",
            );
        }
    }

    /// A redirect, a timeout or a server error doesn't prove that nothing ran.
    pub(super) fn responses(&mut self, table: &Responses) {
        let exact = table.statuses.iter().map(|(status, it)| (status.as_u16().to_string(), *it));
        let classes = table.classes.iter().map(|(class, it)| (format!("{class}xx"), *it));
        for (status, disposition) in exact.chain(classes) {
            let covers_timeout =
                status == "4xx" && !table.statuses.contains_key(&StatusCode::REQUEST_TIMEOUT);
            let is_redirect = status.starts_with('3');
            let is_unsure =
                is_redirect || status == "408" || status.starts_with('5') || covers_timeout;
            if disposition == Disposition::Release && is_unsure {
                let what = if covers_timeout { "a 408" } else { "such a response" };
                let right = if is_redirect { "store" } else { "unknown" };
                let text = format!(
                    "{what} does not prove that nothing ran, so a retry may run the request twice; \
                     write `{right}`"
                );
                self.warn(Name::ResponsesRelease, &["responses", &status], &text);
            }
        }
    }

    pub(super) fn response_rules(&mut self, rules: &Protection) {
        let numbered = rules.response_rules.iter().enumerate();
        for (at, rule) in numbered.filter(|(_, rule)| rule.then == Disposition::Release) {
            // That header is the promise, but a timeout's middleware can send it while the handler runs.
            let is_before_5xx = rule.status.is_some_and(|status| status.class() < 5);
            let covers_timeout = |rule: &ResponseRule| {
                rule.status.is_some_and(|status| status.contains(StatusCode::REQUEST_TIMEOUT))
            };
            let keeps_timeout = rules.response_rules[..at].iter().any(|earlier| {
                covers_timeout(earlier) && earlier.headers.is_empty() && earlier.body.is_empty()
            });
            if rule.needs_nothing_paid()
                && is_before_5xx
                && (keeps_timeout || !covers_timeout(rule))
            {
                continue;
            }
            let also = if rule.status.is_none() { ", even a 2xx" } else { "" };
            let text = format!(
                "a retry runs again after each response that fits{also}; write `unknown`, unless \
                 the API promises that such a retry is safe"
            );
            let path = ["response_rules", &at.to_string()];
            self.warn(Name::ResponsesRelease, &path, &text);
        }
    }
}
