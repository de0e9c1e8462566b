//! Runs many seeds of one protocol, and prints what they have exercised.

use std::{collections::BTreeMap, env, ops::Range, process::Command, time::Duration};

use oncegate_core::domain::Clock;
use tracing::Level;

use super::{runtime, store::NewStore};

/// One seed, whose trace is then printed, or a range like `0..10000`.
const SEEDS: &str = "ONCEGATE_SEEDS";

/// No seed starts after so many real seconds.
const SECONDS: &str = "ONCEGATE_SECONDS";

const USUAL_SEEDS: Range<u64> = 0..20;

/// A run ends after so many seeds have failed, by default after one.
const FAILURES: &str = "ONCEGATE_FAILURES";

pub(crate) struct Protocol {
    /// Its module, which has a test named `seeds_keep_the_promises`.
    pub(crate) name: &'static str,
    pub(crate) new_store: NewStore,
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
        let limit = env::var(SECONDS).ok().map(|text| {
            Duration::from_secs(text.parse().expect("ONCEGATE_SECONDS is a number of seconds"))
        });
        self.check(seeds.clone(), seeds.end - seeds.start == 1, limit);
    }

    /// Checks seeds that have once found a mistake.
    pub(crate) fn check_seeds(&self, seeds: &[u64]) {
        self.check(seeds.iter().copied(), false, None);
    }

    fn check(&self, seeds: impl Iterator<Item = u64>, is_traced: bool, limit: Option<Duration>) {
        let (name, clock) = (self.name, Clock::system());
        let (started, level) = (clock.boot(), if is_traced { Level::INFO } else { Level::ERROR });
        let (mut counts, mut failures) = (BTreeMap::<_, u64>::new(), Vec::new());
        let (mut runs, mut simulated) = (0, Duration::ZERO);
        let max_failures =
            env::var(FAILURES).map_or(1, |it| it.parse().expect("ONCEGATE_FAILURES is a number"));
        for seed in seeds {
            let report = runtime::run(self.new_store, seed, level);
            (runs, simulated) = (runs + 1, simulated + report.simulated);
            for line in report.trace.iter().filter(|_| is_traced) {
                println!("| {line}");
            }
            for (what, count) in report.counts {
                *counts.entry(what).or_default() += count;
            }
            if let Some(violation) = report.violations.first() {
                println!("{name}: seed {seed} fails {violation}");
                failures.push(seed);
            }
            let is_late = limit.is_some_and(|limit| clock.boot().since(started) >= limit);
            if is_late || failures.len() >= max_failures {
                break;
            }
        }
        let (simulated, real) =
            (simulated.as_secs_f64(), clock.boot().since(started).as_secs_f64());
        let speed = simulated / real;
        println!(
            "{name}: {runs} seeds, {simulated:.0} simulated seconds in {real:.1} real ones ({speed:.0} per second)"
        );
        for ((kind, what), count) in counts {
            println!("{count:>10}  {kind:?}: {what}");
        }
        assert!(
            failures.is_empty(),
            "the seeds {failures:?} break a promise; to see the trace of the first, run\n\
             {SEEDS}={} cargo test --locked --test simulation {name}::seeds_keep -- --nocapture",
            failures[0]
        );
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
