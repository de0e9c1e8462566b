//! Runs many seeds of one protocol, and prints what they have exercised.

use std::{env, num::NonZero, ops::Range, process::Command, thread};

use oncegate_core::domain::Clock;
use parking_lot::Mutex;

use super::{
    aim::Aim,
    limits::{LIMITS, Limit},
    runtime,
    store::NewStore,
    totals::Totals,
    violation::{Harm, Violation},
    world::{Count, Report, is_lossy},
};

/// One seed, whose trace is then printed, or a range like `0..10000`.
const SEEDS: &str = "ONCEGATE_SEEDS";

/// Picks the `lossy` or the `lossless` seeds from that range. By default, all of them run.
const ONLY: &str = "ONCEGATE_ONLY";

const USUAL_SEEDS: Range<u64> = 0..4;

/// A run ends after this number of seeds have failed. By default, it lists them all.
const FAILURES: &str = "ONCEGATE_FAILURES";

/// A run with at least this many seeds must reach each rare branch.
const LONG_RUN: u64 = 10_000;

/// The rare branches of all protocols, by their names in the report.
const RARE: &[&str] = &[
    "keys that expired and began again",
    "resends",
    "refusals by the circuit breaker",
    "resends that the circuit breaker holds back",
    "refusals of another body",
    "calls that `bypass` forwards",
    "calls that `retire` forwards",
    "refused reloads",
    "refusals for lack of room",
    "payments while a fault stays",
    "stops that a fault hinders",
    "second runs that need an excuse",
    "overlap: a frozen gateway can't abort its call",
    "lost lock: drain_timeout has passed",
];

/// A lossy one of the fixed seeds that fails for a reason that is understood, and won't be mended.
pub(crate) struct KnownFailure {
    pub(crate) seed: u64,
    pub(crate) reason: &'static str,
}

const MAX_KNOWN_FAILURES: usize = 5;

pub(crate) struct Protocol {
    /// Its module, which has a test named `seeds_keep_the_promises`.
    pub(crate) name: &'static str,
    pub(crate) new_store: NewStore,
    /// Its own rare branches: names in the report, or the beginnings of messages in the log.
    pub(crate) rare: &'static [&'static str],
    /// The branches that a long run must reach in at least this percentage of its lossy seeds.
    pub(crate) frequent: &'static [(&'static str, f64)],
    /// Its own excuses.
    pub(crate) limits: &'static [Limit],
    /// Each with the percentage of the seeds that get it.
    pub(crate) aims: &'static [(Aim, usize)],
    /// The seeds that tests name for a course that they take without an aim.
    pub(crate) unaimed: &'static [&'static [u64]],
    /// These fail no run of a range. A test that names such a seed still fails.
    pub(crate) known_failures: &'static [KnownFailure],
}

fn chosen_seeds() -> Range<u64> {
    let Ok(text) = env::var(SEEDS) else { return USUAL_SEEDS };
    let seeds = match text.split_once("..") {
        Some((first, end)) => first.parse().ok().zip(end.parse().ok()),
        None => text.parse().ok().map(|seed: u64| (seed, seed.saturating_add(1))),
    };
    let seeds = seeds.map(|(first, end)| first..end).filter(|seeds| !seeds.is_empty());
    seeds.expect("ONCEGATE_SEEDS is a seed like `7`, or a range like `0..100`")
}

fn is_chosen(seed: u64) -> bool {
    match env::var(ONLY).as_deref() {
        Err(_) => true,
        Ok("lossy") => is_lossy(seed),
        Ok("lossless") => !is_lossy(seed),
        Ok(other) => unreachable!("ONCEGATE_ONLY is `lossy` or `lossless`, and not `{other}`"),
    }
}

// === impl Protocol ===

impl Protocol {
    /// Checks the seeds that the environment names, or else the usual ones.
    pub(crate) fn check_chosen_seeds(&self) {
        let seeds = chosen_seeds();
        if seeds.end - seeds.start == 1 {
            self.check(seeds, true, &[]);
        } else {
            self.check_range(seeds.filter(|seed| is_chosen(*seed)).collect());
        }
    }

    /// Checks these seeds, and allows the known failures among them.
    pub(crate) fn check_range(&self, seeds: Vec<u64>) {
        let known: Vec<_> =
            self.known_failures.iter().filter(|known| seeds.contains(&known.seed)).collect();
        self.check(seeds.into_iter(), false, &known);
    }

    /// Checks that the list of known failures stays within its limits.
    pub(crate) fn check_known_failures(&self) {
        assert!(self.known_failures.len() <= MAX_KNOWN_FAILURES, "too many known failures");
        for KnownFailure { seed, .. } in self.known_failures {
            assert!(
                is_lossy(*seed) && *seed < LONG_RUN,
                "{seed} is no lossy one of the fixed seeds"
            );
            let is_named = self.unaimed.iter().any(|seeds| seeds.contains(seed));
            assert!(!is_named, "seed {seed} has found a mistake, or a test names it");
        }
    }

    /// Checks seeds that have once found a mistake.
    pub(crate) fn check_seeds(&self, seeds: &[u64]) {
        self.check(seeds.iter().copied(), false, &[]);
    }

    /// Checks seeds that must reach these branches.
    pub(crate) fn check_reached(&self, seeds: &[u64], branches: &[&str]) {
        let reached = self.check(seeds.iter().copied(), false, &[]);
        for branch in branches {
            assert!(reached.has_reached(branch), "none of the seeds {seeds:?} reaches: {branch}");
        }
    }

