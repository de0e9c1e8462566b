//! Chooses between servers that all take writes. It calls no server, and reads only the facts that it gets.
//!
//! `survey.rs` gathers those facts. A *roll call* is the check for lost writes that a server must pass after
//! a restart or a promotion. To *fence* an old primary is to stop the ledger on it, and to name its successor
//! there. Two servers have *forked* if each has passed a roll call that the other lacks.
//!
//! The first row that fits decides:
//!
//! | the server that the gateways use | typical cause |
//! |---|---|
//! | none; they stop the ledger on both | an old primary that started again, and stored keys of gateways that didn't reach the new one |
//! | the only one that has this ledger | a replica that started empty, as a primary |
//! | the one that passed a roll call after the other, or has the later accepted loss, even if it has restarted since | an old primary that starts again |
//! | of two that have each passed a roll call, the one that has the other's keys | a failover right after a restart, and then an old primary that starts again |
//! | a promoted copy of their server, if its name now leads there | a promotion that moves a DNS name |
//! | the only one whose sessions advance | `SENTINEL FAILOVER`, until the old primary is demoted |
//! | the one that was promoted from the other | a gateway that reaches only the new primary |
//! | the only one that passed its roll call and has advancing sessions | a replica that started as a primary |
//! | none; protected requests get 503 | a clone with its own gateways |
//!
//! The gateways then fence the old primary: they mark its head as stopped, and name its successor there. They
//! prefer any server to a fenced one.
//!
//! A gateway can't use a server that is fenced, or that it has left. If that server has passed a roll call after
//! the other one, the other one may lack its keys. So the gateway waits, unless the other server has a roll call of
//! its own still ahead.
//!
//! After a restart, Redis no longer shows which server it was promoted from. So gateways on a promoted Redis also
//! refuse a server for which all of this is true:
//!
//! - It is at another host, and has no replica.
//! - It shows neither a promotion nor the roll call of their own server.

/// What a survey has found out about one server.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is observed on its own")]
pub(crate) struct Facts {
    pub(crate) ledger: Ledger,
    /// Whether it has a ledger that `ledger.id` allows.
    pub(crate) is_allowed: bool,
    /// Whether it has the ledger that the gateway has opened. Before that, whether it has none.
    pub(crate) is_expected: bool,
    /// Whether it has passed a roll call since its last restart or promotion.
    pub(crate) is_verified: bool,
    /// Whether it shows a promotion from any server.
    pub(crate) was_promoted: bool,
    pub(crate) lacks_replicas: bool,
    pub(crate) visit: Visit,
    /// `None` until the survey has watched the sessions, which takes seconds.
    pub(crate) activity: Option<Activity>,
    /// How it relates to each server, by their places in the list.
    pub(crate) beside: Vec<Relation>,
}

/// What a server's head says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ledger {
    #[default]
    Missing,
    Unfenced,
    Fenced,
    /// The server was fenced because it had only heartbeats. A key may still have arrived just before the
    /// fence.
    FencedAsIdle,
}

/// Whether the gateway has used a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Visit {
    #[default]
    Never,
    /// The gateway is at this server, but serves no key at the moment.
    Arrived,
    Serving,
    Left,
}

/// What the sessions on a server did while the survey watched them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Idle,
    Advancing,
    /// The server has stopped answering.
    Silent,
}

/// How a server relates to another one. Nothing is set unless both have a ledger.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is observed on its own")]
pub(crate) struct Relation {
    /// Whether it has the other's ledger, with each loss that was accepted there.
    pub(crate) is_up_to_date: bool,
    /// Whether it has passed a roll call after the other's last one.
    pub(crate) follows: bool,
    /// Whether it was a replica of the other.
    pub(crate) is_promoted: bool,
    /// Whether it is a promoted copy of the other, and the other's name now leads only to it.
    pub(crate) has_name: bool,
    /// `None` unless each has passed a roll call that the other lacks, or one has keys from after a loss that
    /// was accepted on the other.
    pub(crate) lead: Option<Lead>,
}

/// What a server has that the other side of a fork lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lead {
    Nothing,
    /// Gateways were ready there, and may still be.
    Heartbeats,
    Keys,
    /// One of the two has failed during the comparison.
    Unknown,
}

/// What the gateway should do. It names servers by their places in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Use(usize),
    /// Use no server for now. If `watch` names servers, their [`Activity`] may decide.
    Wait {
        watch: Vec<usize>,
    },
    /// Use `new`, and stop the ledger on the servers that it has replaced.
    Fence {
        new: usize,
        old: Vec<usize>,
    },
    /// Stop the ledger on both servers of each pair, because neither can be given up.
    Stop(Vec<(usize, usize)>),
}

/// The servers that can still be the right one.
struct Choice<'a> {
    all: &'a [Facts],
    left: Vec<usize>,
}

