//! The faults of the two servers, and of the network between them and the gateways.

use std::time::Duration;

use oncegate_core::simulation::Random;
use oncegate_shared::testing::{Faults, Path};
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

// === impl Fault ===

impl Fault {
    /// Those of one seed.
    pub(super) fn draw_kinds(random: &mut Random) -> Vec<Self> {
        use Fault::{Cut, Failover, Flaky, Full, Hang, OldPrimary, Restart, Stall, Switchover};
        let all = [Restart, Failover, OldPrimary, Switchover, Hang, Stall, Full, Cut, Flaky];
        let mut kinds = vec![random.pick(&[Failover, Switchover, Cut, Flaky])];
        kinds.extend(all.into_iter().filter(|_| random.percent(40)));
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
                pair.crash(primary);
                sleep(time).await;
                pair.start(primary);
            }
            kind @ (Fault::Failover | Fault::OldPrimary | Fault::Switchover) => {
                if let Ok(_only_one) = self.failover.try_lock() {
                    self.fail_over(kind, time, random).await;
                }
            }
            Fault::Hang => self.at_servers("hang", time, |it| &mut it.hangs[primary]).await,
            Fault::Stall => self.at_servers("stalled standby", time, |it| &mut it.stalls).await,
            Fault::Full => self.at_servers("full store", time, |it| &mut it.is_full).await,
            Fault::Cut => {
                let servers = random.pick(&[vec![0], vec![1], vec![0, 1], vec![0, 1]]);
                let is_silent = random.percent(50);
                let details = format!("from {servers:?}, silently: {is_silent}");
                self.at_paths(("cut", &details), time, random, |path, change| {
                    let counts = if is_silent { &mut path.drops } else { &mut path.refuses };
                    for server in &servers {
                        change(&mut counts[*server]);
                    }
                })
                .await;
            }
            Fault::Flaky => {
                let name = ("flaky network", "");
                self.at_paths(name, time, random, |path, change| change(&mut path.is_flaky)).await;
            }
        }
    }

    async fn fail_over(&self, kind: Fault, time: Duration, mut random: Random) {
        let (world, pair, old) = (&self.world, &self.pair, self.pair.primary());
        let (dies, returns) =
            (!matches!(kind, Fault::Switchover), !matches!(kind, Fault::Failover));
        let name = match (dies, returns) {
            (false, _) => "switchover",
            (true, true) => "failover whose old primary returns",
            (true, false) => "failover",
        };
        world.fault(name, format_args!("from server {old}"));
        if dies {
            pair.crash(old);
            sleep(random.up_to(time)).await;
        }
        let lost = pair.promote();
        world.trace(format_args!("server {} is promoted, without {lost} batches", 1 - old));
        sleep(random.up_to(time)).await;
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

    /// Hits one gateway, or all that are running.
    async fn at_paths(
        &self,
        (name, details): (&'static str, &str),
        time: Duration,
        mut random: Random,
        counts: impl Fn(&mut Path, fn(&mut u8)),
    ) {
        let mut gateways = self.world.running();
        if !gateways.is_empty() && random.percent(75) {
            gateways = vec![random.pick(&gateways)];
        }
        self.world.fault(name, format_args!("gateways {gateways:?} {details}, for {time:?}"));
        for id in &gateways {
            counts(&mut self.pair.path(*id), |count| *count += 1);
        }
        sleep(time).await;
        for id in &gateways {
            counts(&mut self.pair.path(*id), |count| *count -= 1);
        }
    }
}
