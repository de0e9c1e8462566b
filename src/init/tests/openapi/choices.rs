//! An operation can have several of the names that `--key` adds.

use super::*;

/// What `init` prints about the choice for `POST /refunds`. `keys` are the values of `--key`.
fn note(item: &Value, keys: &str) -> Option<String> {
    let keys: Vec<_> = keys.split(' ').map(str::to_owned).collect();
    let text = file(&json!({ "/refunds": item }), &json!([]));
    let api = read_with(&text, Options { keys: &keys, base_path: None }).unwrap();
    let printed = api.audit(&load(&written(&api)).config).text;
    let mut notes = printed.lines().filter_map(|it| it.strip_prefix("note: POST /refunds: "));
    notes.find(|it| it.contains("--key")).map(str::to_owned)
}

fn with_parameter(mut item: Value, place: &str, name: &str) -> Value {
    item["post"]["parameters"] = json!([{ "name": name, "in": place, "required": true }]);
    item
}

#[test]
fn the_name_that_is_taken_and_those_that_are_left_out_are_printed() {
    let both = post(&json!({ "properties": { "payment_id": {}, "refund_id": {} } }));
    let refund = json!({ "properties": { "refund_id": {} } });
    let nested = post(&json!({ "properties": { "payment_id": {}, "refund": refund } }));
    let in_query = with_parameter(post(&refund), "query", "paymentId");
    let usual = post(&json!({ "properties": { "payment_id": {}, "idempotency_key": {} } }));
    let (flag, place) = ("the first --key wins;", "the first --key wins only among");
    for (item, keys, names, reason) in [
        (&both, "payment_id refund_id", "`payment_id`, not `refund_id`", flag),
        (&both, "refund_id payment_id", "`refund_id`, not `payment_id`", flag),
        (&nested, "refund_id payment_id", "`payment_id`, not `refund_id`", place),
        (&in_query, "refund_id payment_id", "`paymentId`, not `refund_id`", place),
        (&usual, "payment_id", "`payment_id`, not `idempotency_key`", flag),
    ] {
        let note = note(item, keys).unwrap();
        assert!(note.starts_with(&format!("its key is {names}, because {reason}")), "{note}");
    }
}

#[test]
fn nothing_is_printed_without_a_choice_or_for_a_usual_name() {
    let payment = json!({ "properties": { "payment_id": {} } });
    let answered = json!({ "properties": { "payment_id": {}, "refund_id": { "readOnly": true } } });
    let by_header = with_parameter(post(&payment), "header", "Idempotency-Key");
    for item in [post(&payment), post(&answered), by_header] {
        assert_eq!(note(&item, "payment_id refund_id"), None, "{item}");
    }
}
