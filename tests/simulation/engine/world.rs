//! What all parts of one simulation share: its time, its processes, its trace and its findings.

use std::{collections::BTreeMap, fmt::Display, time::Duration};

use oncegate_core::{domain::Timestamp, simulation::Process};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::store::Excuse;

pub(crate) struct World {
    started: Instant,
    lives: Mutex<Vec<Life>>,
    /// The end of the last `accept-loss`, and how many are running.
    accepted: Mutex<(Option<Instant>, usize)>,
    pub(super) report: Mutex<Report>,
}

/// One gateway or command, from its start to its exit.
#[derive(Clone, Debug)]
pub(crate) struct Life {
    pub(crate) process: Process,
    /// Empty for a command, and until a gateway has opened its ledger.
    pub(crate) name: String,
    pub(crate) stopping_since: Option<Instant>,
    /// Whether it has reported that its stop has left something undone.
    pub(crate) has_complained: bool,
    pub(crate) exit: Option<Exit>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    Killed,
    /// It stopped with an error.
    Complained,
    Clean,
}

/// The result of one seed.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) trace: Vec<String>,
    pub(crate) counts: BTreeMap<(Count, &'static str), u64>,
    /// The promises that were broken.
    pub(crate) violations: Vec<String>,
    pub(crate) simulated: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Count {
    Fault,
    Event,
    Excused,
}

/// The true time at the start.
const START: Timestamp = Timestamp::from_millis(1_800_000_000_000);

// === impl World ===

impl World {
    pub(super) fn new() -> Self {
        let (lives, accepted, report) = Default::default();
        Self { started: Instant::now(), lives, accepted, report }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// The true time.
    pub(crate) fn wall(&self) -> Timestamp {
        START.after(self.elapsed())
    }

    pub(crate) fn trace(&self, text: impl Display) {
        let line = format!("{:8.3} {text}", self.elapsed().as_secs_f64());
        self.report.lock().trace.push(line);
    }

    /// Counts and traces the start of a fault.
    pub(crate) fn fault(&self, name: &'static str, details: impl Display) {
        self.count(Count::Fault, name);
        self.trace(format_args!("FAULT {name}: {details}"));
    }

    /// Whether such a fault has begun.
    pub(crate) fn has_had(&self, fault: &'static str) -> bool {
        self.report.lock().counts.contains_key(&(Count::Fault, fault))
    }

    pub(crate) fn event(&self, name: &'static str) {
        self.count(Count::Event, name);
    }

    pub(crate) fn violation(&self, text: impl Display) {
        self.trace(format_args!("VIOLATION {text}"));
        let line = format!("after {:.3?}: {text}", self.elapsed());
        self.report.lock().violations.push(line);
    }

    /// Reports a violation unless there is an excuse for it.
    pub(crate) fn judge(&self, excuse: Option<Excuse>, what: impl Display) {
        let Some(excuse) = excuse else { return self.violation(what) };
        self.count(Count::Excused, excuse);
        self.trace(format_args!("EXCUSED {what}: {excuse}"));
    }

    fn count(&self, kind: Count, name: &'static str) {
        *self.report.lock().counts.entry((kind, name)).or_default() += 1;
    }

    pub(super) fn new_process(&self) -> Process {
        let mut lives = self.lives.lock();
        let process = Process::new(lives.len());
        lives.push(Life {
            process: process.clone(),
            name: String::new(),
            stopping_since: None,
            has_complained: false,
            exit: None,
        });
        process
    }

    pub(crate) fn life(&self, process: usize) -> Life {
        self.lives.lock()[process].clone()
    }

    /// All gateways, also those that have ended.
    pub(crate) fn gateways(&self) -> Vec<Life> {
        self.lives.lock().iter().filter(|life| !life.name.is_empty()).cloned().collect()
    }

    /// The gateways that have not ended.
    pub(crate) fn running(&self) -> Vec<usize> {
        let gateways = self.gateways().into_iter();
        gateways.filter(|life| life.exit.is_none()).map(|life| life.process.id()).collect()
    }

    pub(super) fn change_life(&self, process: usize, change: impl FnOnce(&mut Life)) {
        change(&mut self.lives.lock()[process]);
    }

    /// Whether `accept-loss` was running at any time from `since` until now.
    pub(crate) fn has_accepted_loss(&self, since: Instant) -> bool {
        let (ended_at, running) = *self.accepted.lock();
        running > 0 || ended_at.is_some_and(|at| at >= since)
    }

    pub(super) async fn accepting_loss<T>(&self, command: impl Future<Output = T>) -> T {
        self.accepted.lock().1 += 1;
        let result = command.await;
        let mut accepted = self.accepted.lock();
        *accepted = (Some(Instant::now()), accepted.1 - 1);
        result
    }
}

// === impl Life ===

impl Life {
    /// Whether it has ended without a clean stop.
    pub(crate) fn has_died(&self) -> bool {
        matches!(self.exit, Some(Exit::Killed | Exit::Complained))
    }
}
