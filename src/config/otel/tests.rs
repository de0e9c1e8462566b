//! What the file and the variables mean together. Nothing here connects.

use std::collections::BTreeMap;

use super::*;
use crate::config::{self, Setup};

fn file(tracing: &str) -> String {
    format!(
        "listen: {{ address: '127.0.0.1:8080' }}\nadmin: {{ address: '127.0.0.1:9090' }}\n\
         ledger: {{ kind: embedded, embedded: {{ path: /var/lib/ledger.redb }} }}\n\
         upstreams: {{ api: {{ endpoints: 'http://api' }} }}\n\
         routes: {{ name: all, match: {{ path_prefix: / }}, upstream: api }}\n\
         tracing: {{ {tracing} }}"
    )
}

fn setup(tracing: &str) -> Setup {
    let loaded = Setup::parse("x.yaml", file(tracing).as_bytes(), &BTreeMap::new());
    loaded.unwrap_or_else(|errors| panic!("{}", config::render_errors(&errors)))
}

/// `variables` are like `NAME=value NAME=value`. `_` at the start stands for `OTEL_EXPORTER_OTLP_`.
fn completed(tracing: &str, variables: &str) -> (Option<Otlp>, String) {
    let variables = variables.split_whitespace().map(|variable| {
        let (name, value) = variable.split_once('=').unwrap();
        let prefix = if name.starts_with('_') { "OTEL_EXPORTER_OTLP" } else { "OTEL_" };
        (format!("{prefix}{name}"), value.to_owned())
    });
    let variables: BTreeMap<_, _> = variables.collect();
    let (otlp, warnings) = setup(tracing).tracing.as_ref().unwrap().with_variables(&variables);
    (otlp, warnings.join("\n"))
}

fn valid(tracing: &str, variables: &str) -> Otlp {
    let (otlp, warnings) = completed(tracing, variables);
    assert_eq!(warnings, "", "{variables}");
    otlp.unwrap()
}

#[test]
fn the_url_follows_the_specification_and_the_file_wins() {
    for (tracing, variables, url) in [
        ("", "_ENDPOINT=", "http://localhost:4318/v1/traces"),
        ("", "_ENDPOINT=https://a/base/", "https://a/base/v1/traces"),
        ("", "_ENDPOINT=https://a _TRACES_ENDPOINT=http://[::1]:1", "http://[::1]:1/"),
        ("", "_TRACES_ENDPOINT=https://b/v2/trace/otlp", "https://b/v2/trace/otlp"),
        ("otlp_endpoint: 'http://c'", "_TRACES_ENDPOINT=nonsense", "http://c:80/v1/traces"),
        ("otlp_endpoint: 'https://c/otlp'", "", "https://c:443/otlp/v1/traces"),
        ("otlp_endpoint: 'https://c:1/otlp/v1/traces'", "", "https://c:1/otlp/v1/traces"),
    ] {
        let otlp = valid(tracing, variables);
        assert_eq!((&*otlp.export.url, otlp.tls.is_some()), (url, url.starts_with("https")));
    }
}

#[test]
fn each_variable_reaches_the_exporter() {
    let otlp = valid(
        "otlp_endpoint: 'https://c', headers: { A: from-file }",
        "_HEADERS=x=unused _TRACES_HEADERS=a=1,b=Basic%20YQ== _COMPRESSION=GZIP _TIMEOUT=250 \
         _PROTOCOL=http/protobuf _CERTIFICATE=/ca _CLIENT_CERTIFICATE=/crt _CLIENT_KEY=/key \
         SERVICE_NAME=pay RESOURCE_ATTRIBUTES=zone=a%2Cb SDK_DISABLED=false \
         TRACES_EXPORTER=console,otlp TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=0.25",
    );
    assert_eq!(otlp.headers.len(), 2);
    assert_eq!(otlp.headers["a"], "from-file");
    assert_eq!(otlp.headers["b"], "Basic YQ==");
    assert!(otlp.compresses && !format!("{otlp:?}").contains("YQ=="));
    let attributes = [("zone", "a,b"), ("service.name", "pay")];
    let export = Export {
        timeout: Duration::from_millis(250),
        attributes: attributes.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        sampling: Sampling { follows_caller: false, ratio: 0.25 },
        url: "https://c:443/v1/traces".to_owned(),
    };
    assert_eq!(otlp.export, export);
    let files = otlp.tls.unwrap().files;
    assert_eq!(files.ca, Some("/ca".into()));
    assert_eq!(files.identity.unwrap().private_key, PathBuf::from("/key"));
}

