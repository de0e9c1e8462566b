//! How much the reserve holds, and file systems that lack what it needs.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, StoredBody, StoredResponse};
use oncegate_ledger::suite::requests::{COMPLETED, answer};

use super::{
    full::{MIB, Small, assert_replayed, begin_all, commit_all, fill, sweep},
    harness::START,
};
use crate::{Embedded, forecast};

async fn pay(ledger: &Arc<Embedded>, numbers: std::ops::Range<u32>) -> Vec<u32> {
    commit_all(begin_all(ledger, numbers).await).await
}

async fn pay_large(ledger: &Arc<Embedded>, number: u32) {
    let response =
        StoredResponse { body: StoredBody::Kept(vec![7; 64 << 10].into()), ..answer("") };
    let (_, hold) = begin_all(ledger, number..number + 1).await.pop().unwrap();
    hold.commit(response).await.unwrap();
}

#[tokio::test]
async fn a_new_ledger_on_one_gibibyte_admits_a_burst() {
    let (disk, (clock, _control)) = (Small::new(1024 * MIB), Clock::manual(START));
    assert_eq!(begin_all(&disk.open(&clock), 0..5_000).await.len(), 5_000);
}

#[tokio::test]
async fn one_large_response_costs_a_bounded_allowance_for_a_while() {
    let (disk, (clock, control)) = (Small::new(64 * MIB), Clock::manual(START));
    let ledger = disk.open(&clock);
    // A burst on an empty ledger would reserve more, depending on its batches.
    pay(&ledger, 0..1).await;
    pay(&ledger, 1..300).await;
    pay_large(&ledger, 300).await;

    let running = begin_all(&ledger, 1_000..2_000).await;
    assert_eq!(running.len(), 1_000);
    assert!((20 * MIB..27 * MIB).contains(&disk.state().reserve));
    drop(running);

    for number in 2_000..2_004 {
        control.advance(Duration::from_mins(10));
        pay(&ledger, number..number + 1).await;
    }
    let _running = begin_all(&ledger, 3_000..3_500).await;
    assert!(disk.state().reserve < 10 * MIB);
}

#[tokio::test]
async fn unknown_keys_do_not_count_as_responses() {
    let (disk, (clock, _control)) = (Small::new(16 * MIB), Clock::manual(START));
    let first = disk.open(&clock);
    pay(&first, 0..1).await;
    let _running = begin_all(&first, 1..1_001).await;

    let ledger = disk.kill().open(&clock);
    pay(&ledger, 2_000..2_001).await;

    assert_eq!(begin_all(&ledger, 3_000..3_500).await.len(), 500);
}

#[tokio::test]
async fn a_disk_without_a_reserve_is_not_asked_for_each_payment() {
    let (disk, (clock, _control)) = (Small::new(5 * MIB), Clock::manual(START));
    disk.state().cannot_allocate = true;
    let ledger = disk.open(&clock);

    let paid = fill(&ledger, 0).await;

    assert!(paid.len() > 900, "{}", paid.len());
    // One for each review: at the start, and after the trim.
    assert_eq!(disk.state().allocations, 2);
}

#[tokio::test]
async fn a_failed_trim_does_not_fail_the_start() {
    let (disk, (clock, _control)) = (Small::new(5 * MIB), Clock::manual(START));
    let first = disk.open(&clock);
    pay(&first, 0..1).await;
    let paid = pay(&first, 1..100).await;
    let killed = disk.kill();
    killed.state().reserve = 0;
    killed.fill();
    killed.state().others -= 200 << 10;
    killed.state().cannot_lengthen = true;

    assert_replayed(&killed.open(&clock), &paid).await;
}

