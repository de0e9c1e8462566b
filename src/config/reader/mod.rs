//! Turns a checked tree into the [`Config`], and checks rules that involve several fields.

mod bypass;
mod cors;
mod defaults;
mod headers;
mod issuers;
mod operators;
pub(super) mod paths;
mod routes;
pub(super) mod tls;
mod tracing;
pub(super) mod upstreams;
mod verifiers;
mod webhook;

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use oncegate_core::settings::{Diagnostics, Value, tree::Node};
use oncegate_tower::{
    common::{Ledger, Lending, Limits, read_answer_secrets, read_pause, read_previous},
    idempotency::{Protection, RouteVerifier, section::route::refuse_certificates},
    message::headers::TrustedProxies,
};

use super::model::{Admin, Config, Listen, Log};
use crate::server;

/// Returns `None` if the file has errors. `has_client_ca` can be true although a trial has left `listen.tls` out.
pub(super) fn read(
    tree: &Node,
    diagnostics: &Diagnostics<'_>,
    has_client_ca: bool,
    lending: Lending,
) -> Option<Config> {
    let file = Value::root(tree, diagnostics);
    // Reads every part before the first `?`, to find all errors.
    let (listen, admin) = (file.get("listen"), file.get("admin"));
    let listeners = (listen.as_ref().and_then(read_listen), admin.as_ref().and_then(read_admin));
    if let (Some(listen), Some(admin), (Some(public), Some(private))) = (listen, &admin, &listeners)
    {
        one_address_each(&listen, admin, public, private);
    }
    let gateway_id = file.get("gateway_id").and_then(|id| id.name());
    let ledger = Ledger::read(&file);
    let ledger_id = file.get("ledger").and_then(|section| Ledger::read_id(&section));
    let routes = file.get("routes");
    let items = routes.as_ref().map_or_default(Value::items);
    let upstreams = file.get("upstreams").and_then(|upstreams| upstreams::read(&upstreams, &items));
    let names = file.get("upstreams").map(|upstreams| upstreams.entries());
    let names: Option<Vec<&str>> =
        names.map(|entries| entries.into_iter().map(|(name, _)| name).collect());
    let verifiers = verifiers::read(&file);
    let operators = admin.as_ref().and_then(|admin| operators::read(admin, verifiers.as_deref()));
    let admin_tls = admin.and_then(|admin| admin.get("tls")).map(|it| tls::read_listen(&it, false));
    let settings = upstreams.as_deref();
    let routes = routes.and_then(|routes| {
        let lease = ledger.as_ref().map_or_default(Ledger::longest_lease);
        let verifiers: Option<Vec<_>> =
            verifiers.as_ref().map(|all| all.iter().cloned().map(RouteVerifier::new).collect());
        routes::read(&routes, &names.unwrap_or_default(), settings, verifiers.as_deref(), lease)
    });
    let limits = file.get("limits").and_then(|limits| {
        let protected = routes.iter().flatten().filter_map(|route| route.idempotency.as_ref());
        Limits::read(&limits, protected.map(Protection::max_buffered).max().unwrap_or_default())
    });
    let answer_secrets = read_answer_secrets(&file);
    let log = file.get("log").and_then(|log| Log::read(&log));
    let tracing = file.get("tracing").map(|section| tracing::read(&section));
    let drain_timeout = defaults::read_drain_timeout(&file, settings.unwrap_or_default());
    let mut config = Config {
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
        lending,
        key_secret: file.secret("key_secret"),
        answer_secrets: answer_secrets?,
        upstreams: upstreams?,
        verifiers: verifiers?,
        routes: routes?,
        drain_delay: file.duration("drain_delay")?,
        drain_timeout: drain_timeout?,
        log: log?,
        tracing: match tracing {
            Some(tracing) => Some(tracing?),
            None => None,
        },
    };
    let routes = file.get("routes")?;
    let sections = config.routes.iter_mut().zip(routes.items()).filter_map(|(route, field)| {
        let is_protected = route.idempotency.is_some();
        let rules = route.idempotency.as_mut().or(route.watched.as_mut())?;
        Some((rules, field.get("idempotency")?, is_protected))
    });
    read_previous(&file, config.key_secret.as_ref(), sections);
    for (route, field) in config.routes.iter_mut().zip(routes.items()) {
        let longest_call = config.upstreams[route.upstream].settings.request_timeout;
        let rules = route.idempotency.as_mut().or(route.watched.as_mut());
        if let Some((rules, section)) = rules.zip(field.get("idempotency")) {
            read_pause(rules, &section, &config.ledger, longest_call);
            rules.heals_within = config.ledger.heals_within(longest_call);
        }
    }
    check_routes(&file, &routes, &config, has_client_ca);
    upstreams::refuse_loops(&file.get("upstreams")?, &config);
    Some(config)
}

/// Checks the routes against the rest of the file.
fn check_routes(file: &Value<'_>, routes: &Value<'_>, config: &Config, has_client_ca: bool) {
    let protected = config.routes.iter().zip(routes.items());
    let protected: Vec<_> = protected
        .filter_map(|(route, field)| route.idempotency.as_ref().zip(field.get("idempotency")))
        .collect();
    config.plan().check(routes, protected.iter().map(|(_, section)| section.clone()));
    bypass::refuse(file, config);
    if !has_client_ca {
        for (rules, section) in &protected {
            let wrong = "needs certificates of clients, but `listen.tls.client_ca` is missing";
            refuse_certificates(
                rules,
                section,
                wrong,
                "write the authorities that sign them there",
            );
        }
    }
    headers::not_sent_and_identity(file, config);
}

fn read_listen(listen: &Value<'_>) -> Option<Listen> {
    let address = listen.get("address").and_then(|address| read_address(&address));
    let networks = listen.list("trusted_proxies", read_network);
    let headers = listen.list("proxy_headers", headers::read_of_proxies);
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

pub(super) fn read_address(value: &Value<'_>) -> Option<SocketAddr> {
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
        let right = if value.has_variable() { "write its first address" } else { &right };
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