#[test]
fn two_variables_switch_tracing_off() {
    for variable in ["SDK_DISABLED=True", "TRACES_EXPORTER=none"] {
        assert_eq!(completed("otlp_endpoint: 'http://c'", variable), (None, String::new()));
    }
}

#[test]
fn a_wrong_variable_is_named_without_its_value_and_changes_nothing() {
    let tracing = "otlp_endpoint: 'http://c'";
    for (variable, right) in [
        ("_PROTOCOL=grpc", "neither gRPC"),
        ("_COMPRESSION=hunter2", "`gzip` or `none`"),
        ("_TIMEOUT=-1", "milliseconds"),
        ("_HEADERS=hunter2", "entry 1"),
        ("_HEADERS=a=hunter2%0A", "entry 1"),
        ("RESOURCE_ATTRIBUTES=a=1,hunter2", "key=value"),
        ("TRACES_SAMPLER=hunter2", "`always_on`"),
        ("TRACES_SAMPLER_ARG=NaN TRACES_SAMPLER=parentbased_traceidratio", "0 to 1"),
        ("TRACES_EXPORTER=hunter2", "`none`"),
        ("SDK_DISABLED=1", "`true`"),
    ] {
        let (otlp, warning) = completed(tracing, variable);
        assert_eq!(otlp, Some(valid(tracing, "")), "{variable}");
        let name = variable.split_once('=').unwrap().0;
        assert!(warning.contains(name) && warning.contains(right), "{variable}: {warning}");
        assert!(!warning.contains("hunter2"), "{warning}");
    }
}

#[test]
fn spans_never_go_to_another_collector_or_with_less_protection_than_was_meant() {
    for (tracing, variables) in [
        ("", "_ENDPOINT=collector:4318"),
        ("", "_ENDPOINT=https://me:hunter2@collector:1"),
        ("", "_ENDPOINT=https://collector:99999"),
        ("", "_TRACES_ENDPOINT=https://collector/?key=hunter2"),
        ("", "_ENDPOINT=https://collector _CLIENT_KEY=/key"),
        ("tls: {}", "_ENDPOINT=http://collector"),
    ] {
        let (otlp, warning) = completed(tracing, variables);
        assert_eq!(otlp, None, "{variables}");
        assert!(warning.contains(OFF) && !warning.contains("hunter2"), "{warning}");
    }
}

#[test]
fn headers_in_clear_text_get_one_warning() {
    let count = |tracing: &str, variables: &str| {
        let warnings = setup(tracing).warnings;
        let of_file = warnings.iter().filter(|it| it.text().contains("tracing-without-tls"));
        of_file.count() + completed(tracing, variables).1.matches("can read the headers").count()
    };
    assert_eq!(count("otlp_endpoint: 'http://c', headers: { A: b }", "_HEADERS=c=d"), 1);
    assert_eq!(count("otlp_endpoint: 'http://c'", "_HEADERS=c=d"), 1);
    assert_eq!(count("headers: { A: b }", "_ENDPOINT=http://c"), 1);
    assert_eq!(count("otlp_endpoint: 'https://c', headers: { A: b }", ""), 0);
    assert_eq!(count("otlp_endpoint: 'http://[::1]', headers: { A: b }", "_HEADERS=c=d"), 0);
}

#[test]
fn the_effective_configuration_hides_the_headers() {
    let setup =
        setup("otlp_endpoint: 'https://c/otlp', headers: { Authorization: Bearer hunter2 }");
    let shown = serde_json::json!({
        "otlp_endpoint": "https://c:443/otlp", "headers": { "Authorization": "<hidden>" },
    });
    assert_eq!(setup.effective()["tracing"], shown);
    assert!(!format!("{setup:?}").contains("hunter2"));
}

#[test]
fn a_message_that_quotes_the_file_hides_the_headers() {
    let warnings = setup("otlp_endpoint: 'http://c', headers: { X-Team: hunter2 }").warnings;
    let text = config::render_warnings(&warnings);
    assert!(text.contains("headers: *") && !text.contains("hunter2"), "{text}");
}
