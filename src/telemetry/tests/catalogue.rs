//! Checks metrics as outputs, and generates the tables of `docs/reference/metrics.md` from them.

use std::{collections::BTreeSet, fmt::Write as _};

use oncegate_core::{
    domain::Code,
    manual::check_tables,
    telemetry::{
        AttemptMetrics, BlockedRequests, Census, IgnoredKeys, Verifications, ledger_created,
        metrics,
        names::{ALL, Metric},
        record_census, setting_suspended, shared,
    },
};

use super::*;

const METRICS_HEAD: &str = "| name | kind | labels | meaning |\n|---|---|---|---|\n";
const OUTCOMES_HEAD: &str = "| `outcome` | what happened to the request |\n|---|---|\n";

struct Healthy;

impl Health for Healthy {
    fn state(&self) -> Option<AddressState> {
        Some(AddressState { trouble: None, in_flight: 0 })
    }
}

/// The text of `/metrics` after every metric was used.
fn rendered() -> String {
    let healthy: std::sync::Arc<dyn Health> = std::sync::Arc::new(Healthy);
    report_health("payments".into(), "10.0.0.1:80".into(), std::sync::Arc::downgrade(&healthy));
    let recorder = recorder::recorder();
    let metrics = Metrics::new(recorder.handle(), log::DroppedLines::default());
    ::metrics::with_local_recorder(&recorder, || {
        names::describe();
        metrics::register();
        AttemptMetrics::new("charges").succeeded();
        BlockedRequests::new("charges", true).count();
        let route = RouteMetrics::new("charges");
        route.request_ended(Outcome::Executed, Duration::from_millis(3));
        for phase in [Phase::Begin, Phase::Wait, Phase::Commit] {
            route.ledger_phase(phase, Duration::from_millis(1));
        }
        let bypass = Bypass { route: "rest", keyed_route: "charges", host: "a", request_id: "r-1" };
        BypassMetrics::new("rest").record(&bypass);
        IgnoredKeys::new("rest");
        Verifications::new("shops");
        UpstreamMetrics::new("payments").call_ended(None, Duration::from_secs(1));
        ensemble::watch_notified("/dedup");
        ensemble::session_lost(ensemble::SessionLoss::Lease);
        ensemble::lock_released("charges");
        ensemble::lock_inherited("charges");
        ensemble::locks_of_a_key("charges", 2.0);
        ensemble::ensemble(2, 3);
        handshake_ended(Handshake::Ok);
        spans_dropped().collector.increment(1);
        certificates_reloaded(ReloadResult::Applied);
        certificate_expires("listen.tls.certificate", Some(Timestamp::from_millis(1)));
        ensemble::register("/dedup");
        ledger_created(Timestamp::from_millis(1));
        drop(ensemble::LiveLock::new("charges"));
        ensemble::SessionMetrics::new(0).state(ensemble::SessionState::Connected);
        ensemble::OperationMetrics::new()
            .answered(ensemble::Operation::MultiBegin, Duration::from_millis(1));
        stray::server_has_left("etcd-1:2379", false);
        shared::register();
        shared::batch(2, Duration::from_millis(1), shared::BatchResult::Applied);
        shared::size(1, None);
        shared::file(1, None);
        shared::clock_spread(Duration::from_secs(1));
        records::register();
        Probe::Settled.count();
        records::took(records::Operation::Look, Duration::from_millis(1));
        records::waiting(1, 2, Duration::from_secs(3));
        record_stored(&Stored { in_progress: 1, completed: 2, unknown: 3, bytes: 4 });
        record_census(Census::default());
        keys_unknown(3);
        circuit_open("charges", false);
        route_mode("charges", "bypass", false);
        setting_suspended("charges", "receipts", false);
        route.resent(0);
        compared_as_bytes("charges", 0);
        key_only_in_path("charges");
        route.stored_failures(0);
        metrics.render()
    })
}

/// Names as code in a cell of a table.
fn listed(names: &[&str]) -> String {
    if names.is_empty() { "–".to_owned() } else { format!("`{}`", names.join("`, `")) }
}

/// The labels of a metric in the text of `/metrics`.
fn labels_of<'a>(name: &str, text: &'a str) -> Vec<&'a str> {
    let mut labels = Vec::new();
    for (sample, rest) in text.lines().filter_map(|line| line.split_once('{')) {
        // Unlike its buckets, the count of a histogram has no label `le`.
        if !matches!(sample.strip_prefix(name), Some("" | "_count")) {
            continue;
        }
        for label in rest.split('"').step_by(2).filter_map(|part| part.strip_suffix('=')) {
            let label = label.trim_start_matches(',');
            if !labels.contains(&label) {
                labels.push(label);
            }
        }
    }
    labels
}

