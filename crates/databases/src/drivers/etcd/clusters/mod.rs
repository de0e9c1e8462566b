//! Decides which members to use while `hosts` leads to several clusters. It calls no server.
//!
//! The id of a cluster is not enough, because `--force-new-cluster` keeps it. Different lists of
//! members are not enough either, because the replacement of a member has them, too.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// What a member says about itself and its cluster.
#[derive(Clone, Debug)]
pub(super) struct Member {
    /// For messages.
    pub(super) name: String,
    pub(super) cluster: u64,
    pub(super) id: u64,
    /// One of `members`.
    pub(super) leader: Option<u64>,
    /// The sorted ids, with its own.
    pub(super) members: Vec<u64>,
    /// `None` if it was not asked, or gave no reply.
    pub(super) has_ledger: Option<bool>,
}

/// What a process remembers about the clusters.
#[derive(Debug, Default)]
pub(super) struct Clusters {
    /// A member of the cluster in use.
    own: Option<Member>,
    /// Whether that cluster has several members. Before one is in use, whether any has had several.
    expects_several: bool,
    /// Since when no member of such a cluster responds.
    missing_since: Option<Instant>,
    /// They stay refused while the right cluster is away.
    strays: VecDeque<Member>,
    /// They had no ledger beside a cluster with one, and stay refused while that restarts.
    empty: VecDeque<Member>,
}

/// Whether a member can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Usable,
    /// It has left a cluster that works without it.
    Stray,
    /// It has no ledger, and another cluster has one.
    Empty,
    /// Another cluster responds, and either can be the right one.
    Disputed,
    /// It is alone, and a cluster of several may only be away for a moment.
    Early,
}

/// After this time without its cluster, a gateway takes a lone member for what remains of it.
const MAX_ABSENCE: Duration = Duration::from_secs(10);

/// How many strays are remembered.
const MAX_STRAYS: usize = 64;

pub(super) const ADVICE: &str = "see OncegateServerLeftCluster in the runbook";

