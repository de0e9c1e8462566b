//! What must the reader of a search know?

use std::collections::BTreeMap;

use super::{completed, resent, unknown};
use crate::admin::{
    types::{Group, Key, SearchEnd, SearchSummary, SharedOrder, Topic},
    verdict::of_search,
};

const RANDOM: &str = "550e8400-e29b-41d4-a716-446655440000";

/// One group for each caller. Its counts are zero, because the verdict must not rely on an older gateway's.
fn search(text: &str, keys: &[Key]) -> SearchSummary {
    let mut by_caller = BTreeMap::<_, Vec<_>>::new();
    for key in keys {
        by_caller.entry(key.references.get("caller").cloned()).or_default().push(key.id.clone());
    }
    let (reference, value) = (Some("order".to_owned()), text.to_owned());
    let callers: Vec<_> = by_caller.keys().flatten().cloned().collect();
    let shared = SharedOrder { reference: reference.clone(), value: value.clone(), callers };
    let groups = by_caller.into_iter().map(|(caller, ids)| Group {
        reference: reference.clone(),
        value: value.clone(),
        caller,
        without_caller: 0,
        ids,
        paid: 0,
        redirected: 0,
        may_have_run: 0,
        successes: BTreeMap::new(),
    });
    let several_callers = [shared].into_iter().filter(|it| it.callers.len() > 1).collect();
    let end = SearchEnd { groups: groups.collect(), several_callers, ..SearchEnd::default() };
    of_search(text, &keys.iter().collect::<Vec<_>>(), Some(&end))
}

/// Without the limits, which each search has.
fn topics(summary: &SearchSummary) -> Vec<Topic> {
    let (limits, others) = summary.notices.split_last().unwrap();
    assert!(limits.text.contains("bypassed"), "{limits:?}");
    others.iter().map(|notice| notice.topic).collect()
}

fn of_caller(caller: &str, name: &str, mut key: Key) -> Key {
    key.references = [("caller".into(), caller.into()), ("order".into(), "17".into())].into();
    key.request.key = Some(name.into());
    key
}

#[test]
fn two_keys_that_may_have_paid_one_order_get_a_warning() {
    use Topic::{Redirects, SeveralCallers, SeveralRoutes, Twice};
    let paid = || completed("b", 201);
    let refund = Key { route: "refunds".into(), ..completed("a", 201) };
    let of_two_callers = |name, status| {
        [of_caller("ann", name, completed("a", status)), of_caller("bob", name, paid())]
    };
    let table = vec![
        ([completed("a", 201), paid()], &[Twice][..]),
        ([completed("a", 202), paid()], &[Twice]),
        ([completed("a", 500), paid()], &[Twice]),
        ([unknown("a"), paid()], &[Twice]),
        ([completed("a", 303), paid()], &[Twice, Redirects]),
        ([resent(completed("a", 400)), paid()], &[Twice]),
        ([resent(completed("a", 402)), resent(completed("b", 409))], &[Twice]),
        ([completed("a", 402), paid()], &[]),
        ([Key { event: true, ..unknown("a") }, paid()], &[]),
        ([refund, paid()], &[SeveralRoutes]),
        (of_two_callers(RANDOM, 201), &[Twice]),
        (of_two_callers("01ARZ3NDEKTSV4RRFFQ69G5FAV", 500), &[Twice]),
        (of_two_callers(RANDOM, 402), &[SeveralCallers]),
        (of_two_callers("payment-for-order-2027-000017", 201), &[SeveralCallers]),
    ];
    for (keys, expected) in table {
        assert_eq!(topics(&search("17", &keys)), expected, "{keys:?}");
    }
}

#[test]
fn a_search_without_its_end_calls_no_order_paid_twice() {
    let keys = [201, 201, 402, 500].map(|status| completed("a", status));
    let summary = of_search("17", &keys.each_ref(), None);
    assert!(summary.notices[0].text.starts_with("3 of the matches may have paid. Compare"));
    assert_eq!(topics(&of_search("17", &keys.each_ref()[1..3], None)), []);
}

#[test]
fn the_headline_calls_no_decline_a_payment() {
    let headline = |statuses: &[u16]| {
        let keys: Vec<_> = statuses.iter().map(|status| completed("a", *status)).collect();
        search("17", &keys).headline.unwrap_or_default()
    };
    assert_eq!(headline(&[201, 500]), "2 payments for “17”");
    assert_eq!(headline(&[402, 201]), "2 requests for “17”, of which 1 may have paid");
    assert_eq!(headline(&[402]), "1 request for “17”, and no stored success");
    assert_eq!(headline(&[]), "");
}

#[test]
fn a_release_is_warned_of_another_key_of_its_own_caller_only() {
    let keys = [
        of_caller("ann", "first", unknown("a")),
        of_caller("ann", "second", completed("b", 201)),
        of_caller("bob", "third", unknown("c")),
    ];
    let warned = search("17", &keys).before_release;
    assert_eq!(warned.keys().collect::<Vec<_>>(), ["a"]);
    assert!(
        warned["a"].starts_with("Another key has paid this order: “second” has 201"),
        "{warned:?}"
    );
}

#[test]
fn the_text_of_a_client_controls_no_terminal_and_begins_no_line() {
    let text = "<b>`1`\n\u{1b}[2J\u{202e}";
    let keys = ["a", "b"].map(|id| of_caller(text, text, unknown(id)));
    let summary = search(text, &keys);
    let texts = [
        &summary.notices[0].text,
        summary.headline.as_ref().unwrap(),
        &summary.before_release["a"],
    ];
    for shown in texts {
        assert!(shown.contains("<b>`1`\u{fffd}\u{fffd}[2J\u{fffd}"), "{shown}");
        assert!(!shown.contains(['\n', '\u{1b}', '\u{202e}']), "{shown}");
    }
}