/// Decides what a gateway does about the servers that take writes.
pub(crate) fn choose(all: &[Facts]) -> Verdict {
    let (places, wait) = (0..all.len(), Verdict::Wait { watch: Vec::new() });
    let pairs = || places.clone().flat_map(|a| places.clone().map(move |b| (a, b)));
    let lead = |a: usize, b: usize| all[a].beside[b].lead;

    // A server that fails has not shown that it has the keys of the other. But payments must not wait
    // while an operator stops a fenced server.
    let is_open = |at: usize| all[at].ledger == Ledger::Unfenced;
    if pairs().any(|(a, b)| lead(a, b) == Some(Lead::Unknown) && is_open(a) && is_open(b)) {
        return wait;
    }

    let mut choice = Choice { all, left: places.clone().collect() };
    choice.prefer(|at| all[at].is_allowed);
    choice.prefer(|at| all[at].is_expected);
    choice.prefer(is_open);
    choice.prefer(|at| all[at].visit != Visit::Left);
    choice.drop_if(has_taken_over);
    choice.prefer(|a| !places.clone().any(|b| lead(a, b) < lead(b, a)));

    let stuck: Vec<_> = pairs().filter(|(a, b)| choice.is_stuck(*a, *b)).collect();
    if !stuck.is_empty() {
        return Verdict::Stop(stuck);
    }
    if choice.left.len() > 1 {
        if choice.left.iter().any(|at| all[*at].activity.is_none()) {
            return Verdict::Wait { watch: choice.left };
        }
        choice.narrow();
    }
    let [new] = choice.left[..] else { return wait };

    // A silent server may have been demoted. Moving there is risky, because a gateway never returns to the
    // server that it leaves.
    let is_doubtful = all[new].activity == Some(Activity::Silent)
        && !matches!(all[new].visit, Visit::Arrived | Visit::Serving);
    // A verified server would serve at once, without the keys of a later primary that the gateway can't use.
    let is_outdated = all[new].is_verified && is_followed(all, new);
    if is_doubtful || is_outdated {
        return wait;
    }

    let gives_way = |old: usize| has_replaced(all, new, old) || is_behind(all, old, new);
    let old: Vec<_> =
        places.filter(|old| is_open(new) && is_open(*old) && gives_way(*old)).collect();
    if old.is_empty() { Verdict::Use(new) } else { Verdict::Fence { new, old } }
}

/// Whether a failover has gone from `old` to `new`.
fn has_replaced(all: &[Facts], new: usize, old: usize) -> bool {
    let relation = all[new].beside[old];
    (relation.is_promoted && relation.is_up_to_date) || has_taken_over(all, new, old)
}

/// Whether `new` has passed a roll call after `old`, was chosen by an accepted loss, or has got the name of
/// `old`. A restart undoes no roll call, because the server keeps the keys that it has served.
fn has_taken_over(all: &[Facts], new: usize, old: usize) -> bool {
    let (relation, old) = (all[new].beside[old], &all[old]);
    // A replica that missed that roll call can have been promoted since.
    let is_waiting = !old.is_verified && (old.was_promoted || old.beside[new].is_promoted);
    let back = old.beside[new];
    let was_chosen = relation.is_up_to_date && !back.is_up_to_date && !back.has_name;
    ((relation.follows || was_chosen) && !is_waiting) || relation.has_name
}

fn is_followed(all: &[Facts], at: usize) -> bool {
    all.iter().any(|other| other.beside[at].follows)
}

/// Whether `at` has ready gateways that could run the other's keys again, but nothing to lose.
fn is_behind(all: &[Facts], at: usize, other: usize) -> bool {
    (all[at].beside[other].lead, all[other].beside[at].lead)
        == (Some(Lead::Heartbeats), Some(Lead::Keys))
}

// === impl Relation ===

impl Relation {
    /// Whether the two have forked, and this server has no key that the other lacks.
    pub(crate) fn is_idle(self) -> bool {
        matches!(self.lead, Some(Lead::Nothing | Lead::Heartbeats))
    }
}

// === impl Choice ===

impl Choice<'_> {
    /// Whether `at` lacks keys of the other, and the gateways can't give it up.
    fn is_stuck(&self, at: usize, other: usize) -> bool {
        let all = self.all;
        // An operator is likely to discard the server that looks older.
        let looks_newer = || {
            has_replaced(all, at, other)
                || (all[at].was_promoted && !has_replaced(all, other, at))
                || all[other].ledger != Ledger::Unfenced
                || all[other].visit == Visit::Left
        };
        all[other].beside[at].lead == Some(Lead::Keys)
            && (all[at].beside[other].lead == Some(Lead::Keys)
                || self.left.contains(&at)
                || (is_behind(all, at, other) && looks_newer()))
    }

    /// Goes on with the servers whose sessions write, and then with the one that was promoted.
    fn narrow(&mut self) {
        let all = self.all;
        // Neither a slow reply nor a pause of the gateway's own server shows that a server is idle.
        let is_advancing =
            |at: usize| all[at].activity != Some(Activity::Idle) || all[at].visit == Visit::Serving;
        self.prefer(|at| is_advancing(at) && !all[at].lacks_replicas);
        self.drop_if(has_replaced);
        // Sessions in a roll call serve no key, but it can be the roll call of a later primary.
        self.prefer(|at| all[at].is_verified && is_advancing(at) && !is_followed(all, at));
    }

    /// Keeps those that fit, if any does.
    fn prefer(&mut self, fits: impl Fn(usize) -> bool) {
        if self.left.iter().any(|at| fits(*at)) {
            self.left.retain(|at| fits(*at));
        }
    }

    fn drop_if(&mut self, replaces: fn(&[Facts], usize, usize) -> bool) {
        let (all, left) = (self.all, self.left.clone());
        self.prefer(|old| !left.iter().any(|new| replaces(all, *new, old)));
    }
}
