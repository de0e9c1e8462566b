//! Lists the facts that a survey can find about two primaries, for the checks in `choice.rs`.

use crate::primaries::choice::{Facts, Lead, Ledger, Relation, Visit};

const BOTH: [bool; 2] = [false, true];

pub(super) fn servers() -> Vec<Facts> {
    let mut all = Vec::new();
    for ledger in [Ledger::Missing, Ledger::Unfenced, Ledger::Fenced, Ledger::FencedAsIdle] {
        for visit in [Visit::Never, Visit::Arrived, Visit::Serving, Visit::Left] {
            for bits in 0..32 {
                let [is_allowed, is_expected, is_verified, was_promoted, lacks_replicas] =
                    [1, 2, 4, 8, 16].map(|bit| bits & bit != 0);
                // `ledger.id` allows the ledger that the gateway has opened.
                let is_possible = if ledger == Ledger::Missing {
                    !is_allowed && !is_verified
                } else {
                    is_allowed || !is_expected
                };
                all.extend(is_possible.then(|| Facts {
                    ledger,
                    is_allowed,
                    is_expected,
                    is_verified,
                    was_promoted,
                    lacks_replicas,
                    visit,
                    activity: None,
                    beside: vec![Relation::default(); 2],
                }));
            }
        }
    }
    all
}

/// Each way in which the first server can relate to the second, with the opposite direction.
pub(super) fn relations(a: &Facts, b: &Facts) -> Vec<[Relation; 2]> {
    let is_own = |it: &Facts| matches!(it.visit, Visit::Arrived | Visit::Serving);
    if is_own(a) && is_own(b) {
        return Vec::new();
    }
    if a.ledger == Ledger::Missing || b.ledger == Ledger::Missing {
        return vec![[Relation::default(); 2]];
    }
    let may_be_copies = (a.is_allowed, a.is_expected) == (b.is_allowed, b.is_expected);
    let may_fork = a.ledger != Ledger::Fenced && b.ledger != Ledger::Fenced;
    let mut all = Vec::new();
    for promoted in [[false, false], [true, false], [false, true]] {
        for up_to_date in BOTH.into_iter().flat_map(|a| BOTH.map(|b| [a, b])) {
            // Of two copies of a ledger, at least one has the higher token base.
            let are_copies = up_to_date.contains(&true);
            if (are_copies && !may_be_copies) || (!are_copies && a.is_expected && b.is_expected) {
                continue;
            }
            let plain = [0, 1].map(|at| Relation {
                is_promoted: promoted[at],
                is_up_to_date: up_to_date[at],
                ..Relation::default()
            });
            all.push(plain);
            for (at, new, old) in [(0, a, b), (1, b, a)] {
                let (mut follows, mut has_name) = (plain, plain);
                (follows[at].follows, has_name[at].has_name) = (true, true);
                all.extend(up_to_date[at].then_some(follows));
                // The copy still has the head of the gateway's server.
                let is_copy = are_copies && old.is_verified && !new.is_verified;
                all.extend((is_copy && is_own(old)).then_some(has_name));
            }
            if may_fork && up_to_date == [true, true] {
                let known = [Lead::Nothing, Lead::Heartbeats, Lead::Keys];
                let leads = known.into_iter().flat_map(|a| known.map(|b| [a, b]));
                for leads in leads.chain([[Lead::Unknown; 2]]) {
                    all.push([0, 1].map(|at| Relation { lead: Some(leads[at]), ..plain[at] }));
                }
            }
        }
    }
    all
}
