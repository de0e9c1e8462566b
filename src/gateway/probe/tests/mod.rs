//! The rules by which an answer of the upstream proves an outcome.

mod decisions;

use std::time::Duration;

use http::{HeaderValue, StatusCode};
use oncegate_core::domain::{ProbeResult, Timestamp};
use oncegate_tower::probe::{Answer, Rule, Target};
use proptest::{prelude::*, sample::select};
use serde_json::{Value, json};

use super::{
    judge::{Judgement, Wanted, judge},
    reply::Reply,
};

/// 2027-01-15T08:00:00Z, in seconds.
const BEGUN: u64 = 1_800_000_000;

fn rule() -> Rule {
    let answer = |state: &str, status| Answer {
        when: vec![("/status".into(), state.into())],
        status: StatusCode::from_u16(status).unwrap(),
    };
    Rule {
        target: Target::parse("/v1/charges?key={key}").unwrap(),
        host: HeaderValue::from_static("api.example.com"),
        headers: Vec::new(),
        list: Some("/data".into()),
        key: None,
        caller: Some("/account".into()),
        created: "/created".into(),
        answers: vec![answer("succeeded", 201), answer("failed", 402)],
        every: Duration::from_secs(5),
    }
}

/// The payment that the attempt made.
fn payment() -> Value {
    json!({ "id": "ch_1", "account": "alice", "created": BEGUN + 1, "status": "succeeded" })
}

fn reply(body: &Value) -> Reply {
    Reply { status: StatusCode::OK, body: Some(body.to_string().into()), ..Reply::default() }
}

fn judged(rule: &Rule, replies: &[Reply]) -> Judgement {
    let begun = Timestamp::from_millis(BEGUN * 1000);
    let wanted = Wanted {
        keys: Some(&[b"\"order-1\"", b"order-1"]),
        is_caller: &|value| Some(value == Some("alice")),
        begun_at: Some(begun),
        now: begun.after(Duration::from_mins(1)),
        more: Some("/paging/cursor"),
    };
    judge(rule, replies, &wanted)
}

fn result(payments: &[Value]) -> Result<u16, ProbeResult> {
    let judgement = judged(&rule(), &[reply(&json!({ "data": payments }))]);
    judgement.result.map(|proven| proven.status().as_u16())
}

fn with(member: &str, value: Value) -> Value {
    let mut payment = payment();
    payment[member] = value;
    payment
}

#[test]
fn a_list_proves_nothing_if_the_value_at_more_announces_a_page() {
    let result = |cursor: &Value| {
        let page = json!({ "data": [payment()], "paging": { "cursor": cursor } });
        judged(&rule(), &[reply(&page)]).result.map(drop)
    };
    for cursor in [json!("abc"), json!(true), json!(2), json!(-1), json!([7]), json!({ "id": 7 })] {
        assert_eq!(result(&cursor), Err(ProbeResult::Unusable), "{cursor}");
    }
    for cursor in [json!(null), json!(""), json!(false), json!(0), json!([]), json!({})] {
        assert_eq!(result(&cursor), Ok(()), "{cursor}");
    }
}

