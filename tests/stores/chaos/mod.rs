//! Three gateways under retrying clients, during one random fault after another.
//!
//! `ONCEGATE_TEST_SEED` repeats the faults of a run, and `ONCEGATE_TEST_FAULTS` sets their number:
//!
//! ```console
//! ONCEGATE_TEST_FAULTS=300 tests/run.sh --test stores whatever_fails -- --nocapture
//! ```
//!
//! With `ONCEGATE_TEST_TRUST=1`, PostgreSQL and Redis replicate synchronously, and have `after_restart: trust`.
//!
//! The faults are failovers, two primaries, killed or paused servers and gateways, cut or stalled links, and lost
//! or late messages. No key may run twice or change its response, and the ledger may not stop.
//!
//! Without `ONCEGATE_TEST_TRUST`, PostgreSQL and Redis replicate asynchronously. So if a gateway was killed during
//! a failover or in the 12 seconds before it, the test allows `accept-loss`, after which lost keys can run again.

mod book;
mod clients;
mod failovers;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use oncegate_testing::{Config, Dice, eventually, soon};
use rustix::process::Signal;
use tokio::{
    join,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use self::clients::Clients;
use crate::support::{Fate, Kind, Plan, RETRY_AFTER, Relay, Running, Store, api};

on_each_store!(
    whatever_fails_no_key_runs_twice_and_no_answer_changes:
    postgres Postgres, redis Redis, etcd Etcd, zookeeper ZooKeeper
);

const GATEWAYS: usize = 3;

/// A roll call, and two seconds for the gateways to connect.
const RECOVERY: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// The leader is stopped or killed, and another server takes over. It may lack the last writes.
    Failover,
    /// A replica is promoted, and the old primary takes writes until it is demoted. In Redis, Sentinel does that.
    Switchover,
    /// After a failover, the old primary starts again, and a gateway restarts.
    ReturningPrimary,
    /// A replica is promoted and gets the name of the primary, which lives on.
    MovedName,
    StopInFailover,
    KillInFailover,
    CutLink,
    StalledLink,
    /// A batch or its reply is lost, or the batch is late.
    LostMessage,
    PausedGateway,
    KilledGateway,
    PausedServer,
    KilledServer,
}

/// Every run begins with these, and then draws from them.
const FAULTS: [Fault; 11] = [
    Fault::Failover,
    Fault::CutLink,
    Fault::StalledLink,
    Fault::LostMessage,
    Fault::PausedGateway,
    Fault::KilledGateway,
    Fault::PausedServer,
    Fault::KilledServer,
    // Again, because they are short.
    Fault::CutLink,
    Fault::LostMessage,
    Fault::PausedGateway,
];

/// These follow for a store with one primary.
const FAILOVERS: [Fault; 5] = [
    Fault::Switchover,
    Fault::ReturningPrimary,
    Fault::MovedName,
    Fault::StopInFailover,
    Fault::KillInFailover,
];

struct Run {
    /// First, so that they end before the servers.
    gateways: Vec<Running>,
    relays: Vec<Relay>,
    store: Store,
    plan: Plan,
    session_timeout: Duration,
    clients: Arc<Clients>,
    dice: Dice,
    is_trusting: bool,
    /// When a gateway was last killed.
    killed_at: Option<Instant>,
    /// An old primary that still takes writes.
    zombie: Option<usize>,
    accepted: usize,
}

/// Whether a fault needs an operator if a gateway has vanished around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Risk {
    None,
    /// The lineage has changed, so a gateway that was killed blocks the roll call.
    Blocked,
    /// The writes from this time on may be gone.
    Loss(Instant),
}

