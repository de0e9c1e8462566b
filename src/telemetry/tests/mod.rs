//! Checks logs as outputs.

mod catalogue;

use std::{
    io::{self, Read, Write},
    sync::mpsc,
    time::Duration,
};

use http::{Method, StatusCode};
use oncegate_core::{
    domain::{AcceptedKeys, FencingToken, IdempotencyKey, KeyFormat, KeyId, Timestamp},
    telemetry::*,
};
use tracing::level_filters::LevelFilter;

use super::{
    log::{Format, Settings},
    *,
};

/// Sends each write to the test.
struct Lines(mpsc::Sender<Vec<u8>>);

impl Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The lines that `act` logs, at this level and more important ones.
fn logged(level: LevelFilter, act: impl FnOnce()) -> Vec<serde_json::Value> {
    let (sender, lines) = mpsc::channel();
    let settings = Settings { format: Format::Json, level };
    let dispatch = log::dispatch(settings, move || Lines(sender.clone()), false);
    capture::during(&dispatch, act);
    drop(dispatch);
    lines.iter().map(|line| serde_json::from_slice(&line).unwrap()).collect()
}

fn access() -> Access<'static> {
    Access {
        method: &Method::POST,
        path: "/v1/charges",
        status: Some(StatusCode::CREATED),
        outcome: Outcome::Executed,
        duration: Duration::from_millis(1500),
        route: Some("charges"),
        upstream: None,
        request_id: "r-1",
        keyed: None,
    }
}

#[test]
fn the_access_log_has_its_fields_at_the_top_level() {
    let lines = logged(LevelFilter::INFO, || {
        assert!(Access::is_enabled());
        access().log();
    });

    let [line] = &lines[..] else { panic!("{lines:?}") };
    assert_eq!(line["level"], "INFO");
    assert_eq!(line["target"], "access");
    assert_eq!(line["message"], "request ended");
    assert_eq!(line["method"], "POST");
    assert_eq!(line["path"], "/v1/charges");
    assert_eq!(line["status"], 201);
    assert_eq!(line["outcome"], "executed");
    assert_eq!(line["duration"].to_string(), "1.5");
    assert_eq!(line["route"], "charges");
    assert_eq!(line["request_id"], "r-1");
    assert_eq!(line.get("upstream"), None);
}

#[test]
fn the_access_log_is_silent_above_its_level() {
    let lines = logged(LevelFilter::WARN, || {
        assert!(!Access::is_enabled());
        access().log();
    });
    assert_eq!(lines, Vec::<serde_json::Value>::new());
}

#[test]
fn the_info_lines_of_the_zookeeper_library_appear_only_at_debug() {
    for (level, wanted) in [
        (LevelFilter::ERROR, "ERROR"),
        (LevelFilter::INFO, "ERROR WARN"),
        (LevelFilter::DEBUG, "ERROR WARN INFO"),
        (LevelFilter::TRACE, "ERROR WARN INFO"),
    ] {
        let lines = logged(level, || {
            tracing::error!(target: "zookeeper_client::session", "an error");
            tracing::warn!(target: "zookeeper_client::session", "a warning");
            tracing::info!(target: "zookeeper_client::session", "a connection");
            tracing::debug!(target: "zookeeper_client::session", "a path");
        });
        let levels: Vec<_> = lines.iter().map(|line| line["level"].as_str().unwrap()).collect();
        assert_eq!(levels.join(" "), wanted, "at {level}");
    }
}

fn decision() -> Audit {
    Audit {
        action: Act::Resolve,
        operator: None,
        key: KeyId::from_bytes([0xab; 32]),
        attempt: Some(FencingToken::new(7)),
        actor: Some("alice".to_owned()),
        peer: Some(([127, 0, 0, 1], 5).into()),
        reason: "seen at the bank".to_owned(),
        status: Some(201),
    }
}

#[test]
fn the_audit_log_has_every_field_at_every_level() {
    for level in [LevelFilter::OFF, LevelFilter::ERROR, LevelFilter::INFO, LevelFilter::TRACE] {
        let lines = logged(level, || decision().log("done"));
        let [line] = &lines[..] else { panic!("{lines:?}") };
        assert_eq!(
            (&line["target"], &line["message"]),
            (&"audit".into(), &"operator acted".into())
        );
        assert_eq!((&line["action"], &line["result"]), (&"resolve".into(), &"done".into()));
        assert_eq!((&line["key_id"], &line["fencing_token"]), (&"ab".repeat(32).into(), &7.into()));
        assert_eq!((&line["actor"], &line["peer"]), (&"alice".into(), &"127.0.0.1:5".into()));
        assert_eq!((&line["reason"], &line["status"]), (&"seen at the bank".into(), &201.into()));
    }
}

fn lock_event(key: LoggedKey<'_>) -> serde_json::Value {
    let lines = logged(LevelFilter::DEBUG, || {
        let event = LockEvent {
            event: Transition::Acquired,
            key,
            znode_path: None,
            session_id: Some(SessionId(0x0001_000a)),
            route: "charges",
            request_id: "r-1",
            attempt: Some(2),
            fencing_token: Some(FencingToken::new(77)),
            gateway: "g-1",
        };
        event.log();
    });
    let [line] = &lines[..] else { panic!("{lines:?}") };
    line.clone()
}

#[test]
fn a_lock_event_has_the_fields_of_the_runbook() {
    let line = lock_event(LoggedKey::hashed(&KeyId::from_bytes([0xab; 32])));
    assert_eq!(line["event"], "acquired");
    assert_eq!(line["idempotency_key"], "ab".repeat(32));
    assert_eq!(line.get("znode_path"), None);
    assert_eq!(line["session_id"], "0x1000a");
    assert_eq!(line["route"], "charges");
    assert_eq!(line["request_id"], "r-1");
    assert_eq!(line["attempt"], 2);
    assert_eq!(line["fencing_token"], 77);
    assert_eq!(line["gateway"], "g-1");
}

