//! Compares what `oncegate check` says about each `*.yaml` in this folder with the `*.txt` beside it.
//!
//! `UPDATE_EXPECTED=1` rewrites the texts; review the difference.

mod dangers;
mod risks;

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use oncegate_core::settings::Name;

/// Variables of the environment, whose values no message may contain.
const HIDDEN: [(&str, &str); 2] = [("TEST_WORD", "xyzzy-plugh"), ("TEST_PHRASE", "open sesame")];

/// The secrets that the files in `config` need.
const OF_EXAMPLES: [(&str, &str); 2] =
    [("ONCEGATE_ADMIN_TOKEN", "only-for-this-test"), ("ZK_AUTH", "oncegate:only-for-this-test")];

/// Only the required fields.
const MINIMAL: &str = "\
listen: { address: '127.0.0.1:8080' }
admin: { address: '127.0.0.1:9090', token: only-for-this-test }
ledger: { kind: embedded, embedded: { path: ledger.redb } }
upstreams:
  payments: { endpoints: ['http://127.0.0.1:9000'] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key] }
";

/// What `oncegate check` says about each file of this folder, by the file's name.
static REPORTS: LazyLock<BTreeMap<String, Report>> = LazyLock::new(|| {
    let names = inputs().into_iter().map(|it| it.file_name().unwrap().to_str().unwrap().to_owned());
    names.map(|name| (name.clone(), check(&folder(), &name))).collect()
});

/// The output of `oncegate check`.
struct Report {
    passes: bool,
    /// All lines before the last.
    messages: String,
    summary: String,
}

impl Report {
    /// The setting that each error or warning is about.
    fn fields(&self) -> Vec<&str> {
        let heads = self.messages.lines().filter(|line| line.contains(".yaml:"));
        let fields = heads.map(|line| line.split(": ").skip(1).find(|part| *part != "warning"));
        fields.map(Option::unwrap).collect()
    }
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/config")
}

fn check(folder: &Path, file: &str) -> Report {
    let mut command = Command::new(env!("CARGO_BIN_EXE_oncegate"));
    command.args(["check", "--config", file]).current_dir(folder).env_clear().envs(HIDDEN);
    command.envs(OF_EXAMPLES);
    let output = command.output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let (messages, summary) = text.split_at(text.trim_end().rfind('\n').map_or(0, |end| end + 1));
    let (messages, summary) = (messages.to_owned(), summary.trim_end().to_owned());
    Report { passes: output.status.success(), messages, summary }
}

/// Checks `text` as the file `x.yaml`.
fn check_text(text: &str) -> Report {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("x.yaml"), text).unwrap();
    check(folder.path(), "x.yaml")
}

fn inputs() -> Vec<PathBuf> {
    let files = fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> =
        files.filter(|path| path.extension().is_some_and(|end| end == "yaml")).collect();
    files.sort();
    assert!(files.len() > 40, "the folder of inputs is not where it was");
    files
}

