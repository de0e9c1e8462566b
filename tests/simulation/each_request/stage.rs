//! One run of a story: its servers, its two gateways and its faults.

use std::{
    fmt::Display,
    sync::{Arc, OnceLock},
    time::Duration,
};

use oncegate_core::{
    domain::{Clock, Timestamp},
    simulation::{Process, Random, outside},
};
use oncegate_tower::{
    Builder, IdempotencyLayer,
    common::Surroundings,
    idempotency::{OpensGate, Protection},
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::TaskTracker;

use super::{
    ledger::{LATE, NewServers, Servers},
    rules::Book,
    saboteur::{Fault, Loss, Mishap, Request, Saboteur},
    stories::Story,
};
use crate::engine::repeatably;

pub(super) const GATEWAYS: usize = 2;

pub(super) struct Stage {
    pub(super) story: Story,
    pub(super) servers: Arc<dyn Servers>,
    pub(super) book: Mutex<Book>,
    pub(super) gateways: OnceLock<[IdempotencyLayer; GATEWAYS]>,
    clock: Clock,
    saboteur: Mutex<Saboteur>,
    /// The faults that have not healed yet.
    faults: TaskTracker,
    started: Instant,
    run: Mutex<Run>,
}

/// What has happened in a run.
#[derive(Debug, Default)]
pub(super) struct Run {
    /// The requests that have counted, each with the state of the story at its time.
    pub(super) requests: Vec<(Request, String)>,
    pub(super) violations: Vec<String>,
    pub(super) trace: Vec<String>,
}

/// After this time, the gateways have done all that belongs to their start.
const STARTING: Duration = Duration::from_millis(50);

/// No story takes that long, unless something waits for ever.
const MAX_TIME: Duration = Duration::from_mins(5);

/// Plays a story with these faults. The same arguments give the same run.
pub(super) fn play(new_servers: NewServers, story: Story, faults: &[Fault]) -> Run {
    let (run, panic) = repeatably(1, |runtime, random| {
        runtime.block_on(async {
            let stage = Stage::new(new_servers, story, faults, random);
            if timeout(MAX_TIME, Box::pin(stage.play())).await.is_err() {
                stage.violation("the story does not end");
            }
            std::mem::take(&mut *stage.run.lock())
        })
    });
    let mut run = run.unwrap_or_default();
    run.violations.extend(panic.map(|panic| format!("a task {panic}")));
    run
}

/// The API of these tests connects first, like a gateway's proxy.
fn adjust(rules: &mut Protection) {
    rules.opens_gate = OpensGate::Service;
}

// === impl Stage ===

impl Stage {
    fn new(new_servers: NewServers, story: Story, faults: &[Fault], random: Random) -> Arc<Self> {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
        Arc::new(Self {
            story,
            servers: new_servers(clock.clone(), random),
            book: Mutex::default(),
            gateways: OnceLock::new(),
            clock,
            saboteur: Mutex::new(Saboteur::new(faults)),
            faults: TaskTracker::new(),
            started: Instant::now(),
            run: Mutex::default(),
        })
    }

    async fn play(self: &Arc<Self>) {
        if self.story.sweeps() {
            self.servers.hurry_sweeper();
        }
        if self.servers.needs_init() {
            let backend = |settings: &_, common| self.servers.backend(GATEWAYS, settings, common);
            let around = Surroundings { clock: self.clock.clone(), backend: &backend };
            self.builder().backend_in(&around).unwrap().init(false).await.unwrap();
        }
        // The gateway that starts first is elected, and goes on with its duties if the other one fails.
        let second = self.start_gateway(1).await;
        self.gateways.set([self.start_gateway(0).await, second]).unwrap();
        let stage = Arc::downgrade(self);
        Arc::clone(&self.servers).intercept(Arc::new(move |it| stage.upgrade()?.intercept(it)));
        sleep(STARTING).await;
        self.prepare().await;

        self.saboteur.lock().is_active = true;
        self.tell().await;
        self.settle().await;
        self.saboteur.lock().is_active = false;
        if cfg!(tokio_unstable) && !self.saboteur.lock().faults.is_empty() {
            self.violation("a fault has missed its request, so runs don't repeat");
        }

        self.faults.close();
        self.faults.wait().await;
        self.check_end().await;
    }

    fn builder(&self) -> Builder {
        let builder = IdempotencyLayer::builder("payments")
            .scope(["x-api-key"])
            .set("idempotency.max_stored_body", "128KiB")
            .set("drain_timeout", "15s")
            // Clients wait for as long as any fault lasts.
            .set("idempotency.in_progress.wait", "30s")
            .set("ledger.timeout", "30s");
        self.servers.configure(self.story.configure(builder))
    }

    async fn start_gateway(&self, number: usize) -> IdempotencyLayer {
        let backend = |settings: &_, common| self.servers.backend(number, settings, common);
        let around = Surroundings { clock: self.clock.clone(), backend: &backend };
        let builder = self.builder().set("gateway_id", format!("g{number}"));
        // In a process, the ledger uses this runtime, and starts no thread.
        Process::new(number).own(builder.build_in(&around, adjust)).await.unwrap()
    }

    pub(super) fn gateway(&self, number: usize) -> &IdempotencyLayer {
        &self.gateways.get().unwrap()[number]
    }

    /// The first gateway with another retention for its responses.
    pub(super) async fn with_retention(&self, retention: &str) -> IdempotencyLayer {
        let builder = self.builder().set("idempotency.retention.completed", retention);
        builder.reload_in(self.gateway(0).clone(), "g0", adjust).await.unwrap()
    }

    fn intercept(self: Arc<Self>, request: &Request) -> Option<Mishap> {
        let mut saboteur = self.saboteur.lock();
        if !saboteur.count(request) {
            return None;
        }
        let fault = saboteur.strike();
        drop(saboteur);
        let (nth, state) = (self.run.lock().requests.len(), self.book.lock().state());
        self.run.lock().requests.push((request.clone(), state));
        let sender = request.gateway.map_or_else(String::new, |number| format!("g{number}: "));
        self.trace(format_args!("    {nth}. {sender}{}", request.text));
        let Fault { mishap, loss, .. } = fault?;
        self.trace(format_args!("FAULT {mishap:?}"));
        if matches!(mishap, Mishap::LateRequest | Mishap::LateReply) {
            self.faults.spawn(outside(sleep(LATE)));
        }
        if let Some((gateway, loss)) = request.gateway.zip(loss) {
            self.lose_session(gateway, loss);
        }
        Some(mishap)
    }

    /// Goes on in the background.
    pub(super) fn lose_session(self: &Arc<Self>, gateway: usize, loss: Loss) {
        let stage = Arc::clone(self);
        self.faults.spawn(outside(async move {
            stage.trace(format_args!("FAULT g{gateway} loses its session: {loss:?}"));
            stage.book.lock().loss = Some(loss);
            stage.servers.lose_session(gateway, loss).await;
            stage.trace(format_args!("g{gateway} can use the ledger again"));
            stage.saboteur.lock().forget_repetitions();
        }));
    }

    pub(super) fn trace(&self, event: impl Display) {
        let seconds = self.started.elapsed().as_secs_f64();
        self.run.lock().trace.push(format!("{seconds:7.3} {event}"));
    }

    pub(super) fn violation(&self, text: impl Display) {
        self.trace(format_args!("VIOLATION {text}"));
        self.run.lock().violations.push(text.to_string());
    }
}
