//! Turns a checked tree into the [`Model`], and checks rules that involve several fields.

mod answer_secrets;
mod bypass;
mod cors;
mod fingerprint;
mod headers;
mod idempotency;
mod issuers;
mod key;
mod ledger;
mod operators;
pub(super) mod paths;
mod policy;
mod previous;
mod probe;
mod receipts;
mod records;
mod references;
mod responses;
mod routes;
mod scope;
pub(super) mod stores;
mod tls;
mod tracing;
mod upstreams;
mod verifiers;
mod webhook;
mod zookeeper;

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;

use super::model::{Admin, LedgerModel, Limits, Listen, Log, Model, RouteModel};
use crate::{
    arbiter::StoredLimits,
    gateway::headers::TrustedProxies,
    server,
    settings::{Diagnostics, Measure, Value, tree::Node},
    telemetry::{KeyNaming, log},
};

/// Returns `None` if the file has errors.
pub(super) fn read(tree: &Node, diagnostics: &Diagnostics<'_>) -> Option<Model> {
    let file = Value::root(tree, diagnostics);
    // Reads every part before the first `?`, to find all errors.
    let (listen, admin) = (file.get("listen"), file.get("admin"));
    let listeners = (listen.as_ref().and_then(read_listen), admin.as_ref().and_then(read_admin));
    if let (Some(listen), Some(admin), (Some(public), Some(private))) = (listen, &admin, &listeners)
    {
        one_address_each(&listen, admin, public, private);
    }
    let gateway_id = file.get("gateway_id").and_then(|id| id.name());
    let ledger = file.get("ledger").and_then(|section| ledger::read(&section));
    let ledger_id = file.get("ledger").and_then(|section| ledger::read_id(&section));
    let upstreams = file.get("upstreams").map(|upstreams| upstreams::read(&upstreams));
    let names = file.get("upstreams").map(|upstreams| upstreams.entries());
    let names: Option<Vec<&str>> =
        names.map(|entries| entries.into_iter().map(|(name, _)| name).collect());
    let verifiers = verifiers::read(&file);
    let operators = admin.as_ref().and_then(|admin| operators::read(admin, verifiers.as_deref()));
    let admin_tls = admin.and_then(|admin| admin.get("tls")).map(|it| tls::read_listen(&it, false));
    let routes = file.get("routes");
    let settings = upstreams.as_ref().and_then(Option::as_deref);
    let routes = routes.and_then(|routes| {
        let lease = ledger.as_ref().map(LedgerModel::longest_lease).unwrap_or_default();
        routes::read(&routes, &names.unwrap_or_default(), settings, verifiers.as_deref(), lease)
    });
    let limits = file.get("limits");
    let limits = limits.and_then(|limits| read_limits(&limits, routes.as_deref()?));
    let answer_secrets = answer_secrets::read(&file);
    let log = file.get("log").and_then(|log| read_log(&log));
    let tracing = file.get("tracing").map(|section| tracing::read(&section));
    let mut config = Model {
        listen: listeners.0?,
        admin: listeners.1?,
        admin_tls: match admin_tls {
            Some(tls) => Some(tls?),
            None => None,
        },
        operators: operators?,
        gateway_id: gateway_id?,
        ledger: ledger?,
        ledger_id,
        limits: limits?,
        key_secret: file.secret("key_secret"),
        answer_secrets: answer_secrets?,
        upstreams: upstreams??,
        verifiers: verifiers?,
        routes: routes?,
        drain_delay: file.duration("drain_delay")?,
        drain_timeout: file.duration("drain_timeout")?,
        log: log?,
        tracing: match tracing {
            Some(tracing) => Some(tracing?),
            None => None,
        },
    };
    previous::read(&file, &mut config);
    room_for_a_body(&file, &config);
    ledger::check_routes(&file, &config);
    bypass::refuse(&file, &config);
    idempotency::certificates_for_scopes(&file, &config);
    headers::not_sent_and_identity(&file, &config);
    Some(config)
}

fn read_listen(listen: &Value<'_>) -> Option<Listen> {
    let address = listen.get("address").and_then(|address| read_address(&address));
    let networks = match listen.get("trusted_proxies") {
        Some(proxies) => proxies.each(read_network),
        None => Some(Vec::new()),
    };
    let headers = match listen.get("proxy_headers") {
        Some(headers) => headers.each(headers::read_of_proxies),
        None => Some(Vec::new()),
    };
    let proxy_protocol = listen.flag("proxy_protocol");
    if proxy_protocol == Some(true) && networks.as_ref().is_some_and(Vec::is_empty) {
        listen.get("proxy_protocol")?.error(
            "needs `trusted_proxies`, because any client could claim another address",
            "write the networks of your load balancers there",
        );
        return None;
    }
    let tls = match listen.get("tls") {
        Some(section) => Some(tls::read_listen(&section, listen.flag("http2")?)?),
        None => None,
    };
    Some(Listen {
        address: address?,
        tls,
        proxy_protocol: proxy_protocol?,
        trusted_proxies: TrustedProxies { networks: networks?, headers: headers? },
        limits: server::Limits {
            header_timeout: listen.duration("header_timeout")?,
            max_connections: listen.count("max_connections")?,
            max_header_size: usize::try_from(listen.size("max_header_size")?).ok()?,
            max_connection_age: listen.duration("max_connection_age")?,
        },
        http2: listen.flag("http2")?,
        body_timeout: listen.duration("body_timeout")?,
    })
}