/// Describes these metrics as the text of `/metrics` has them.
fn table_of_metrics(rows: &[Metric], text: &str) -> String {
    let mut table = METRICS_HEAD.to_owned();
    for &Metric { name, links, .. } in rows {
        let comment = |word: &str| {
            let start = format!("# {word} {name} ");
            let found = text.lines().find_map(|line| line.strip_prefix(start.as_str()));
            found.unwrap_or_else(|| panic!("{name} has no {word}; use it in `rendered`")).to_owned()
        };
        let (kind, mut meaning) = (comment("TYPE"), comment("HELP"));
        for &(words, target) in links {
            assert!(meaning.contains(words), "the help text of {name} lacks `{words}`");
            meaning = meaning.replacen(words, &format!("[{words}]({target})"), 1);
        }
        let labels = listed(&labels_of(name, text));
        writeln!(table, "| `{name}` | {kind} | {labels} | {meaning} |").unwrap();
    }
    table
}

fn table_of_outcomes() -> String {
    let mut table = OUTCOMES_HEAD.to_owned();
    for (label, meaning) in Outcome::MEANINGS {
        writeln!(table, "| `{label}` | {} |", meaning.trim_start()).unwrap();
    }
    let errors = Code::ALL.map(Code::label);
    writeln!(table, "| {} | It got [this error](errors.md#every-error). |", listed(&errors))
        .unwrap();
    table
}

#[test]
fn the_manual_lists_every_metric_and_outcome() {
    let text = rendered();
    let sections = ALL.chunk_by(|one, next| one.heading == next.heading);
    let mut tables: Vec<(&str, String)> =
        sections.map(|rows| (rows[0].heading, table_of_metrics(rows, &text))).collect();
    assert_eq!(text.matches("# TYPE ").count(), ALL.len(), "a metric is not in names.rs: {text}");
    let generated = tables.len();
    tables.push(("Outcomes", table_of_outcomes()));
    let page = check_tables("reference/metrics.md", &tables);
    assert_eq!(page.matches(METRICS_HEAD).count(), generated, "the page has a table too many");
}

#[test]
fn every_outcome_has_a_label_and_an_index_of_its_own() {
    let labels: BTreeSet<_> = Outcome::ALL.iter().map(|outcome| outcome.label()).collect();
    assert_eq!(labels.len(), Outcome::ALL.len());
    for (index, outcome) in Outcome::ALL.into_iter().enumerate() {
        assert_eq!(outcome.index(), index);
    }
}

#[test]
fn a_request_is_counted_once_under_its_route_and_outcome() {
    let text = rendered();
    let requests = "oncegate_requests_total{route=\"charges\"";
    assert!(text.contains(&format!("{requests},outcome=\"executed\"}} 1\n")), "{text}");
    assert!(text.contains(&format!("{requests},outcome=\"replayed\"}} 0\n")), "{text}");
    let bucket = "oncegate_request_duration_seconds_bucket{route=\"charges\",outcome=\"executed\"";
    assert!(text.contains(&format!("{bucket},le=\"0.0025\"}} 0\n")), "{text}");
    assert!(text.contains(&format!("{bucket},le=\"0.005\"}} 1\n")), "{text}");
    assert!(text.contains(&format!("{bucket},le=\"60\"}} 1\n")), "{text}");
}

#[test]
fn a_gauge_counts_keys_in_flight_until_their_guards_are_dropped() {
    let recorder = recorder::recorder();
    ::metrics::with_local_recorder(&recorder, || {
        let route = RouteMetrics::new("charges");
        let first = route.key_in_flight();
        let second = route.clone().key_in_flight();
        let in_flight = |number| format!("oncegate_keys_in_flight{{route=\"charges\"}} {number}\n");
        assert!(recorder.handle().render().contains(&in_flight(2)));

        drop((first, second));

        assert!(recorder.handle().render().contains(&in_flight(0)));
    });
}

#[test]
fn statuses_above_599_count_as_5xx() {
    let recorder = recorder::recorder();
    ::metrics::with_local_recorder(&recorder, || {
        let upstream = UpstreamMetrics::new("payments");
        let status = StatusCode::from_u16(799).unwrap();
        upstream.call_ended(Some(status), Duration::ZERO);
        upstream.call_ended(Some(StatusCode::CREATED), Duration::ZERO);
    });
    let text = recorder.handle().render();
    let calls = "oncegate_upstream_duration_seconds_count{upstream=\"payments\",status_class";
    assert!(text.contains(&format!("{calls}=\"5xx\"}} 1\n")), "{text}");
    assert!(text.contains(&format!("{calls}=\"2xx\"}} 1\n")), "{text}");
    assert!(text.contains(&format!("{calls}=\"4xx\"}} 0\n")), "{text}");
}
