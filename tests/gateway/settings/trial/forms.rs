//! What `try` says about forms, multipart bodies and references.

use oncegate_testing::{Config, Home, Request, post};

use super::{file, multipart, try_in, try_with, with_json, without_key};

const TOKEN: &str = "Secret4mP9xQ2vL7nR5tK8wZ";

fn shop(fingerprint: &str) -> Config {
    file("scope: ['cookie:session'], keyless: { window: 30s }")
        .rules(&format!("fingerprint: {{ body: form, {fingerprint} }}"))
        .rules("store_key: always, references: { order: 'form:order', amount: 'form:amount' }")
}

fn browser() -> Request {
    without_key().header("Cookie", "session=1")
}

fn form(body: &str) -> Request {
    browser().header("Content-Type", "application/x-www-form-urlencoded").body(body)
}

#[tokio::test]
async fn a_form_gets_no_advice_about_keys_but_what_is_compared_and_found() {
    let home = Home::new();
    home.write(&shop("ignore: ['form:time'], headers: [Next-Action]"));
    let request = [form(&format!("csrfmiddlewaretoken={TOKEN}&order=Secret&time=1"))];
    let table = try_in(&home, &request, &[]).await.text;
    assert!(!table.contains("_key") && !table.contains("Secret"), "{table}");
    let last = "Protected: no duplicate runs. For 30s, an equal purchase that was meant is not paid.\n\
         A retry with a renewed token, signature or session runs again [scope-authorization].\n";
    assert!(table.ends_with(last), "{table}");
    let tried = try_in(&home, &request, &["--json"]).await;
    tried.assert(0, "new_key", 1, &[]);
    tried.assert_in(
        "notes",
        &[
            "the query and the header next-action.",
            "compares `form:csrfmiddlewaretoken` and `form:order`. It ignores `form:time`.",
            "finds `order` in `form:order`.",
            "finds no reference `amount` in `form:amount`",
        ],
    );
}

#[tokio::test]
async fn a_form_says_when_no_field_tells_two_pages_apart() {
    let none = "No compared field seems to tell two loaded pages apart";
    for (fingerprint, body, said) in [
        ("", "card=4242424242424242&name=Secret+Name+of+a+Buyer", none),
        ("ignore: ['form:csrf']", "csrf=TOKEN", none),
        ("", "_token=TOKEN", "because `form:_token` lasts for a session"),
        ("", "_token=TOKEN&page=TOKEN", "`form:page` may tell"),
        ("", "authenticity_token=a", "`form:authenticity_token` may tell"),
    ] {
        let tried = try_with(&shop(fingerprint), &[form(&body.replace("TOKEN", TOKEN))]).await;
        tried.assert_in("notes", &[said]);
    }
}

