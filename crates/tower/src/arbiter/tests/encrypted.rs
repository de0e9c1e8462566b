//! With `answer_secrets`, a response and its copy under an alias are encrypted in the ledger, and clear for clients.

use http::header::SET_COOKIE;
use oncegate_core::domain::NoteKind;
use oncegate_ledger::{Ledger, Sealing, codec::AnswerSecrets};

use super::{
    tampered::{keyed, paid, send},
    *,
};
use crate::arbiter::KeyedCall;

const SPELLINGS: [&str; 2] = ["odd", "plain"];

pub(super) fn with_secret() -> Sealing {
    let sealing = Sealing::default();
    sealing.set(&AnswerSecrets::new(&[Some([7; AnswerSecrets::LENGTH])]));
    sealing
}

/// Starts a gateway without a cache on the ledger of `world`.
fn gateway(world: &World, sealing: Sealing) -> World {
    let limits =
        Limits { max_waiters_per_key: 1, replay_cache: 0, stored: StoredLimits::default() };
    let sides = (Arc::clone(&world.ledger) as _, None);
    let arbiter = Arbiter::sealing(sides, sealing, limits, world.clock.clone());
    World { arbiter, ..world.clone() }
}

fn odd(world: &World) -> KeyedCall {
    let mut call = keyed(world, "odd");
    call.set_alias(keyed(world, "plain"));
    call
}

async fn stored(world: &World, key: &str) -> StoredResponse {
    world.ledger.completed(keyed(world, key).key).await.unwrap().unwrap().response.clone()
}

#[tokio::test(start_paused = true)]
async fn each_spelling_is_stored_encrypted_and_read_in_clear_text() {
    let world = gateway(&World::new(), with_secret());

    send(&world, odd(&world), paid).await;

    for key in SPELLINGS {
        assert!(stored(&world, key).await.is_sealed(), "{key}");
        let retry = keyed(&world, key);
        let (found, _) = world.arbiter.completed(retry.key, &retry).await.unwrap().unwrap();
        assert!(!found.response.is_sealed(), "{key}");
        assert_eq!(answer_of(&send(&world, retry, paid).await), 1, "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_cookie_is_stored_in_clear_text_whenever_a_reload_removes_the_secret() {
    fn logged_in(live: u32) -> Execution<u32> {
        let Execution::Answered { mut stored, disposition, .. } = paid(live) else { panic!() };
        stored.headers.insert(SET_COOKIE, HeaderValue::from_static("session=1"));
        stored.note(NoteKind::CookiesAt, START.as_millis().to_string());
        Execution::Answered { stored, disposition, live }
    }
    for millis in 0..50 {
        let sealing = with_secret();
        let world = gateway(&World::new(), sealing.clone());
        let reload = async {
            sleep(Duration::from_millis(millis)).await;
            sealing.set(&AnswerSecrets::default());
        };

        tokio::join!(send(&world, odd(&world), logged_in), reload);

        for key in SPELLINGS {
            let response = stored(&world, key).await;
            assert!(!response.headers.contains_key(SET_COOKIE), "{key}, after {millis} ms");
        }
    }
}
