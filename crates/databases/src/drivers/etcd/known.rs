//! What all connections with the same settings know about the members. It reports the strays.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use oncegate_core::telemetry::stray::server_has_left;
use oncegate_ledger::IdGuard;
use parking_lot::Mutex;
use tokio::{sync, time::Instant};
use uuid::Uuid;

use super::{
    clusters::{ADVICE, Clusters, Member, Standing},
    link::Link,
};
use crate::drivers::dial::Link as _;

/// Its clones share their knowledge.
#[derive(Clone, Default)]
pub struct Known {
    state: Arc<Mutex<State>>,
    /// Locked for a survey, so that connections which open together need only one.
    pub(super) turn: Arc<sync::Mutex<()>>,
}

#[derive(Default)]
struct State {
    id: IdGuard,
    clusters: Clusters,
    /// Twins of the links in use.
    admitted: Vec<(Member, Link)>,
    /// The names of the strays in the last survey.
    reported: BTreeSet<String>,
}

// === impl Known ===

impl Known {
    pub(super) fn set_id(&self, id: &IdGuard) {
        self.state.lock().id = id.clone();
    }

    /// The ledger that `ledger.id` names or this gateway has opened. With `None`, any ledger counts.
    pub(super) fn own_ledger(&self) -> Option<Uuid> {
        let State { id, .. } = &*self.state.lock();
        id.required.or(id.opened())
    }

    /// Whether only a survey can tell if the member is usable.
    pub(super) fn is_new(&self, member: &Member) -> bool {
        self.state.lock().clusters.is_new(member)
    }

    pub(super) fn is_empty(&self, member: &Member) -> bool {
        self.state.lock().clusters.is_empty(member)
    }

    /// Judges a member. If it is usable, `link` is closed once it turns out to be a stray.
    pub(super) fn admit(&self, member: Member, all: &[Member], link: &Link) -> Standing {
        let mut state = self.state.lock();
        let standing = state.clusters.judge(&member, all, Instant::now());
        if standing == Standing::Usable {
            state.clusters.adopt(&member);
            state.admitted.retain(|(_, link)| !link.is_closed());
            state.admitted.push((member, link.twin()));
        }
        standing
    }

    /// One open link to each member in use, if the survey `all` has missed their cluster.
    pub(super) fn missed(&self, all: &[(Member, Link)]) -> Vec<(String, Link)> {
        let State { clusters, admitted, .. } = &*self.state.lock();
        let is_missed = !all.iter().any(|it| clusters.is_own(&it.0));
        let open = admitted.iter().filter(|(_, link)| is_missed && !link.is_closed());
        let by_id: BTreeMap<_, _> =
            open.map(|(member, link)| (member.id, (member.name.clone(), link.twin()))).collect();
        by_id.into_values().collect()
    }

    /// Leaves the strays of a survey, and reports them.
    pub(super) fn learn(&self, all: &[Member]) {
        let State { clusters, admitted, reported, .. } = &mut *self.state.lock();
        clusters.learn(all, Instant::now());
        for (_, link) in admitted.iter().filter(|it| clusters.is_refused(&it.0)) {
            link.abort();
        }
        let strays = all.iter().filter(|it| clusters.is_refused(it));
        let strays: BTreeSet<_> = strays.map(|it| it.name.clone()).collect();
        for server in all.iter().map(|it| &it.name).chain(&*reported) {
            server_has_left(server, strays.contains(server));
        }
        for server in strays.difference(reported) {
            if all.iter().any(|it| it.name == *server && clusters.is_stray(it)) {
                tracing::error!(server, "server has left its cluster, passing over it; {ADVICE}");
            } else {
                tracing::error!(
                    server,
                    "server lacks the ledger that another one has, passing over it; {ADVICE}"
                );
            }
        }
        for server in reported.difference(&strays) {
            tracing::info!(server, "server no longer responds as another cluster");
        }
        *reported = strays;
    }
}

/// It is no setting, so a reload finds no change in it.
impl PartialEq for Known {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for Known {}

impl fmt::Debug for Known {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Known").finish_non_exhaustive()
    }
}
