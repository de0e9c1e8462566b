//! Checks which servers answer, and how many of them may fail.

use oncegate_ledger::{Server, Severity};

use super::{Client, Examination, OpenError, Silent};
use crate::{
    session::{
        ask::{ask_all, voters},
        link::screen::{ADVICE, Screen},
        strays::Strays,
    },
    settings::Auth,
};

/// The first version with `getEphemerals`.
const MIN_VERSION: (u32, u32, u32) = (3, 6, 0);

const UPGRADE: &str = "upgrade it to 3.9.4 or later";

const NO_QUORUM: &str = "1 server, no quorum: when it is down, keyed requests get 503";

pub(super) const UNLISTED: &str = "a server that has left the ensemble can go unnoticed and run a \
                                   paid key again, and the metrics can miss a server that is down; \
                                   list each server or pod in ledger.zookeeper.servers, not one \
                                   address for all";

// === impl Examination ===

impl Examination<'_> {
    /// Reports each server, and opens a session at each that gives one.
    pub(super) async fn servers(&mut self) {
        let (settings, tls) = (self.settings, self.tls.clone());
        let asked = ask_all(settings.ensemble.servers.iter().cloned(), tls.as_deref());
        let (errors, asked) = tokio::join!(self.open(), asked);
        let strays = Strays::new(settings, tls.as_deref());
        strays.review(&asked, &[]).await;
        // A gateway needs only one of them.
        let worst = if self.sessions.is_empty() { Severity::Fail } else { Severity::Warn };
        for (server, error) in asked.into_iter().zip(errors) {
            if error.is_none() {
                self.serving.push(server.clone());
            }
            let (severity, detail) = match error {
                None => match strays.membership(&server.address).trouble() {
                    Some(trouble) => (Severity::Fail, format!("{trouble}; {ADVICE}")),
                    None => judge(&server),
                },
                Some(OpenError::Login(error)) => (Severity::Fail, error.to_string()),
                Some(OpenError::Connect { .. } | OpenError::Overdue) => {
                    let kdc = if settings.ensemble.has(Auth::KERBEROS) { "the KDC, " } else { "" };
                    let silent = || {
                        format!(
                            "serves, but gives no session; check {kdc}its log, its quorum and its \
                             maxClientCnxns"
                        )
                    };
                    (worst, server.trouble.clone().unwrap_or_else(silent))
                }
                Some(error) => (Severity::Fail, error.to_string()),
            };
            self.push(severity, format!("server {}", server.address), detail);
        }
        // The other checks use the first session, and must describe the ledger that gateways use.
        self.sessions.sort_by_key(|session| strays.has_left(&session.server));
        self.serving.retain(|server| !strays.has_left(&server.address));
    }

    /// Reports how many servers there are, and whether one more may fail. Returns how many vote, if that
    /// is known.
    pub(super) async fn ensemble(&mut self, client: &Client) -> Result<Option<usize>, Silent> {
        let is_standalone = are_standalone(&self.serving);
        let config = client.ensemble().await;
        let Ok(config) = self.answered("ensemble", config)? else {
            // Its access list can be changed.
            self.push(
                Severity::Warn,
                "ensemble",
                "these credentials may not read /zookeeper/config",
            );
            return Ok(is_standalone.then_some(1));
        };
        let configured = self.settings.ensemble.servers.len();
        let all = voters(&config).len();
        let (severity, detail) = if is_standalone {
            judge_standalone(all)
        } else {
            judge_quorum(all, configured, &self.serving)
        };
        self.push(severity, "ensemble", detail);
        Ok(Some(if is_standalone { 1 } else { all }))
    }
}

/// Judges a server that runs alone. Its data still lists the voters of the ensemble that it came from, if any.
fn judge_standalone(former_voters: usize) -> (Severity, String) {
    if former_voters <= 1 {
        return (Severity::Warn, NO_QUORUM.to_owned());
    }
    let detail = format!(
        "{NO_QUORUM}; it runs alone, but remembers an ensemble of {former_voters} voters. If the \
         others have gone on without it, it lacks their keys, and a paid key can run again: check \
         the server.N lines in its zoo.cfg, and list each server in ledger.zookeeper.servers"
    );
    (Severity::Warn, detail)
}

/// Judges whether one more of `all` voters may fail.
fn judge_quorum(all: usize, configured: usize, serving: &[Server]) -> (Severity, String) {
    if all <= 1 {
        return (Severity::Warn, NO_QUORUM.to_owned());
    }
    let observers = serving.iter().filter(|server| is_observer(server)).count();
    let (serving, configured) = (serving.len() - observers, configured - observers);
    let quorum = all / 2 + 1;
    let others = if observers == 0 { "" } else { ", not counting observers" };
    let counts = format!(
        "{all} servers vote, a quorum is {quorum}; {serving} of {configured} configured serve{others}"
    );
    // Voters that the configuration leaves out may serve, too.
    let is_at_risk = serving + all.saturating_sub(configured) <= quorum;
    let risk = if is_at_risk { ": if one more fails, every keyed request fails" } else { "" };
    if configured < all {
        return (
            Severity::Warn,
            format!("{counts}{risk}; fewer are listed than vote, so {UNLISTED}"),
        );
    }
    (if is_at_risk { Severity::Warn } else { Severity::Ok }, format!("{counts}{risk}"))
}