    pub(crate) fn check_manual(&self) {
        for limit @ Limit { excuse, page, heading, quote } in self.limits() {
            assert!(
                limit.is_in_manual(),
                "the excuse \"{excuse}\" needs these words in docs/{page}, under \"{heading}\": {quote}"
            );
        }
    }

    /// What a run prints about the violations of a seed.
    pub(crate) fn violations(&self, seed: u64) -> String {
        self.describe(seed, &self.run(seed, false))
    }

    fn describe(&self, seed: u64, report: &Report) -> String {
        let line = |it: &Violation| format!("{}: seed {seed} fails {}\n", self.name, it.text);
        report.violations.iter().map(line).collect()
    }

    pub(super) fn aims_of(&self, seed: u64) -> &'static [(Aim, usize)] {
        if self.unaimed.iter().any(|seeds| seeds.contains(&seed)) { &[] } else { self.aims }
    }

    fn limits(&self) -> impl Iterator<Item = &'static Limit> {
        LIMITS.iter().chain(self.limits)
    }

    fn run(&self, seed: u64, is_traced: bool) -> Report {
        let mut report = runtime::run(self, seed, is_traced);
        for (kind, what) in report.counts.keys() {
            if *kind == Count::Excused && self.limits().all(|limit| limit.excuse != *what) {
                let text = format!("because an excuse names no limit: {what}");
                report.violations.push(Violation { harm: Harm::BrokenRule, text });
            }
        }
        // Violations of the same harm stay in the order of their time.
        report.violations.sort_by_key(|violation| violation.harm);
        report
    }

    /// Runs the seeds on all CPU cores.
    fn run_all(&self, seeds: impl Iterator<Item = u64> + Send, is_traced: bool) -> Totals {
        let max_failures = env::var(FAILURES).ok();
        let max_failures = max_failures
            .map_or(usize::MAX, |it| it.parse().expect("ONCEGATE_FAILURES is a number"));
        let (seeds, totals) = (Mutex::new(seeds), Mutex::new(Totals::default()));
        let next = || seeds.lock().next().filter(|_| totals.lock().failures.len() < max_failures);
        let work = || {
            while let Some(seed) = next() {
                let (report, mut totals) = (self.run(seed, is_traced), totals.lock());
                totals.add(seed, &report);
                for line in &report.trace {
                    println!("| {line}");
                }
                print!("{}", self.describe(seed, &report));
            }
        };
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
                scope.spawn(work);
            }
        });
        totals.into_inner()
    }

    fn check(
        &self,
        seeds: impl Iterator<Item = u64> + Send,
        is_traced: bool,
        known: &[&KnownFailure],
    ) -> Totals {
        let (name, clock) = (self.name, Clock::system());
        let started = clock.boot();
        let mut totals = self.run_all(seeds, is_traced);
        totals.failures.sort_unstable();
        let real = clock.boot().since(started).as_secs_f64();
        let rare = [RARE, self.rare].concat();
        // In one piece, because the other protocol can run at the same time.
        println!(
            "{name}: {} of {} seeds fail, {} simulated seconds in {real:.1} real ones\n{}",
            totals.failures.len(),
            totals.seeds,
            totals.simulated.as_secs(),
            totals.table(&rare, &self.limits().collect::<Vec<_>>()),
        );
        let is_known = |seed: &u64| known.iter().any(|known| known.seed == *seed);
        let failures: Vec<_> = totals.failures.iter().filter(|seed| !is_known(seed)).collect();
        assert!(
            failures.is_empty(),
            "the seeds {failures:?} break a promise; to see the trace of the first, run\n\
             {SEEDS}={} cargo test --locked --test simulation {name}::seeds_keep -- --nocapture",
            failures[0]
        );
        for KnownFailure { seed, reason } in known {
            assert!(
                totals.failures.contains(seed),
                "seed {seed} passes, so it is no known failure"
            );
            println!("{name}: seed {seed} is a KNOWN FAILURE: {reason}");
        }
        if totals.seeds >= LONG_RUN {
            let missed: Vec<_> = rare.iter().filter(|rare| !totals.has_reached(rare)).collect();
            assert!(missed.is_empty(), "no seed of {name} reaches {missed:?}");
            for (branch, wanted) in self.frequent {
                let reached = totals.percent_of_lossy_seeds(branch);
                assert!(
                    reached >= *wanted,
                    "only {reached:.1} % of the lossy seeds reach: {branch}"
                );
            }
        }
        totals
    }

    /// Runs each seed in two new processes, whose hash maps and addresses differ.
    pub(crate) fn check_repetition(&self, seeds: &[u64]) {
        let trace = |seed: &u64| {
            let test = format!("{}::seeds_keep_the_promises", self.name);
            let mut command = Command::new(env::current_exe().unwrap());
            command.args([&test, "--exact", "--nocapture"]).env(SEEDS, seed.to_string());
            let output = String::from_utf8(command.output().unwrap().stdout).unwrap();
            assert!(!output.contains("can't repeat a seed"), "{output:.300}");
            output.lines().filter(|it| it.starts_with("| ")).map(str::to_owned).collect::<Vec<_>>()
        };
        for seed in seeds {
            let (first, second) = (trace(seed), trace(seed));
            assert!(first.len() > 100, "seed {seed} has no trace");
            let difference = first.iter().zip(&second).find(|(one, other)| one != other);
            assert_eq!((difference, first.len()), (None, second.len()), "seed {seed}");
        }
    }
}
