//! What must the reader of a report know?

use super::order;
use crate::admin::{
    types::{
        Attempts, BlockedKey, Mood, Notice, Report, Retry, Route, Status, SwitchedOff, Topic,
        Undecided, WatchedCounts,
    },
    verdict::{Evidence, of_report, of_status},
};

/// One route on which requests succeed, and no unknown key.
fn healthy() -> (Report, Status) {
    let attempts = [("pay".into(), Attempts { succeeded: 9, ..Attempts::default() })].into();
    let report = Report { days: 7, attempts, blocked_keys_complete: true, ..Report::default() };
    let route = Route { name: "pay".into(), protected: true, ..Route::default() };
    (report, Status { unknown_keys: Some(0), routes: vec![route], ..Status::default() })
}

fn headlines(change: impl FnOnce(&mut Report, &mut Status)) -> Vec<Notice> {
    let (mut report, mut status) = healthy();
    change(&mut report, &mut status);
    let (report, stored_5xx, has_no_failed_order) = (&report, None, false);
    let evidence = Evidence {
        report,
        today: report,
        recent: report,
        status: Some(&status),
        stored_5xx,
        has_no_failed_order,
    };
    [of_status(&status), of_report(evidence).headlines].concat()
}

fn switch_off(status: &mut Status, mode: SwitchedOff) {
    (status.routes[0].protected, status.routes[0].mode) = (false, Some(mode));
}

fn add_unknown(status: &mut Status, route: &str, retry: Retry) {
    status.unknown_keys = status.unknown_keys.map(|count| count + 2);
    status.undecided.push(Undecided { route: route.into(), retry, count: 2, expires_at: None });
}

fn block(report: &mut Report, cause: &str, status: u16) {
    let (id, at, key) = (String::new(), String::new(), Some(order("a", status)));
    let cause = cause.into();
    report.blocked_keys.push(BlockedKey {
        id,
        order: true,
        at,
        cause,
        key,
        own_decline: false,
        advice: None,
    });
}

fn watch(report: &mut Report, counts: WatchedCounts) {
    (report.watched_routes, report.routes) = (vec!["pay".into()], [("pay".into(), counts)].into());
}

#[test]
fn only_successes_and_nothing_wrong_make_a_report_good() {
    use Mood::{Bad, Good, Note, Unseen, Warn};
    use Topic::*;
    type Change = fn(&mut Report, &mut Status);
    let table: [(Change, &[(Topic, Mood)]); 16] = [
        (|_, _| {}, &[(Calm, Good)]),
        (|report, _| report.attempts.clear(), &[(Calm, Unseen)]),
        (
            |report, _| {
                let attempts = Attempts { failed: 3, ..Attempts::default() };
                report.attempts.insert("refund".into(), attempts);
            },
            &[(Calm, Unseen)],
        ),
        (|_, status| switch_off(status, SwitchedOff::Bypass), &[(Bypass, Bad), (Calm, Unseen)]),
        (|_, status| switch_off(status, SwitchedOff::Retire), &[(Retire, Warn), (Calm, Good)]),
        (
            |_, it| it.routes[0].circuit_open_for_one_caller = true,
            &[(CircuitOfCaller, Bad), (Calm, Unseen)],
        ),
        (|_, status| status.refused_lately.overloaded = 1, &[(Overloaded, Bad), (Calm, Unseen)]),
        (|_, status| status.unknown_keys = None, &[(Uncounted, Warn)]),
        (|_, status| status.unknown_keys = Some(1), &[(UnknownPayments, Bad)]),
        (
            |_, status| {
                status.routes[0].webhook = true;
                add_unknown(status, "pay", Retry::RunsAgain);
            },
            &[(UnknownEvents, Warn)],
        ),
        (|report, _| report.stored_5xx = [("pay".into(), 11)].into(), &[(StoredFailures, Warn)]),
        (|report, _| block(report, "402", 402), &[(BlockedOrders, Warn)]),
        (|report, _| block(report, "key-reused", 202), &[(BlockedOrders, Warn)]),
        (|report, _| block(report, "key-reused", 201), &[(Calm, Good), (PaidOrders, Note)]),
        (|report, _| report.blocked_keys_complete = false, &[(BlockedOrders, Warn)]),
        (
            |report, _| watch(report, WatchedCounts { without_key: 1, ..WatchedCounts::default() }),
            &[(Shadow, Warn), (Calm, Unseen)],
        ),
    ];
    for (row, (change, expected)) in table.into_iter().enumerate() {
        let lines: Vec<_> = headlines(change).iter().map(|it| (it.topic, it.mood)).collect();
        assert_eq!(lines, expected, "row {row}");
    }
}

