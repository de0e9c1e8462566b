//! Gives one seed a thread and a runtime in which nothing else is random.

use std::{sync::Arc, thread, time::Duration};

use oncegate_core::simulation::{Random, seed_ids};
use tokio::{
    runtime::{Builder, Runtime},
    time::timeout,
};

use super::{
    log::Log,
    panics::Panics,
    seeds::Protocol,
    simulate,
    violation::{Harm, Violation},
    world::{Report, World},
};

/// No simulation takes that long, unless something waits for ever.
const MAX_TIME: Duration = Duration::from_mins(20);

pub(super) fn run(protocol: &Protocol, seed: u64, is_traced: bool) -> Report {
    let (report, panic) = repeatably(seed, |runtime, random| {
        let world = Arc::new(
            runtime.block_on(async { World::new(seed, protocol.aims_of(seed), is_traced) }),
        );
        let log = tracing::subscriber::set_default(Log {
            world: Arc::clone(&world),
            rare: protocol.rare,
        });
        let report = runtime.block_on(async {
            let simulation = Box::pin(simulate(Arc::clone(&world), protocol.new_store, random));
            if timeout(MAX_TIME, simulation).await.is_err() {
                world.violation("the simulation does not end");
            }
            Report { simulated: world.elapsed(), ..std::mem::take(&mut *world.report.lock()) }
        });
        drop(log);
        report
    });
    let mut report = report.unwrap_or_default();
    if let Some(panic) = panic {
        let text = format!("because a task {panic}");
        report.violations.push(Violation { harm: Harm::Panic, text });
    }
    report
}

/// Gives `work` a thread, and a runtime with paused time. Returns its result unless it has panicked, and the first
/// panic of any task.
pub(crate) fn repeatably<T: Send>(
    seed: u64,
    work: impl FnOnce(&Runtime, Random) -> T + Send,
) -> (Option<T>, Option<String>) {
    let panics = Panics::default();
    let seeded = || {
        panics.watch_thread();
        let mut random = Random::new(seed);
        seed_ids(Some(random.fork()));
        let mut builder = Builder::new_current_thread();
        make_repeatable(builder.enable_time().start_paused(true), random.number());
        let helpers = panics.clone();
        let runtime = builder.on_thread_start(move || helpers.watch_thread()).build().unwrap();
        work(&runtime, random)
    };
    let result = thread::scope(|scope| scope.spawn(seeded).join()).ok();
    (result, panics.first().cloned())
}

#[cfg(tokio_unstable)]
fn make_repeatable(builder: &mut Builder, seed: u64) {
    use oncegate_core::simulation::has_escaped;
    use tokio::runtime::RngSeed;

    builder.rng_seed(RngSeed::from_bytes(&seed.to_be_bytes()));
    builder.on_task_spawn(|task| {
        let place = task.spawned_at();
        assert!(!has_escaped(), "wrap the future that {place} spawns in `in_process`");
    });
}

#[cfg(not(tokio_unstable))]
fn make_repeatable(_: &mut Builder, _seed: u64) {
    static NOTICE: std::sync::Once = std::sync::Once::new();
    NOTICE.call_once(|| {
        println!("this build can't repeat a seed; add `--cfg tokio_unstable` to RUSTFLAGS");
    });
}