/// Names the members by their clusters, if there are several.
pub(super) fn disagreement(all: &[Member]) -> Option<String> {
    let mut clusters: Vec<Vec<&Member>> = Vec::new();
    for member in all {
        match clusters.iter_mut().find(|it| it.iter().all(|other| !member.is_apart(other))) {
            Some(cluster) => cluster.push(member),
            None => clusters.push(vec![member]),
        }
    }
    let describe = |cluster: &Vec<&Member>| {
        let mut names: Vec<_> = cluster.iter().map(|it| it.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        let ledger = match cluster.iter().filter_map(|it| it.has_ledger).max() {
            Some(true) => " (with a ledger)",
            Some(false) => " (without the ledger)",
            None => "",
        };
        match cluster[0].members.len() {
            1 => format!("{} alone{ledger}", names.join(" and ")),
            size => format!("{} in a cluster of {size}{ledger}", names.join(" and ")),
        }
    };
    let clusters: Vec<_> = clusters.iter().map(describe).collect();
    (clusters.len() > 1).then(|| {
        format!(
            "ledger.etcd.hosts has members of different clusters, so a key can run in each: {}; \
             keep the cluster with the newest keys, and stop the other members or remove them from \
             the hosts; {ADVICE}",
            clusters.join(", and ")
        )
    })
}

// === impl Member ===

impl Member {
    pub(super) fn is_alone(&self) -> bool {
        self.members.len() == 1
    }

    fn has_same_cluster(&self, other: &Self) -> bool {
        self.cluster == other.cluster && self.members == other.members
    }

    fn is_apart(&self, other: &Self) -> bool {
        self.cluster != other.cluster || self.excludes(other) || other.excludes(self)
    }

    /// Whether its cluster works without the other, and is not just late to learn of it.
    fn excludes(&self, other: &Self) -> bool {
        self.leader.is_some()
            && !self.members.contains(&other.id)
            && (self.is_alone() || other.works_without(self))
    }

    /// Whether it has a leader outside the other's cluster.
    fn works_without(&self, other: &Self) -> bool {
        self.leader.is_some_and(|it| self.cluster != other.cluster || !other.members.contains(&it))
    }
}

// === impl Clusters ===

impl Clusters {
    /// Whether the two have most of their members in common.
    pub(super) fn is_own(&self, member: &Member) -> bool {
        self.own.as_ref().is_some_and(|own| {
            let common = own.members.iter().filter(|it| member.members.contains(it)).count();
            own.cluster == member.cluster
                && 2 * common > own.members.len().max(member.members.len())
        })
    }

    pub(super) fn is_stray(&self, member: &Member) -> bool {
        self.strays.iter().any(|it| it.has_same_cluster(member))
    }

    pub(super) fn is_empty(&self, member: &Member) -> bool {
        self.empty.iter().any(|it| it.has_same_cluster(member))
    }

    /// Whether even its open links must be closed.
    pub(super) fn is_refused(&self, member: &Member) -> bool {
        self.is_stray(member) || self.is_empty(member)
    }

    /// A cluster must show the ledger to win against one that may have it.
    fn may_win(&self, member: &Member, rival: &Member) -> bool {
        member.has_ledger.unwrap_or_else(|| self.is_own(member)) || rival.has_ledger == Some(false)
    }

    fn note_empty(&mut self, all: &[Member]) {
        for member in all {
            // If the cluster in use has lost its data, the gateway must get there to stop the ledger.
            if member.has_ledger == Some(true) || self.is_own(member) {
                self.empty.retain(|it| !it.has_same_cluster(member));
            }
        }
        for member in all {
            let kin = all.iter().filter(|it| !it.is_apart(member));
            if kin.filter_map(|it| it.has_ledger).max() == Some(false)
                && !self.is_refused(member)
                && self.rivals(member, all).any(|it| it.has_ledger == Some(true))
            {
                self.empty.truncate(MAX_STRAYS - 1);
                self.empty.push_front(member.clone());
            }
        }
    }

    /// Whether its standing depends on the other hosts.
    pub(super) fn is_new(&self, member: &Member) -> bool {
        !self.is_refused(member) && !self.is_own(member)
    }

    /// Several members count more than one. Among equals, the cluster in use counts more.
    fn weight(&self, member: &Member) -> (bool, bool) {
        (!member.is_alone(), self.is_own(member))
    }

    fn rivals<'a>(&self, member: &Member, all: &'a [Member]) -> impl Iterator<Item = &'a Member> {
        all.iter().filter(move |it| it.is_apart(member) && !self.is_stray(it))
    }

    /// Takes note of all members that respond at one time.
    pub(super) fn learn(&mut self, all: &[Member], now: Instant) {
        for member in all.iter().filter(|it| it.leader.is_some()) {
            let wins = |it: &Member| {
                it.works_without(member)
                    && self.weight(it) > self.weight(member)
                    && self.may_win(it, member)
            };
            if !self.is_stray(member) && self.rivals(member, all).any(wins) {
                self.strays.truncate(MAX_STRAYS - 1);
                self.strays.push_front(member.clone());
            }
        }
        self.note_empty(all);
        let is_expected = |it: &Member| self.is_own(it) || (self.own.is_none() && !it.is_alone());
        let is_missing = !all.iter().any(is_expected);
        self.expects_several |= self.own.is_none() && !is_missing;
        self.missing_since = is_missing.then(|| self.missing_since.unwrap_or(now));
        // The members of the cluster in use can change.
        let cluster = self.own.as_ref().map(|own| own.cluster);
        let mut kin = all.iter().filter(|it| it.leader.is_some() && Some(it.cluster) == cluster);
        if let Some(member) = kin.find(|it| self.judge(it, all, now) == Standing::Usable) {
            self.adopt(member);
        }
    }

    /// Call [`learn`](Self::learn) with `all` first.
    pub(super) fn judge(&self, member: &Member, all: &[Member], now: Instant) -> Standing {
        let counts = |rival: &Member| {
            if rival.works_without(member) {
                self.weight(rival) >= self.weight(member) || !self.may_win(member, rival)
            } else {
                // It may be in an election, or it may never have joined a cluster.
                self.weight(rival) > self.weight(member) && !self.is_own(member)
            }
        };
        let is_remnant = member.is_alone() && self.expects_several;
        if self.is_stray(member) {
            Standing::Stray
        } else if self.is_empty(member) {
            Standing::Empty
        } else if self.rivals(member, all).any(counts) {
            Standing::Disputed
        } else if is_remnant && self.missing_since.is_none_or(|at| now < at + MAX_ABSENCE) {
            Standing::Early
        } else {
            Standing::Usable
        }
    }

    /// Makes the member's cluster the one in use.
    pub(super) fn adopt(&mut self, member: &Member) {
        (self.own, self.missing_since) = (Some(member.clone()), None);
        self.expects_several = !member.is_alone();
    }
}

#[cfg(test)]
mod tests;