#[test]
fn the_numbers_of_a_payment_keep_their_digits() {
    let numbers = r#"{"a":[19.90,123456789012345678901234567890],"#;
    let operation = payment().to_string().replacen('{', numbers, 1);
    let body = Some(format!(r#"{{"data":[{operation}]}}"#).into());
    let judgement = judged(&rule(), &[Reply { status: StatusCode::OK, body, ..Reply::default() }]);
    assert_eq!(judgement.result.unwrap().body(), &operation);
}

#[test]
fn the_payment_of_this_attempt_is_its_answer() {
    let judgement = judged(&rule(), &[reply(&json!({ "data": [payment()] }))]);
    let proven = judgement.result.unwrap();
    assert_eq!(serde_json::from_slice::<Value>(proven.body()).unwrap(), payment());
    assert!(judgement.conditions.iter().all(|condition| condition.holds == Some(true)));
    assert_eq!(result(&[payment()]), Ok(201));
    assert_eq!(result(&[with("status", json!("failed"))]), Ok(402));
    // The clock of the upstream may be a little behind.
    assert_eq!(result(&[with("created", json!(BEGUN - 5))]), Ok(201));
}

#[test]
fn nothing_else_is_an_answer() {
    let without = |member: &str| {
        let mut payment = payment();
        payment.as_object_mut().unwrap().remove(member);
        payment
    };
    for (payments, wanted) in [
        (vec![], ProbeResult::NotFound),
        (vec![payment(), with("id", json!("ch_2"))], ProbeResult::Several),
        // Two payments that look the same, because the list leaves their ids out.
        (vec![payment(), payment()], ProbeResult::Several),
        (vec![with("account", json!("bob"))], ProbeResult::OtherCaller),
        (vec![with("account", json!(null))], ProbeResult::Unusable),
        (vec![without("account")], ProbeResult::Unusable),
        (vec![with("created", json!(BEGUN - 6))], ProbeResult::TooOld),
        (vec![with("created", json!("2026-12-15T08:00:00Z"))], ProbeResult::TooOld),
        (vec![with("created", json!((BEGUN - 2_600_000) * 1000))], ProbeResult::TooOld),
        // In microseconds, last month would be in the far future.
        (vec![with("created", json!((BEGUN - 2_600_000) * 1_000_000))], ProbeResult::Unusable),
        (vec![without("created")], ProbeResult::Unusable),
        (vec![with("status", json!("pending"))], ProbeResult::NoAnswerFits),
        (vec![with("status", json!(["succeeded"]))], ProbeResult::NoAnswerFits),
        (vec![without("status")], ProbeResult::NoAnswerFits),
        (vec![json!("ch_1")], ProbeResult::Unusable),
    ] {
        assert_eq!(result(&payments), Err(wanted), "{payments:?}");
    }
}

#[test]
fn an_answer_that_is_not_a_list_of_payments_proves_nothing() {
    let page = |status: u16, body: Option<&'static [u8]>| Reply {
        status: StatusCode::from_u16(status).unwrap(),
        body: body.map(Into::into),
        ..Reply::default()
    };
    for (reply, wanted) in [
        (page(404, Some(b"{}")), ProbeResult::NotFound),
        (page(200, Some(b"<html>Welcome</html>")), ProbeResult::Unusable),
        (page(200, Some(b"")), ProbeResult::Unusable),
        (page(200, None), ProbeResult::Unusable),
        (reply(&json!({ "charges": [payment()] })), ProbeResult::Unusable),
        (reply(&json!({ "data": { "0": payment() } })), ProbeResult::Unusable),
        (reply(&json!([payment()])), ProbeResult::Unusable),
        (page(204, Some(b"")), ProbeResult::Failed),
        (page(302, Some(b"")), ProbeResult::Failed),
        (page(401, Some(b"{}")), ProbeResult::Failed),
        (page(503, Some(b"{}")), ProbeResult::Failed),
    ] {
        assert_eq!(judged(&rule(), std::slice::from_ref(&reply)).result, Err(wanted), "{reply:?}");
    }
}

#[test]
fn the_body_is_the_payment_without_a_list() {
    let rule = Rule { list: None, ..rule() };
    assert!(judged(&rule, &[reply(&payment())]).result.is_ok());
    assert_eq!(judged(&rule, &[reply(&json!([payment()]))]).result, Err(ProbeResult::Unusable));
    let missing = Reply { status: StatusCode::NOT_FOUND, ..Reply::default() };
    assert_eq!(judged(&rule, &[missing]).result, Err(ProbeResult::NotFound));
}

#[test]
fn both_spellings_of_a_key_must_lead_to_one_payment() {
    let list = |payments: &[Value]| reply(&json!({ "data": payments }));
    let (one, none, other) = (list(&[payment()]), list(&[]), list(&[with("id", json!("ch_2"))]));
    let both = |first: &Reply, second: &Reply| {
        judged(&rule(), &[first.clone(), second.clone()]).result.map(drop)
    };
    assert_eq!(both(&one, &none), Ok(()));
    assert_eq!(both(&none, &one), Ok(()));
    assert_eq!(both(&one, &one), Ok(()));
    assert_eq!(both(&one, &other), Err(ProbeResult::Several));
    let broken = Reply { status: StatusCode::BAD_GATEWAY, ..Reply::default() };
    assert_eq!(both(&one, &broken), Err(ProbeResult::Failed));
}

#[test]
fn a_payment_with_another_key_never_counts() {
    let rule = Rule { key: Some("/reference".into()), ..rule() };
    let judged = |payments: &[Value]| {
        let judgement = judged(&rule, &[reply(&json!({ "data": payments }))]);
        judgement.result.map(|proven| serde_json::from_slice(proven.body()).unwrap())
    };
    let ours = with("reference", json!("order-1"));
    // The search for `order-1` also finds this one.
    let other = with("reference", json!("order-10"));
    assert_eq!(judged(&[ours.clone(), other.clone()]), Ok(ours));
    let quoted = with("reference", json!("\"order-1\""));
    assert_eq!(judged(std::slice::from_ref(&quoted)), Ok(quoted));
    // A search that isn't exact could also have missed the payment.
    assert_eq!(judged(&[other]), Err(ProbeResult::Unusable));
    assert_eq!(judged(&[payment()]), Err(ProbeResult::Unusable));
    assert_eq!(judged(&[]), Err(ProbeResult::NotFound));
}

#[test]
fn without_a_caller_or_an_attempt_to_compare_with_nothing_is_proven() {
    let now = Timestamp::from_millis((BEGUN + 60) * 1000);
    let replies = [reply(&json!({ "data": [payment()] }))];
    let wanted = Wanted { keys: None, is_caller: &|_| None, begun_at: Some(now), now, more: None };
    assert_eq!(judge(&rule(), &replies, &wanted).result, Err(ProbeResult::OtherCaller));
    let wanted = Wanted { keys: None, is_caller: &|_| Some(true), begun_at: None, now, more: None };
    assert_eq!(judge(&rule(), &replies, &wanted).result, Err(ProbeResult::TooOld));
}

#[test]
fn a_failure_counts_only_when_no_other_operation_can_appear() {
    for (state, asked_at, counts) in
        [("failed", 9, false), ("failed", 10, true), ("succeeded", 0, true)]
    {
        let mut judgement =
            judged(&rule(), &[reply(&json!({ "data": [with("status", json!(state))] }))]);
        judgement.doubt_early_failure(Timestamp::from_millis(asked_at), Timestamp::from_millis(10));
        assert_eq!(judgement.result.is_ok(), counts, "{state} at {asked_at}");
    }
}

#[test]
fn one_page_of_several_proves_neither_an_outcome_nor_that_there_is_none() {
    for (mut page, link, has_more) in [
        (json!({ "has_more": true }), "", true),
        (json!({ "nextPageToken": "a" }), "", true),
        (json!({ "links": [{ "rel": "self" }, { "rel": "next" }] }), "", true),
        (json!({}), "</1>; rel=prev, </3>; REL = \"last Next\"", true),
        (json!({ "has_more": false, "next_page": null }), "</?rel=next>; rel=self", false),
    ] {
        for payments in [json!([payment()]), json!([])] {
            page["data"] = payments;
            let mut reply = reply(&page);
            reply.headers.insert("link", HeaderValue::from_static(link));
            let result = judged(&rule(), &[reply]).result;
            assert_eq!(result == Err(ProbeResult::Unusable), has_more, "{page} {link}");
        }
    }
}

proptest! {
    /// Whatever the upstream has, only one final payment of this caller and this time is an answer.
    #[test]
    fn only_a_payment_that_fulfils_every_condition_is_an_answer(
        payments in prop::collection::vec((
            select(vec!["alice", "bob", ""]),
            BEGUN - 20..BEGUN + 20,
            select(vec!["succeeded", "failed", "pending", ""]),
        ), 0..3),
    ) {
        let body: Vec<Value> = payments.iter().enumerate().map(|(id, (account, created, status))| {
            json!({ "id": id, "account": account, "created": created, "status": status })
        }).collect();
        let is_ours = |(account, created, status): &(&str, u64, &str)| {
            *account == "alice" && *created >= BEGUN - 5 && matches!(*status, "succeeded" | "failed")
        };
        prop_assert_eq!(result(&body).is_ok(), payments.len() == 1 && is_ours(&payments[0]));
    }
}
