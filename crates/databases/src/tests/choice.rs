//! Checks the choice between two primaries for every combination of facts.
//!
//! The rules state what the manual promises, in terms of their own. They share no condition with the code.

use super::choice_cases::{relations, servers};
use crate::primaries::choice::{Activity, Facts, Lead, Ledger, Relation, Verdict, Visit, choose};

/// What happens to one of the two servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Used,
    /// The other one is used.
    Passed,
    Fenced,
    Waiting,
    Stopped,
}

/// One server, and how it relates to the other.
#[derive(Clone, Copy, Debug)]
struct Side<'a> {
    it: &'a Facts,
    to: Relation,
    /// Whether it has the gateway's ledger. A gateway that has opened none takes any allowed one.
    is_ours: bool,
    fate: Fate,
}

/// A promise, the situations in which it applies, and what must then be true. `a` is each server in turn.
type Rule = (&'static str, fn(Side<'_>, Side<'_>) -> bool, fn(Side<'_>, Side<'_>) -> bool);

/// A break of these can run a key twice.
const SAFETY: &[Rule] = &[
    (
        "a server that lacks a key of the other is never used",
        |_, b| b.has(Lead::Keys),
        |a, _| a.fate != Fate::Used,
    ),
    (
        "a server with keys of its own is never fenced",
        |a, _| a.has(Lead::Keys),
        |a, _| a.fate != Fate::Fenced,
    ),
    (
        "two servers that each have keys of their own are stopped",
        |a, b| a.has(Lead::Keys) && b.has(Lead::Keys),
        |a, _| a.fate == Fate::Stopped,
    ),
    (
        "gateways that are ready on a server without the other's keys can't go on there",
        |a, b| a.has(Lead::Heartbeats) && b.has(Lead::Keys) && a.is_open(),
        |a, _| matches!(a.fate, Fate::Fenced | Fate::Stopped),
    ),
    (
        "payments stop if the keys are on the server that an operator would discard",
        |a, b| a.has(Lead::Heartbeats) && b.has(Lead::Keys) && a.seems_to_succeed(b),
        |a, _| a.fate == Fate::Stopped,
    ),
    (
        "a comparison that has failed proves nothing",
        |a, b| a.has(Lead::Unknown) && a.is_open() && b.is_open(),
        |a, _| a.fate == Fate::Waiting,
    ),
    (
        "a server that missed a roll call serves no key before it has passed its own",
        |a, b| b.to.follows && a.it.is_verified,
        |a, _| a.fate != Fate::Used,
    ),
    (
        "a later roll call wins over an old primary, whatever restarts and whoever writes",
        |a, b| a.to.follows && a.is_usable() && b.is_open() && !b.is_new_replica(),
        |_, b| b.fate == Fate::Fenced,
    ),
    (
        "an accepted loss wins over an old primary, whatever restarts and whoever writes",
        |a, b| {
            a.was_chosen(b)
                && a.is_usable()
                && b.is_open()
                && !b.is_new_replica()
                && a.to.lead.is_none()
        },
        |_, b| b.fate == Fate::Fenced,
    ),
    (
        "a server that stops answering attracts no gateway",
        |a, _| a.it.activity == Some(Activity::Silent) && !a.is_own(),
        |a, _| a.fate != Fate::Used,
    ),
    (
        "no server is used while nothing tells the two apart",
        |a, b| {
            let may_serve = b.it.is_verified && !b.is_quiet();
            let are_alike = (a.serves() && may_serve) || (a.is_idle() && b.is_idle());
            are_rivals(a, b) && are_strangers(a, b) && are_alike
        },
        |a, _| a.fate == Fate::Waiting,
    ),
    (
        "a primary that was replaced by the server in use is fenced",
        |a, b| a.fate == Fate::Used && a.is_open() && b.is_open() && a.is_promoted_copy(),
        |_, b| b.fate == Fate::Fenced,
    ),
    (
        "the fence of a fork is marked as idle, so that later surveys compare again",
        |a, _| a.fate == Fate::Fenced,
        |a, _| a.to.is_idle() == a.to.lead.is_some(),
    ),
];

/// A break of these stops payments without a reason.
const PROGRESS: &[Rule] = &[
    (
        "the ledger stops only for keys that one server lacks",
        |a, b| !a.has(Lead::Keys) && !b.has(Lead::Keys),
        |a, _| a.fate != Fate::Stopped,
    ),
    (
        "an idle old primary stops no payment",
        |a, b| {
            a.has(Lead::Keys) && a.is_usable() && b.has(Lead::Heartbeats) && !b.seems_to_succeed(a)
        },
        |a, _| a.fate == Fate::Used,
    ),
    (
        "a server whose writes have all reached the other stops no payment",
        |a, b| b.has(Lead::Nothing) && !a.has(Lead::Nothing) && a.is_usable(),
        |a, _| a.fate == Fate::Used,
    ),
    (
        "a server is fenced only for a usable successor",
        |a, _| a.fate == Fate::Fenced,
        |a, b| {
            let is_successor =
                b.to.follows || b.to.has_name || b.is_promoted_copy() || b.has(Lead::Keys);
            a.is_open() && b.is_open() && (is_successor || b.was_chosen(a))
        },
    ),
    (
        "the only server with the gateway's ledger is used",
        |a, b| a.it.is_allowed && (!b.it.is_allowed || (a.it.is_expected && !b.it.is_expected)),
        |a, b| a.fate == Fate::Used && b.fate == Fate::Passed,
    ),
    (
        "a server that is fenced or left gives way, unless the keys decide",
        |a, b| {
            let may_have_more =
                b.has(Lead::Keys) || b.to.follows || (b.has(Lead::Unknown) && b.is_open());
            a.is_usable() && b.is_ours && !b.is_usable() && !may_have_more && !a.has(Lead::Keys)
        },
        |a, _| a.fate == Fate::Used,
    ),
    (
        "gateways follow a name to a promoted copy",
        |a, _| a.to.has_name && a.is_usable(),
        |a, _| a.fate == Fate::Used,
    ),
    (
        "gateways stay with the only server whose sessions write, until it is demoted",
        |a, b| are_rivals(a, b) && a.writes() && b.is_quiet(),
        |a, _| a.fate == Fate::Used,
    ),
    (
        "a promoted copy is used if sessions write on both servers, or on neither",
        |a, b| {
            let are_alike = (a.writes() && b.writes()) || (a.is_idle() && b.is_idle());
            are_rivals(a, b) && a.is_promoted_copy() && are_alike
        },
        |a, _| a.fate == Fate::Used,
    ),
    (
        "a replica that started as a primary doesn't disturb the server that serves",
        |a, b| are_rivals(a, b) && are_strangers(a, b) && a.serves() && !b.it.is_verified,
        |a, _| a.fate == Fate::Used,
    ),
    (
        "a promoted replica that missed a roll call stays available for the write-back",
        |a, b| a.is_new_replica() && b.to.follows && !b.to.is_promoted,
        |a, _| a.fate != Fate::Fenced,
    ),
];

// === impl Side ===

impl Side<'_> {
    fn has(self, lead: Lead) -> bool {
        self.to.lead == Some(lead)
    }

    fn is_open(self) -> bool {
        self.it.ledger == Ledger::Unfenced
    }

    fn is_usable(self) -> bool {
        self.is_ours && self.is_open() && self.it.visit != Visit::Left
    }

    fn is_own(self) -> bool {
        matches!(self.it.visit, Visit::Arrived | Visit::Serving)
    }

    /// Whether it has an accepted loss that the other lacks, and has not lost its name to the other.
    fn was_chosen(self, other: Self) -> bool {
        self.to.is_up_to_date && !other.to.is_up_to_date && !other.to.has_name
    }

    fn is_promoted_copy(self) -> bool {
        self.to.is_promoted && self.to.is_up_to_date
    }

    /// Whether it was promoted, and its roll call will ask the gateways for the keys that it lacks.
    fn is_new_replica(self) -> bool {
        !self.it.is_verified && (self.it.was_promoted || self.to.is_promoted)
    }

    /// Whether an operator would take it for the new primary.
    fn seems_to_succeed(self, other: Self) -> bool {
        let is_given_up = !other.is_open() || other.it.visit == Visit::Left;
        is_given_up || self.to.is_promoted || (self.it.was_promoted && !other.to.is_promoted)
    }

    fn writes(self) -> bool {
        let is_busy = self.it.activity == Some(Activity::Advancing);
        (is_busy || self.it.visit == Visit::Serving) && !self.it.lacks_replicas
    }

    fn serves(self) -> bool {
        self.writes() && self.it.is_verified
    }

    fn is_idle(self) -> bool {
        self.it.activity == Some(Activity::Idle) && self.it.visit != Visit::Serving
    }

    fn is_quiet(self) -> bool {
        self.is_idle() || self.it.lacks_replicas
    }
}

