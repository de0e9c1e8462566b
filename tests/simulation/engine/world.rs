//! What all parts of one simulation share: its time, its processes, its faults and its findings.

use std::{collections::BTreeMap, fmt::Display, ops::Range, time::Duration};

use oncegate_core::{domain::Timestamp, simulation::Process};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    aim::Aim,
    store::{Cause, Excuse},
    violation::{Harm, Violation},
};

pub(crate) struct World {
    started: Instant,
    /// Whether its faults can lose data. Otherwise nothing is excused.
    pub(crate) is_lossy: bool,
    pub(crate) aim: Aim,
    pub(super) seed: u64,
    pub(super) is_traced: bool,
    lives: Mutex<Vec<Life>>,
    disturbances: Mutex<Vec<Disturbance>>,
    acceptances: Mutex<Vec<Acceptance>>,
    pub(super) report: Mutex<Report>,
}

/// One gateway or command, from its start to its exit.
#[derive(Clone, Debug)]
pub(crate) struct Life {
    pub(crate) process: Process,
    /// Empty for a command, and until a gateway has opened its ledger.
    pub(crate) name: String,
    pub(crate) started_at: Instant,
    /// The end of its last pause, which can lie ahead.
    pub(crate) paused_until: Option<Instant>,
    pub(crate) stopping_since: Option<Instant>,
    pub(crate) ended_at: Option<Instant>,
    /// Whether it was killed, or a fault kept it from stopping cleanly.
    pub(crate) has_died: bool,
}

/// The time of an injected fault, and of the reconnecting that may follow it.
struct Disturbance {
    /// `None` if it hits all.
    process: Option<usize>,
    span: Range<Instant>,
}

/// One run of `accept-loss`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Acceptance {
    pub(crate) started_at: Instant,
    pub(crate) ended_at: Option<Instant>,
    pub(crate) has_succeeded: bool,
}

