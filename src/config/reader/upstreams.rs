//! Reads upstreams and their endpoints.

use std::{net::IpAddr, time::Duration};

use http::uri::PathAndQuery;
use oncegate_core::{
    domain::StatusRange,
    settings::{Value, certificates, forms::NAME, is_name},
    tls::{Contents, Side, Version, client_config},
};

use super::{defaults, headers::read_of_balancer, tls};
use crate::{
    config::model::{Config, Upstream},
    gateway::proxy::{Checked, Endpoint, Forwarding, HealthCheck, Rewrite, Settings, Tls},
};

/// For an answer to a health check, unless the checks follow each other faster.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// In bytes.
const MAX_BASE_PATH: usize = 1024;

/// A server with its base path, which can be empty.
type Url = (Scheme, Endpoint, Box<str>);

pub(super) fn read(upstreams: &Value<'_>, routes: &[Value<'_>]) -> Option<Vec<Upstream>> {
    let read: Vec<_> = upstreams
        .entries()
        .into_iter()
        .map(|(name, upstream)| {
            let name = read_name(upstreams, name);
            // Also finds the errors of an upstream without a valid name.
            read_upstream(name.unwrap_or_default(), &upstream, routes).filter(|_| name.is_some())
        })
        .collect();
    read.into_iter().collect()
}

/// Refuses endpoints that would send each request back to the gateway.
pub(super) fn refuse_loops(upstreams: &Value<'_>, config: &Config) {
    let all = upstreams.entries().into_iter().zip(&config.upstreams);
    for (index, ((_, section), upstream)) in all.enumerate() {
        if upstream.endpoints.iter().any(|endpoint| endpoint.is_at(config.listen.address))
            && config.routes.iter().any(|route| route.upstream == index)
            && let Some(endpoints) = section.get("endpoints")
        {
            endpoints.error(
                "include the gateway's own address, so it would forward requests to itself",
                "write the address of the API, or another port in `listen.address`",
            );
        }
    }
}

pub(super) fn read_name<'a>(upstreams: &Value<'_>, name: &'a str) -> Option<&'a str> {
    if is_name(name) {
        return Some(name);
    }
    if let Some(field) = upstreams.named(name) {
        let wrong = if name.contains("${") {
            "a name can't come from the environment"
        } else {
            "is not a valid name"
        };
        field.error(wrong, &NAME.advice());
    }
    None
}

fn read_upstream(name: &str, upstream: &Value<'_>, routes: &[Value<'_>]) -> Option<Upstream> {
    let read = upstream.get("endpoints")?.each(|it| read_endpoint(it, FORM));
    let tls = read_tls(upstream, &upstream.get("endpoints")?, read.as_deref().unwrap_or_default());
    let health = upstream.optional("health", read_health);
    let not_sent_header = upstream.optional("not_sent_header", read_of_balancer);
    let rewrite = read_rewrite(upstream, read.as_deref().unwrap_or_default());
    let checked = Checked {
        endpoints: read?.into_iter().map(|(_, endpoint, _)| endpoint).collect(),
        tls: tls?,
        not_sent_header: not_sent_header?,
        health: health?,
    };
    let mut settings = Settings::read(upstream, name, checked)?;
    // The default is meant for payments. A report that the API serves today may take longer.
    let unprotected_timeout = if upstream.is_default("request_timeout") {
        settings.request_timeout.max(settings.stream_timeout)
    } else {
        settings.request_timeout
    };
    defaults::fit_to_routes(&mut settings, upstream, routes);
    Some(Upstream { settings, rewrite: rewrite?, unprotected_timeout })
}

fn read_rewrite(upstream: &Value<'_>, endpoints: &[Url]) -> Option<Rewrite> {
    let (.., base_path) = endpoints.first()?;
    if endpoints.iter().any(|(.., other)| other != base_path) {
        let right = "write the same path in each, or two upstreams";
        upstream.get("endpoints")?.error("have different base paths", right);
        return None;
    }
    Some(Rewrite {
        base_path: base_path.clone(),
        names_endpoint: upstream.word("host_header", &[("client", false), ("endpoint", true)])?,
        forwarding: upstream.word(
            "forwarded_headers",
            &[
                ("true", Forwarding::Append),
                ("keep", Forwarding::Keep),
                ("false", Forwarding::Remove),
            ],
        )?,
    })
}

fn read_health(section: &Value<'_>) -> Option<HealthCheck> {
    let path = section.get("path")?;
    let path = match PathAndQuery::try_from(path.text()?) {
        Ok(read) if read.as_str().starts_with('/') => Some(read),
        Ok(_) | Err(_) => path.is_not("is not a path", "write one like `/healthz`"),
    };
    let host = match section.get("host") {
        Some(host) => match read_host(host.text()?) {
            Some(read) => Some(Some(read)),
            None => host.is_not("is not a host", "write a name like `payments.internal`"),
        },
        None => Some(None),
    };
    let interval = section.duration("interval")?;
    let timeout = match section.get("timeout") {
        Some(_) => section.duration("timeout")?,
        None => HEALTH_TIMEOUT.min(interval),
    };
    if timeout > interval {
        let right = "write at most the `interval`, so that checks don't pile up";
        return section.get("timeout")?.is_not("is longer than the `interval`", right);
    }
    let status = StatusRange::read(section.get("status")?.text()?)?;
    Some(HealthCheck { path: path?, host: host?, status, interval, timeout })
}

