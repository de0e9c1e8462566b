//! Knows how long a retired or removed route can still have keys.
//!
//! The ledger stores a retired route as one that keeps its keys for no time. As after any shorter
//! retention, its earlier rules become a former route, which refuses changes until its keys have
//! expired. A gateway that still protects the route stores it again every hour, which restarts that
//! wait. Earlier releases do the same, and take the retired route for a protected one.
//!
//! A bypassed route is stored as a protected one, so that it needs no ledger to come and go.

use std::{collections::HashSet, mem, time::Duration};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{Conflict, Finding, KeyRules};

use super::{
    FormerRoute, KeyRuleSet, ROLLING_RESTART, RouteView,
    census::UnknownKeys,
    index_of,
    route::{RouteRules, Standing},
    successors_of,
};
use crate::idempotency::Mode;

pub(super) fn standing(route: &RouteView<'_>, all: &[RouteView<'_>]) -> Standing {
    let Some(own) = route.protection else { return Standing::AsStored };
    match own.mode {
        Mode::Protect => Standing::AsStored,
        Mode::Bypass => Standing::Bypassed,
        Mode::Retire => {
            let sharers = all.iter().filter_map(|it| it.protection);
            let sharers = sharers.filter(|it| it.namespace == own.namespace);
            let completed = sharers.map(|it| it.policy.retention.completed).max();
            Standing::Retired { completed: completed.unwrap_or_default() }
        }
    }
}

// === impl KeyRuleSet ===

impl KeyRuleSet {
    /// Whether a ledger that has these rules needs no change for `new`.
    pub fn suffices_for(&self, new: &Self) -> bool {
        let mut new = new.clone();
        let align = |old: &Self, new: &mut Self| {
            for (old, new) in old.routes.iter().zip(&mut new.routes) {
                if new.standing == Standing::Bypassed || !old.is_retired() && !new.is_retired() {
                    new.standing = old.standing;
                }
            }
        };
        align(self, &mut new);
        if let (Some(old), Some(new)) = (&self.previous, &mut new.previous) {
            align(old, new);
        }
        *self == new
    }

    /// These rules as they replace `stored`. Only that marks a route as retired: without its former
    /// route, the mark would claim that it has no keys.
    pub(super) fn replacing(&self, stored: &Self) -> Self {
        let mut own = self.active_in(stored);
        for route in &mut own.routes {
            if let (Standing::Retired { .. }, Some(keys)) =
                (mem::take(&mut route.standing), &mut route.keys)
            {
                keys.kept = Some(Duration::ZERO);
            }
        }
        own
    }

    /// Corrects the waits in `next` by the census. Unknown keys can stay for ever, and one that is resent or
    /// resolved is stored for another retention.
    pub(super) fn reviewed(&self, mut next: Self, now: Timestamp) -> Self {
        let awaiting = self.awaiting_decisions(&next);
        let has_open_switch = next.switches.iter().flatten().any(|it| it.ends_at().is_none());
        self.census.set_awaited(has_open_switch || !awaiting.is_empty());
        let Some(unknown) = self.census.take() else { return next };
        next.review_switches(&unknown, now);
        for (at, retention) in awaiting {
            let old = &mut next.former[at];
            let end = old.expires_at.unwrap_or(now.after(retention + ROLLING_RESTART));
            old.expires_at = (!self.awaits_decision(old, retention, &unknown)).then_some(end);
        }
        for retired in self.routes.iter().filter(|it| unknown.contains_key(&*it.name)) {
            let Standing::Retired { completed } = retired.standing else { continue };
            let end = now.after(completed + ROLLING_RESTART);
            for old in next.former.iter_mut().filter(|it| it.rules.shares_namespace(retired)) {
                old.expires_at = old.expires_at.map(|at| at.max(end));
                // `never` also applies to earlier keys, and a date would pass while no gateway runs.
                if let Some(keys) = &mut old.rules.keys
                    && self.responses_kept.contains_key(&keys.namespace)
                {
                    (keys.kept, old.expires_at) = (None, None);
                }
            }
        }
        next
    }

    /// The former routes of `next` that get their date once their unknown keys are decided, by index, each
    /// with the retention of its responses. A route of orders gets one only if it is retired.
    fn awaiting_decisions(&self, next: &Self) -> Vec<(usize, Duration)> {
        let retentions = self.retentions_in(next);
        let retired = self.routes.iter().filter(|route| route.is_retired());
        let retired: HashSet<_> =
            retired.filter_map(|route| Some(&route.keys.as_ref()?.namespace)).collect();
        let awaiting = next.former.iter().enumerate().filter_map(|(at, old)| {
            let keys = old.rules.keys.as_ref().filter(|keys| keys.kept.is_none())?;
            let may_end = !old.rules.has_orders() || retired.contains(&keys.namespace);
            Some((at, retentions.of(&old.rules).filter(|_| may_end)?))
        });
        awaiting.collect()
    }

