//! A gateway writes back after the others have served without it.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Retention, Timestamp};
use oncegate_ledger::{
    Begin, Begun, Candidates, Conflict, Generation, KeyRules, Operator, RuleNames, Side,
    suite::{
        requests::{answer, begin, completed, executing, owner, request, takeover, unknown},
        stalls::WINDOW,
    },
};
use tokio::{join, time::sleep};

use super::{
    harness::{SECOND, World},
    primaries::trusting,
};
use crate::store::rows;

/// Who has freed a key on the old primary.
#[derive(Clone, Copy, Debug)]
enum FreedBy {
    Operator,
    /// A request has found its previous id expired, and has deleted it.
    SwitchOfIds,
}

/// Key rules after a switch, under which each request creates its key with its current id.
#[derive(Debug)]
struct Switched;

impl KeyRules for Switched {
    fn text(&self) -> Vec<u8> {
        b"switched".to_vec()
    }

    fn replace(&self, _: &[u8], _: Timestamp, _: Timestamp) -> Result<Vec<u8>, Vec<Conflict>> {
        Ok(self.text())
    }

    fn generation(&self, _: &[u8]) -> Option<Arc<dyn Generation>> {
        Some(Arc::new(Self))
    }
}

impl Generation for Switched {
    fn active(&self, _: Option<&RuleNames>) -> Option<Side> {
        Some(Side::Current)
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_release_removes_neither_a_response_nor_an_unknown_outcome() {
    for freed_by in [FreedBy::Operator, FreedBy::SwitchOfIds] {
        for has_response in [true, false] {
            let world = World::new().await;
            let (holder, late, other) =
                join!(trusting(&world, &[]), trusting(&world, &[]), trusting(&world, &[]));
            let brief =
                Retention { completed: Duration::from_hours(24), unknown: Some(2 * WINDOW) };
            let key = || match freed_by {
                FreedBy::Operator => request(1),
                FreedBy::SwitchOfIds => Begin { retention: brief, ..request(1) },
            };
            let running = executing(&holder.ledger, key()).await;
            holder.cut();
            sleep(3 * WINDOW).await;
            let standby = world.cluster.backup();
            match freed_by {
                FreedBy::Operator => late.shared.release(key().key, running.token()).await.unwrap(),
                FreedBy::SwitchOfIds => {
                    let ids =
                        Candidates { current: request(2), previous: Some(key()), rule_names: None };
                    drop(late.ledger.begin_either(ids).await);
                }
            }
            assert_eq!(world.count(rows::KEYS), 0);

            late.cut();
            world.cluster.fail_over_to(standby);
            other.ready().await;
            holder.heal();
            drop(if has_response {
                running.commit(answer("paid")).await
            } else {
                running.abandon(Cause::TimedOut).await
            });
            sleep(2 * SECOND).await;
            late.heal();
            late.ready().await;

            // This request waits for the session that has the release.
            let retry = begin(&late.ledger, key()).await;
            assert!(!matches!(retry, Begun::Owner(_)), "{freed_by:?} {has_response}");
            assert_eq!(matches!(retry, Begun::Completed(_)), has_response, "{freed_by:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_gateway_frees_the_key_of_its_own_attempt_that_sent_nothing() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
    let hold = owner(begin(&late.ledger, request(1)).await);
    let standby = world.cluster.backup();
    hold.release().await.unwrap();
    late.cut();
    world.cluster.fail_over_to(standby);
    other.ready().await;
    late.heal();
    late.ready().await;

    // The gateway is ready with any session. This request waits for the one that has the release.
    owner(begin(&late.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_comes_back_under_its_previous_id_hides_no_response() {
    for previous in [request(1), takeover(1, 3)] {
        let world = World::new().await;
        let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
        other.ledger.change_rules(Arc::new(Switched)).await.unwrap();
        sleep(2 * SECOND).await;
        let standby = world.cluster.backup();
        late.give_up(1).await;
        late.cut();
        world.cluster.fail_over_to(standby);
        let paid = other.pay(2).await;
        late.heal();
        late.ready().await;
        unknown(begin(&late.ledger, request(1)).await);

        let ids = Candidates { current: request(2), previous: Some(previous), rule_names: None };
        let (side, retry) = other.ledger.begin_either(ids).await.unwrap();

        assert_eq!((side, completed(retry)), (Side::Current, paid));
    }
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_comes_back_under_its_previous_id_is_not_resent_beside_a_running_one() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
    other.ledger.change_rules(Arc::new(Switched)).await.unwrap();
    sleep(2 * SECOND).await;
    let standby = world.cluster.backup();
    late.give_up(1).await;
    late.cut();
    world.cluster.fail_over_to(standby);
    other.ready().await;
    let _running = executing(&other.ledger, request(2)).await;
    late.heal();
    late.ready().await;
    unknown(begin(&late.ledger, request(1)).await);

    let ids = Candidates { current: request(2), previous: Some(takeover(1, 3)), rule_names: None };
    let (side, retry) = other.ledger.begin_either(ids).await.unwrap();

    assert!(matches!((side, &retry), (Side::Current, Begun::InProgress)), "{retry:?}");
}

#[tokio::test(start_paused = true)]
async fn a_gateway_stays_late_if_a_second_failover_loses_its_write_back() {
    for is_released in [false, true] {
        let world = World::new().await;
        let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
        let first_standby = world.cluster.backup();
        // The lost attempt gets a higher token than the one that follows it.
        for key in 2..100 {
            late.pay(key).await;
        }
        if is_released {
            owner(begin(&late.ledger, request(1)).await).release().await.unwrap();
        } else {
            late.give_up(1).await;
        }
        late.cut();
        world.cluster.fail_over_to(first_standby);
        let paid = other.pay(1).await;
        sleep(2 * SECOND).await;

        let second_standby = world.cluster.backup();
        late.heal();
        late.ready().await;
        sleep(2 * SECOND).await;
        world.cluster.fail_over_to(second_standby);
        sleep(2 * SECOND).await;

        assert_eq!(other.replay(1).await.response, paid.response);
    }
}

/// If the late gateway's outcome has not expired, it wins by its token. `docs/reference/limitations.md` admits that.
#[tokio::test(start_paused = true)]
async fn a_late_write_back_into_a_second_failover_frees_no_key() {
    for has_expired in [true, false] {
        let world = World::new().await;
        let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
        let first_standby = world.cluster.backup();
        // The lost attempt gets a higher token than the one that follows it.
        for key in 2..100 {
            late.pay(key).await;
        }
        let unknown_for = if has_expired { SECOND } else { Duration::from_hours(24) };
        let retention = Retention { unknown: Some(unknown_for), ..request(1).retention };
        let lost = executing(&late.ledger, Begin { retention, ..request(1) }).await;
        lost.abandon(Cause::TimedOut).await.unwrap();
        late.cut();
        world.cluster.fail_over_to(first_standby);
        sleep(WINDOW).await;

        let second_standby = world.cluster.backup();
        let paid = other.pay(1).await;
        late.heal();
        late.ready().await;
        sleep(2 * SECOND).await;
        other.cut();
        world.cluster.fail_over_to(second_standby);
        sleep(2 * SECOND).await;
        other.heal();
        other.ready().await;

        let retry = begin(&other.ledger, request(1)).await;
        if has_expired {
            assert_eq!(completed(retry).response, paid.response);
        } else {
            unknown(retry);
        }
    }
}

/// `docs/reference/limitations.md` admits this. To close it, a release on time would have to lose against the
/// response of an earlier attempt, and the result of a merge would then depend on the order of the gateways.
#[tokio::test(start_paused = true)]
async fn a_release_in_a_second_failover_beats_a_restored_key_unless_the_standby_has_that_release() {
    for has_release in [false, true] {
        let world = World::new().await;
        let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
        let first_standby = world.cluster.backup();
        let paid = late.pay(1).await;
        late.cut();
        world.cluster.fail_over_to(first_standby);
        other.ready().await;
        sleep(2 * SECOND).await;

        // The key looks new here, but this attempt sends nothing.
        let mut second_standby = world.cluster.backup();
        owner(begin(&other.ledger, request(1)).await).release().await.unwrap();
        if has_release {
            second_standby = world.cluster.backup();
        }
        late.heal();
        assert_eq!(late.replay(1).await, paid);
        // In the other order, the late gateway's response would replace the release.
        other.cut();
        world.cluster.fail_over_to(second_standby);
        sleep(2 * SECOND).await;
        other.heal();
        late.ready().await;

        let retry = begin(&late.ledger, request(1)).await;
        assert_eq!(matches!(retry, Begun::Completed(_)), has_release, "{retry:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_release_of_an_own_intent_frees_no_key_that_another_late_gateway_may_have_run() {
    for has_second_attempt in [false, true] {
        let world = World::new().await;
        let (caller, releaser, other) =
            join!(trusting(&world, &[]), trusting(&world, &[]), trusting(&world, &[]));
        let first_standby = world.cluster.backup();
        caller.give_up(1).await;
        caller.cut();
        world.cluster.fail_over_to(first_standby);
        releaser.ready().await;
        sleep(2 * SECOND).await;

        // The key looks new here, but these attempts send nothing.
        let unsent = owner(begin(&releaser.ledger, request(1)).await);
        let second_standby = world.cluster.backup();
        unsent.release().await.unwrap();
        if has_second_attempt {
            owner(begin(&releaser.ledger, request(1)).await).release().await.unwrap();
        }
        releaser.cut();
        world.cluster.fail_over_to(second_standby);
        other.ready().await;
        for late in [&caller, &releaser] {
            late.heal();
            sleep(2 * SECOND).await;
        }

        assert!(unknown(begin(&other.ledger, request(1)).await).may_have_run);
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_has_missed_a_whole_roll_call_is_late_for_the_next_one_too() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
    let standby = world.cluster.backup();
    // The lost attempt gets a higher token than the one that follows it.
    world.cluster.servers()[0].version += 1_000_000;
    owner(begin(&late.ledger, request(1)).await).release().await.unwrap();
    late.cut();
    world.cluster.fail_over_to(standby);
    let paid = other.pay(1).await;

    world.cluster.fail_over_to(world.cluster.backup());
    late.heal();

    assert_eq!(late.replay(1).await.response, paid.response);
}

#[tokio::test(start_paused = true)]
async fn a_late_holder_leaves_a_response_that_has_got_the_version_of_its_intent() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
    let standby = world.cluster.backup();
    let unsent = owner(begin(&late.ledger, request(1)).await);
    let name = rows::key_name(&request(1).key);
    let version = world.cluster.backup().rows[&name].version;
    late.cut();
    world.cluster.fail_over_to(standby);
    other.ready().await;
    // The write-back has no reason to write the response of a second attempt again.
    other.give_up(1).await;
    executing(&other.ledger, takeover(1, 2)).await.commit(answer("paid")).await.unwrap();
    world.cluster.servers()[0].rows.get_mut(&name).unwrap().version = version;
    late.heal();

    drop(unsent.release().await);

    assert_eq!(late.replay(1).await.response, answer("paid"));
}
