//! The faults of the three servers, and of the network between them and the gateways.

use std::{collections::BTreeSet, time::Duration};

use oncegate_core::{domain::Timestamp, simulation::Random};
use oncegate_zookeeper::memory::Fault::{
    self as Cause, CutOff, Hung, Isolated, Killed, Lagging, Lossy, Slow,
};
use tokio::time::sleep;

use super::Ensemble;

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    KilledServer,
    HungServer,
    /// A server reaches its clients, but no other server.
    IsolatedServer,
    LaggingServer,
    NoQuorum,
    /// If it lasts long enough, the sessions expire.
    Cut,
    Reset,
    SlowReplies,
    LostPackets,
    Restore,
}

/// What a restore has lost.
pub(super) struct Restore {
    pub(super) at: Duration,
    pub(super) wall: Timestamp,
    pub(super) paths: BTreeSet<String>,
    /// The gateways that had an acknowledgement for a lost write.
    pub(super) witnesses: Vec<usize>,
}

// === impl Fault ===

impl Fault {
    /// Those of one seed.
    pub(super) fn draw_kinds(random: &mut Random) -> Vec<Self> {
        let all = [
            Self::KilledServer,
            Self::HungServer,
            Self::IsolatedServer,
            Self::LaggingServer,
            Self::NoQuorum,
            Self::Cut,
            Self::Reset,
            Self::SlowReplies,
            Self::LostPackets,
        ];
        let mut kinds = vec![random.pick(&all)];
        kinds.extend(all.into_iter().filter(|_| random.percent(35)));
        kinds.extend(random.percent(12).then_some(Self::Restore));
        kinds
    }
}

// === impl Ensemble ===

impl Ensemble {
    pub(super) async fn cause_fault(&self, mut random: Random) {
        let timeout = self.options.session_timeout;
        let longest = random.pick(&[timeout / 8, timeout / 2, timeout, 2 * timeout]);
        let (time, server) = (random.up_to(longest), random.within(0..3));
        let by_role = |leader, follower| {
            if self.servers.leader() == Some(server) { leader } else { follower }
        };
        let mut gateways = self.world.running();
        if !gateways.is_empty() && random.percent(75) {
            gateways = vec![random.pick(&gateways)];
        }
        let at_gateways =
            |cause: &dyn Fn(usize) -> Cause| gateways.iter().copied().map(cause).collect();
        let (by, percent) = (random.up_to(timeout / 3), random.pick(&[5, 20, 60]));
        let (name, causes): (_, Vec<_>) = match random.pick(&self.options.faults) {
            Fault::KilledServer => {
                (by_role("killed leader", "killed follower"), vec![Killed { server }])
            }
            Fault::HungServer => (by_role("hung leader", "hung follower"), vec![Hung { server }]),
            Fault::IsolatedServer => {
                (by_role("isolated leader", "isolated follower"), vec![Isolated { server }])
            }
            Fault::LaggingServer => ("lagging server", vec![Lagging { server, by }]),
            Fault::NoQuorum => {
                let cause = |server| random.pick(&[Killed { server }, Hung { server }]);
                ("no quorum", [server, (server + 1) % 3].map(cause).into())
            }
            Fault::Cut => ("cut", at_gateways(&|host| CutOff { host })),
            Fault::SlowReplies => ("slow replies", at_gateways(&|host| Slow { host, by })),
            Fault::LostPackets => {
                ("lost requests and replies", at_gateways(&|host| Lossy { host, percent }))
            }
            Fault::Reset => {
                self.world.fault("reset connections", format_args!("gateways {gateways:?}"));
                return gateways.into_iter().for_each(|host| self.servers.disconnect(host));
            }
            Fault::Restore => return self.restore_after(time).await,
        };
        self.world.fault(name, format_args!("{causes:?}, for {time:?}"));
        for cause in &causes {
            self.servers.cause(*cause);
        }
        sleep(time).await;
        self.world.trace(format_args!("healed: {causes:?}"));
        for cause in causes {
            self.servers.heal(cause);
        }
    }

    /// Takes a backup now, and restores it later.
    async fn restore_after(&self, time: Duration) {
        let backup = self.servers.backup();
        sleep(time).await;
        self.restore.get_or_init(|| {
            let lost = self.servers.restore(backup);
            let mut witnesses = self.world.running();
            witnesses.retain(|gateway| {
                self.servers.stories(*gateway).iter().any(|it| lost.zxids.contains(&it.newest_zxid))
            });
            let details = format!("to {time:?} ago, without writes of {witnesses:?}");
            self.world.fault("restore", details);
            let (at, wall) = (self.started.elapsed(), self.world.wall());
            Restore { at, wall, paths: lost.paths, witnesses }
        });
    }
}
