//! Reads the origins whose pages may read the responses of a route.

use std::net::Ipv6Addr;

use oncegate_core::settings::Value;
use oncegate_tower::idempotency::section::route::check_cors_method;

use crate::{config::fields::ORIGIN, gateway::Cors};

/// The most origins of one route.
const MAX_ORIGINS: usize = 1000;

/// `None` if the route names no origins, or after an error.
pub(super) fn read(route: &Value<'_>) -> Option<Cors> {
    let origins = route.get("cors_origins")?;
    if origins.items().len() > MAX_ORIGINS {
        let wrong = format!("has more than {MAX_ORIGINS} origins");
        origins.error(&wrong, "write fewer, or `\"*\"` for all");
        return None;
    }
    let rules = route.get("idempotency");
    if let Some(rules) = &rules {
        let methods = route.get("match").and_then(|matching| matching.get("methods"));
        for method in methods.iter().flat_map(Value::items) {
            check_cors_method(&method, rules);
        }
    }
    let origins = origins.each(|origin| {
        serialized(origin.text()?).or_else(|| origin.is_not("is not an origin", &ORIGIN.advice()))
    })?;
    // The reader of `idempotency` reports an invalid name.
    let replay_header = rules.and_then(|rules| rules.get("replay_header")?.text()?.parse().ok());
    (!origins.is_empty()).then(|| Cors::new(origins, replay_header))
}

/// The origin as browsers send it (RFC 6454 section 6.2).
fn serialized(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase();
    if text == Cors::ANY {
        return Some(text);
    }
    let is_word = |word: &str, signs: &str| {
        !word.is_empty() && word.chars().all(|it| it.is_ascii_alphanumeric() || signs.contains(it))
    };
    let (scheme, rest) = text.split_once("://").filter(|(scheme, _)| is_word(scheme, "+.-"))?;
    let rest = rest.trim_suffix('/');
    let (host, port) = match rest.rsplit_once(':').filter(|(_, port)| is_word(port, "")) {
        Some((host, port)) => (host, Some(port.parse::<u16>().ok()?)),
        None => (rest, None),
    };
    let host = match host.strip_prefix('[') {
        Some(address) => format!("[{}]", address.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?),
        None => is_word(host, "._-").then(|| host.to_owned())?,
    };
    Some(match (scheme, port) {
        (_, None) | ("http", Some(80)) | ("https", Some(443)) => format!("{scheme}://{host}"),
        (_, Some(port)) => format!("{scheme}://{host}:{port}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_read_as_browsers_send_it() {
        for (written, sent) in [
            ("HTTPS://Shop.Example:443/", "https://shop.example"),
            ("http://localhost:443", "http://localhost:443"),
            ("http://[0::1]:80", "http://[::1]"),
            ("http://[::1]", "http://[::1]"),
            ("capacitor://localhost", "capacitor://localhost"),
        ] {
            assert_eq!(serialized(written).as_deref(), Some(sent));
        }
    }

    #[test]
    fn what_would_never_match_or_any_page_can_claim_is_refused() {
        let hosts = ["", "*.a", "a/pay", "a?", "u@a", "a:", "a:65536", "bücher.example", "[a]"];
        for host in hosts {
            assert_eq!(serialized(&format!("https://{host}")), None, "{host}");
        }
        assert_eq!(["null", "shop.example", "://a"].map(serialized), [None, None, None]);
    }
}