/// The result of one seed.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) trace: Vec<String>,
    pub(crate) counts: BTreeMap<(Count, &'static str), u64>,
    /// The promises that were broken.
    pub(super) violations: Vec<Violation>,
    pub(crate) simulated: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Count {
    Setting,
    Fault,
    Event,
    Logged,
    Cause,
    Excused,
}

/// The true time at the start.
const START: Timestamp = Timestamp::from_millis(1_800_000_000_000);

/// Only an odd seed has faults that lose data.
pub(super) fn is_lossy(seed: u64) -> bool {
    seed % 2 == 1
}

// === impl World ===

impl World {
    pub(super) fn new(seed: u64, aims: &[(Aim, usize)], is_traced: bool) -> Self {
        let is_lossy = is_lossy(seed);
        let aim = Aim::of(seed, is_lossy, aims);
        let (lives, disturbances, acceptances, report) = Default::default();
        let started = Instant::now();
        Self { started, is_lossy, aim, seed, is_traced, lives, disturbances, acceptances, report }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// The true time.
    pub(crate) fn wall(&self) -> Timestamp {
        START.after(self.elapsed())
    }

    pub(crate) fn trace(&self, text: impl Display) {
        if self.is_traced {
            let line = format!("{:8.3} {text}", self.elapsed().as_secs_f64());
            self.report.lock().trace.push(line);
        }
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

    /// Notes that a fault can keep a process, or all, from the store for the next `time`.
    pub(crate) fn disturb(&self, process: Option<usize>, time: Duration) {
        let now = Instant::now();
        self.disturbances.lock().push(Disturbance { process, span: now..now + time });
    }

    /// For how much of `span` no fault has disturbed this process. With `None`, the faults of all count.
    pub(crate) fn calm_time(&self, process: Option<usize>, span: Range<Instant>) -> Duration {
        let (mut calm, mut reached) = (Duration::ZERO, span.start);
        // They are in the order of their starts.
        for disturbance in self.disturbances.lock().iter() {
            if disturbance.process.zip(process).is_none_or(|(hit, own)| hit == own) {
                calm += disturbance.span.start.min(span.end).saturating_duration_since(reached);
                reached = reached.max(disturbance.span.end);
            }
        }
        calm + span.end.saturating_duration_since(reached)
    }

    /// When the faults so far have their last effect, such as the timeout of a call that they have swallowed.
    pub(super) fn calm_at(&self) -> Instant {
        self.disturbances.lock().iter().map(|it| it.span.end).fold(Instant::now(), Instant::max)
    }

    pub(crate) fn was_disturbed(&self, process: usize, span: Range<Instant>) -> bool {
        span.end - span.start > self.calm_time(Some(process), span)
    }

    pub(crate) fn event(&self, name: &'static str) {
        self.count(Count::Event, name);
    }

    /// Reports a broken rule that has not itself caused a second run or a wrong response.
    pub(crate) fn violation(&self, text: impl Display) {
        self.harm(Harm::BrokenRule, text);
    }

    /// Reports a violation that nothing can excuse.
    pub(crate) fn harm(&self, harm: Harm, text: impl Display) {
        self.trace(format_args!("VIOLATION {text}"));
        let text = format!("after {:.3?}: {text}", self.elapsed());
        self.report.lock().violations.push(Violation { harm, text });
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.report.lock().violations.is_empty()
    }

    /// Reports a broken promise as a violation, unless the seed is lossy and there is an excuse.
    pub(crate) fn judge(&self, harm: Harm, excuse: Option<Excuse>, what: impl Display) {
        let Some(excuse) = excuse else { return self.harm(harm, what) };
        if !self.is_lossy {
            return self.harm(harm, format_args!("{what}, in a seed without losses ({excuse})"));
        }
        self.count(Count::Excused, excuse);
        self.trace(format_args!("EXCUSED {what}: {excuse}"));
    }

    /// Reports an aborted call or an unknown outcome as a violation, unless it has a cause.
    pub(crate) fn explain(&self, cause: Option<Cause>, what: impl Display) {
        let Some(cause) = cause else { return self.violation(what) };
        self.count(Count::Cause, cause);
        self.trace(format_args!("{what}: {cause}"));
    }

    pub(super) fn count(&self, kind: Count, name: &'static str) {
        *self.report.lock().counts.entry((kind, name)).or_default() += 1;
    }

    pub(crate) fn next_process(&self) -> usize {
        self.lives.lock().len()
    }

    pub(super) fn new_process(&self) -> Process {
        let mut lives = self.lives.lock();
        let process = Process::new(lives.len());
        lives.push(Life {
            process: process.clone(),
            name: String::new(),
            started_at: Instant::now(),
            paused_until: None,
            stopping_since: None,
            ended_at: None,
            has_died: false,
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
        gateways.filter(|life| life.ended_at.is_none()).map(|life| life.process.id()).collect()
    }

    pub(super) fn change_life(&self, process: usize, change: impl FnOnce(&mut Life)) {
        change(&mut self.lives.lock()[process]);
    }

    /// The runs of `accept-loss` that were under way at any time from `since` until now.
    pub(crate) fn acceptances(&self, since: Instant) -> Vec<Acceptance> {
        let all = self.acceptances.lock();
        all.iter().filter(|it| it.ended_at.is_none_or(|at| at >= since)).copied().collect()
    }

    pub(crate) fn has_accepted_loss(&self, since: Instant) -> bool {
        !self.acceptances(since).is_empty()
    }

    pub(super) async fn accepting_loss<T, E>(
        &self,
        command: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut own =
            Acceptance { started_at: Instant::now(), ended_at: None, has_succeeded: false };
        let number = self.acceptances.lock().len();
        self.acceptances.lock().push(own);
        let result = command.await;
        (own.ended_at, own.has_succeeded) = (Some(Instant::now()), result.is_ok());
        self.acceptances.lock()[number] = own;
        result
    }
}

// === impl Life ===

impl Life {
    /// Whether its stop has taken this long.
    pub(super) fn has_stopped_for(&self, time: Duration) -> bool {
        let until = self.ended_at.unwrap_or_else(Instant::now);
        self.stopping_since.is_some_and(|since| until - since >= time)
    }

    /// Whether it is paused, or has had no time yet to notice that it was.
    pub(super) fn is_frozen(&self) -> bool {
        self.paused_until.is_some_and(|at| at.elapsed() < Duration::from_millis(200))
    }
}
