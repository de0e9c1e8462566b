//! Clients that follow redirects with the same key.

use oncegate_core::domain::{KeyPart, KeySources, Secret};
use tokio::time::advance;

use super::{arrival::before_the_switch, *};

const DAY: Duration = Duration::from_hours(24);

fn to(target: &str) -> Request<Full<Bytes>> {
    let mut request = keyed("k", "{}");
    *request.uri_mut() = target.parse().unwrap();
    request
}

impl World {
    /// If the request runs, the service responds with `status` and `location`.
    async fn redirect(&self, request: Request<Full<Bytes>>, status: u16, location: &str) -> Answer {
        let response = Response::builder().status(status).header("location", location.as_bytes());
        let response = response.body(Full::from("moved")).unwrap();
        self.send_to(request, move |_| Ok(response.clone())).await
    }

    async fn status(&self, target: &str) -> StatusCode {
        self.send(to(target)).await.status()
    }
}

#[tokio::test(start_paused = true)]
async fn a_hop_runs_once_however_its_location_is_written() {
    for (location, target) in [
        ("/v1/pay/", "/v1/pay/"),
        ("pay/?a=1#top", "/v1/pay/?a=1"),
        ("../../v2/./pay", "/v2/pay"),
        (".", "/v1/"),
        ("?b=http://c/d", "/v1/pay?b=http://c/d"),
        ("/v1/pay:now?", "/v1/pay:now"),
        ("HTTPS://API.example.com:443/v1/pay/", "/v1/pay/"),
        ("http://api.example.com", "/"),
        ("//eu.example.com:8443/v1/pay?a=1", "http://eu.example.com:8443/v1/pay?a=1"),
        ("/caf\u{e9}/%7ea b?c[]=1", "/caf%C3%A9/~a%20b?c%5B%5D=1"),
    ] {
        let world = World::new();
        for _ in 0..2 {
            let redirect = world.redirect(to("/v1/pay?a=1"), 307, location).await;
            assert_eq!(redirect.status(), 307);
            assert!(!redirect.headers().contains_key("oncegate-next-hop"));
            let both = tokio::join!(world.status(target), world.status(target));
            assert_eq!(both, (StatusCode::CREATED, StatusCode::CREATED), "{location}");
        }
        assert_eq!(world.calls(), 2, "{location}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_same_request_to_the_location_is_a_hop() {
    let world = World::new();
    world.redirect(to("/a"), 308, "/b").await;
    for _ in 0..2 {
        for target in ["/c", "/b?c", "/b/", "http://other.example.com/b"] {
            assert_eq!(world.status(target).await, 422, "{target}");
        }
        assert_eq!(world.send(to("/b").map(|_| Full::from("[]"))).await.status(), 422);
        assert_eq!(world.status("/b").await, 201);
    }
    assert_eq!(world.calls(), 2);
}

#[tokio::test(start_paused = true)]
async fn only_a_redirect_that_keeps_the_method_has_a_hop() {
    for (method, status, calls) in
        [("POST", 201, 1), ("POST", 302, 1), ("PATCH", 303, 1), ("PATCH", 301, 2)]
    {
        let (world, mut requests) = (World::new(), [to("/a"), to("/b")]);
        for request in &mut requests {
            *request.method_mut() = method.parse().unwrap();
        }
        let [first, next] = requests;
        world.redirect(first, status, "/b").await;
        world.send(next).await;
        assert_eq!(world.calls(), calls, "{method} {status}");
    }
}

#[tokio::test(start_paused = true)]
async fn five_hops_run_and_each_redirect_outlives_the_next() {
    let world = World::new();
    for _ in 0..2 {
        let mut ends = Vec::new();
        for hop in 0..=5 {
            let moved = world.redirect(to(&format!("/{hop}")), 307, &(hop + 1).to_string()).await;
            let expires = moved.headers()["idempotency-expires"].to_str().unwrap();
            ends.push(httpdate::parse_http_date(expires).unwrap());
            advance(Duration::from_hours(1)).await;
        }
        assert!(ends.is_sorted_by(|first, next| first > next), "{ends:?}");
        assert_eq!(world.status("/6").await, 422);
    }
    assert_eq!(world.calls(), 6);
}

#[tokio::test(start_paused = true)]
async fn a_late_hop_stays_unknown_for_its_whole_retention() {
    let world = World::new();
    world.redirect(to("/a"), 307, "/b").await;
    advance(7 * DAY).await;
    world.send_to(to("/b"), |_| Err("broken".into())).await;
    advance(6 * DAY).await;
    assert_eq!(problem(world.send(to("/b")).await).await.1["code"], "outcome-unknown");
    // A new attempt would outlive the redirect.
    advance(2 * DAY).await;
    assert_eq!((world.status("/b").await.as_u16(), world.calls()), (422, 2));
    advance(2 * DAY).await;
    assert_eq!((world.status("/b").await.as_u16(), world.calls()), (201, 3));
}

#[tokio::test(start_paused = true)]
async fn a_redirect_expires_even_if_unknown_keys_do_not() {
    let mut world = World::new();
    Arc::make_mut(&mut world.settings.policy).retention.unknown = None;
    world.redirect(to("/a"), 307, "/b").await;
    world.send_to(to("/b"), |_| Err("broken".into())).await;
    advance(15 * DAY).await;
    assert_eq!((world.status("/a").await.as_u16(), world.calls()), (307, 2));

    advance(2 * DAY).await;
    world.redirect(to("/a"), 307, "/b").await;

    assert_eq!(world.calls(), 3);
    assert_eq!((world.status("/b").await.as_u16(), world.calls()), (409, 3));
}

/// Takes the order from the query, and keeps its unknown keys this long.
fn keep_orders(world: &mut World, unknown: Option<Duration>) {
    world.settings.order.ignores_client_key = true;
    world.settings.key_from = Some(KeySources::new(vec![KeyPart::parse("query:order").unwrap()]));
    Arc::make_mut(&mut world.settings.policy).retention.unknown = unknown;
}

#[tokio::test(start_paused = true)]
async fn the_redirect_of_an_order_never_expires_if_unknown_keys_do_not() {
    let mut world = World::new();
    keep_orders(&mut world, None);
    world.redirect(to("/a?order=7"), 307, "/b?order=7").await;
    world.redirect(to("/b?order=7"), 307, "/c?order=7").await;
    world.send_to(to("/c?order=7"), |_| Err("broken".into())).await;
    advance(100 * DAY).await;
    assert_eq!((world.status("/c?order=7").await.as_u16(), world.calls()), (409, 3));
}

#[tokio::test(start_paused = true)]
async fn a_redirect_is_still_followed_after_a_change_to_never() {
    for has_orders in [false, true] {
        let mut world = World::new();
        if has_orders {
            keep_orders(&mut world, Some(7 * DAY));
        }
        world.redirect(to("/a?order=7"), 307, "/b?order=7").await;
        advance(7 * DAY).await;

        Arc::make_mut(&mut world.settings.policy).retention.unknown = None;

        assert_eq!((world.status("/b?order=7").await.as_u16(), world.calls()), (201, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_redirect_can_be_followed_when_the_ledger_has_no_room_for_its_body() {
    let world = World::new();
    let stored = StoredLimits { total: Some(1), per_scope: None };
    world.shared.arbiter.resize(Limits { max_waiters_per_key: 1, replay_cache: 0, stored });
    world.redirect(to("/a"), 307, "/b").await;
    assert_eq!(world.status("/b").await, 201);
    assert_eq!((world.status("/b").await.as_u16(), world.calls()), (409, 2));
}

#[tokio::test(start_paused = true)]
async fn a_redirect_that_is_stored_under_the_previous_key_secret_can_be_followed() {
    let mut world = before_the_switch();
    let secret = |text: &str| Some(Arc::new(Secret::new(text.as_bytes())));
    let scope = world.settings.scope.clone();
    world.shared.secret = secret("the new secret");
    world.settings.previous = Some(PreviousRules { scope, secret: secret("the old secret") });
    world.redirect(to("/a"), 307, "/b").await;

    let statuses = [world.status("/b").await, world.status("/b").await];

    assert_eq!((statuses, world.calls()), ([StatusCode::CREATED; 2], 2));
}