/// Whether both are usable, and neither the roll calls, an accepted loss, the keys nor a name show which is right.
fn are_rivals(a: Side<'_>, b: Side<'_>) -> bool {
    let wins = |a: Side<'_>, b: Side<'_>| {
        a.to.has_name || ((a.to.follows || a.was_chosen(b)) && !b.is_new_replica())
    };
    let are_level = a.to.lead == b.to.lead && !a.has(Lead::Keys) && !a.has(Lead::Unknown);
    a.is_usable() && b.is_usable() && are_level && !wins(a, b) && !wins(b, a)
}

/// Whether no failover between the two shows.
fn are_strangers(a: Side<'_>, b: Side<'_>) -> bool {
    [a, b].iter().all(|it| !it.to.follows && !it.is_promoted_copy())
}

fn fates(verdict: &Verdict) -> [Fate; 2] {
    let using = |new: usize, other| [0, 1].map(|at| if at == new { Fate::Used } else { other });
    match verdict {
        Verdict::Use(new) => using(*new, Fate::Passed),
        Verdict::Fence { new, old } => {
            assert_eq!(*old, [1 - new]);
            using(*new, Fate::Fenced)
        }
        Verdict::Wait { watch } => {
            assert!(watch.is_empty(), "the survey watches only once");
            [Fate::Waiting; 2]
        }
        Verdict::Stop(pairs) => {
            assert!(!pairs.is_empty() && pairs.iter().all(|(a, b)| a != b));
            [Fate::Stopped; 2]
        }
    }
}

