//! The faults of the two servers, and of the network between them and the gateways.

use std::time::Duration;

use oncegate_core::simulation::Random;
use oncegate_databases::testing::{Faults, Path};
use tokio::time::sleep;

use super::Servers;

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Restart,
    /// The primary dies, and the standby is promoted.
    Failover,
    /// The same, but the old primary starts again, and takes writes for a while.
    OldPrimary,
    /// The standby is promoted while the primary runs, as with `SENTINEL FAILOVER`.
    Switchover,
    Hang,
    Stall,
    Full,
    Cut,
    Flaky,
}

/// How long a gateway may take to reconnect after a fault has healed.
pub(super) const RECONNECT: Duration = Duration::from_millis(1500);

/// The same after a failover, when it first asks all servers.
pub(super) const SURVEY: Duration = Duration::from_secs(8);

/// The longest delay on a flaky path.
const MAX_DELAY: Duration = Duration::from_secs(3);

/// What a gateway adds to the timeout of the first call on a connection, so that it can try both servers.
const LOGINS: Duration = Duration::from_secs(8);

// === impl Fault ===

impl Fault {
    /// Those of one seed.
    pub(super) fn draw_kinds(
        random: &mut Random,
        is_lossy: bool,
        is_synchronous: bool,
    ) -> Vec<Self> {
        use Fault::{Cut, Failover, Flaky, Full, Hang, OldPrimary, Restart, Stall, Switchover};
        let all = [Restart, Failover, OldPrimary, Switchover, Hang, Stall, Full, Cut, Flaky];
        let mut kinds = vec![random.pick(&[Failover, Switchover, Cut, Flaky])];
        kinds.extend(all.into_iter().filter(|_| random.percent(40)));
        for kind in kinds.iter_mut().filter(|_| !is_lossy) {
            // What an old primary writes is lost with its demotion.
            if matches!(kind, Failover | OldPrimary | Switchover) {
                *kind = if is_synchronous { Failover } else { random.pick(&[Restart, Hang, Cut]) };
            }
        }
        kinds
    }
}

// === impl Servers ===

impl Servers {
    pub(super) async fn cause_fault(&self, mut random: Random) {
        let (world, pair, timeout) = (&self.world, &self.pair, self.options.session_timeout);
        let longest = random.pick(&[timeout / 8, timeout / 2, timeout, 2 * timeout]);
        let (time, primary) = (random.up_to(longest), pair.primary());
        match random.pick(&self.options.faults) {
            Fault::Restart => {
                world.fault("restart", format_args!("server {primary}, for {time:?}"));
                world.disturb(None, time + RECONNECT);
                pair.crash(primary);
                sleep(time).await;
                pair.start(primary);
            }
            kind @ (Fault::Failover | Fault::OldPrimary | Fault::Switchover) => {
                if let Ok(_only_one) = self.failover.try_lock() {
                    self.fail_over(kind, time, random).await;
                }
            }
            Fault::Hang => {
                world.disturb(None, time + RECONNECT);
                self.at_servers("hang", time, |it| &mut it.hangs[primary]).await;
            }
            Fault::Stall => {
                if self.options.setup.is_synchronous {
                    world.disturb(None, time + RECONNECT);
                }
                self.at_servers("stalled standby", time, |it| &mut it.stalls).await;
            }
            Fault::Full => self.at_servers("full store", time, |it| &mut it.is_full).await,
            Fault::Cut => {
                let servers = random.pick(&[vec![0], vec![1], vec![0, 1], vec![0, 1]]);
                let is_silent = random.percent(50);
                let details = format!("from {servers:?}, silently: {is_silent}");
                self.at_paths(("cut", &details), (time, RECONNECT), random, |path, change| {
                    let counts = if is_silent { &mut path.drops } else { &mut path.refuses };
                    for server in &servers {
                        change(&mut counts[*server]);
                    }
                })
                .await;
            }
            Fault::Flaky => {
                // A late commit locks its rows, and those can include the session of another gateway.
                if self.options.setup.commits_late {
                    world.disturb(None, time + RECONNECT + MAX_DELAY);
                }
                let name = ("flaky network", "");
                let times = (time, RECONNECT + MAX_DELAY);
                self.at_paths(name, times, random, |path, change| change(&mut path.is_flaky)).await;
            }
        }
    }

