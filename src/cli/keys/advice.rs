//! Says what the retries of a key get, and what a person can do about it.

use super::Failed;
use crate::admin::{
    ApiClient,
    types::{Key, Releasable, ReleaseAdvice, Retry, State, Status},
    verdict::{self, Moment, words::printable},
};

const AWAITS_PROBE: &str = "The probe keeps asking. It stores the response or frees the key, so decide only if you can't wait.";

const RELEASE: &str = "the request must run again: oncegate keys release --completed";

/// The routes of a gateway, on which the meaning of its keys depends.
pub(super) struct Routes(Status);

// === impl Routes ===

impl Routes {
    pub(super) async fn read(client: &ApiClient) -> Result<Self, Failed> {
        Ok(Self(client.get("/status").await?.read()?))
    }

    /// What a retry gets, as a sentence.
    pub(super) fn retry(&self, key: &Key, moment: Moment) -> String {
        verdict::retry(key, self.0.route(&key.route), moment).text
    }

    /// The same for many keys. Each sentence comes once.
    pub(super) fn retries(&self, keys: &[Key], moment: Moment) -> String {
        let all = keys.iter().map(|key| (self.retry(key, moment), &key.route));
        let mut all: Vec<_> = all.collect();
        all.sort_unstable();
        all.dedup();
        if all.iter().all(|(text, _)| *text == all[0].0) {
            return all.pop().map_or_default(|(text, _)| text + "\n");
        }
        let line = |(text, route): &(String, &String)| {
            ["On ", &printable(route), ": ", text, "\n"].concat()
        };
        all.iter().map(line).collect()
    }

    pub(super) fn release(&self, key: &Key) -> Option<ReleaseAdvice> {
        verdict::release(key, self.0.route(&key.route), &self.0.was_unprotected)
    }

    /// Follows a key that a command shows.
    pub(super) fn advice(&self, key: &Key) -> String {
        let retry = verdict::retry(key, self.0.route(&key.route), Moment::Now);
        let missing = key.release_after.as_ref().map(|condition| &*condition.missing);
        let mut lines = vec![retry.text];
        match self.release(key) {
            _ if retry.code == Retry::Resent => {}
            None | Some(ReleaseAdvice { of: Releasable::PaidOrder, .. }) => {}
            Some(_) if matches!(missing, Some("time" | "control")) => {
                lines.push(AWAITS_PROBE.into());
            }
            Some(ReleaseAdvice { warnings, .. }) if key.state == State::Unknown => {
                lines.extend(warnings);
                lines.push(self.decisions(key));
            }
            Some(ReleaseAdvice { check: None, .. }) => lines.push(format!("If {RELEASE}")),
            Some(ReleaseAdvice { check: Some(check), .. }) => {
                lines.push(format!("{check}\nIf nothing was paid and {RELEASE}"));
            }
        }
        format!("\n{}\n", lines.join("\n"))
    }

    fn decisions(&self, key: &Key) -> String {
        let [resolved, released] =
            [Moment::Resolved, Moment::Released].map(|moment| clause(&self.retry(key, moment)));
        format!(
            "The request may have run. Look it up at the API, by its key, its request id or a reference. Then decide:\n\n  \
             oncegate keys resolve --help    if it ran: {resolved}\n  \
             oncegate keys release --help    if it did not run: {released}"
        )
    }

    /// The result of a decision that has left this key.
    pub(super) fn decided(&self, key: &Key) -> String {
        let (id, retry) = (printable(&key.id), clause(&self.retry(key, Moment::Now)));
        match (&key.response, key.state) {
            _ if key.watched.is_some() => {
                format!("{id} ran in shadow mode, so no response is stored: {retry}\n")
            }
            (Some(response), _) if response.erased => {
                format!("the response of {id} is erased: {retry}\n")
            }
            (_, state) => format!("{id} is {}: {retry}\n", state.as_str()),
        }
    }

    /// The result of a release. `key` is `None` if it had no record before.
    pub(super) fn released(&self, id: &str, key: Option<&Key>) -> String {
        let retry = key.map(|key| format!(": {}", clause(&self.retry(key, Moment::Released))));
        format!("{} is free{}\n", printable(id), retry.unwrap_or_default())
    }
}

/// A sentence, as it reads after a colon.
fn clause(sentence: &str) -> String {
    let mut clause = sentence.trim_end_matches('.').to_owned();
    if let Some(first) = clause.get_mut(..1) {
        first.make_ascii_lowercase();
    }
    clause
}