/// Whether all that report a mode are standalone. Such a server can still have its former list of voters.
pub(super) fn are_standalone(servers: &[Server]) -> bool {
    let mut modes = servers.iter().filter_map(|server| server.mode.as_deref()).peekable();
    modes.peek().is_some() && modes.all(|mode| mode == "standalone")
}

pub(super) fn is_observer(server: &Server) -> bool {
    server.mode.as_deref() == Some("observer")
}

/// Servers before 3.7 close the connection when they get `whoAmI`.
pub(super) fn knows_who_am_i(server: &Server) -> bool {
    server.version.as_deref().and_then(release).is_some_and(|release| release >= (3, 7, 0))
}

/// Judges a server that gave a session.
fn judge(server: &Server) -> (Severity, String) {
    let (Some(mode), Some(version)) = (&server.mode, &server.version) else {
        let trouble = server.trouble.as_deref().unwrap_or("does not respond to srvr");
        return (Severity::Warn, format!("gives sessions, but {trouble}"));
    };
    let after = server.round_trip.unwrap_or_default().as_secs_f64() * 1000.0;
    let state = format!("{mode}, version {version}, responds in {after:.1} ms");
    let release = release(version);
    match risk_of_loss(server) {
        _ if release.is_some_and(|release| release < MIN_VERSION) => {
            (Severity::Fail, format!("{state}; versions before 3.6 do not work: {UPGRADE}"))
        }
        _ if is_observer(server) => (
            Severity::Warn,
            format!(
                "{state}; if the ensemble sets observerMasterPort, a lease at this server can end \
                 too late: list only servers that vote in ledger.zookeeper.servers"
            ),
        ),
        Some(risk) => (Severity::Warn, format!("{state}; {risk}")),
        None => (Severity::Ok, state),
    }
}

/// Why this server can lose writes, and what to do. `None` also if it doesn't report its version.
pub(super) fn risk_of_loss(server: &Server) -> Option<String> {
    let bug = known_loss(release(server.version.as_deref()?)?)?;
    (server.mode.as_deref()? != "standalone").then(|| {
        format!("this version can lose acknowledged writes in an election ({bug}): {UPGRADE}")
    })
}

/// The bug by which this release can lose acknowledged writes, while a follower catches up.
fn known_loss(release: (u32, u32, u32)) -> Option<&'static str> {
    match release {
        (3, 0..=7, _) | (3, 8, 0..=4) | (3, 9, 0..=1) => Some("ZOOKEEPER-4785"),
        (3, 8, _) | (3, 9, 2) => Some("ZOOKEEPER-4712"),
        (3, 9, 3) => Some("ZOOKEEPER-4925"),
        _ => None,
    }
}

fn release(version: &str) -> Option<(u32, u32, u32)> {
    let mut parts = version.split('.').map(str::parse);
    let mut next = || parts.next()?.ok();
    Some((next()?, next()?, next().unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(mode: &str, version: &str) -> Server {
        Server {
            address: "zk:2181".into(),
            mode: Some(mode.into()),
            version: Some(version.into()),
            round_trip: None,
            trouble: None,
        }
    }

    fn severity_of(version: &str) -> Severity {
        judge(&server("leader", version)).0
    }

    #[test]
    fn an_observer_is_reported_and_does_not_count_for_the_quorum() {
        let serving = |last| ["leader", "follower", last].map(|mode| server(mode, "3.9.3"));
        assert_eq!(judge_quorum(3, 3, &serving("follower")).0, Severity::Ok);
        assert_eq!(judge_quorum(2, 3, &serving("observer")).0, Severity::Warn);
        assert_eq!(judge_quorum(3, 4, &serving("observer")).0, Severity::Warn);
        let (_, unlisted) = judge_quorum(3, 3, &serving("observer"));
        assert!(unlisted.contains(UNLISTED) && !unlisted.contains("one more"), "{unlisted}");
        assert!(judge(&server("observer", "3.9.3")).1.contains("observerMasterPort"));
    }

    #[test]
    fn a_standalone_server_that_remembers_other_voters_is_reported() {
        assert_eq!(judge_standalone(0), (Severity::Warn, NO_QUORUM.to_owned()));
        assert!(judge_standalone(3).1.contains("remembers an ensemble of 3 voters"));
    }

    #[test]
    fn only_servers_that_know_who_am_i_are_asked() {
        let asked = ["3.6.3", "", "3.7.0"].map(|it| knows_who_am_i(&server("leader", it)));
        assert_eq!(asked, [false, false, true]);
    }

    #[test]
    fn versions_with_known_bugs_are_reported() {
        assert_eq!(severity_of("3.5.10"), Severity::Fail);
        for good in ["3.9.4", "3.10.0", "4.0"] {
            assert_eq!(severity_of(good), Severity::Ok, "{good}");
        }
    }

    #[test]
    fn a_server_whose_version_cannot_be_read_has_no_known_risk() {
        assert_eq!(risk_of_loss(&Server { version: None, ..server("leader", "3.8.0") }), None);
        assert_eq!(risk_of_loss(&server("leader", "")), None);
    }

    #[test]
    fn versions_that_can_lose_writes_in_an_election_are_reported() {
        for version in ["3.6.0", "3.7.2", "3.8.0", "3.8.5", "3.9.0", "3.9.2", "3.9.3"] {
            let (severity, detail) = judge(&server("follower", version));
            assert_eq!(severity, Severity::Warn, "{version}");
            assert!(detail.contains("lose acknowledged writes"), "{detail}");
            assert_eq!(judge(&server("standalone", version)).0, Severity::Ok, "{version}");
        }
    }
}
