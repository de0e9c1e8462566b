//! How spans reach a collector: over HTTPS, with headers, and by the standard variables.

use std::path::Path;

use oncegate_testing::{
    Collector, Config, Gateway, Home, Upstream,
    certificates::{Authority, Signed},
    post,
};
use rustix::process::Signal;

const DROPPED: &str = "could not send spans, dropping them";

async fn start(
    upstream: &Upstream,
    tracing: &str,
    variables: &[(&'static str, &str)],
) -> (Gateway, Home) {
    let (home, config) = (Home::new(), Config::to(upstream.address).top(tracing));
    let variables: Vec<_> = variables.iter().map(|(name, it)| (*name, (*it).to_owned())).collect();
    (home.start_under(&config.text(""), &variables).await, home)
}

async fn secure(signed: &Signed, client_ca: Option<&Path>) -> Collector {
    Collector::start_secure(&signed.certificate, &signed.private_key, client_ca).await
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// A gateway that has stopped has sent all its spans.
async fn pay_and_stop(gateway: Gateway, keys: &[&str]) {
    for key in keys {
        assert_eq!(gateway.ask(&post(key)).await.status, 201);
    }
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn the_variables_alone_configure_a_collector_with_mutual_tls() {
    let (authority, upstream) = (Authority::new(), Upstream::start());
    let (ca, own) = (authority.certificate(), authority.sign("gateway", "DNS:gateway"));
    let collector = secure(&authority.sign("collector", "IP:127.0.0.1"), Some(&ca)).await;
    let endpoint = format!("https://{}/otlp/", collector.address);
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &*endpoint),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", text(&ca)),
        ("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", text(&own.certificate)),
        ("OTEL_EXPORTER_OTLP_CLIENT_KEY", text(&own.private_key)),
        ("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer%20hunter2"),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ("OTEL_SERVICE_NAME", "payments-gate"),
        ("OTEL_RESOURCE_ATTRIBUTES", "service.name=loses,zone=eu-1"),
    ];
    let (gateway, _home) = start(&upstream, "tracing: {}", &variables).await;

    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    assert_eq!(collector.spans(4).await.len(), 4);
    let (path, headers) = collector.latest_request();
    assert_eq!(path, "/otlp/v1/traces");
    assert_eq!(headers["authorization"], "Bearer hunter2");
    assert_eq!(headers["content-encoding"], "gzip");
    assert_eq!(collector.resource("service.name").unwrap(), "payments-gate");
    assert_eq!(collector.resource("zone").unwrap(), "eu-1");
    assert!(!gateway.log_text().contains("hunter2"));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn the_file_wins_and_a_reload_replaces_its_headers() {
    let (authority, upstream) = (Authority::new(), Upstream::start());
    let collector = secure(&authority.sign("collector", "DNS:collector.test"), None).await;
    let (unused, key) = (Collector::start().await, tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&key, "hunter2\n").unwrap();
    let tracing = format!(
        "tracing: {{ otlp_endpoint: 'https://{}', headers: {{ X-Key: '${{file:{}}}' }}, \
         tls: {{ ca: '{}', server_name: collector.test }} }}",
        collector.address,
        key.path().display(),
        authority.certificate().display()
    );
    let endpoint = format!("http://{}/v1/traces", unused.address);
    let variables = [
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", &*endpoint),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", "missing.pem"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-key=loses,x-team=pay"),
    ];
    let (gateway, _home) = start(&upstream, &tracing, &variables).await;
    gateway.ask(&post("a")).await;
    collector.spans(4).await;
    let (_, headers) = collector.latest_request();
    assert_eq!(headers.get_all("x-key").iter().collect::<Vec<_>>(), ["hunter2"]);
    assert_eq!(headers["x-team"], "pay");

    std::fs::write(&key, "hunter3\n").unwrap();
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");
    gateway.ask(&post("b")).await;

    collector.spans(8).await;
    assert_eq!(collector.latest_request().1["x-key"], "hunter3");
    let log = gateway.log_text();
    assert!(!log.contains("hunter") && !log.contains("after a restart"), "{log}");
    assert_eq!((unused.spans(0).await.len(), upstream.count()), (0, 2));
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_collector_needs_a_certificate_for_its_name_from_a_ca_of_the_system() {
    let (authority, another, upstream) =
        (Authority::new(), Authority::named("another"), Upstream::start());
    let ca = authority.certificate();
    for (signed, wrong) in [
        (authority.sign("right", "IP:127.0.0.1"), None),
        (authority.sign("misnamed", "DNS:other.test"), Some("not valid for name")),
        (another.sign("foreign", "IP:127.0.0.1"), Some("UnknownIssuer")),
    ] {
        let collector = secure(&signed, None).await;
        let tracing = format!("tracing: {{ otlp_endpoint: 'https://{}' }}", collector.address);
        let (gateway, _home) = start(&upstream, &tracing, &[("SSL_CERT_FILE", text(&ca))]).await;
        assert_eq!(gateway.ask(&post("k")).await.status, 201);
        if let Some(wrong) = wrong {
            let error = gateway.logged(DROPPED).await["error"].to_string();
            assert!(error.contains(wrong) && error.contains("tracing.tls"), "{error}");
        }
        let expected = if wrong.is_some() { 0 } else { 4 };
        assert_eq!(collector.spans(expected).await.len(), expected);
    }
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn wrong_variables_cause_warnings_and_the_gateway_works_as_without_them() {
    let (collector, upstream) = (Collector::start().await, Upstream::start());
    let variables = [
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "zstd"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "10s"),
        ("OTEL_TRACES_SAMPLER", "xray"),
    ];
    let (gateway, _home) = start(&upstream, &collector.line(), &variables).await;
    let log = gateway.log_text();
    assert!(variables.iter().all(|(name, _)| log.contains(&format!("ignoring {name}"))), "{log}");
    pay_and_stop(gateway, &["k"]).await;
    assert_eq!(collector.spans(4).await.len(), 4);

    let tracing = collector.line().replace("http:", "https:");
    let variables = [("OTEL_EXPORTER_OTLP_CERTIFICATE", "missing.pem")];
    let (gateway, _home) = start(&upstream, &tracing, &variables).await;
    gateway.says("tracing is off").await;
    pay_and_stop(gateway, &["k"]).await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn variables_switch_spans_off_but_never_on() {
    let (collector, upstream) = (Collector::start().await, Upstream::start());
    let (line, endpoint) = (collector.line(), format!("http://{}", collector.address));
    for (tracing, variable) in [
        (&*line, ("OTEL_SDK_DISABLED", "true")),
        (&*line, ("OTEL_TRACES_EXPORTER", "none")),
        (&*line, ("OTEL_TRACES_SAMPLER", "always_off")),
        ("", ("OTEL_EXPORTER_OTLP_ENDPOINT", &*endpoint)),
    ] {
        let (gateway, _home) = start(&upstream, tracing, &[variable]).await;
        pay_and_stop(gateway, &["k"]).await;
    }
    assert_eq!((collector.spans(0).await.len(), upstream.count()), (0, 4));
}

#[tokio::test]
async fn a_sampler_records_its_share_of_the_traces() {
    let (collector, upstream) = (Collector::start().await, Upstream::start());
    let variables = [("OTEL_TRACES_SAMPLER", "traceidratio"), ("OTEL_TRACES_SAMPLER_ARG", "0.5")];
    let (gateway, _home) = start(&upstream, &collector.line(), &variables).await;
    // The sampler compares the end of the id with the ratio, and ignores the caller's decision.
    for (digit, flags) in [("1", "00"), ("e", "01")] {
        let parent = format!("00-{}-00f067aa0ba902b7-{flags}", digit.repeat(32));
        assert_eq!(gateway.ask(&post(digit).header("traceparent", &parent)).await.status, 201);
    }
    pay_and_stop(gateway, &[]).await;
    let spans = collector.spans(4).await;
    assert!(spans.iter().all(|span| span.trace_id == [0x11; 16]), "{spans:?}");
    assert_eq!(upstream.count(), 2);
}
