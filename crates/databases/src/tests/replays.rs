//! A gateway writes back the responses that it has read.

use std::time::Duration;

use oncegate_core::domain::{KeyId, NextHop};
use oncegate_ledger::{
    Operator,
    suite::{
        requests::{answer, begin, completed, executing, owner, request},
        stalls::{WINDOW, form_blocking},
    },
};
use tokio::{join, time::sleep};

use super::{
    harness::{SECOND, World},
    primaries::trusting,
};
use crate::store::rows::{self, SessionRow};

const SMALL_JOURNAL: usize = 16 << 10;

/// The sum of the counters with which the sessions name their last batch that may have changed a key.
fn changes(world: &World) -> u64 {
    let rows = world.cluster.backup().rows;
    let sessions = rows.iter().filter(|(name, _)| name[0] == rows::SESSIONS);
    sessions.filter_map(|(_, row)| SessionRow::decode(&row.value).unwrap().changed).sum()
}

fn id(key: u8) -> KeyId {
    request(key).key
}

#[tokio::test(start_paused = true)]
async fn a_replayed_response_survives_a_writer_that_dies_with_the_primary() {
    // A gateway that has served for a while has a full journal.
    for earlier_payments in [0, 100] {
        let world = World::new().await;
        let dead = trusting(&world, &[]).await;
        let other = world
            .gateway_with(|settings, _| {
                settings.options.after_restart = crate::settings::AfterRestart::Trust;
                (settings.options.sessions, settings.options.write_back) = (1, SMALL_JOURNAL);
            })
            .await;
        for key in 0..earlier_payments {
            other.pay(100 + key).await;
        }
        let standby = world.cluster.backup();
        let paid = dead.pay(1).await;
        other.replay(1).await;
        dead.shared.stop();
        world.cluster.fail_over_to(standby);

        assert_eq!(other.replay(1).await, paid);
    }
}

#[tokio::test(start_paused = true)]
async fn a_replayed_redirect_and_a_replayed_response_without_a_key_survive_their_writer() {
    for is_redirect in [false, true] {
        let world = World::new().await;
        let (dead, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
        let payment = || if is_redirect { request(1) } else { form_blocking(100 * WINDOW) };
        let mut response = answer("paid");
        if is_redirect {
            response.status = http::StatusCode::TEMPORARY_REDIRECT;
            let next = NextHop { digest: [0; 32], retention: Duration::from_hours(48) };
            next.write(&mut response);
        }
        let standby = world.cluster.backup();
        executing(&dead.ledger, payment()).await.commit(response.clone()).await.unwrap();
        completed(begin(&other.ledger, payment()).await);
        dead.shared.stop();
        world.cluster.fail_over_to(standby);
        other.ready().await;

        assert_eq!(completed(begin(&other.ledger, payment()).await).response, response);
    }
}

#[tokio::test(start_paused = true)]
async fn more_replays_than_the_journal_holds_stop_no_ledger_and_push_no_change_out() {
    let world = World::new().await;
    let writer = world.gateway().await;
    let reader = world
        .gateway_with(|settings, _| {
            (settings.options.sessions, settings.options.write_back) = (1, SMALL_JOURNAL);
        })
        .await;
    for key in 100..200 {
        writer.pay(key).await;
    }
    let standby = world.cluster.backup();
    let paid = reader.pay(1).await;
    for key in 100..200 {
        reader.replay(key).await;
    }
    world.cluster.fail_over_to(standby);

    assert_eq!(writer.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_response_that_the_store_still_has_is_no_change() {
    let world = World::new().await;
    let (writer, reader) = join!(world.gateway(), world.gateway());
    writer.pay(1).await;
    sleep(2 * SECOND).await;
    let (standby, before) = (world.cluster.backup(), changes(&world));
    reader.shared.show(id(1)).await.unwrap().unwrap();
    world.cluster.fail_over_to(standby.clone());
    sleep(SECOND).await;
    reader.ready().await;
    reader.shared.show(id(1)).await.unwrap().unwrap();

    let name = rows::key_name(&id(1));
    assert_eq!(world.cluster.backup().rows[&name], standby.rows[&name]);
    assert_eq!(changes(&world), before);
}

#[tokio::test(start_paused = true)]
async fn a_replay_undoes_no_erasure_and_no_release_in_either_order_of_the_gateways() {
    for is_reader_first in [false, true] {
        let world = World::new().await;
        let (reader, operator) = join!(world.gateway(), world.gateway());
        let standby = world.cluster.backup();
        operator.pay(1).await;
        let running = executing(&operator.ledger, request(2)).await;
        let (token, mut failure) = (running.token(), answer("failed"));
        failure.status = http::StatusCode::INTERNAL_SERVER_ERROR;
        running.commit(failure).await.unwrap();
        join!(reader.replay(1), reader.replay(2));
        operator.shared.erase(id(1)).await.unwrap();
        let release = oncegate_ledger::Amendment::ReleaseCompleted { is_event: false };
        operator.shared.amend(id(2), token, release).await.unwrap();

        let second = if is_reader_first { &operator } else { &reader };
        second.cut();
        world.cluster.fail_over_to(standby);
        sleep(2 * SECOND).await;
        second.heal();

        assert!(reader.replay(1).await.response.is_erased());
        owner(begin(&reader.ledger, request(2)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_replay_undoes_no_erasure() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
    other.pay(1).await;
    let standby = world.cluster.backup();
    late.replay(1).await;
    late.cut();
    world.cluster.fail_over_to(standby);
    other.ready().await;
    other.shared.erase(id(1)).await.unwrap();
    late.heal();

    assert!(late.replay(1).await.response.is_erased());
}
