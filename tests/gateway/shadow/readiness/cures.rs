//! A row ends once the file has its cure, and no cure that the report prints unprotects a payment.

use oncegate_testing::{Gateway, Home, Upstream, answer, eventually, post};

use super::{
    api, has_rows, keyless, paste_routes, pay_and_wait, reload, reload_calmly, rows, shadow,
    watching,
};
use crate::{
    callers::{accounts, by_account},
    telemetry::printed,
};

#[tokio::test]
async fn the_printed_routes_free_the_searches_and_nothing_else() {
    let api = api();
    let (gateway, home) = Gateway::start(&watching(&api)).await;
    let searches = ["/v1/charges/search", "/v1/charges/v2/search", "/v1/charges/_count"];
    for path in searches {
        gateway.ask(&keyless(path)).await;
    }

    paste_routes(&home, &printed(&gateway).await);

    reload_calmly(&gateway).await;
    assert_eq!(rows(&gateway).await, [""; 0]);
    home.change("mode: watch", "mode: protect");
    reload_calmly(&gateway).await;
    for path in searches {
        assert_eq!(gateway.ask(&keyless(path)).await.status, 201);
    }
    for other in [keyless("/v1/charges/search/7"), keyless(searches[0]).method("PATCH")] {
        assert_eq!(gateway.ask(&other).await.status, 400);
    }
    for _ in 0..2 {
        assert_eq!(gateway.ask(&post("k")).await.status, 201);
    }
    assert_eq!(api.executions("k"), 1);
}

#[tokio::test]
async fn no_route_is_printed_for_a_path_that_may_pay_or_that_is_not_plain() {
    let api = api();
    let (gateway, _home) = Gateway::start(&watching(&api)).await;
    pay_and_wait(&gateway, &post("k").to("/v1/charges/capture")).await;
    let keyed = |path: &str| post("l").to(&format!("/v1/charges/{path}"));
    for request in [
        keyed("declined").header("X-Status", "402"),
        keyed("nobody").without("X-Api-Key"),
        keyed("large").body([b'x'; 1025]),
        keyed("void.json").caller("bob"),
        post("\"").to("/v1/charges/invalid"),
    ] {
        gateway.ask(&request).await;
    }
    let paths = [
        "/v1/charges/declined",
        "/v1/charges/nobody",
        "/v1/charges/large",
        "/v1/charges/void",
        "/v1/charges/invalid",
        "/v1/charges",
        "/v1/charges/",
        "/v1/%63harges",
        "/v1/charges/capture",
        "/v1/charges/Capture/",
        "/v1/charges/capture.json",
        "/v1/charges/ch_1",
        "/v1/charges/ch_1/refund",
        "/v1/charges//search",
        "/v1/charges/search/..",
        "/v1/charges/%0A%20%20-%20name:%20x",
        "/v1/charges/x,path_prefix:/}",
        "/v1/charges/%3Cb%3E/*",
    ];
    for path in paths {
        assert_eq!(gateway.ask(&keyless(path)).await.status, 201, "{path}");
    }
    let offers_none = async || {
        let rows = shadow(&gateway).await["fix_first"].take();
        rows.as_array().unwrap().iter().all(|row| row["unprotected_route"].is_null())
    };
    // Requests with a key are looked at after their response.
    eventually("no offer", offers_none).await;

    let (shadow, text) = (shadow(&gateway).await, printed(&gateway).await);

    let rows = shadow["fix_first"].as_array().unwrap();
    let without_key = rows.iter().filter(|row| row["reason"] == "key-missing");
    assert_eq!(
        without_key.map(|row| row["count"].as_u64().unwrap()).sum::<u64>(),
        paths.len() as u64
    );
    assert!(["name:", "path_prefix", "<b>", "%"].iter().all(|it| !text.contains(it)), "{text}");
}

#[tokio::test]
async fn a_word_in_place_of_an_id_is_masked_and_gets_no_route() {
    let (api, home) = (api(), Home::new());
    let text =
        watching(&api).text("").replace("path_prefix: /v1/charges", "path: '/carts/{cart}/pay'");
    let gateway = home.start_with(&text).await;

    gateway.ask(&keyless("/carts/ann/pay")).await;

    assert_eq!(rows(&gateway).await, ["1 POST /carts/…/pay key-missing"]);
    assert!(shadow(&gateway).await["fix_first"][0]["unprotected_route"].is_null());
}

