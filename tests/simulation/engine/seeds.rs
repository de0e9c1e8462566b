//! Runs many seeds of one protocol, and prints what they have exercised.

use std::{collections::BTreeMap, env, fmt::Write, ops::Range, process::Command, time::Duration};

use oncegate_core::domain::Clock;

use super::{runtime, store::NewStore};

/// One seed, whose trace is then printed, or a range like `0..10000`.
const SEEDS: &str = "ONCEGATE_SEEDS";

const USUAL_SEEDS: Range<u64> = 0..20;

/// A run ends after this number of seeds have failed. By default, it lists them all.
const FAILURES: &str = "ONCEGATE_FAILURES";

/// A run with at least this many seeds must reach each rare branch.
const LONG_RUN: u64 = 10_000;

/// The rare branches of all protocols, by their names in the report.
const RARE: &[&str] = &[
    "keys that expired and began again",
    "resends",
    "refusals of another body",
    "calls that `bypass` forwards",
    "calls that `retire` forwards",
    "refused reloads",
    "payments while a fault stays",
    "stops that a fault hinders",
    "second runs that need an excuse",
    "overlap: a frozen gateway can't abort its call",
    "lost lock: drain_timeout has passed",
];

pub(crate) struct Protocol {
    /// Its module, which has a test named `seeds_keep_the_promises`.
    pub(crate) name: &'static str,
    pub(crate) new_store: NewStore,
    /// Its own rare branches: names in the report, or the beginnings of messages in the log.
    pub(crate) rare: &'static [&'static str],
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

// === impl Protocol ===

impl Protocol {
    /// Checks the seeds that the environment names, or else the usual ones.
    pub(crate) fn check_chosen_seeds(&self) {
        let seeds = chosen_seeds();
        self.check(seeds.clone(), seeds.end - seeds.start == 1);
    }

    /// Checks seeds that have once found a mistake.
    pub(crate) fn check_seeds(&self, seeds: &[u64]) {
        self.check(seeds.iter().copied(), false);
    }

    /// Checks seeds that must reach these branches.
    pub(crate) fn check_reached(&self, seeds: &[u64], branches: &[&str]) {
        let reached = self.check(seeds.iter().copied(), false);
        for branch in branches {
            assert!(reached.contains(branch), "none of the seeds {seeds:?} reaches: {branch}");
        }
    }

    /// Returns the names in the report.
    fn check(&self, seeds: impl Iterator<Item = u64>, is_traced: bool) -> Vec<&'static str> {
        let (name, clock) = (self.name, Clock::system());
        let (mut counts, mut failures) = (BTreeMap::<_, u64>::new(), Vec::new());
        let (started, mut runs, mut simulated) = (clock.boot(), 0, Duration::ZERO);
        let max_failures = env::var(FAILURES).ok();
        let max_failures =
            max_failures.map(|it| it.parse().expect("ONCEGATE_FAILURES is a number"));
        for seed in seeds {
            let report = runtime::run(self, seed, is_traced);
            (runs, simulated) = (runs + 1, simulated + report.simulated);
            for line in &report.trace {
                println!("| {line}");
            }
            for (what, count) in report.counts {
                *counts.entry(what).or_default() += count;
            }
            if let Some(violation) = report.violations.first() {
                println!("{name}: seed {seed} fails {violation}");
                failures.push(seed);
            }
            if Some(failures.len()) == max_failures {
                break;
            }
        }
        let (simulated, real) = (simulated.as_secs(), clock.boot().since(started).as_secs_f64());
        // In one piece, because the other protocol can run at the same time.
        let mut summary =
            format!("{name}: {runs} seeds, {simulated} simulated seconds in {real:.1} real ones");
        for ((kind, what), count) in &counts {
            write!(summary, "\n{count:>10}  {kind:?}: {what}").unwrap();
        }
        println!("{summary}");
        assert!(
            failures.is_empty(),
            "the seeds {failures:?} break a promise; to see the trace of the first, run\n\
             {SEEDS}={} cargo test --locked --test simulation {name}::seeds_keep -- --nocapture",
            failures[0]
        );
        let is_missed = |rare: &&&str| counts.keys().all(|(_, what)| what != *rare);
        let missed: Vec<_> = RARE.iter().chain(self.rare).filter(is_missed).collect();
        assert!(runs < LONG_RUN || missed.is_empty(), "no seed of {name} reaches {missed:?}");
        counts.into_keys().map(|(_, what)| what).collect()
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
