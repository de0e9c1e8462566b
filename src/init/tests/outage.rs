//! What `init` writes for an API that can be slow, or fail.

use std::fs;

use super::{
    answers::{ORDER, assert_has, typed},
    init, portable,
    recipes::{load, talk},
};

const KEYS: &str = "--path /pay --caller X-Apikey";
const BANK: &str = "--openapi tests/openapi/bank.json";
const HEALTH: &str = "Which path has your API's health check?";

#[test]
fn no_file_repeats_a_default_for_a_slow_or_failing_api() {
    for flags in [
        KEYS,
        &format!("{KEYS} --api-keeps-keys 1d"),
        &format!("{KEYS} --receipts"),
        ORDER,
        &format!("{BANK} --caller X-Apikey"),
        "--recipe form --path /pay --caller cookie:connect.sid",
        &format!("--recipe watch {KEYS}"),
        "--path /events --webhook stripe",
        "--recipe stripe",
        "--recipe paypal",
    ] {
        let text = init(flags, &[]);
        assert!(text.contains("idempotency:"), "{text}");
        for setting in ["keyed_connections", "request_timeout", "drain_timeout", "circuit_breaker"]
        {
            assert!(!text.contains(setting), "{setting}: {text}");
        }
    }
}

#[test]
fn resends_end_before_the_api_forgets_a_key() {
    for (kept, within) in [("24h", "23h"), ("1h", "57m"), ("5m", "3m"), ("7d", "6d"), ("52w", "6d")]
    {
        for flags in [KEYS, &format!("{BANK} --caller X-Apikey --expect-continue")] {
            let text = typed(&format!("{flags} --api-keeps-keys {kept}"), &[]);
            assert_has(&text, &["note: you guarantee"]);
            // One of the bank's keys is in the body, and the API must read it from there.
            for part in ["warning:", "[runs-again]"] {
                assert_eq!(text.matches(part).count(), usize::from(flags != KEYS), "{text}");
            }
            // That warning quotes a line behind its number.
            let lines =
                |start| text.lines().filter(|it| it.trim_start().starts_with(start)).count();
            let setting = format!("unknown_outcome: {{ retry: {{ within: {within} }} }}");
            for start in ["# You guarantee", &setting] {
                assert_eq!(lines(start), lines("idempotency:"), "{text}");
            }
        }
    }
}

#[test]
fn the_guarantee_is_refused_if_it_is_unclear_or_cannot_hold() {
    for (flags, wanted) in [
        ("24", "has no unit"),
        ("forever", "like `250ms`"),
        ("4m", "at least 5m"),
        ("1d --receipts", "cannot be used with"),
        ("1d --key-from /id", "cannot be used with"),
        ("1d --webhook stripe", "cannot be used with"),
        ("1d --recipe order", "`order` can't use --api-keeps-keys"),
        ("1d --recipe form", "`form` can't use --api-keeps-keys"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let flags = format!("--api-keeps-keys {flags}");
        let error = talk(&folder.path().join("new.yaml"), &flags, &[]).1.unwrap_err();
        assert_has(&error, &[wanted]);
    }
}

#[test]
fn the_guarantee_and_its_duration_are_never_a_default_answer() {
    let answered = |lines: &[&str]| init("--path /pay", &[&["", "X-Apikey"], lines].concat());
    let wanted = init(&format!("{KEYS} --api-keeps-keys 2h"), &[]);
    assert_eq!(answered(&["keys", "", "2", "2h"]), wanted);
    assert_has(&answered(&["keys", ""]), &["--api-keeps-keys is missing"]);
    for lines in [&[][..], &[""], &["keys", "none"]] {
        assert_eq!(answered(lines), init(KEYS, &[]));
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn only_a_dialogue_asks_for_the_health_check() {
    for (flags, lines) in [
        ("--path /pay", &["", "", ""][..]),
        (&format!("--recipe keys {KEYS}"), &["", "", "", ""]),
        (ORDER, &["", ""]),
        (BANK, &["header", "X-Apikey", ""]),
    ] {
        let with_flag = &format!("{flags} --health /up");
        let text = init(flags, &[lines, &["up", "'/up'"]].concat());
        assert_has(&text, &["health: { path: /up }"]);
        assert_eq!(text, init(with_flag, lines));
        let text = typed(flags, &[lines, &[""]].concat());
        assert!(text.contains(HEALTH) && !text.contains("health: "), "{text}");
        for text in [typed(with_flag, lines), typed(flags, &lines[..lines.len() - 1])] {
            assert!(text.contains("\nroutes:") && !text.contains(HEALTH), "{text}");
        }
    }
    assert!(!typed(KEYS, &[]).contains(HEALTH));
}

#[test]
fn doctor_is_a_next_step_whenever_a_health_check_is_written() {
    const STEP: &str = " doctor --config ";
    for flags in [
        KEYS,
        ORDER,
        &format!("{KEYS} --receipts"),
        &format!("{KEYS} --for docker"),
        &format!("{KEYS} --for helm"),
        &format!("{BANK} --caller X-Apikey"),
        "--recipe form --path /pay --caller cookie:connect.sid",
    ] {
        let steps = |flags: &str| typed(flags, &[]).matches(STEP).count();
        assert_eq!([steps(flags), steps(&format!("{flags} --health /up"))], [0, 1], "{flags}");
    }
    let shared =
        typed(&format!("{KEYS} --health /up --ledger etcd --store a:1 --allow ledger-auth"), &[]);
    assert_eq!(shared.matches(STEP).count(), 1, "{shared}");
    assert_has(&typed("--path /pay", &["", "", "", "/up"]), &[STEP]);

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    fs::write(&file, portable("--path /old --caller X-Apikey")).unwrap();
    let flags = format!("--recipe keys {KEYS} --upstream http://127.0.0.1:9001 --health /up");
    assert_has(&talk(&file, &flags, &[]).1.unwrap(), &[STEP]);
}

#[test]
fn each_load_balancer_that_we_show_outwaits_the_file() {
    let seconds = |text: &str, name: &str| -> u32 {
        let rest = text.split_once(name).unwrap_or_else(|| panic!("{name}")).1;
        rest.split(|it: char| !it.is_ascii_digit()).next().unwrap().parse().unwrap()
    };
    let text = init("--recipe order --path /pay --order form:id --caller X-Apikey", &[]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    fs::write(&file, portable(KEYS)).unwrap();
    let call = u32::try_from(load(&file).upstreams[0].request_timeout.as_secs()).unwrap();
    // The ledger can take five seconds before the call, and five after it.
    let whole = seconds(&text, "wait: ") + call + 10;
    for (file, name, needed) in [
        ("config/haproxy.cfg", "timeout server ", whole),
        ("config/nginx.conf", "proxy_read_timeout ", whole),
        ("docs/operations/load-balancers.md", "proxy_read_timeout ", whole),
        ("docs/operations/kubernetes.md", "proxy-read-timeout: \"", whole),
        ("docs/operations/kubernetes.md", "timeouts: { request: ", whole),
        ("docs/operations/api-timeouts-and-health.md", "timeout server ", call),
        ("docs/operations/api-timeouts-and-health.md", "proxy_read_timeout ", call),
        ("docs/operations/api-timeouts-and-health.md", "response_header_timeout ", call),
        ("docs/operations/api-timeouts-and-health.md", "responseHeaderTimeout: ", call),
    ] {
        assert!(seconds(&fs::read_to_string(file).unwrap(), name) > needed, "{file}: {name}");
    }
}
