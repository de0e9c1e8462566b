//! What must the reader of a report know?

use super::order;
use crate::admin::{
    types::{
        self, Attempts, BlockedKey, FixFirst, Mood, Notice, Obstacles, Report, Retry, Route,
        Status, SwitchedOff, Topic, Undecided, WatchedCounts,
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

/// Puts the route into shadow mode, with this many good requests and this many rows.
fn watch(report: &mut Report, succeeded: u64, rows: usize) {
    let row = FixFirst {
        method: Some("POST".into()),
        path: Some("/a`b\n".into()),
        reason: "key-missing".into(),
        count: 3,
        last_seen_at: None,
        cure: "Cure it.".into(),
        unprotected_route: Some("  - name: a\n    upstream: \u{1b}[2J".into()),
    };
    let obstacles = Obstacles { fix_first: vec![row; rows], under_other_settings: 0 };
    let verdict = crate::admin::verdict::shadow_verdict(&obstacles, succeeded);
    let shadow = types::Shadow { verdict, watched_minutes: 4400, succeeded, obstacles };
    (report.watched_routes, report.shadow) = (vec!["pay".into()], [("pay".into(), shadow)].into());
}

#[test]
fn only_successes_and_nothing_wrong_make_a_report_good() {
    use Mood::{Bad, Good, Note, Unseen, Warn};
    use Topic::*;
    type Change = fn(&mut Report, &mut Status);
    let table: [(Change, &[(Topic, Mood)]); 19] = [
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
        (|report, _| watch(report, 0, 1), &[(Shadow, Warn), (Calm, Unseen)]),
        (|report, _| watch(report, 5000, 1), &[(Shadow, Warn), (Calm, Unseen)]),
        (|report, _| watch(report, 99, 0), &[(Shadow, Unseen), (Calm, Good)]),
        (|report, _| watch(report, 100, 0), &[(Shadow, Good), (Calm, Good)]),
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
fn retries_need_a_decision_but_leave_their_route_ready() {
    let lines = headlines(|report, _| {
        watch(report, 100, 0);
        let counts = WatchedCounts { refused_retries: Some(2), ..WatchedCounts::default() };
        report.routes.insert("pay".into(), counts);
    });
    let text = lines[0].in_full();
    assert!(
        text.starts_with("Route pay is ready for protection. It has been watched for 3 days."),
        "{text}"
    );
    assert!(text.contains("Will need a decision:\n\nUp to 2 retries in 7 days"), "{text}");
}

#[test]
fn a_row_cannot_control_a_terminal() {
    let text = headlines(|report, _| watch(report, 0, 1))[0].in_full();
    assert!(
        text.contains("`POST /a%60b\u{fffd}`: 3 requests had no key, last seen today or"),
        "{text}"
    );
    assert!(text.contains("\n  - name: a\n    upstream: \u{fffd}[2J\n"), "{text}");
}

#[test]
fn a_gateway_without_verdicts_is_not_taken_for_ready() {
    let lines = headlines(|report, _| report.watched_routes.push("pay".into()));
    assert_eq!((lines[0].topic, lines[0].mood), (Topic::Shadow, Mood::Unseen));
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
