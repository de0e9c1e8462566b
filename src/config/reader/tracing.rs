//! Reads where spans go.

use http::HeaderMap;
use oncegate_core::settings::Value;

use super::upstreams::{Scheme, read_client_tls, read_endpoint};
use crate::config::{
    model::{CollectorUrl, Tracing},
    otel::{self, MAX_HEADER},
};

const FORM: &str = "write one like `http://collector:4318` or `https://otlp.example.com/otlp`";

pub(super) fn read(tracing: &Value<'_>) -> Option<Tracing> {
    let headers = tracing.get("headers").map_or(Some(HeaderMap::new()), |it| read_headers(&it));
    let endpoint = match tracing.get("otlp_endpoint") {
        Some(url) => {
            let (scheme, server, path) = read_endpoint(&url, FORM)?;
            Some(CollectorUrl { is_secure: scheme == Scheme::Https, server, path })
        }
        None => None,
    };
    let tls = match tracing.get("tls") {
        Some(section) if endpoint.as_ref().is_some_and(|url| !url.is_secure) => {
            let right = "write `https://` in `otlp_endpoint`, or leave this section out";
            section.error("is only for an `https` endpoint", right);
            return None;
        }
        Some(_) => Some(read_client_tls(tracing)?),
        None => None,
    };
    Some(Tracing { endpoint, tls, headers: headers? })
}

/// Messages never contain a value.
fn read_headers(headers: &Value<'_>) -> Option<HeaderMap> {
    let entries = headers.entries();
    if entries.len() > otel::MAX_HEADERS {
        headers.error(&format!("has more than {} headers", otel::MAX_HEADERS), "write fewer");
        return None;
    }
    let mut read = HeaderMap::new();
    for (name, value) in &entries {
        // An invalid value was already reported.
        let Some(text) = value.text() else { continue };
        match (otel::header_name(name), otel::header_value(text)) {
            (Some(name), Some(_)) if read.contains_key(&name) => {
                value.error("is already set in another spelling", "keep one of them");
            }
            (Some(name), Some(text)) => drop(read.insert(name, text)),
            (None, _) => value.error("is not a header that an export can have", "leave it out"),
            (Some(_), None) => value.error(
                "is not the value of a header",
                &format!("write up to {MAX_HEADER} visible characters"),
            ),
        }
    }
    (read.len() == entries.len()).then_some(read)
}