fn swap(pair: &mut [Facts; 2]) {
    pair.swap(0, 1);
    for server in pair {
        server.beside.swap(0, 1);
    }
}

/// Checks all rules, and counts how often each has applied.
fn check(pair: &mut [Facts; 2], verdict: &Verdict, counts: &mut [u32]) {
    let found = fates(verdict);
    swap(pair);
    assert_eq!(fates(&choose(pair)), [found[1], found[0]], "the order of hosts counts: {pair:#?}");
    swap(pair);
    let is_opened = |it: &Facts| it.is_allowed && it.is_expected;
    let [a, b] = [0, 1].map(|at| {
        let it = &pair[at];
        let is_ours = is_opened(it) || (it.is_allowed && !is_opened(&pair[1 - at]));
        Side { it, to: it.beside[1 - at], is_ours, fate: found[at] }
    });
    for ((promise, applies, holds), count) in SAFETY.iter().chain(PROGRESS).zip(counts) {
        for (a, b) in [(a, b), (b, a)] {
            if applies(a, b) {
                *count += 1;
                assert!(holds(a, b), "broken: {promise}\n{a:?}\n{b:?}");
            }
        }
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn every_combination_of_two_primaries_keeps_the_rules() {
    let (servers, mut counts) = (servers(), vec![0; SAFETY.len() + PROGRESS.len()]);
    let activities = [Activity::Idle, Activity::Advancing, Activity::Silent].map(Some);
    for (at, a) in servers.iter().enumerate() {
        for b in &servers[at..] {
            let mut pair = [a.clone(), b.clone()];
            for relation in relations(a, b) {
                [pair[0].beside[1], pair[1].beside[0]] = relation;
                (pair[0].activity, pair[1].activity) = (None, None);
                let verdict = choose(&pair);
                if verdict != (Verdict::Wait { watch: vec![0, 1] }) {
                    check(&mut pair, &verdict, &mut counts);
                    continue;
                }
                for both in activities.into_iter().flat_map(|a| activities.map(|b| (a, b))) {
                    (pair[0].activity, pair[1].activity) = both;
                    let verdict = choose(&pair);
                    check(&mut pair, &verdict, &mut counts);
                }
            }
        }
    }
    for ((promise, ..), count) in SAFETY.iter().chain(PROGRESS).zip(counts) {
        assert!(count > 0, "never applies: {promise}");
    }
}

#[test]
fn a_single_server_is_used_without_a_wait() {
    assert_eq!(choose(&[]), Verdict::Wait { watch: Vec::new() });
    for server in servers() {
        assert_eq!(choose(&[server]), Verdict::Use(0));
    }
}
