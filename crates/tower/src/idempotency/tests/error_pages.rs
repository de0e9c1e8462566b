//! A 503 with `Retry-After` frees its key, unless a proxy may have sent it after the charge.

use super::*;
use crate::arbiter::{Disposition, Policy, Responses};

type Lines = &'static [(&'static str, &'static [u8])];

const HTML: (&str, &[u8]) = ("content-type", b"text/html; charset=utf-8");
const FIVE_SECONDS: (&str, &[u8]) = ("retry-after", b"5");
const VARNISH: Lines = &[("server", b"Varnish"), HTML, FIVE_SECONDS];

/// How often a payment runs, if it gets a 503 with these headers and is then retried.
async fn runs(world: World, lines: Lines) -> u32 {
    let unavailable = move |_| {
        let mut response = Response::builder().status(503);
        for (name, value) in lines {
            response = response.header(*name, *value);
        }
        Ok(response.body(Full::from("Backend fetch failed")).unwrap())
    };
    world.send_to(keyed("k", "{}"), unavailable).await;
    world.send(keyed("k", "{}")).await;
    world.calls()
}

#[tokio::test(start_paused = true)]
async fn the_error_page_of_varnish_frees_no_key() {
    let pages: [Lines; 10] = [
        VARNISH,
        &[("server", b"nginx/1.22.1"), HTML, FIVE_SECONDS],
        &[("content-type", b"Text/HTML"), FIVE_SECONDS],
        &[("server", b"varnish/7.1 (Debian)"), ("retry-after", b"30")],
        &[("server", b"nginx"), ("server", b"Varnish"), ("retry-after", b"30")],
        &[("server", b"\xff, Varnish"), ("retry-after", b"")],
        &[HTML, ("retry-after", b"120"), FIVE_SECONDS],
        &[HTML, ("retry-after", b"5, 5")],
        &[("content-type", b"application/json"), HTML, FIVE_SECONDS],
        &[("server", b"Varnish"), HTML],
    ];
    for page in pages {
        assert_eq!(runs(World::new(), page).await, 1, "{page:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_maintenance_page_or_the_limit_of_an_api_frees_its_key() {
    let pages: [Lines; 6] = [
        &[HTML, ("retry-after", b"120")],
        &[HTML, ("retry-after", b"50")],
        &[HTML, ("retry-after", b"Fri, 05 Feb 2027 05:00:00 GMT")],
        &[("content-type", b"application/json"), FIVE_SECONDS],
        &[("server", b"varnished"), FIVE_SECONDS],
        &[("via", b"1.1 varnish (Varnish/7.1)"), FIVE_SECONDS],
    ];
    for page in pages {
        assert_eq!(runs(World::new(), page).await, 2, "{page:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_entry_in_responses_wins_over_the_error_page_of_varnish() {
    let mut world = World::new();
    let responses = Responses {
        statuses: [(StatusCode::SERVICE_UNAVAILABLE, Disposition::Release)].into(),
        ..Responses::default()
    };
    let policy = (*world.settings.policy).clone();
    world.settings.policy = Arc::new(Policy { responses: Arc::new(responses), ..policy });
    assert_eq!(runs(world, VARNISH).await, 2);
}
