//! Remembers which servers are no members, and reports them. It calls no server.

use std::collections::{BTreeMap, BTreeSet};

use oncegate_core::telemetry::stray::server_has_left;
use oncegate_ledger::Server;

use super::choice::{choose, follows};
use crate::session::link::screen::{ADVICE, Membership};

const TARGET: &str = "oncegate::ledger::zookeeper::session::strays";

/// Whether each server has the ledger. Those that gave no reply are missing.
pub(super) type Ledgers = BTreeMap<String, bool>;

#[derive(Default)]
pub(super) struct Known {
    /// The servers that are not members. One that has left stays here until it is seen to be back.
    others: BTreeMap<String, Membership>,
    /// The servers that had the ledger beside empty ones. They still count while they restart.
    keepers: BTreeSet<String>,
    /// The modes of the servers when they last left no doubt.
    settled: Option<BTreeMap<String, Option<String>>>,
}

// === impl Known ===

impl Known {
    pub(super) fn membership(&self, server: &str) -> Membership {
        self.others.get(server).copied().unwrap_or(Membership::Member)
    }

    pub(super) fn is_settled(&self, servers: &[Server]) -> bool {
        self.settled == Some(modes(servers))
    }

    pub(super) fn has_keepers(&self) -> bool {
        !self.keepers.is_empty()
    }

    /// Updates the membership of all `servers`, and reports those that have left or returned.
    pub(super) fn learn(
        &mut self,
        servers: &[Server],
        ensembles: &[Vec<&Server>],
        ledgers: Option<&Ledgers>,
        used: &[String],
    ) {
        self.note_keepers(ledgers);
        let has_ledger = |it: &Server| ledgers?.get(&it.address).copied();
        let may_have_it =
            |it: &Server| ledgers.is_some() && it.serves() && has_ledger(it).is_none();
        // An ensemble must show the ledger, unless no other server can have it.
        let may_win = |own: &[&Server]| {
            let is_elsewhere = self.has_keepers()
                || servers.iter().any(|it| may_have_it(it) && !own.contains(&it));
            !is_elsewhere || own.iter().any(|it| has_ledger(it) == Some(true))
        };
        let has_left = |it: &Server| self.membership(&it.address) == Membership::Left;
        let chosen =
            choose(ensembles, servers, has_left, used).filter(|it| may_win(&ensembles[*it]));
        let has_follower = chosen.is_some_and(|it| ensembles[it].iter().any(|it| follows(it)));
        let mut is_settled = true;
        for server in servers {
            let (address, has_ledger) = (&server.address, has_ledger(server));
            let before = self.others.remove(address).unwrap_or(Membership::Member);
            let ensemble = ensembles.iter().position(|ensemble| ensemble.contains(&server));
            let stays_empty = before == Membership::Empty && has_ledger != Some(true);
            let membership = match chosen.zip(ensemble) {
                Some((chosen, own)) if chosen == own => Membership::Member,
                _ if stays_empty => Membership::Empty,
                Some(_) => Membership::Left,
                None if has_ledger == Some(false) && self.has_keepers() => Membership::Empty,
                None if before == Membership::Left => Membership::Left,
                None if chosen.is_none() && has_ledger == Some(true) => Membership::Keeper,
                None if server.serves() && (chosen.is_none() || has_follower) => {
                    Membership::Doubtful
                }
                None => Membership::Member,
            };
            is_settled &= !server.serves() || chosen.zip(ensemble).is_some();
            report(server, before, membership);
            if membership != Membership::Member {
                self.others.insert(address.clone(), membership);
            }
        }
        if self.others.values().all(|it| *it != Membership::Empty) {
            self.keepers.clear();
        }
        self.settled = is_settled.then(|| modes(servers));
    }

    fn note_keepers(&mut self, ledgers: Option<&Ledgers>) {
        // One that has left is known to be old, so it counts only while it runs.
        self.keepers.retain(|it| self.others.get(it) != Some(&Membership::Left));
        for (address, has_ledger) in ledgers.into_iter().flatten() {
            if *has_ledger {
                self.keepers.insert(address.clone());
            } else {
                self.keepers.remove(address);
            }
        }
    }
}

fn modes(servers: &[Server]) -> BTreeMap<String, Option<String>> {
    servers.iter().map(|server| (server.address.clone(), server.mode.clone())).collect()
}

fn report(server: &Server, before: Membership, now: Membership) {
    let address = server.address.as_str();
    let (was_known, has_left) = (before.is_stray(), now.is_stray());
    if now == Membership::Empty && before != now {
        tracing::error!(
            target: TARGET,
            server = address,
            "server lacks the ledger that another one has, so no session uses it; {ADVICE}"
        );
    } else if has_left && !was_known {
        tracing::error!(
            target: TARGET,
            server = address,
            "server has left the ensemble, so no session uses it; {ADVICE}"
        );
    } else if was_known && !has_left {
        tracing::info!(target: TARGET, server = address, "server is back in the ensemble");
    }
    // One that was stopped does no harm anymore.
    if was_known || has_left {
        server_has_left(address, has_left && server.serves());
    }
}
