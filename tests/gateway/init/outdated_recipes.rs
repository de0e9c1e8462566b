//! `check` finds the mistakes of earlier recipes for providers, and their correction runs no key again.

use oncegate_testing::{Gateway, Home, Request, Upstream, allowing, recipe_file, run};

const OLD: &str = "tests/gateway/init/outdated_recipes/0.4.0";
const LAST: &str = "tests/gateway/init/outdated_recipes/0.5.0";

fn read(folder: &str, name: &str) -> String {
    let repository = env!("CARGO_MANIFEST_DIR");
    std::fs::read_to_string(format!("{repository}/{folder}/{name}.yaml")).unwrap()
}

fn file(home: &Home, recipe: &str) -> String {
    let text = format!(
        "listen: {{ address: '127.0.0.1:0' }}\nadmin: {{ address: '127.0.0.1:0' }}\n\
         ledger: {{ kind: embedded, embedded: {{ path: '{}' }} }}\n{recipe}",
        home.ledger().display()
    );
    allowing(&text, "admin-without-token")
}

/// Puts the refunds into the route of the payments, as `try` once advised.
fn with_refunds(recipe: &str) -> String {
    recipe.replace("path: /v1/payment_intents", "path: [/v1/payment_intents, /v1/refunds]")
}

fn form(path: &str, body: &str) -> Request {
    let request = Request::new("POST", path).body(body.to_owned());
    request.header("Content-Type", "application/x-www-form-urlencoded")
}

