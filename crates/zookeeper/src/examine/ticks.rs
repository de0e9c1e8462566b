//! Checks the session's timeout, its lease, and the servers' ticks.

use std::time::Duration;

use oncegate_ledger::{Finding, Severity};

use super::{
    Examination, Session, Terms,
    reports::{Reports, Seen, Word},
};
use crate::session::ask::{number, value};

/// A server's ticks, from its answer to `conf`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ticks {
    pub(super) tick: Duration,
    /// How many ticks a follower waits for a new leader.
    pub(super) init_limit: Option<u32>,
    /// How many ticks a server goes on serving after it lost its leader.
    sync_limit: Option<u32>,
}

// === impl Examination ===

impl Examination<'_> {
    pub(super) fn ticks(&mut self, reports: &Reports, terms: Terms) {
        let asked = self.settings.ensemble.session_timeout;
        let (given, lease) = (terms.timeout, terms.shortest_lease());
        let times = format!("timeout {given:?}, lease at least {lease:?}");
        if given == asked {
            self.push(Severity::Ok, "session", times);
        } else {
            let detail = format!(
                "{times}; the servers do not allow the {asked:?} of \
                 ledger.zookeeper.session_timeout: set it to a value that they allow, which is 2 to \
                 20 of their ticks by default"
            );
            self.push(Severity::Warn, "session", detail);
        }
        self.same_timeouts();
        self.findings.push(judge(&reports.read(Word::Conf, Ticks::read), terms));
    }

    /// A session that moves to another server gets that server's timeout.
    fn same_timeouts(&mut self) {
        let by_timeout = |session: &&Session| session.terms.timeout;
        let shortest = self.sessions.iter().min_by_key(by_timeout);
        let longest = self.sessions.iter().max_by_key(by_timeout);
        let (Some(shortest), Some(longest)) = (shortest, longest) else { return };
        let (short, long) = (shortest.terms.timeout, longest.terms.timeout);
        if short < long {
            let detail = format!(
                "{} gives a timeout of {short:?}, and {} one of {long:?}: all leases rely on the \
                 shorter one; set the same minSessionTimeout and maxSessionTimeout on all servers",
                shortest.server, longest.server
            );
            self.push(Severity::Warn, "timeouts", detail);
        }
    }
}

fn judge(seen: &Seen<Ticks>, terms: Terms) -> Finding {
    const SUBJECT: &str = "ticks";
    let known = &seen.values;
    let longest = known.iter().map(|ticks| ticks.tick).max().unwrap_or_default();
    if longest > terms.tick {
        let detail = format!(
            "the servers' tickTime is {longest:?}, ledger.zookeeper.tick_time is {:?}: a lease \
             would end too late; set it to {longest:?}",
            terms.tick
        );
        return Finding::fail(SUBJECT, detail);
    }
    if let Some(gap) = &seen.gap {
        let detail = format!(
            "check that the servers' tickTime is not above ledger.zookeeper.tick_time ({:?}); it was \
             not seen, because {gap}",
            terms.tick
        );
        return Finding::warn(SUBJECT, detail).with_unseen_settings(1);
    }
    if longest < terms.tick {
        let detail = format!(
            "the servers' tickTime is {longest:?}, ledger.zookeeper.tick_time is {:?}: leases end \
             earlier than they need to; set it to {longest:?}",
            terms.tick
        );
        return Finding::warn(SUBJECT, detail);
    }
    let stale =
        known.iter().filter_map(|ticks| Some(ticks.tick.saturating_mul(ticks.sync_limit?))).max();
    match stale {
        Some(stale) if stale > terms.timeout => Finding::warn(
            SUBJECT,
            format!(
                "tickTime {longest:?}, but a server that lost its leader goes on serving for {stale:?} \
                 (syncLimit). Sessions on it expire before they can move to another server; lower \
                 syncLimit or raise ledger.zookeeper.session_timeout"
            ),
        ),
        Some(stale) => Finding::ok(
            SUBJECT,
            format!(
                "tickTime {longest:?}; a server that lost its leader goes on serving for {stale:?}, \
                 within the session's timeout"
            ),
        ),
        None => Finding::ok(SUBJECT, format!("tickTime {longest:?}")),
    }
}

// === impl Ticks ===

impl Ticks {
    pub(super) fn read(answer: &str) -> Option<Self> {
        let tick = number(value(answer, "tickTime=")?).filter(|millis| *millis > 0)?;
        // A standalone server has none.
        let limit = |name| u32::try_from(number(value(answer, name)?)?).ok();
        Some(Self {
            tick: Duration::from_millis(tick),
            init_limit: limit("initLimit="),
            sync_limit: limit("syncLimit="),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERMS: Terms = Terms { timeout: Duration::from_secs(12), tick: Duration::from_secs(2) };

    fn severity_of(answers: &[&str]) -> Severity {
        let answers: Vec<_> =
            (1..).zip(answers).map(|(it, text)| (it, Word::Conf, *text)).collect();
        judge(&Reports::of(&answers).read(Word::Conf, Ticks::read), TERMS).severity
    }

    #[test]
    fn a_tick_longer_than_configured_fails() {
        assert_eq!(severity_of(&["tickTime=2000\nsyncLimit=5\n"]), Severity::Ok);
        assert_eq!(severity_of(&["tickTime=2000\n", "tickTime=2001\n"]), Severity::Fail);
    }

    #[test]
    fn a_server_that_serves_longer_than_a_session_lives_is_reported() {
        assert_eq!(severity_of(&["tickTime=2000\nsyncLimit=6\n"]), Severity::Ok);
        assert_eq!(severity_of(&["tickTime=2000\nsyncLimit=7\n"]), Severity::Warn);
    }

    #[test]
    fn ticks_that_no_server_reports_are_a_warning() {
        assert_eq!(severity_of(&["conf is not executed because it is not in the whitelist."]), {
            Severity::Warn
        });
        assert_eq!(severity_of(&["tickTime=2000\n", "tickTime=soon\n"]), Severity::Warn);
        assert_eq!(severity_of(&["tickTime=3000.0\n", ""]), Severity::Fail);
    }
}