    /// Whether an `unknown` key can be one of the `old` route, which keeps responses for `retention`.
    fn awaits_decision(
        &self,
        old: &FormerRoute,
        retention: Duration,
        unknown: &UnknownKeys,
    ) -> bool {
        unknown.iter().filter(|(name, _)| self.can_be_of(name, &old.rules)).any(|(name, oldest)| {
            // The rest of a route goes on creating keys. Only its earlier ones count.
            let goes_on =
                self.routes.iter().any(|it| *it.name == **name && it.new_keys().is_some());
            !goes_on || old.expires_at.is_none_or(|at| oldest.after(retention) < at)
        })
    }

    /// Returns these stored rules with a new wait for the retired routes that `own` still protects. It is
    /// for a gateway that runs although it can't store its rules. `None` if there is no such route.
    pub(super) fn still_protected_by(mut self, own: &Self, now: Timestamp) -> Option<Vec<u8>> {
        let mut is_changed = false;
        for retired in self.routes.iter().filter(|it| it.is_retired()) {
            let sharers = own.routes.iter().filter(|it| it.shares_namespace(retired));
            for keys in sharers.filter_map(RouteRules::new_keys) {
                let end = keys.kept.map(|kept| now.after(kept + ROLLING_RESTART));
                for old in self.former.iter_mut().filter(|it| it.rules.shares_namespace(retired)) {
                    old.expires_at = old.expires_at.zip(end).map(|(at, end)| at.max(end));
                    is_changed = true;
                }
            }
        }
        is_changed.then(|| self.text())
    }

    /// The retired routes of these stored rules that `new` gives up too early, a sentence each.
    pub(super) fn early_removals(&self, new: &Self) -> Vec<Conflict> {
        let mut waits = self.waits();
        waits.retain(|(route, _)| !new.routes.iter().any(|it| route.gives_the_keys_of(it)));
        let sentences = waits.into_iter().filter_map(|(route, wait)| {
            Some(format!("the retired route `{}` can have keys {}", route.name, wait?))
        });
        sentences.map(Conflict::other).collect()
    }

    /// Each retired route, with the words for how long it is needed.
    fn waits(&self) -> Vec<(&RouteRules, Option<String>)> {
        if !self.routes.iter().any(RouteRules::is_retired) {
            return Vec::new();
        }
        let (index, mut ends) = (index_of(&self.routes), vec![Vec::new(); self.routes.len()]);
        for old in &self.former {
            let Some(keys) = old.rules.new_keys() else { continue };
            let (keyed, earlier) = (old.rules.keyed(keys), index_of(&old.earlier));
            for successor in successors_of(&keyed, &earlier, old.earlier.len(), &index) {
                ends[successor].push(old.expires_at);
            }
        }
        let wait = |ends: Vec<Option<Timestamp>>| {
            if ends.contains(&None) {
                return Some(
                    "until its unknown keys are decided, and then for its retention".to_owned(),
                );
            }
            ends.into_iter().flatten().max().map(|end| format!("until {end}"))
        };
        self.routes.iter().zip(ends.into_iter().map(wait)).filter(|it| it.0.is_retired()).collect()
    }

    /// Shows an operator whether each retired route can be removed.
    pub(super) fn retirements(&self, stored: &[u8], past: Timestamp) -> Vec<Finding> {
        let subject = |route: &RouteRules| format!("retired route `{}`", route.name);
        let finding = |route: &RouteRules, text: &str| Finding::ok(subject(route), text);
        let Ok(stored) = Self::read(stored, past) else {
            let text = "the ledger can't be read from here; try the removal, because a reload \
                        refuses it while keys can exist";
            let retired = self.routes.iter().filter(|route| route.is_retired());
            return retired.map(|route| Finding::skipped(subject(route), text)).collect();
        };
        let own = self.replacing(&stored);
        let next = Self { former: stored.former_after(&own, past), ..own };
        let findings = next.waits().into_iter().map(|(route, wait)| match wait {
            Some(wait) => finding(route, &format!("keep it, because it can have keys {wait}")),
            None => finding(route, "its keys have expired, so you can remove it"),
        });
        findings.collect()
    }
}