    /// Returns how long the gateways may take to adapt.
    pub(super) fn cause_lasting_fault(
        &self,
        ledger_timeout: Duration,
        mut random: Random,
    ) -> Duration {
        let standby = 1 - self.pair.primary();
        // A synchronous primary commits nothing without its standby.
        match random.within(0..if self.options.setup.is_synchronous { 1 } else { 3 }) {
            0 => {
                let delay = (self.options.session_timeout / 8).min(ledger_timeout / 5);
                self.world.fault("lasting: slow disk", format_args!("{delay:?} for each write"));
                self.pair.faults().disk = delay;
            }
            1 => {
                self.world.fault("lasting: dead standby", "");
                self.pair.crash(standby);
            }
            _ => {
                self.world.fault("lasting: hung standby", "");
                self.pair.faults().hangs[standby] += 1;
            }
        }
        Duration::ZERO
    }

    pub(super) async fn fail_over(&self, kind: Fault, time: Duration, mut random: Random) {
        let (world, pair, old) = (&self.world, &self.pair, self.pair.primary());
        let (dies, returns) =
            (!matches!(kind, Fault::Switchover), !matches!(kind, Fault::Failover));
        let name = match (dies, returns) {
            (false, _) => "switchover",
            (true, true) => "failover whose old primary returns",
            (true, false) => "failover",
        };
        world.fault(name, format_args!("from server {old}"));
        let (down, promoted) = (u32::from(dies) * random.up_to(time), random.up_to(time));
        world.disturb(None, down + promoted + u32::from(returns) * time + SURVEY);
        if dies {
            pair.crash(old);
            sleep(down).await;
        }
        let lost = pair.promote();
        world.trace(format_args!("server {} is promoted, without {lost} batches", 1 - old));
        sleep(promoted).await;
        if dies {
            pair.start(old);
        }
        if returns {
            world.trace(format_args!("server {old} takes writes, too"));
            sleep(time).await;
        }
        world.trace(format_args!("server {old} is a standby"));
        pair.rejoin();
    }

    async fn at_servers(
        &self,
        name: &'static str,
        time: Duration,
        count: impl Fn(&mut Faults) -> &mut u8,
    ) {
        self.world.fault(name, format_args!("for {time:?}"));
        *count(&mut self.pair.faults()) += 1;
        sleep(time).await;
        *count(&mut self.pair.faults()) -= 1;
    }

    /// Hits one gateway, or all that are running, for some `time`. Then they may take a while to `reconnect`.
    async fn at_paths(
        &self,
        (name, details): (&'static str, &str),
        (time, reconnect): (Duration, Duration),
        mut random: Random,
        counts: impl Fn(&mut Path, fn(&mut u8)),
    ) {
        let mut gateways = self.world.running();
        if !gateways.is_empty() && random.percent(75) {
            gateways = vec![random.pick(&gateways)];
        }
        self.world.fault(name, format_args!("gateways {gateways:?} {details}, for {time:?}"));
        for id in &gateways {
            self.world.disturb(Some(*id), time + reconnect);
            counts(&mut self.pair.path(*id), |count| *count += 1);
        }
        sleep(time).await;
        for id in &gateways {
            counts(&mut self.pair.path(*id), |count| *count -= 1);
            // A call whose reply never comes ends only with its timeout.
            let timeout = (self.options.session_timeout / 3).max(Duration::from_secs(2)) + LOGINS;
            let swallowed_at = self.pair.path(*id).swallowed_at;
            if let Some(left) = swallowed_at.and_then(|at| timeout.checked_sub(at.elapsed())) {
                self.world.disturb(Some(*id), left + RECONNECT);
            }
        }
    }
}
