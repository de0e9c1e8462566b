//! Of two primaries that have each passed a roll call, gateways give up only one that has changed no key.

use oncegate_ledger::{
    Hold,
    suite::requests::{answer, begin, owner, request},
};
use tokio::{join, time::sleep};

use super::{
    forks::on_both_sides,
    harness::{Gateway, SECOND, World},
    memory::{Fault, Server},
    primaries::{add, is_stopped, trusting},
};
use crate::store::rows::KEYS;

/// Like [`on_both_sides`], but both servers have the intent of key 1, which the first gateway holds.
async fn with_intent_on_both_sides(world: &World) -> (Gateway, Gateway, Hold) {
    let on_old = trusting(world, &[1]).await;
    on_old.ready().await;
    let hold = owner(begin(&on_old.ledger, request(1)).await);
    add(world, Server::promote);
    world.cluster.servers()[0].restart();
    let on_new = trusting(world, &[0]).await;
    join!(on_old.ready(), on_new.ready());
    (on_old, on_new, hold)
}

/// Lets the gateway see both servers, and expects that it gives up neither of them.
async fn assert_both_are_stopped(world: &World, on_new: &Gateway) {
    on_new.heal();
    sleep(5 * SECOND).await;

    on_new.ledger.begin(request(1)).await.unwrap_err();
    assert!(is_stopped(world, 0) && is_stopped(world, 1));
}

#[tokio::test(start_paused = true)]
async fn an_old_primary_is_not_given_up_with_a_response_whose_reply_was_lost() {
    let world = World::new().await;
    let (on_old, on_new, hold) = with_intent_on_both_sides(&world).await;
    hold.gate().open().unwrap();
    // After the first try, only heartbeats arrive.
    on_old.link.plan().faults = vec![Some(Fault::LostRequest); 1000];
    on_old.link.plan().faults[0] = Some(Fault::LostReply);
    hold.commit(answer("receipt")).await.unwrap_err();
    on_old.shared.stop();

    assert_both_are_stopped(&world, &on_new).await;
}

#[tokio::test(start_paused = true)]
async fn an_old_primary_is_not_given_up_with_a_release_in_its_last_batch() {
    let world = World::new().await;
    let (on_old, on_new, hold) = with_intent_on_both_sides(&world).await;
    hold.release().await.unwrap();
    on_old.shared.stop();

    assert_both_are_stopped(&world, &on_new).await;
}

#[tokio::test(start_paused = true)]
async fn an_old_primary_is_not_given_up_with_a_key_that_was_written_back() {
    for has_only_replayed in [false, true] {
        let world = World::new().await;
        let late = trusting(&world, &[1]).await;
        let standby = world.cluster.backup();
        if has_only_replayed {
            let writer = world.gateway().await;
            writer.pay(1).await;
            writer.shared.stop();
            late.replay(1).await;
        } else {
            late.pay(1).await;
        }
        late.cut();
        world.cluster.fail_over_to(standby);
        add(&world, Server::promote);
        let (on_old, on_new) = join!(trusting(&world, &[1]), trusting(&world, &[0]));
        join!(on_old.ready(), on_new.ready());

        // The roll call has ended its sessions, so it goes on in new ones, which store no key themselves.
        late.link.plan().cut = vec![1];
        sleep(5 * SECOND).await;
        late.shared.stop();
        assert_eq!(world.count(KEYS), 1);

        assert_both_are_stopped(&world, &on_new).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_leaves_an_idle_primary_stops_the_ledger_only_if_it_has_lost_a_key() {
    for (write_back, has_paid) in [(0, false), (64 << 20, true)] {
        let world = World { write_back, ..World::new().await };
        let (on_old, on_new) = on_both_sides(&world).await;
        // A heartbeat that fails is no change of a key.
        on_old.cut();
        sleep(2 * SECOND).await;
        on_old.link.plan().cut = vec![1];
        sleep(2 * SECOND).await;
        let mut restored = world.cluster.backup();
        if has_paid {
            // Only the stop protects the key of a gateway that is gone.
            let dead = trusting(&world, &[1]).await;
            dead.pay(1).await;
            dead.shared.stop();
            on_old.pay(3).await;
        }
        on_old.cut();
        // The server loses the keys, so it looks idle in both cases.
        restored.restart();
        world.cluster.servers()[0] = restored;
        let paid = on_new.pay(2).await;
        on_new.heal();
        sleep(5 * SECOND).await;
        assert!(is_stopped(&world, 0) && !is_stopped(&world, 1));

        on_old.heal();
        sleep(5 * SECOND).await;

        if has_paid {
            on_new.ledger.begin(request(1)).await.unwrap_err();
        } else {
            assert_eq!(on_old.replay(2).await, paid);
        }
    }
}