#[tokio::test]
async fn any_body_says_whether_something_tells_two_pages_apart() {
    let config = file("scope: ['cookie:session'], keyless: { window: 30s }")
        .rules("fingerprint: { body: json, ignore: [/trace] }");
    let json = |body: &str| with_json(browser(), &body.replace("TOKEN", TOKEN));
    for (request, said) in [
        (json(r#"{"amount":5,"trace":"TOKEN","_token":"TOKEN"}"#), "No compared field seems"),
        (json(r#"[{"page":"TOKEN"}]"#), "`/0/page` may tell"),
        (json("{}").to(&format!("/v1/charges?page={TOKEN}")), "`query:page` may tell"),
        (browser().body(""), "No compared field seems"),
        (browser().body("<pay/>"), "can't read this body, so check"),
    ] {
        let tried = try_with(&config, &[request]).await;
        tried.assert_in("notes", &[said]);
        assert!(!tried.text.contains(TOKEN), "{}", tried.text);
    }
}

#[tokio::test]
async fn two_requests_that_count_as_one_get_the_headers_that_differ() {
    let basket = |id: &str| form("a=1").header("X-Basket", id);
    let requests = [basket("secret-1"), basket("secret-2").header("Referer", "secret")];
    let tried = try_with(&shop(""), &requests).await;
    tried.assert(0, "again", 1, &["differ in the header referer and the header x-basket."]);
    assert!(!tried.text.contains("secret-"), "{}", tried.text);
}

#[tokio::test]
async fn with_other_headers_only_those_that_count_are_named() {
    let config =
        file("scope: ['cookie:session'], keyless: { window: 30s, other_headers: compare }")
            .rules("fingerprint: { body: form, headers: [X-Target, Next-Action] }");
    let step = |it: &str, id: &str| form("a=1").header("X-Step", it).header("X-Unique-Id", id);
    let requests = [step("secret", "1").header("X-Target", "a"), step("pay", "2")];
    let tried = try_with(&config, &requests).await;
    let said = "differ in the header x-target and the header x-step. That tells a validation";
    tried.assert(1, "again", 2, &[said]);
    tried.assert_in("notes", &["the query, the header x-target and the names and short words"]);
    assert!(!tried.text.contains("secret"), "{}", tried.text);
}

#[tokio::test]
async fn a_request_from_another_site_gets_a_note_if_the_caller_is_a_cookie() {
    let from = |request: Request, site: &str| request.header("Sec-Fetch-Site", site);
    for (config, request, is_noted) in [
        (shop(""), from(form("a=1").without("Cookie"), "cross-site"), true),
        (shop(""), from(form("a=1"), "cross-site"), true),
        (shop(""), from(form("a=1"), "same-site"), false),
        (file(""), from(post("k"), "cross-site"), false),
    ] {
        let notes = try_with(&config, &[request]).await.json()["notes"].to_string();
        assert_eq!(notes.contains("--recipe order --caller none"), is_noted, "{notes}");
    }
}

#[tokio::test]
async fn a_call_of_trpc_and_its_batch_get_the_advice_to_send_no_batch() {
    for (path, is_noted) in
        [("/v1/charges/trpc/pay", true), ("/trpc/note,pay?batch=1", true), ("/v1/charges", false)]
    {
        let notes = try_with(&file(""), &[post("k").to(path)]).await.json()["notes"].to_string();
        assert_eq!(notes.contains("`httpLink`"), is_noted, "{path}: {notes}");
    }
}

#[tokio::test]
async fn a_second_page_never_leads_to_ignoring_its_token() {
    let tried = try_with(&shop(""), &[form("csrf=1&a=1"), form("csrf=2&a=1")]).await;
    tried.assert(1, "again", 2, &["two loaded pages", "--recipe order"]);
    assert!(!tried.text.contains("list it in `fingerprint.ignore`"), "{}", tried.text);
}

#[tokio::test]
async fn a_multipart_form_says_that_ignore_and_references_miss_its_fields() {
    let tried = try_with(&shop("ignore: ['form:order']"), &[multipart(browser(), "b1")]).await;
    tried.assert(0, "retry", 1, &[]);
    tried.assert_in(
        "notes",
        &[
            "compares `part:order`.",
            "`fingerprint.ignore` can't leave out `form:order`",
            "no reference from a multipart body",
        ],
    );
}

#[tokio::test]
async fn a_multipart_retry_has_a_new_boundary_and_gets_the_setting_that_fits() {
    let request = [multipart(post("k"), "b1")];
    for (fingerprint, advice) in [
        ("", "boundary. Write `fingerprint.body: multipart`."),
        ("body: form", "fits only if all requests are multipart"),
        ("body: multipart, headers: [Content-Type]", "content-type. Leave Content-Type out"),
    ] {
        let tried = try_with(&file(&format!("fingerprint: {{ {fingerprint} }}")), &request).await;
        for case in ["retry", "at_once", "hang_up", "lost_response"] {
            tried.assert(0, case, 1, &[advice]);
        }
        tried.assert_in("verdict", &["never gets its response"]);
    }
    let config = file("fingerprint: { body: multipart }");
    assert_eq!(try_with(&config, &request).await.case("retry")["statuses"][1], 200);
    let [request] = request;
    let with_preamble = request.body("text\r\n--b1\r\nA: b\r\n\r\n7\r\n--b1--\r\n");
    try_with(&config, &[with_preamble]).await.assert(0, "retry", 1, &["can't read the parts"]);
}