async fn whatever_fails_no_key_runs_twice_and_no_answer_changes(kind: Kind) {
    let count = std::env::var("ONCEGATE_TEST_FAULTS");
    let all = [&FAULTS[..], if kind.has_primary() { &FAILOVERS } else { &[] }].concat();
    let count = count.map_or(all.len(), |count| count.parse().unwrap());
    let (clients, done, started) = (Clients::new(), CancellationToken::new(), Instant::now());
    let mut run = Run::start(kind, Arc::clone(&clients)).await;
    let mut faults = BTreeMap::<Fault, usize>::new();
    let scenario = async {
        let load = clients.send(run.dice.split(), &done);
        let breaking = async {
            for number in 0..count {
                let fault = all[if number < all.len() { number } else { run.dice.roll(all.len()) }];
                *faults.entry(fault).or_default() += 1;
                let began = Instant::now();
                let risk = run.cause(number, fault).await;
                run.recover(if run.has_vanished(began) { risk } else { Risk::None }).await;
                run.tidy_up().await;
                assert_eq!(clients.book().broken, [""; 0]);
            }
            done.cancel();
        };
        join!(load, breaking);
        run.judge().await;
    };
    tokio::select! {
        () = Box::pin(scenario) => {}
        () = clients.answer_calls() => {}
    }

    let (counts, took) = (clients.book().counts(), started.elapsed());
    println!("{kind:?}: {count} faults in {took:.0?}: {faults:?}");
    println!("{kind:?}: {counts:?}, accept-loss ran {} times", run.accepted);
    assert_eq!(clients.book().broken, [""; 0]);
}

impl Run {
    async fn start(kind: Kind, clients: Arc<Clients>) -> Self {
        let store = Store::replicated(kind).await;
        // The lease of a ZooKeeper session is a smaller part of its timeout.
        let seconds = if kind == Kind::ZooKeeper { 6 } else { 4 };
        let plan = Plan::new(&store, clients.upstream.address).session_timeout(seconds);
        let plan = plan.short_timeout().with(|config| Config {
            rules: "scope: [X-Api-Key], in_progress: { wait: 1s }".into(),
            ..config
        });
        let is_trusting = kind.has_primary() && std::env::var_os("ONCEGATE_TEST_TRUST").is_some();
        let plan = match kind {
            Kind::Postgres if is_trusting => {
                store.make_synchronous().await;
                plan.section("after_restart: trust")
            }
            Kind::Redis if is_trusting => plan.section("after_restart: trust, min_replicas: 1"),
            Kind::Postgres | Kind::Redis | Kind::Etcd | Kind::ZooKeeper => plan,
        };
        plan.succeeds(&["ledger", "init"]).await;
        let (mut gateways, mut relays) = (Vec::new(), Vec::new());
        for _ in 0..GATEWAYS {
            let relay = Relay::to(&store.servers()).await;
            let gateway = plan.via(&relay).start().await;
            clients.gateways.lock().unwrap().push(gateway.address);
            gateways.push(gateway);
            relays.push(relay);
        }
        let (session_timeout, dice) = (Duration::from_secs(seconds), Dice::new());
        Self {
            gateways,
            relays,
            store,
            plan,
            session_timeout,
            clients,
            dice,
            is_trusting,
            killed_at: None,
            zombie: None,
            accepted: 0,
        }
    }

    /// Whether a gateway may have died without the others' ending its sessions before a fault `began`.
    fn has_vanished(&self, began: Instant) -> bool {
        !self.is_trusting && self.killed_at.is_some_and(|at| at + 3 * self.session_timeout > began)
    }

    /// Starts a gateway in the place of one that has ended.
    async fn replace(&mut self, target: usize) {
        let gateway = self.plan.via(&self.relays[target]).start_with("").await;
        self.clients.gateways.lock().unwrap()[target] = gateway.address;
        self.gateways.insert(target, gateway);
    }

    fn kill(&mut self, target: usize) {
        self.gateways.remove(target).kill();
        self.killed_at = Some(Instant::now());
    }