#[test]
fn each_broken_file_is_explained_word_for_word() {
    let mut different = Vec::new();
    for (name, Report { messages: text, .. }) in &*REPORTS {
        let expected = folder().join(name).with_extension("txt");
        if std::env::var_os("UPDATE_EXPECTED").is_some() {
            fs::write(&expected, text).unwrap();
        }
        let wanted = fs::read_to_string(&expected).unwrap_or_default();
        if text.is_empty() || *text != wanted {
            different.push(format!("{name} says\n{text}\nand not\n{wanted}"));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
}

#[test]
fn each_warning_is_printed_with_its_name() {
    let texts = inputs().into_iter().map(|path| fs::read_to_string(path.with_extension("txt")));
    let printed: String = texts.map(Result::unwrap).collect();
    // Those need certificates or a base path: see `src/config/tests/tls.rs` and `tests/gateway/proxy/outbound.rs`.
    // `tests/gateway/callers/verified_callers.rs` has those about verifiers, and
    // `src/config/warnings/keys.rs` those about keys. `src/config/reader/stores/tests.rs` has
    // those about PostgreSQL, Redis and etcd, and `tests/gateway/operator/roles.rs` the one about `admin`.
    let is_elsewhere = |name: &str| {
        name.starts_with("certificate-")
            || name.starts_with("verifier-")
            // See `src/config/otel/tests.rs`.
            || name == "tracing-without-tls"
            // See `tests/gateway/orders/order_rules.rs`.
            || name == "order-records"
            // See `tests/zookeeper/versions.rs`.
            || name == "zookeeper-version"
            // See `tests/gateway/keys/keyless.rs` and `an_end_of_protection_is_warned_of`.
            || matches!(name, "keyless-none" | "keyless-graphql")
            // See `tests/gateway/orders/nothing_paid.rs`.
            || name == "keyless-csrf"
            || matches!(name, "mode-bypass" | "mode-retire")
            // See `tests/gateway/init/outdated_recipes.rs`.
            || name == "recipe-outdated"
            // See `src/config/tests/comparison.rs`.
            || name == "ignore-unused"
            // See `tests/gateway/callers/either.rs`.
            || name == "optional-claim"
            // See `tests/gateway/ledger/encryption.rs`.
            || name == "fingerprints-guessable"
            // See `tests/gateway/settings/invisible.rs` and `tests/gateway/init/mistakes.rs`.
            || matches!(name, "invisible-character" | "jwks-unusable")
            || matches!(
                name,
                "admin-without-tls" | "base-path-twice" | "key-logged" | "key-redirect"
            )
            || matches!(
                name,
                "ledger-auth" | "ledger-trust" | "ledger-unchecked" | "ledger-without-tls" | "pgsslmode"
            )
    };
    for name in Name::ALL.iter().map(|name| name.as_str()).filter(|name| !is_elsewhere(name)) {
        assert!(printed.contains(&format!("[{name}]\n")), "no file has the warning {name}");
    }
}

#[test]
fn an_end_of_protection_is_warned_of() {
    for (field, value) in [("keyless", "none"), ("mode", "bypass"), ("mode", "retire")] {
        let text = format!(
            "listen: {{ address: '127.0.0.1:0' }}\nadmin: {{ address: '127.0.0.1:0', token: a }}\n\
             ledger: {{ kind: zookeeper, zookeeper: {{ servers: ['127.0.0.1:2181'] }} }}\n\
             upstreams: {{ api: {{ endpoints: ['http://127.0.0.1:9000'] }} }}\n\
             routes: [{{ name: pay, match: {{ path_prefix: / }}, upstream: api, \
             idempotency: {{ scope: [X-Api-Key], {field}: {value} }} }}]"
        );
        let report = check_text(&text).messages;
        assert!(report.contains(&format!("[{field}-{value}]")), "{report}");
    }
}

#[test]
fn each_expected_output_belongs_to_a_configuration() {
    for entry in fs::read_dir(folder()).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|end| end == "txt") {
            assert!(path.with_extension("yaml").exists(), "{} has no file", path.display());
        }
    }
}

#[test]
fn no_message_contains_a_secret_or_a_value_from_the_environment() {
    for (name, Report { messages, .. }) in &*REPORTS {
        let values = HIDDEN.map(|(_, value)| value);
        for hidden in values.iter().chain(&["s3cr3t", "s3 cr3t", "pa55word"]) {
            assert!(!messages.contains(hidden), "{name} gives away {hidden}:\n{messages}");
        }
    }
}

#[test]
fn each_error_has_the_form_that_editors_jump_to() {
    for (name, report) in REPORTS.iter().filter(|(_, report)| !report.passes) {
        let lines: Vec<_> =
            report.messages.lines().filter(|it| !it.starts_with("note: ")).collect();
        // The other two lines show the place.
        for error in lines.chunks(3) {
            let (place, rest) = error[0].split_once(": ").unwrap();
            let [file, line, column] = place.split(':').collect::<Vec<_>>()[..] else {
                panic!("no place in: {error:?}")
            };
            assert!(file == name && [line, column].iter().all(|it| it.parse::<u32>().is_ok()));
            assert!(rest.contains(": ") && rest.contains("; "), "no field or advice in: {error:?}");
            assert_eq!(error.len(), 3, "{error:?}");
        }
    }
}

#[test]
fn a_file_that_cannot_be_read_is_an_error() {
    for file in ["no-such-file.yaml", "."] {
        let Report { passes, messages, .. } = check(&folder(), file);
        let start = format!("{file}: file: cannot be read: ");
        assert!(!passes && messages.starts_with(&start), "{messages}");
    }
}

#[test]
fn a_control_character_is_named_with_its_place() {
    for (text, said) in [
        (
            MINIMAL.replace("admin:", "\u{1b}[1madmin:"),
            "x.yaml:2:1: file: U+001B, the start of a terminal's colour code",
        ),
        (MINIMAL.replace("routes:", "\u{c}\nroutes:"), "x.yaml:6:1: file: U+000C, a form feed"),
        (
            MINIMAL.replace("charges\n", "char\u{8}ges\n"),
            "x.yaml:7:15: file: U+0008, a control character",
        ),
        (
            MINIMAL.replace("'127.0.0.1:8080'", "'127.0.0.1:8080\u{7f}'"),
            "x.yaml:1:35: file: U+007F",
        ),
    ] {
        let Report { passes, messages, .. } = check_text(&text);
        assert!(
            !passes && messages.starts_with(said) && !messages.contains('\u{1b}'),
            "{messages}"
        );
    }
}

#[test]
fn an_endless_file_is_refused() {
    let Report { passes, messages, .. } = check(&folder(), "/dev/zero");
    assert!(!passes && messages.contains("is over the limit of 16 MiB"), "{messages}");
}

