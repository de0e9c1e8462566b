//! A search can have a filter that is named like a key.

use super::*;

/// The operation at `path` has `idempotency_key` in its body. `/pay` needs a header.
fn api(path: &str, id: &str, is_required: bool) -> Api {
    let required = Vec::from_iter(is_required.then_some("idempotency_key"));
    let mut item = post(&json!({ "properties": { "idempotency_key": {} }, "required": required }));
    item["post"]["operationId"] = id.into();
    let header = json!({ "name": "Idempotency-Key", "in": "header", "required": true });
    let paths = json!({ path: item, "/pay": { "post": { "parameters": [header] } } });
    read(&file(&paths, &json!([])))
}

#[test]
fn the_optional_field_of_a_search_is_no_key_and_is_named() {
    for (path, id) in [
        ("/payments/search", ""),
        ("/payments/List/", "payments"),
        ("/payments", "SearchPayments"),
        ("/payments", "listPayments"),
        ("/payments", "LIST_PAYMENTS"),
        ("/payments", "search-payments"),
        ("/payments", "list"),
    ] {
        let api = api(path, id, false);
        assert_eq!(route(&api, &format!("POST {path}")), "everything-else", "{path} {id}");
        let skipped = api.skipped();
        assert!(skipped.contains("a search, so the optional `/idempotency_key`"), "{skipped}");
    }
}

#[test]
fn a_required_field_or_a_similar_word_keeps_the_protection() {
    for (path, id, is_required) in [
        ("/payments/search", "SearchPayments", true),
        ("/listings", "listing", false),
        ("/research", "LISTING_CREATE", false),
        ("/search/payments", "createList", false),
        ("/price-list", "Searchable", false),
    ] {
        let name = route(&api(path, id, is_required), &format!("POST {path}"));
        assert!(name.ends_with("body.idempotency_key"), "{path} {id}: {name}");
    }
}

#[test]
fn a_search_keeps_the_key_in_its_header() {
    let mut item = post(&json!({ "properties": { "idempotency_key": {} } }));
    item["post"]["parameters"] = json!([{ "name": "Idempotency-Key", "in": "header" }]);
    let api = read(&file(&json!({ "/search": item }), &json!([])));
    assert_eq!(route(&api, "POST /search"), "post-optional-header.idempotency-key");
    let text = api.audit(&load(&written(&api)).config).text;
    assert!(text.contains("note: POST /search: it looks like a search"), "{text}");
}

#[test]
fn the_operations_that_pass_without_a_key_are_counted() {
    for is_required in [false, true] {
        let api = api("/refunds", "", is_required);
        let text = api.audit(&load(&written(&api)).config).text;
        let counted = "runs on each retry, in 1 of the 2 protected operations: POST /refunds\n";
        assert_eq!(text.contains(counted), !is_required, "{text}");
        assert_eq!(text.contains("a request without a key passes"), !is_required, "{text}");
    }
}