#[test]
fn the_headline_says_for_each_route_what_its_retries_get() {
    let lines = headlines(|_, status| {
        switch_off(status, SwitchedOff::Bypass);
        status.routes.push(Route { name: "refund".into(), protected: true, ..Route::default() });
        add_unknown(status, "refund", Retry::Refused);
        add_unknown(status, "pay", Retry::Unprotected);
        status.unknown_keys = Some(5);
    });
    assert_eq!(
        lines[1].text,
        "Their callers don't know the result. \
         Route pay has 2 keys: Each retry reaches the API, because protection is bypassed. \
         Route refund has 2 keys: Retries are refused with 409 until somebody decides. \
         Each of the other keys shows what its retries get. Look them up at the API, and decide."
    );
}

#[test]
fn the_number_of_refusals_is_exact_unless_a_request_can_have_two_reasons() {
    let shadow = |without_key, would_refuse| {
        let counts = WatchedCounts { without_key, would_refuse, ..WatchedCounts::default() };
        headlines(|report, _| watch(report, counts)).remove(0)
    };
    for exact in [shadow(2, 0), shadow(0, 2)] {
        assert!(
            exact.title.contains("refused 2 requests") && !exact.text.contains("twice"),
            "{exact:?}"
        );
    }
    let doubtful = shadow(1, 1);
    assert!(doubtful.title.contains("refused up to 2 requests in 7 days"), "{doubtful:?}");
    assert!(doubtful.text.contains("counts twice"), "{doubtful:?}");
}

#[test]
fn a_route_that_has_left_shadow_mode_is_left_out() {
    let lines = headlines(|report, _| {
        watch(report, WatchedCounts { mismatches: 2, ..WatchedCounts::default() });
        report.watched_routes.clear();
    });
    assert_eq!(lines.iter().map(|it| it.mood).collect::<Vec<_>>(), [Mood::Good]);
}

#[test]
fn a_cause_cannot_end_its_backticks() {
    let lines = headlines(|report, _| {
        let last_cause = Some("302 /a`b\n".into());
        report.attempts.insert(
            "pay".into(),
            Attempts { nothing_succeeds: true, last_cause, ..Attempts::default() },
        );
    });
    assert!(lines[0].text.contains("lately with `302 /a%60b\u{fffd}`."), "{lines:?}");
}

/// The headlines if all counts of the report are of yesterday.
fn of_yesterday(change: impl FnOnce(&mut Report)) -> Vec<Notice> {
    let (today, status) = healthy();
    let (mut recent, _) = healthy();
    change(&mut recent);
    let evidence = Evidence {
        report: &recent,
        today: &today,
        recent: &recent,
        status: Some(&status),
        stored_5xx: None,
        has_no_failed_order: false,
    };
    of_report(evidence).headlines
}

#[test]
fn a_5xx_of_yesterday_stays_in_the_headline() {
    let lines = of_yesterday(|report| report.stored_5xx = [("pay".into(), 1)].into());

    assert_eq!(lines.len(), 1, "{lines:?}");
    assert!(lines[0].title.starts_with("1 payment got a 5xx today or yesterday"), "{lines:?}");
}

#[test]
fn a_refusal_that_shadow_mode_counted_yesterday_follows_the_good_news() {
    let counts = WatchedCounts { without_key: 3, ..WatchedCounts::default() };
    let lines = of_yesterday(|report| watch(report, counts));

    assert_eq!(lines.iter().map(|it| it.mood).collect::<Vec<_>>(), [Mood::Good, Mood::Note]);
    assert!(format!("{lines:?}").contains("0 of them today"), "{lines:?}");
}

#[test]
fn a_route_on_which_nothing_succeeds_follows_the_unknown_keys() {
    let lines = headlines(|report, status| {
        let (nothing_succeeds, last_cause) = (true, Some("400".into()));
        let failing = Attempts {
            nothing_succeeds,
            last_cause,
            failed_since_success: 12,
            ..Attempts::default()
        };
        report.attempts.insert("pay".into(), failing);
        add_unknown(status, "pay", Retry::Refused);
    });

    let topics: Vec<_> = lines.iter().map(|it| it.topic).collect();
    assert_eq!(topics, [Topic::UnknownPayments, Topic::Failing]);
    assert_eq!(lines[1].title, "Nothing has succeeded on pay");
    assert!(lines[1].text.starts_with("About 12 requests failed, lately with `400`."), "{lines:?}");
}

#[test]
fn a_route_without_a_success_is_named_below_other_headlines_too() {
    let lines = headlines(|report, status| {
        report.attempts.insert("refund".into(), Attempts { failed: 3, ..Attempts::default() });
        add_unknown(status, "pay", Retry::Refused);
    });

    assert_eq!(lines[1].title, "No request has succeeded today on refund");
}

#[test]
fn the_deadline_of_one_key_is_not_given_to_all() {
    let lines = headlines(|_, status| {
        add_unknown(status, "pay", Retry::Refused);
        status.undecided[0].expires_at = Some("2027-01-08T15:38:00.000Z".into());
    });

    let end =
        "The first key expires at 2027-01-08 15:38 UTC on route pay, and its retry then runs.";
    assert!(lines[0].text.ends_with(end), "{lines:?}");
}