/// Returns `Some(None)` for an upstream without HTTPS.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
fn read_tls(upstream: &Value<'_>, field: &Value<'_>, endpoints: &[Url]) -> Option<Option<Tls>> {
    let has = |wanted| endpoints.iter().any(|(scheme, ..)| *scheme == wanted);
    let section = upstream.get("tls");
    if has(Scheme::Https) && has(Scheme::Http) {
        field.error("mix `http` and `https`", "write two upstreams, or one scheme");
        return None;
    }
    if !has(Scheme::Https) {
        let Some(section) = section.filter(|_| has(Scheme::Http)) else { return Some(None) };
        let right = "write `https://` in `endpoints`, or leave this section out";
        section.error("is only for `https` endpoints", right);
        return None;
    }
    read_client_tls(upstream).map(Some)
}

/// Reads the optional section `tls` of something that the gateway reaches with HTTPS.
pub(super) fn read_client_tls(upstream: &Value<'_>) -> Option<Tls> {
    let section = upstream.get("tls");
    let min_version = match &section {
        Some(section) => certificates::min_version(section)?,
        None => Version::default(),
    };
    let build = |contents: &Contents| client_config(contents, min_version);
    let files = match &section {
        Some(section) => certificates::read(section, Side::Client, build)?,
        None => tls::read_system(upstream, build)?,
    };
    let server_name = section.and_then(|section| section.get("server_name"));
    if let Some(name) = &server_name
        && read_host(name.text()?).is_none()
    {
        return name.is_not("is not a host name or an IP address", "write a name like `api.test`");
    }
    let server_name = server_name.and_then(|name| read_host(name.text()?));
    Some(Tls { files, server_name, min_version })
}

const FORM: &str = "write one like `https://payments.internal:8443` or `http://10.0.0.7:9000`";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Scheme {
    Http,
    Https,
}

/// Reads a server as `http://host:port` or `https://host:port`. `form` says what to write.
pub(super) fn read_endpoint(value: &Value<'_>, form: &str) -> Option<Url> {
    match parse_endpoint(value.text()?, form) {
        Ok(url) => Some(url),
        Err((wrong, right)) => value.is_not(wrong, &right),
    }
}

/// Like [`read_endpoint`], for any text. The error says what is wrong and what to write, without the text.
pub(crate) fn parse_endpoint(text: &str, form: &str) -> Result<Url, (&'static str, String)> {
    let is_not = |wrong, right: &str| Err((wrong, right.to_owned()));
    let (scheme, rest) = match text.split_once("://") {
        Some((scheme, rest)) => (scheme.to_ascii_lowercase(), rest),
        None => return is_not("has no scheme", form),
    };
    let scheme = match scheme.as_str() {
        "http" => Scheme::Http,
        "https" => Scheme::Https,
        _ => return is_not("is not an `http` URL", form),
    };
    let rest = rest.trim_suffix('/');
    if rest.contains('@') {
        return is_not("contains a user name or a password", "leave out everything before the `@`");
    }
    let (rest, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    if path.contains(['?', '#']) {
        return is_not("has a query or a fragment", "leave it out");
    }
    if !is_base_path(path) {
        let right = format!(
            "write one like `/v71`, with at most {MAX_BASE_PATH} letters, digits and `-._~/`"
        );
        return is_not("has no valid base path", &right);
    }
    let (host, port) = match rest.rsplit_once(':') {
        // The last colon of an IPv6 address without a port is inside its brackets.
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        Some(_) | None => (rest, None),
    };
    let port = match port.map(str::parse::<u16>) {
        None if scheme == Scheme::Https => 443,
        None => 80,
        Some(Ok(port)) if port != 0 => port,
        Some(_) => return is_not("has no port from 1 to 65535", form),
    };
    let Some(host) = read_host(host) else {
        return is_not("has no valid host", form);
    };
    Ok((scheme, Endpoint { host, port }, path.into()))
}

/// Allows only characters that nobody escapes, so that the path can be found in a `Location`.
fn is_base_path(path: &str) -> bool {
    path.len() <= MAX_BASE_PATH
        && path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte))
        && path.split('/').skip(1).all(|segment| !matches!(segment, "" | "." | ".."))
}

/// Reads the host of a URL (RFC 3986 section 3.2.2). Returns it in lower case and without brackets.
pub(super) fn read_host(text: &str) -> Option<String> {
    if let Some(address) = text.strip_circumfix('[', ']') {
        let address: IpAddr = address.parse().ok()?;
        return address.is_ipv6().then(|| address.to_string());
    }
    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let is_label = |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_letter);
    let name = text.trim_suffix('.');
    (name.len() <= 253 && name.split('.').all(is_label)).then(|| name.to_ascii_lowercase())
}
