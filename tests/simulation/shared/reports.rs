//! Plants violations, and checks what a run then reports.

use std::panic::catch_unwind;

use super::{PROTOCOL, new_store};
use crate::engine::{Harm, KnownFailure, NewStore, Protocol};

/// Each seed of this protocol fails, with a mild violation before the worst.
const FAILING: Protocol = Protocol {
    new_store: |world, random| {
        world.violation("a token falls");
        world.judge(Harm::WrongResponse, None, "a response changes");
        world.judge(Harm::SecondRun, None, "a key runs again");
        world.violation("a gateway hangs");
        new_store(world, random)
    },
    ..PROTOCOL
};

const SEED_1: &[KnownFailure] = &[KnownFailure { seed: 1, reason: "it is planted" }];

#[test]
fn a_seed_prints_all_its_violations_and_the_worst_first() {
    let printed = FAILING.violations(1);
    let texts: Vec<_> = printed.lines().filter_map(|line| line.rsplit(": ").next()).collect();
    assert_eq!(
        texts,
        ["a key runs again", "a response changes", "a token falls", "a gateway hangs"]
    );
}

#[test]
fn a_known_failure_allows_only_its_own_seed_and_only_while_that_fails() {
    let failing = Protocol { known_failures: SEED_1, ..FAILING };
    failing.check_range(vec![1]);
    assert!(catch_unwind(|| failing.check_range(vec![1, 3])).is_err());
    assert!(catch_unwind(|| failing.check_seeds(&[1])).is_err());
    let mended = Protocol { known_failures: SEED_1, ..PROTOCOL };
    assert!(catch_unwind(|| mended.check_range(vec![1])).is_err());
}

#[test]
fn a_panic_that_nobody_awaits_fails_its_seed() {
    struct Bomb;
    impl Drop for Bomb {
        fn drop(&mut self) {
            unreachable!("planted");
        }
    }
    let in_task: NewStore = |world, random| {
        tokio::spawn(async { drop(Bomb) });
        new_store(world, random)
    };
    let on_other_thread: NewStore = |world, random| {
        tokio::task::spawn_blocking(|| drop(Bomb));
        new_store(world, random)
    };
    let at_the_end: NewStore = |world, random| {
        tokio::spawn(async {
            let _bomb = Bomb;
            std::future::pending::<()>().await;
        });
        new_store(world, random)
    };
    for new_store in [in_task, on_other_thread, at_the_end] {
        let violations = Protocol { new_store, ..PROTOCOL }.violations(0);
        assert!(violations.contains("planted"), "{violations}");
    }
}