fn read_admin(admin: &Value<'_>) -> Option<Admin> {
    let field = admin.get("address")?;
    let address = read_address(&field)?;
    // Invalid credentials were already reported.
    let is_open = ["token", "operators", "sso"].iter().all(|key| admin.get(key).is_none());
    if !address.ip().is_loopback() && is_open {
        field.error(
            &format!("other machines can reach {}, and there is no token", field.shown()),
            "set `admin.token`, best to `${ONCEGATE_ADMIN_TOKEN}`, or listen on 127.0.0.1",
        );
        return None;
    }
    Some(Admin { address, token: admin.secret("token") })
}

fn read_address(value: &Value<'_>) -> Option<SocketAddr> {
    let text = value.text()?;
    // No name is looked up, so that a file means the same on every machine.
    let address = match text.split_once(':') {
        Some(("", port)) => format!("0.0.0.0:{port}"),
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => format!("127.0.0.1:{port}"),
        Some(_) | None => text.to_owned(),
    };
    match address.parse() {
        Ok(address) => Some(address),
        Err(_) => value.is_not(
            "is not an IP address with a port",
            "write one like `127.0.0.1:8080` or `[::]:8080`",
        ),
    }
}

fn read_network(value: &Value<'_>) -> Option<IpNet> {
    let text = value.text()?;
    let address = || text.parse::<IpAddr>().ok().map(IpNet::from);
    let Some(network) = text.parse::<IpNet>().ok().or_else(address) else {
        return value.is_not(
            "is not a network",
            "write a network or an address, like `10.0.0.0/8` or `::1`",
        );
    };
    if network.trunc() != network {
        let right = format!("write `{}`", network.trunc());
        // The corrected network would show a value from the environment.
        let right = if value.shown().contains("${") { "write its first address" } else { &right };
        return value.is_not("has bits set after its prefix", right);
    }
    Some(network)
}

/// Refuses one address for both listeners: the public must not reach the admin API.
fn one_address_each(listen: &Value<'_>, admin: &Value<'_>, public: &Listen, private: &Admin) {
    let (public, private) = (public.address, private.address);
    let is_same_ip = public.ip() == private.ip()
        || public.ip().is_unspecified()
        || private.ip().is_unspecified();
    // Port 0 means any free port.
    if public.port() == private.port() && public.port() != 0 && is_same_ip {
        let first = listen.get("address").map_or(0, |address| address.span.start.line);
        if let Some(address) = admin.get("address") {
            address.error(
                &format!("{} is already used by `listen.address` in line {first}", address.shown()),
                "write another port",
            );
        }
    }
}

fn read_limits(limits: &Value<'_>, routes: &[RouteModel]) -> Option<Limits> {
    let buffered_bodies = limits.size("buffered_bodies")?;
    let needed = routes.iter().filter_map(|route| Some(route.idempotency.as_ref()?.max_buffered()));
    let share = (buffered_bodies / 4).max(needed.max().unwrap_or_default());
    let stored_bytes = limits.size("stored_bytes");
    let stored_per_scope =
        limits.size("stored_bytes_per_scope").or_else(|| Some(stored_bytes? / 10));
    Some(Limits {
        max_in_flight: limits.get("max_in_flight")?.number(Measure::Count)?,
        max_in_flight_per_scope: limits.get("max_in_flight_per_scope")?.number(Measure::Count)?,
        max_waiters_per_key: limits.count("max_waiters_per_key")?,
        buffered_bodies,
        buffered_bodies_per_scope: limits.size("buffered_bodies_per_scope").unwrap_or(share),
        replay_cache: limits.size("replay_cache")?,
        stored: StoredLimits { total: stored_bytes, per_scope: stored_per_scope },
    })
}

fn read_log(fields: &Value<'_>) -> Option<Log> {
    use ::tracing::Level;
    let levels = [
        ("error", Level::ERROR),
        ("warn", Level::WARN),
        ("info", Level::INFO),
        ("debug", Level::DEBUG),
        ("trace", Level::TRACE),
    ];
    Some(Log {
        format: fields
            .word("format", &[("json", log::Format::Json), ("text", log::Format::Text)])?,
        level: fields.word("level", &levels)?,
        keys: fields.word("keys", &[("plain", KeyNaming::Plain), ("hashed", KeyNaming::Hashed)])?,
    })
}

/// Refuses limits that are too small for one request: clients would retry it for ever.
fn room_for_a_body(file: &Value<'_>, config: &Model) {
    let fields = file.get("routes").map(|routes| routes.items()).unwrap_or_default();
    for (route, field) in config.routes.iter().zip(fields) {
        let Some(rules) = &route.idempotency else { continue };
        let limits = [
            ("buffered_bodies", config.limits.buffered_bodies),
            ("buffered_bodies_per_scope", config.limits.buffered_bodies_per_scope),
        ];
        let exceeded = limits.into_iter().find(|(_, limit)| rules.max_buffered() > *limit);
        if let (Some((limit, _)), Some(rules)) = (exceeded, field.get("idempotency")) {
            rules.error(
                &format!(
                    "`max_request_body` and `max_stored_body` together are over `limits.{limit}`"
                ),
                "make them smaller, or raise the limit",
            );
        }
    }
}