#[test]
fn a_file_above_the_limit_is_refused_with_its_size_and_the_limit() {
    let Report { passes, messages, .. } = check_text(&"#".repeat((16 << 20) + 1));
    let start = "x.yaml: file: has 16777217 bytes, and the limit is 16 MiB, or 16777216 bytes; ";
    assert!(!passes && messages.starts_with(start), "{messages}");
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn the_most_routes_fit_as_init_writes_them_with_their_comments() {
    let folder = tempfile::tempdir().unwrap();
    let flags = "init --recipe order --upstream http://127.0.0.1:9000 --path /checkout \
                 --caller X-Api-Key --order /order --amount /amount --decline 402,/status=declined";
    let mut init = Command::new(env!("CARGO_BIN_EXE_oncegate"));
    let output = init.args(flags.split(' ')).current_dir(&folder).env_clear().output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let file = folder.path().join("oncegate.yaml");
    let text = fs::read_to_string(&file).unwrap();
    let (head, routes) = text.split_once("\nroutes:\n").unwrap();
    let (route, others) = routes.split_at(routes.find("  # All other requests").unwrap());
    // A segment with digits looks like an id.
    let in_letters = |number: u32| -> String {
        number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'g')).collect()
    };
    let renamed = |number| route.replace("checkout", &format!("checkout-{}", in_letters(number)));
    let routes: String = (0..5000).map(renamed).collect();
    fs::write(&file, format!("{head}\nroutes:\n{routes}{others}")).unwrap();

    let Report { passes, messages, .. } = check(folder.path(), "oncegate.yaml");
    assert!(passes, "{messages}");
}

#[test]
fn the_examples_pass_and_are_warned_of_what_they_choose() {
    let examples = folder().join("../../config");
    for example in fs::read_dir(&examples).unwrap() {
        let name = example.unwrap().file_name().into_string().unwrap();
        let Some(stem) = name.strip_suffix(".yaml") else { continue };
        let expected: &[&str] = match stem {
            "postgres" | "oncegate" | "zookeeper" => &[],
            // See `check_ends_with_a_summary_and_says_whether_the_file_passes`.
            "demo" => continue,
            // It explains why a webhook can be created twice.
            "payments" => &["ledger.kind", "routes[1].idempotency.unknown_outcome"],
            "payments-large" => &["ledger.records.postgres"],
            // The servers are only for trying out, on loopback.
            "local-ensemble" => &["ledger.zookeeper"],
            _ => &["ledger.kind"],
        };
        // The Debian package creates that file.
        let text = fs::read_to_string(examples.join(&name)).unwrap();
        let report = check_text(&text.replace("${file:private/admin-token}", "only-for-this-test"));
        assert_eq!((report.passes, &*report.fields()), (true, expected), "{}", report.messages);
    }
}

#[test]
fn check_ends_with_a_summary_and_says_whether_the_file_passes() {
    let passing = check(&folder().join("../../config"), "demo.yaml");
    let summary = "demo.yaml: passes, 1 warning; to accept one, write its name into `allow`";
    assert_eq!((passing.passes, &*passing.summary), (true, summary));

    let failing = &REPORTS["unscoped.yaml"];
    assert_eq!((failing.passes, &*failing.summary), (false, "unscoped.yaml: 1 error"));
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn only_the_first_of_many_errors_or_warnings_are_reported() {
    let mut unknown = String::new();
    for number in 0..20_000 {
        writeln!(unknown, "k{number}: 1").unwrap();
    }
    let report = check_text(&format!("{MINIMAL}{unknown}"));
    assert_eq!((report.fields().len(), report.fields()[0]), (201, "k0"));
    assert!(report.messages.contains("more than 200 errors; "), "{}", report.messages);

    let unused = |number| format!("  u{number}: {{ endpoints: ['http://127.0.0.1'] }}\n");
    let unused: String = (0..2_000).map(unused).collect();
    let report = check_text(&MINIMAL.replace("routes:", &format!("{unused}routes:")));
    assert_eq!((report.passes, report.fields().len()), (true, 201));
    let first = report.messages.lines().next().unwrap();
    assert!(first.contains("more than 200 warnings; "), "{first}");
}

/// Without a scope, one caller would get the answers of another.
#[test]
fn a_keyed_route_without_a_scope_does_not_start() {
    let report = check_text(&MINIMAL.replace("scope: [X-Api-Key]", ""));
    assert_eq!((report.passes, report.fields()), (false, vec!["routes[0].idempotency.scope"]));
}

#[test]
fn errors_about_unknown_settings_at_the_top_end_with_one_line_about_init() {
    for (added, count) in [("port: 1\nbackend: a", 1), ("log.level: info", 1), ("log: { a: 1 }", 0)]
    {
        let text = check_text(&format!("{MINIMAL}{added}\n")).messages;
        for part in [&*text, text.lines().last().unwrap()] {
            assert_eq!(part.matches("`oncegate init`").count(), count, "{text}");
        }
    }
}