#[tokio::test]
async fn a_printed_route_keeps_the_host_of_the_watched_one() {
    let (api, home) = (api(), Home::new());
    let text = watching(&api)
        .text("")
        .replace("path_prefix: /v1/charges", "host: a.test, path_prefix: /v1/charges");
    let text = text.replace("path_prefix: / }", "path: /other }");
    let gateway = home.start_with(&text).await;
    let search = |host| keyless("/v1/charges/search").without("Host").header("Host", host);
    gateway.ask(&search("a.test")).await;

    paste_routes(&home, &printed(&gateway).await);
    home.change("mode: watch", "mode: protect");

    assert_eq!(reload(&gateway, &[]).await.0, 0);
    assert_eq!(gateway.ask(&search("a.test")).await.status, 201);
    assert_eq!(gateway.ask(&search("b.test")).await.status, 404);
}

#[tokio::test]
async fn a_setting_ends_a_row_only_if_it_can_be_its_cure() {
    const SCOPE: &str = "scope: [X-Api-Key]";
    let large = || post("k").body([b'x'; 3000]);
    let stranger = || post("k").without("X-Api-Key").header("Cookie", "sessionid=1");
    for (request, from, no_cure, cure) in [
        (large(), "1KiB", "2KiB", "3KiB"),
        (keyless("/v1/charges"), "1KiB", "2KiB", "2KiB, required: false"),
        (
            stranger(),
            SCOPE,
            "scope: [X-Api-Key, 'cookie:sessionid']",
            "scope: ['cookie:sessionid']",
        ),
        (
            post("k").to("/V1/charges"),
            "path_prefix: /v1/charges",
            "path_prefix: [/v1/charges, /v2/charges]",
            "path_prefix: [/v1/charges, /V1/charges]",
        ),
    ] {
        let api = api();
        let (gateway, home) = Gateway::start(&watching(&api)).await;
        gateway.ask(&request).await;
        eventually("the row", async || rows(&gateway).await.len() == 1).await;

        home.change(from, no_cure);
        assert_eq!(reload(&gateway, &[]).await.0, 0, "{no_cure}");
        assert_eq!(rows(&gateway).await.len(), 1, "{no_cure}");

        home.change(no_cure, cure);
        home.change("mode: watch", "mode: protect");
        let (code, errors) = reload(&gateway, &[]).await;
        assert_eq!(code, 0, "{errors}");
        assert_eq!(gateway.ask(&request).await.status, 201, "{cure}");
    }
}

#[tokio::test]
async fn a_change_that_has_not_helped_is_named_and_its_row_comes_back() {
    let api = api();
    let (gateway, home) = Gateway::start(&watching(&api)).await;
    gateway.ask(&keyless("/v1/charges")).await;

    home.change("mode: watch", "mode: watch, header: X-Key");
    assert_eq!(reload(&gateway, &[]).await.0, 0);

    assert_eq!(rows(&gateway).await, [""; 0]);
    let text = printed(&gateway).await;
    assert!(text.contains("Other settings would have refused 1 request"), "{text}");
    gateway.ask(&keyless("/v1/charges")).await;
    has_rows(&gateway, &["1 POST /v1/charges key-missing"]).await;
}

#[tokio::test]
async fn a_corrected_verifier_ends_its_row() {
    let (api, wrong, right) = (api(), Upstream::always(answer("401 No", "", "")), accounts());
    let (gateway, home) = Gateway::start(&by_account(&api, &wrong).rules("mode: watch")).await;
    gateway.ask(&post("k").caller("ann-1")).await;
    has_rows(&gateway, &["1 POST /v1/charges unverified"]).await;

    home.change(&wrong.address.to_string(), &right.address.to_string());

    assert_eq!(reload(&gateway, &[]).await.0, 0);
    assert_eq!(rows(&gateway).await, [""; 0]);
}