#[test]
fn a_key_is_logged_only_if_keys_are_logged_in_plain_text() {
    let headers = [("idempotency-key".parse().unwrap(), "order-4711".parse().unwrap())];
    let headers = headers.into_iter().collect();
    let rules = AcceptedKeys { max_length: 255, format: KeyFormat::Any };
    let name = "idempotency-key".parse().unwrap();
    let key = IdempotencyKey::read(&headers, &name, rules).unwrap().unwrap();
    let id = KeyId::from_bytes([0xab; 32]);

    let plain = lock_event(KeyNaming::Plain.name(&key, &id));
    assert_eq!(plain["idempotency_key"], "order-4711");

    let hashed = lock_event(KeyNaming::Hashed.name(&key, &id));
    assert_eq!(hashed["idempotency_key"], "ab".repeat(32));
    assert!(!hashed.to_string().contains("order-4711"));
    assert!(!format!("{:?}", KeyNaming::Plain.name(&key, &id)).contains("order-4711"));
}

#[test]
fn long_paths_and_methods_are_cut_between_characters_and_marked() {
    let method = Method::from_bytes(&[b'M'; 33]).unwrap();
    // The 1,024th byte is the first of two.
    let path = format!("/{}{}", "x".repeat(1022), "é".repeat(5000));
    let longest = Access { method: &Method::POST, path: &path[..1023], ..access() };
    let lines = logged(LevelFilter::INFO, || {
        Access { method: &method, path: &path, ..access() }.log();
        longest.log();
    });

    assert_eq!(lines[0]["method"], format!("{}…", "M".repeat(32)));
    assert_eq!(lines[0]["path"], format!("/{}…", "x".repeat(1022)));
    assert_eq!((&lines[1]["method"], &lines[1]["path"]), (&"POST".into(), &longest.path.into()));
}

#[test]
fn in_the_text_format_no_value_passes_for_another_field_or_line() {
    let (sender, lines) = mpsc::channel();
    let settings = Settings { format: Format::Text, level: LevelFilter::INFO };
    let dispatch = log::dispatch(settings, move || Lines(sender.clone()), false);
    capture::during(&dispatch, || {
        let key = r#"k" outcome="executed"#;
        let error = io::Error::other("a\nb");
        let error: &(dyn std::error::Error + 'static) = &error;
        let address = "127.0.0.1:80";
        tracing::info!(%key, error, %address, method = "POST", status = 201, "one\ntwo");
    });
    drop(dispatch);
    let line = String::from_utf8(lines.recv().unwrap()).unwrap();

    let fields = r#"one two key="k\" outcome=\"executed" error="a\nb" address=127.0.0.1:80 "#;
    let (_, logged) = line.split_once("tests: ").unwrap_or_else(|| panic!("{line}"));
    assert_eq!(logged, format!("{fields}method=\"POST\" status=201\n"));
}

#[test]
fn no_character_breaks_or_reverses_a_line_in_either_format() {
    let hidden = "\u{85}\u{9b}\u{2028}\u{2029}\u{202e}\u{2066}\u{200b}\u{3164}\u{e0041}";
    let key = format!("é{hidden}🦀");
    for format in [Format::Json, Format::Text] {
        let (sender, lines) = mpsc::channel();
        let settings = Settings { format, level: LevelFilter::INFO };
        let dispatch = log::dispatch(settings, move || Lines(sender.clone()), false);
        capture::during(&dispatch, || tracing::info!(key, shown = %key, "{key}"));
        drop(dispatch);
        let line = String::from_utf8(lines.recv().unwrap()).unwrap();

        assert!(!line.contains(|c| hidden.contains(c)), "{line:?}");
        assert_eq!(["é", "2028", "🦀"].map(|it| line.matches(it).count().min(3)), [3; 3], "{line}");
        if format == Format::Json {
            assert_eq!(serde_json::from_str::<serde_json::Value>(&line).unwrap()["key"], *key);
        }
    }
}

/// Logs four times as much as the queue holds.
#[test]
#[ignore = "is slow: run tests/run.sh"]
fn an_unread_log_blocks_no_request_and_is_bounded_in_bytes() {
    let (mut unread, pipe) = io::pipe().unwrap();
    let (writer, guard) = log::writer::start(pipe).unwrap();
    let dropped = guard.dropped_lines();
    let settings = Settings { format: Format::Json, level: LevelFilter::INFO };
    let dispatch = log::dispatch(settings, writer, false);
    let path = "/".repeat(60_000);
    let requests = 4 * log::writer::MAX_QUEUED / 1024;

    capture::during(&dispatch, || {
        for _ in 0..requests {
            Access { path: &path, ..access() }.log();
        }
        decision().log("done");
    });
    let dropped = dropped.count();
    let mut log = Vec::new();
    std::thread::scope(|scope| {
        scope.spawn(|| unread.read_to_end(&mut log).unwrap());
        // The queue ends with its senders, and the pipe with its writer.
        drop((dispatch, guard));
    });

    assert!(
        log.len() > log::writer::MAX_QUEUED && log.len() < log::writer::MAX_QUEUED + 256 * 1024
    );
    let lines: Vec<&[u8]> = log.split_inclusive(|byte| *byte == b'\n').collect();
    assert_eq!(lines.len() as u64 + dropped, requests as u64 + 1);
    let last: serde_json::Value = serde_json::from_slice(lines[lines.len() - 1]).unwrap();
    assert_eq!(last["action"], "resolve", "an audit line has room of its own");
}
