//! For how long, and under which ids, cookies are replayed.

use oncegate_core::domain::{CallerRule, Cookie, Identity, Presence, ScopePart};
use oncegate_ledger::{Sealing, codec::AnswerSecrets};

use super::*;

fn world(replay_cache: u64) -> World {
    let (mut world, sealing) = (World::new(), Sealing::default());
    sealing.set(&AnswerSecrets::new(&[Some([7; 32])]));
    let clock = world.shared.arbiter.clock().clone();
    let settings = embedded::Settings { clock: clock.clone(), ..embedded::Settings::memory() };
    let ledger = Arc::new(Embedded::with_latency(&settings, Duration::from_millis(1)));
    let limits = Limits { max_waiters_per_key: 10, replay_cache, stored: StoredLimits::default() };
    world.shared.arbiter = Arbiter::sealing((ledger, None), sealing, limits, clock);
    let identity = Identity::Cookie(Cookie::parse("cookie:sid").unwrap());
    world.settings.scope =
        CallerRule::new(vec![ScopePart { identity, presence: Presence::Required }], false);
    world.settings.replay_cookies = true;
    world
}

async fn gets_cookie(world: &World, status: StatusCode) -> bool {
    let mut request = keyed("k", "{}");
    request.headers_mut().insert("cookie", HeaderValue::from_static("sid=a"));
    let respond = move |_| {
        let mut response = created();
        *response.status_mut() = status;
        Ok(response)
    };
    let response = world.send_to(request, respond).await;
    assert_eq!(response.status(), status);
    assert!(!response.headers().contains_key("oncegate-cookies-at"));
    response.headers().contains_key("set-cookie")
}

#[tokio::test(start_paused = true)]
async fn the_cache_and_the_ledger_replay_cookies_for_one_minute() {
    for world in [world(0), world(1 << 20)] {
        for (seconds, expected) in [(0, true), (59, true), (1, false)] {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            assert_eq!(gets_cookie(&world, StatusCode::OK).await, expected);
        }
        assert_eq!(world.calls(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_gets_cookies_unless_it_wakes_a_minute_late() {
    for status in [StatusCode::OK, StatusCode::TOO_MANY_REQUESTS] {
        for (seconds, expected) in [(0, true), (60, false)] {
            let world = world(1 << 20);
            let mut first = Box::pin(gets_cookie(&world, status));
            let mut waiter = Box::pin(gets_cookie(&world, status));
            for request in [&mut first, &mut waiter] {
                tokio::time::timeout(Duration::from_millis(2), request).await.unwrap_err();
            }
            assert!(first.await);
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            assert_eq!((waiter.await, world.calls()), (expected, 1));
        }
    }
}