#[tokio::test]
async fn check_names_each_mistake_once_and_leaves_a_choice_alone() {
    let new = |name| read("config/recipes", name);
    let chosen = read(OLD, "stripe")
        .replace("store_key: always", "store_key: always\n      required: true")
        .replace("responses: { ", "responses: { \"400\": store, ");
    let cases: [(String, &[&str]); 12] = [
        (read(OLD, "stripe"), &["stores its 400", "`required: false`"]),
        (read(OLD, "square"), &["replays a 500"]),
        (read(OLD, "paypal"), &["INSTRUMENT_DECLINED"]),
        (with_refunds(&new("stripe-order")), &["the refund of a paid invoice"]),
        (new("stripe-order").replace("[Authorization, ", "["), &["in test mode"]),
        (chosen, &[]),
        (read(OLD, "stripe").replace("api.stripe.com", "api.example"), &[]),
        (new("stripe"), &[]),
        (new("stripe-order"), &[]),
        (new("stripe-refund"), &[]),
        (new("square"), &[]),
        (new("paypal"), &[]),
    ];
    for (recipe, wanted) in cases {
        let home = Home::new();
        home.save("oncegate.yaml", file(&home, &recipe));
        let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        let said = String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap();
        assert!(checked.status.success(), "{said}");
        assert_eq!(said.matches("[recipe-outdated]").count(), wanted.len(), "{said}");
        assert!(wanted.iter().all(|text| said.contains(text)), "{said}");
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn check_names_each_mistake_of_a_later_recipe_once_and_adds_no_warning() {
    // Without that header, the recipes for Stripe's orders get a warning.
    let last =
        |name| read(LAST, name).replace("headers: [Stripe-", "headers: [Authorization, Stripe-");
    let mut cases: Vec<(String, &[&str])> = vec![
        (last("stripe"), &["`idempotency_error`"]),
        (last("stripe-order"), &[]),
        (last("stripe-refund"), &[]),
        (last("square"), &[]),
        (last("paypal"), &["REDIRECT_PAYER_FOR_ALTERNATE_FUNDING"]),
        (last("adyen"), &[]),
        (last("stripe").replace("api.stripe.com", "api.example"), &[]),
    ];
    for name in ["stripe", "stripe-order", "stripe-refund", "square", "paypal", "adyen"] {
        cases.push((read("config/recipes", name), &[]));
    }
    for (recipe, wanted) in cases {
        let home = Home::new();
        home.save("oncegate.yaml", file(&home, &recipe));
        let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        let said = String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap();
        assert!(checked.status.success(), "{said}");
        let mut warnings = said.lines().filter(|line| line.contains("warning:"));
        assert!(warnings.all(|line| line.contains("[ledger-")), "{said}");
        assert_eq!(said.matches("is outdated").count(), wanted.len(), "{said}");
        assert!(wanted.iter().all(|text| said.contains(text)), "{said}");
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_reload_or_a_start_corrects_a_recipe_and_keeps_its_keys() {
    const CAPTURE: &str = "/v2/checkout/orders/1/capture";
    for (release, name, path) in [
        (OLD, "stripe", "/v1/charges"),
        (OLD, "square", "/v2/payments"),
        (OLD, "paypal", CAPTURE),
        (LAST, "stripe", "/v1/charges"),
        (LAST, "stripe-order", "/v1/payment_intents"),
        (LAST, "stripe-refund", "/v1/refunds"),
        (LAST, "square", "/v2/payments"),
        (LAST, "paypal", CAPTURE),
        (LAST, "adyen", "/v71/payments"),
    ] {
        let (api, home) = (Upstream::start(), Home::new());
        let old = read(release, name);
        let url = old.split('"').find(|part| part.starts_with("https://")).unwrap();
        let old = old.replace(url, &format!("http://{}", api.address));
        assert!(!old.contains("https://"), "a test must not call a real API");
        let (old, new) = (file(&home, &old), file(&home, &recipe_file(name, &api)));
        let pay = match name {
            "square" => Request::new("POST", path).body(r#"{"idempotency_key":"k"}"#),
            "paypal" => Request::new("POST", path).header("PayPal-Request-Id", "k"),
            _ => {
                form(path, "metadata[invoice]=7&metadata[refund]=7").header("Idempotency-Key", "k")
            }
        };
        let pay = pay.header("Authorization", "Bearer 1");
        let is_replayed = async |gateway: &Gateway| {
            gateway.ask(&pay).await.header("idempotent-replayed").is_some()
        };
        let gateway = home.start_with(&old).await;
        assert!(!is_replayed(&gateway).await);

        for text in [&new, &old] {
            home.save("oncegate.yaml", text);
            assert_eq!(gateway.reload().await["message"], "configuration reloaded", "{name}");
            assert!(is_replayed(&gateway).await, "{name}");
        }
        gateway.kill();
        assert!(is_replayed(&home.start_with(&new).await).await, "{name}");
        assert_eq!(api.count(), 1, "{name}");
    }
}

#[tokio::test]
async fn a_rebind_gives_refunds_their_own_route_and_keeps_the_paid_invoices() {
    let (api, home) = (Upstream::start(), Home::new());
    let invoices = recipe_file("stripe-order", &api);
    let gateway = home.start_with(&file(&home, &with_refunds(&invoices))).await;
    let pay = form("/v1/payment_intents", "amount=5&metadata[invoice]=7");
    let refund = form("/v1/refunds", "amount=1&metadata[invoice]=7&metadata[refund]=7");
    gateway.ask(&pay).await;
    assert_eq!(gateway.ask(&refund).await.status, 400);
    gateway.kill();

    let refunds = recipe_file("stripe-refund", &api);
    let route = &refunds[refunds.find("routes:\n").unwrap()..refunds.find("  - { name").unwrap()];
    let corrected = file(&home, &invoices.replace("routes:\n", route));
    home.save("oncegate.yaml", &corrected);
    // The earlier refunds are orders, too, and their new route doesn't know them.
    assert_eq!(home.rebind().await.0, 1);
    let forced =
        run(&["keys", "rebind", "--force", "--config", home.file().to_str().unwrap()]).await;
    assert!(forced.status.success(), "{forced:?}");
    let gateway = home.start_with(&corrected).await;

    for request in [&pay, &refund, &refund] {
        assert!(gateway.ask(request).await.status < 300);
    }
    let targets: Vec<_> = api.all().into_iter().map(|received| received.target).collect();
    assert_eq!(targets, ["/v1/payment_intents", "/v1/refunds"]);
}

#[tokio::test]
async fn a_webhook_at_the_root_takes_only_that_path_and_a_rebind_keeps_its_events() {
    let (api, home) = (Upstream::start(), Home::new());
    let (upstream, path) = (format!("http://{}", api.address), home.file());
    let flags = "init --recipe webhook --webhook unverified --path / --config".split(' ');
    let flags: Vec<_> = flags.chain([path.to_str().unwrap(), "--upstream", &upstream]).collect();
    assert!(run(&flags).await.status.success());
    let written = std::fs::read_to_string(&path).unwrap();
    let new = file(&home, &written[written.find("upstreams:\n").unwrap()..]);
    let event = Request::new("POST", "/").body(r#"{"event_id":"1"}"#);
    let login = form("/login", "name=a");

    let gateway = home.start_with(&new.replace("{ path: / }", "{ path_prefix: / }")).await;
    gateway.ask(&event).await;
    assert_eq!((gateway.ask(&login).await.status, api.count()), (400, 1));
    gateway.kill();
    home.save("oncegate.yaml", &new);
    assert_eq!(home.rebind().await.0, 0);
    let gateway = home.start_with(&new).await;

    for request in [&event, &login, &login] {
        assert!(gateway.ask(request).await.status < 300);
    }
    let targets: Vec<_> = api.all().into_iter().map(|received| received.target).collect();
    assert_eq!(targets, ["/", "/login", "/login"]);
}

#[tokio::test]
async fn stripe_order_gives_each_other_call_its_own_namespace_and_guesses_no_key() {
    for (flags, wanted) in [
        ("/v1/refunds/", "key: { from: \"form:metadata[refund]\""),
        ("/v1/charges/{id}/refunds", "namespace: stripe-refunds\n"),
        ("/v1/charges", "namespace: stripe\n"),
        ("/v1/transfers --order form:metadata[transfer]", "namespace: stripe-transfers\n"),
        ("/v1/refunds --order form:payment_intent", "a second partial refund"),
        ("/v1/transfers", "--order"),
        ("/v2/core/accounts", "write one like `/v1/refunds`"),
    ] {
        let home = Home::new();
        let path = home.file();
        let start = ["init", "--recipe", "stripe-order", "--config", path.to_str().unwrap()];
        let words: Vec<_> = start.into_iter().chain(["--path"]).chain(flags.split(' ')).collect();
        let done = run(&words).await;
        let written = std::fs::read(&path).unwrap_or_default();
        assert_eq!(written.is_empty(), matches!(flags, "/v1/transfers" | "/v2/core/accounts"));
        let all = String::from_utf8([written, done.stdout, done.stderr].concat()).unwrap();
        assert!(all.contains(wanted), "{flags}: {all}");
    }
}
