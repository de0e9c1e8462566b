//! While key rules change, a request finds its key under each of its ids.

use oncegate_core::domain::Secret;
use oncegate_ledger::Operator;

use super::{
    tampered::{Quirks, broken, gateway, keyed, paid, send},
    *,
};
use crate::arbiter::{KeyedCall, PreviousCall};

/// The ids of an oddly spelled request and of its alias, each with whether the previous rules have made it.
const IDS: [(&str, bool); 4] =
    [("odd", false), ("old odd", true), ("plain", false), ("old plain", true)];

fn changing(world: &World, current: &str, previous: &str) -> KeyedCall {
    let previous = Some(PreviousCall::new(keyed(world, previous)));
    KeyedCall { previous, ..keyed(world, current) }
}

fn with_all_ids(world: &World) -> Arc<KeyedCall> {
    let mut call = changing(world, "odd", "old odd");
    call.set_alias(changing(world, "plain", "old plain"));
    Arc::new(call)
}

/// Another gateway has run the request under this id.
async fn after_a_payment_under(id: &str) -> World {
    let world = World::new();
    send(&world, keyed(&world, id), paid).await;
    gateway(&world, Quirks::default())
}

/// A retired route forwards a request whose key the ledger doesn't have.
#[tokio::test(start_paused = true)]
async fn a_look_up_finds_a_key_under_any_id_of_its_request() {
    for (id, _) in IDS {
        let world = after_a_payment_under(id).await;
        assert_eq!(world.arbiter.may_have(&with_all_ids(&world)).await, Ok(true), "{id}");
    }
    let world = after_a_payment_under("another").await;
    assert_eq!(world.arbiter.may_have(&with_all_ids(&world)).await, Ok(false));
}

/// The log names that id. And several browsers can share a previous id, so its cookies are not replayed.
#[tokio::test(start_paused = true)]
async fn retries_get_the_response_under_any_id_and_learn_which_id_has_it() {
    for (id, is_previous) in IDS {
        let world = after_a_payment_under(id).await;
        let [first, second] = [with_all_ids(&world), with_all_ids(&world)];

        let verdicts = tokio::join!(
            send(&world, Arc::clone(&first), paid),
            send(&world, Arc::clone(&second), paid),
        );

        assert_eq!([answer_of(&verdicts.0), answer_of(&verdicts.1), world.executions()], [1; 3]);
        for call in [first, second] {
            assert_eq!(call.used_other().unwrap_or(&call).key, keyed(&world, id).key, "{id}");
            assert_eq!(call.used_previous().is_some(), is_previous, "{id}");
        }
    }
}

/// With `previous_key`, the previous id of each spelling comes from the same header.
#[tokio::test(start_paused = true)]
async fn a_request_whose_alias_has_the_same_previous_id_does_not_wait_for_itself() {
    let world = gateway(&World::new(), Quirks { is_before_switch: true, ..Quirks::default() });
    let mut call = changing(&world, "odd", "header");
    call.set_alias(changing(&world, "plain", "header"));

    let verdict = send(&world, call, paid).await;

    assert_eq!(answer_of(&verdict), 1);
}

/// Each secret gives the request another fingerprint.
#[tokio::test(start_paused = true)]
async fn a_duplicate_joins_the_first_request_while_the_key_secret_changes() {
    for is_before_switch in [true, false] {
        let world = gateway(&World::new(), Quirks { is_before_switch, ..Quirks::default() });
        let request = || {
            let mut call = changing(&world, "new", "old");
            let secret = Some(Arc::new(Secret::new(*b"the new secret")));
            call.subject = Arc::new(Subject { secret, ..Subject::clone(&call.subject) });
            call.fingerprint = call.subject.fingerprint(&world.recipe);
            send(&world, call, paid)
        };

        let (first, duplicate) = tokio::join!(request(), request());

        assert_eq!([answer_of(&first), answer_of(&duplicate), world.executions()], [1; 3]);
    }
}

/// Otherwise a retry would get another response from each gateway.
#[tokio::test(start_paused = true)]
async fn the_previous_id_takes_precedence_over_a_cached_response_of_the_current_one() {
    let world = after_a_payment_under("old").await;
    send(&world, keyed(&world, "new"), paid).await;

    let retry = send(&world, changing(&world, "new", "old"), paid).await;

    assert_eq!(answer_of(&retry), 1);
}

/// The old or the new scope can be the same for two callers, who must not get each other's response.
#[tokio::test(start_paused = true)]
async fn two_payments_that_share_only_their_unused_id_both_run() {
    for (is_before_switch, ids) in [
        (true, [("shared", "one"), ("shared", "two")]),
        (false, [("one", "shared"), ("two", "shared")]),
    ] {
        let world = gateway(&World::new(), Quirks { is_before_switch, ..Quirks::default() });
        let [one, two] = ids.map(|(current, previous)| changing(&world, current, previous));

        let (one, two) = tokio::join!(send(&world, one, paid), send(&world, two, paid));

        assert_ne!(answer_of(&one), answer_of(&two), "{ids:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_alias_stops_the_plain_spelling_under_either_id_for_as_long_as_its_key_is_resent() {
    for is_before_switch in [true, false] {
        let mut world = gateway(&World::new(), Quirks { is_before_switch, ..Quirks::default() });
        world.policy.takeover = Takeover::UpTo(3);
        for _ in 0..2 {
            send(&world, with_all_ids(&world), broken).await;
            sleep(world.policy.retention.unknown.unwrap() * 2 / 3).await;
        }

        let plain = send(&world, changing(&world, "plain", "old plain"), paid).await;

        assert_eq!((refusal_of(&plain), world.executions()), (Refusal::OutcomeUnknown, 2));
    }
}

/// The probe asks the API with that key.
#[tokio::test(start_paused = true)]
async fn a_key_under_its_previous_id_is_stored_with_the_previous_secret() {
    let world = gateway(&World::new(), Quirks { is_before_switch: true, ..Quirks::default() });
    let with_secret = |id: &str| {
        let call = keyed(&world, id);
        let secret = Some(Arc::new(Secret::new(format!("the {id} secret").into_bytes())));
        let subject = Arc::new(Subject { secret, ..Subject::clone(&call.subject) });
        KeyedCall { subject, stored_key: Some(HeaderValue::from_static("k")), ..call }
    };
    let old = with_secret("old");
    let previous = Some(PreviousCall::new(old.clone()));

    send(&world, KeyedCall { previous, ..with_secret("new") }, broken).await;

    let request = world.ledger.show(old.key).await.unwrap().unwrap().request.unwrap();
    assert_eq!(request.key.open(&old.key, old.subject.secret.as_deref()).unwrap(), b"k");
}