#[tokio::test]
async fn a_failed_trim_leaves_the_reserve_to_running_calls() {
    let (disk, (clock, _control)) = (Small::new(5 * MIB), Clock::manual(START));
    let ledger = disk.open(&clock);
    pay(&ledger, 0..1).await;
    let running = begin_all(&ledger, 1..21).await;
    disk.state().cannot_lengthen = true;
    disk.fill();
    let before = disk.state().reserve;
    disk.state().is_greedy = true;

    assert!(ledger.core.admit(1_000).is_err());

    assert!(disk.state().reserve > before / 2);
    // The responses need a longer file.
    disk.state().cannot_lengthen = false;
    assert_replayed(&ledger, &commit_all(running).await).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn without_holes_a_full_disk_takes_keys_again_once_most_have_expired() {
    for cannot_allocate in [false, true] {
        let (disk, (clock, control)) = (Small::new(3 * MIB), Clock::manual(START));
        disk.state().cannot_punch = true;
        disk.state().cannot_allocate = cannot_allocate;
        let ledger = disk.open(&clock);
        for first in [0, 100_000] {
            for first in (first..first + 450).step_by(10) {
                assert_eq!(pay(&ledger, first..first + 10).await.len(), 10, "{first}");
            }
            control.advance(COMPLETED / 2);
            let later = fill(&ledger, first + 1_000).await;
            control.advance(COMPLETED / 2);
            sweep(&ledger, &control, later.len()).await;

            let running = begin_all(&ledger, first + 50_000..first + 50_100).await;

            assert_eq!(running.len(), 100);
            // Only a real reserve is safe from other programs.
            if !cannot_allocate {
                disk.fill();
            }
            let paid = [later, commit_all(running).await].concat();
            disk.state().others = 0;
            assert_replayed(&ledger, &paid).await;
            assert_replayed(&disk.kill().open(&clock), &paid).await;
            control.advance(COMPLETED);
            sweep(&ledger, &control, 0).await;
        }
    }
}

#[tokio::test]
async fn without_holes_a_disk_that_is_too_small_keeps_taking_keys() {
    let (disk, (clock, control)) = (Small::new(3 * MIB), Clock::manual(START));
    disk.state().cannot_punch = true;
    let ledger = disk.open(&clock);
    let mut quarters = Vec::new();
    for quarter in 0..12 {
        let mut paid = Vec::new();
        for first in (quarter * 250..(quarter + 1) * 250).step_by(25) {
            paid.extend(pay(&ledger, first..first + 25).await);
        }
        assert_replayed(&ledger, &paid).await;
        quarters.push(paid.len());
        control.advance(COMPLETED / 4);
        sweep(&ledger, &control, quarters.iter().rev().take(3).sum()).await;
    }

    assert!(quarters.chunks(4).all(|it| it.iter().sum::<usize>() > 450), "{quarters:?}");
}

#[tokio::test]
async fn a_compaction_waits_for_running_calls_and_admits_none_meanwhile() {
    let (disk, (clock, control)) = (Small::new(3 * MIB), Clock::manual(START));
    disk.state().cannot_punch = true;
    let ledger = disk.open(&clock);
    pay(&ledger, 0..1).await;
    let running = begin_all(&ledger, 1..3).await;
    fill(&ledger, 100).await;
    let punches = disk.state().punches;
    control.advance(COMPLETED);
    sweep(&ledger, &control, 0).await;

    assert!(begin_all(&ledger, 10_000..10_001).await.is_empty());
    let paid = commit_all(running).await;

    assert_eq!(begin_all(&ledger, 20_000..20_100).await.len(), 100);
    assert_replayed(&ledger, &paid).await;
    assert_eq!(disk.state().punches, punches);
}

#[tokio::test]
async fn the_forecast_after_a_restart_leaves_out_the_pages_of_expired_keys() {
    let (disk, (clock, control)) = (Small::new(64 * MIB), Clock::manual(START));
    let first = disk.open(&clock);
    pay(&first, 0..300).await;
    control.advance(COMPLETED / 2);
    pay(&first, 300..400).await;
    control.advance(COMPLETED / 2);
    sweep(&first, &control, 100).await;

    let ledger = disk.kill().open(&clock);
    pay(&ledger, 400..401).await;

    let (.., bytes_per_key) = forecast::label(&ledger.core).unwrap();
    assert!((4_096.0..4_600.0).contains(&bytes_per_key), "{bytes_per_key}");
}
