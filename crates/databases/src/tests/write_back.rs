//! Living gateways restore what a failover has lost.

use std::time::Duration;

use oncegate_core::domain::{Cause, StoredBody, StoredResponse};
use oncegate_ledger::{
    Ledger, Operator,
    suite::requests::{answer, begin, executing, owner, request, unknown},
};
use tokio::{
    join,
    time::{Instant, sleep},
};

use super::{
    harness::{Gateway, SECOND, SESSION_TIMEOUT, START, World},
    memory::Fault,
};
use crate::{
    AfterRestart, MAX_STORED_BODY, ROLL_CALL, assess,
    store::{
        Row,
        rows::{self, KEYS, SessionId, SessionRow},
    },
    write_back::journal::Journal,
};

fn largest_answer() -> StoredResponse {
    StoredResponse { body: StoredBody::Kept(vec![b'x'; MAX_STORED_BODY].into()), ..answer("") }
}

async fn release(gateway: &Gateway, key: u8) {
    let token = unknown(begin(&gateway.ledger, request(key)).await).token;
    gateway.shared.release(request(key).key, token).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn every_state_of_a_key_comes_back_in_either_order_of_the_gateways() {
    for is_one_late in [false, true] {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let begun_before = executing(&one.ledger, request(1)).await;
        let standby = world.cluster.backup();
        begun_before.commit(answer("first")).await.unwrap();
        let paid = [one.replay(1).await, one.pay(2).await];
        one.give_up(3).await;
        one.give_up(4).await;
        release(&other, 4).await;
        one.give_up(5).await;
        release(&one, 5).await;
        let again = other.pay(5).await;
        one.pay(6).await;
        other.shared.erase(request(6).key).await.unwrap();
        owner(begin(&one.ledger, request(7)).await).release().await.unwrap();
        let running = executing(&other.ledger, request(8)).await;
        let token = running.token();

        let late = if is_one_late { &one } else { &other };
        late.cut();
        world.cluster.fail_over_to(standby);
        sleep(ROLL_CALL + 2 * SECOND).await;
        late.heal();
        running.commit(answer("last")).await.unwrap();

        let judge = world.gateway().await;
        assert_eq!([judge.replay(1).await, judge.replay(2).await], paid);
        assert_eq!(unknown(begin(&judge.ledger, request(3)).await).cause, Some(Cause::TimedOut));
        assert_eq!(judge.replay(5).await, again);
        assert!(judge.replay(6).await.response.is_erased());
        assert_eq!(judge.replay(8).await.token, token);
        for free in [4, 7] {
            let hold = owner(begin(&judge.ledger, request(free)).await);
            assert!(hold.token() > token && hold.attempt() == 1, "{free}");
        }
        assert_eq!(assess(&world.settings()).await.unwrap(), None);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_second_failover_can_come_at_any_moment() {
    for (copied, promoted) in (0..30).map(|step| (step, step * step * 5)) {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let standby = world.cluster.backup();
        let paid = [one.pay(1).await, other.pay(2).await];
        let running = executing(&one.ledger, request(3)).await;
        world.cluster.fail_over_to(standby);
        one.shared.core.wake_sessions();
        sleep(Duration::from_millis(copied * 2)).await;
        let standby = world.cluster.backup();
        sleep(Duration::from_millis(promoted)).await;
        world.cluster.fail_over_to(standby);

        running.commit(answer("last")).await.unwrap();
        assert_eq!([other.replay(1).await, one.replay(2).await], paid, "{copied}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_whose_reply_was_lost_comes_back_too() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let standby = world.cluster.backup();
    let lose_reply = || gateway.link.plan().faults.push(Some(Fault::LostReply));
    lose_reply();
    let running = executing(&gateway.ledger, request(1)).await;
    let answered = executing(&gateway.ledger, request(2)).await;
    lose_reply();
    answered.commit(answer("first")).await.unwrap();
    let paid = gateway.replay(2).await;

    world.cluster.fail_over_to(standby);

    assert_eq!(gateway.replay(2).await, paid);
    running.commit(answer("last")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_marker_of_a_release_is_swept_after_the_roll_call() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let standby = world.cluster.backup();
    owner(begin(&gateway.ledger, request(1)).await).release().await.unwrap();
    world.cluster.fail_over_to(standby);

    sleep(2 * SECOND).await;
    assert_eq!(world.count(KEYS), 1);
    sleep(SESSION_TIMEOUT).await;
    assert_eq!(world.count(KEYS), 0);
}

#[tokio::test(start_paused = true)]
async fn sessions_that_ended_or_began_in_the_lost_span_block_nothing() {
    let world = World::new().await;
    let (one, other) = join!(world.gateway(), world.gateway());
    let standby = world.cluster.backup();
    let mut paid = Vec::new();
    for key in 1..=3 {
        paid.push(one.pay(key).await);
        one.cut();
        sleep(2 * SESSION_TIMEOUT).await;
        one.heal();
        sleep(2 * SECOND).await;
    }

    world.cluster.fail_over_to(standby);

    assert_eq!(vec![other.replay(1).await, other.replay(2).await, other.replay(3).await], paid);
}

#[tokio::test(start_paused = true)]
async fn the_roll_call_waits_for_a_gateway_that_the_new_server_has_never_seen() {
    let world = World::new().await;
    let witness = world.gateway().await;
    let standby = world.cluster.backup();
    let newcomer = world.gateway().await;
    let paid = newcomer.pay(1).await;
    sleep(2 * SECOND).await;
    newcomer.cut();
    world.cluster.fail_over_to(standby);

    witness.never_runs(1).await;
    let (trouble, name) = (witness.trouble(), &*newcomer.shared.core.settings.gateway);
    assert!([name, "failover", "last seen at"].iter().all(|it| trouble.contains(it)), "{trouble}");

    newcomer.heal();
    assert_eq!(witness.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_came_and_went_in_the_lost_span_blocks_its_successor() {
    let world = World::new().await;
    world.gateway().await.ledger.close().await;
    let standby = world.cluster.backup();
    let gone = world.gateway().await;
    gone.pay(1).await;
    gone.ledger.close().await;
    let successor = world.gateway().await;

    world.cluster.fail_over_to(standby);

    successor.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_that_loses_writes_does_not_pass_over_a_dead_gateway() {
    let world = World::new().await;
    let (dead, other) = join!(world.gateway(), world.gateway());
    let mut cut_off = world.cluster.backup();
    dead.pay(1).await;
    other.pay(2).await;
    dead.shared.stop();

    cut_off.restart();
    world.cluster.servers()[0] = cut_off;

    other.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_stops_while_the_store_is_away_writes_back_and_ends_its_sessions() {
    let world = World::new().await;
    let (stopping, other) = join!(world.gateway(), world.gateway());
    let standby = world.cluster.backup();
    let paid = stopping.pay(1).await;
    world.cluster.servers()[0].is_down = true;

    join!(stopping.shared.close_by(SECOND, Instant::now() + 40 * SECOND), async {
        sleep(30 * SECOND).await;
        world.cluster.fail_over_to(standby);
    });

    assert_eq!(other.replay(1).await, paid);
}

#[test]
fn the_journal_stays_within_its_memory_whatever_the_sizes_are() {
    const LIMIT: usize = 1 << 20;
    let used = allocation_counter::measure(|| {
        let mut journal = Journal::new(LIMIT);
        let sizes = [(20_000, 100), (40, 60_000), (20_000, 1), (5_000, 700)];
        let sizes = sizes.into_iter().flat_map(|(count, size)| std::iter::repeat_n(size, count));
        for (size, counter) in sizes.zip(1..) {
            let (gateway, server, clock) = (String::new(), String::new(), START);
            let row = SessionRow {
                gateway,
                wants: None,
                counter,
                server,
                timeout_ms: 0,
                clock,
                is_ended: false,
                keys: None,
                began_at: None,
                changed: None,
            };
            journal.send(SessionId(1), row);
            let (name, row) = (
                rows::key_name(&request(1).key),
                Row { version: counter, rank: 1, value: vec![1; size].into() },
            );
            journal.acknowledge(counter, [(&name[..], row, true)].into_iter());
        }
    });
    assert!(
        (LIMIT * 3 / 4..LIMIT + 60_000).contains(&used.bytes_max.try_into().unwrap()),
        "{used:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_stopping_gateway_waits_for_the_standby_and_writes_back_after_a_failover() {
    let world = World::new().await;
    let (stopping, other) = join!(world.gateway(), world.gateway());
    let standby = world.cluster.backup();
    stopping.link.plan().lagging = Some(standby.status.server.clone());
    let paid = stopping.pay(1).await;

    let deadline = Instant::now() + 30 * SECOND;
    join!(stopping.ledger.close_by(SECOND, deadline), async {
        sleep(20 * SECOND).await;
        world.cluster.fail_over_to(standby);
    });

    assert!(Instant::now() < deadline);
    assert_eq!(stopping.ledger.unsafe_writes(), None);
    assert_eq!(other.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_stopping_gateway_waits_for_the_standby_only_until_its_deadline() {
    let world = World::new().await;
    let stopping = world.gateway().await;
    stopping.link.plan().lagging = Some(world.cluster.backup().status.server);

    let deadline = Instant::now() + 30 * SECOND;
    stopping.ledger.close_by(SECOND, deadline).await;

    assert_eq!(Instant::now(), deadline);
    assert_eq!(stopping.ledger.unsafe_writes(), Some("a standby lacks them"));
}

#[tokio::test(start_paused = true)]
async fn a_stopping_gateway_writes_again_if_its_end_was_not_acknowledged() {
    let world = World::new().await;
    let stopping = world.gateway_with(|settings, _| settings.options.sessions = 1).await;
    stopping.link.plan().loses_end = true;

    stopping.ledger.close().await;

    assert_eq!(world.count(rows::SESSIONS), 2);
}

#[tokio::test(start_paused = true)]
async fn a_release_whose_reply_was_lost_comes_back_too() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let unsent = owner(begin(&gateway.ledger, request(1)).await);
    let standby = world.cluster.backup();
    gateway.link.plan().faults.push(Some(Fault::LostReply));
    unsent.release().await.unwrap();

    world.cluster.fail_over_to(standby);

    gateway.ready().await;
    owner(begin(&gateway.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn responses_that_fit_no_single_batch_are_all_stored_and_all_come_back() {
    let world = World::new().await;
    let gateway = world.gateway_with(|settings, _| settings.options.sessions = 1).await;
    let standby = world.cluster.backup();
    let large = largest_answer();
    let first = executing(&gateway.ledger, request(1)).await;
    let second = executing(&gateway.ledger, request(2)).await;

    let (first, second) = join!(first.commit(large.clone()), second.commit(large.clone()));
    first.and(second).unwrap();
    world.cluster.fail_over_to(standby);

    for key in [1, 2] {
        assert_eq!(gateway.replay(key).await.response, large);
    }
    assert_eq!(gateway.link.plan().sizes.iter().max(), Some(&1));
}

#[tokio::test(start_paused = true)]
async fn trust_does_not_pass_over_a_gateway_whose_write_back_outlasts_its_session_timeout() {
    let world = World::new().await;
    let trusting = || {
        world.gateway_with(|settings, _| {
            (settings.options.after_restart, settings.options.sessions) = (AfterRestart::Trust, 1);
        })
    };
    let (slow, other) = join!(trusting(), trusting());
    let standby = world.cluster.backup();
    // Each of these responses fills a batch, and the oldest is written back last.
    for key in 1..=8 {
        executing(&slow.ledger, request(key)).await.commit(largest_answer()).await.unwrap();
    }

    world.cluster.fail_over_to(standby);
    while world.count(KEYS) == 0 {
        assert!(world.clock.wall() < START.after(SESSION_TIMEOUT), "nothing is written back");
        sleep(Duration::from_millis(1)).await;
    }
    slow.link.plan().disk = 3 * SECOND;

    assert_eq!(other.replay(1).await.response, largest_answer());
}

#[tokio::test(start_paused = true)]
async fn a_stopping_gateway_reports_a_standby_that_has_gone_without_its_writes() {
    let world = World::new().await;
    let stopping = world.gateway().await;
    stopping.link.plan().lagging = Some(world.cluster.backup().status.server);

    join!(stopping.ledger.close_by(SECOND, Instant::now() + 30 * SECOND), async {
        sleep(SECOND).await;
        stopping.link.plan().lagging = None;
    });

    assert_eq!(stopping.ledger.unsafe_writes(), Some("no standby has confirmed them"));
}