    /// Causes a fault, and ends it.
    async fn cause(&mut self, number: usize, fault: Fault) -> Risk {
        let (target, variant) = (self.dice.roll(GATEWAYS), self.dice.roll(3));
        let server = 1 + self.dice.roll(self.store.servers().len());
        let short = Duration::from_millis(self.dice.roll(900).try_into().unwrap());
        // Some faults last about as long as a session, whose end they may or may not reach.
        let is_long = self.dice.roll(7) == 0 && fault != Fault::Failover;
        let time =
            if is_long { self.session_timeout.saturating_sub(short) + short * 2 } else { short };
        let kind = self.store.kind;
        println!(
            "{kind:?} {number}: {fault:?} {variant} at gateway {target} or server {server}, {time:?}"
        );
        let relay = &self.relays[target];
        match fault {
            // The first one loses writes, so that each run has a loss.
            Fault::Failover => {
                let failure = self.fail(if number == 0 { 2 } else { variant }, time).await;
                return self.promote(failure).await;
            }
            Fault::Switchover => return self.switch_over(time).await,
            Fault::ReturningPrimary => return self.return_primary(target, variant, short).await,
            Fault::MovedName => return self.move_name(short).await,
            Fault::StopInFailover | Fault::KillInFailover => {
                let failure = self.fail(variant, short).await;
                let stopping =
                    (fault == Fault::StopInFailover).then(|| self.gateways.remove(target));
                match &stopping {
                    Some(gateway) => gateway.signal(Signal::TERM),
                    None => self.kill(target),
                }
                sleep(short).await;
                let risk = self.promote(failure).await;
                if let Some(gateway) = stopping {
                    gateway.ended().await;
                }
                self.replace(target).await;
                return risk;
            }
            Fault::CutLink => relay.cut(),
            Fault::StalledLink => {
                relay.stall();
                sleep(time).await;
                relay.flow();
            }
            Fault::LostMessage => {
                relay.next([Fate::RequestLost, Fate::ReplyLost, Fate::Late][variant]);
                relay.happened().await;
                sleep(short).await;
                relay.deliver().await;
            }
            Fault::PausedGateway => {
                self.gateways[target].signal(Signal::STOP);
                sleep(time).await;
                self.gateways[target].signal(Signal::CONT);
            }
            Fault::KilledGateway => {
                self.kill(target);
                self.replace(target).await;
            }
            Fault::PausedServer | Fault::KilledServer => {
                let command = if fault == Fault::PausedServer { "pause" } else { "kill" };
                self.store.run(&format!("{command} {server}")).await;
                sleep(time).await;
                self.store.run("heal").await;
                if fault == Fault::KilledServer && kind == Kind::Redis {
                    return Risk::Blocked;
                }
            }
        }
        Risk::None
    }

    /// Waits until new keys run again. Acts as the operator if the ledger needs one, and may.
    async fn recover(&mut self, risk: Risk) {
        let clients = Arc::clone(&self.clients);
        let (go_on, healed) = (clients.go_on(), Instant::now());
        let recovered = async {
            while !go_on() {
                sleep(RETRY_AFTER).await;
                if risk == Risk::None {
                    continue;
                }
                let is_stopped = self.reports("oncegate_ledger_stopped").await;
                assert!(!is_stopped, "the ledger stopped, although write-back had room");
                let is_blocked = healed.elapsed() > self.session_timeout + RECOVERY
                    && self.reports("oncegate_store_roll_call").await;
                if is_blocked {
                    return self.accept_loss(risk).await;
                }
            }
        };
        soon("the ledger's recovery", recovered).await;
        eventually("new keys", async || go_on()).await;
    }

    /// Whether a gauge is set at every gateway.
    async fn reports(&self, gauge: &str) -> bool {
        for gateway in &self.gateways {
            if gateway.metric(gauge, &[]).await < 1.0 {
                return false;
            }
        }
        true
    }

    async fn accept_loss(&mut self, risk: Risk) {
        println!("{:?}: accept-loss", self.store.kind);
        // The command keeps the ledger stopped for a session timeout. Earlier executions count in full.
        let forgive = async {
            sleep(self.session_timeout / 2).await;
            if let Risk::Loss(replicated_at) = risk {
                self.clients.book().forgive(replicated_at);
            }
        };
        join!(self.plan.accept_loss(), forgive);
        (self.accepted, self.killed_at) = (self.accepted + 1, None);
    }

    /// Asks a gateway with an empty cache about every key, and checks that none is still held.
    async fn judge(&self) {
        let judge = self.plan.start().await;
        *self.clients.gateways.lock().unwrap() = vec![judge.address];
        let names = self.clients.book().names();
        for name in names {
            soon(&name, self.clients.settle(&name, 0)).await;
        }
        let is_idle = async || {
            api(&judge, "keys?state=in_progress").await["keys"].as_array().unwrap().is_empty()
        };
        eventually("no key in progress", is_idle).await;
    }
}
