//! Reads who issues tokens, for whom, and where the keys for their signatures are.

use http::{Uri, header::AUTHORIZATION};
use oncegate_core::{domain::Secret, settings::Value};
use oncegate_tower::idempotency::section::headers::read_identity;
use uuid::{Uuid, fmt::Hyphenated};

use super::upstreams::read_host;
use crate::verifier::{Jwks, Jwt, Kind, MAX_KEYS_TRIED, MIN_SECRET_BYTES, Signer, discovery_url};

const ANY_AUDIENCE: &str = "none";

/// Each token is compared with all audiences and issuers.
const MAX_LISTED: usize = 64;

const FOR_TENANTS: &str = "write the `iss` of one tenant, or use `forward_auth` for several";

pub(super) fn read_jwt(jwt: &Value<'_>) -> Option<Kind> {
    let (issuers, audiences) = (read_issuers(&jwt.get("issuer")?), read_audiences(jwt));
    let signer = match (jwt.get("jwks"), jwt.get("secrets")) {
        (Some(_), Some(secrets)) => {
            secrets.error("can't stand beside `jwks`", "keep the one that your issuer signs with");
            None
        }
        (Some(jwks), None) => read_jwks(&jwks).map(Signer::Keys),
        (None, Some(secrets)) => read_secrets(&secrets).map(Signer::Secrets),
        (None, None) => discovery(&jwt.get("issuer")?, issuers.as_ref()?).map(Signer::Keys),
    };
    let header = match jwt.get("header") {
        Some(field) => {
            let name = read_identity(&field, field.text()?)?;
            if name == AUTHORIZATION {
                let right = "leave it out, to read the token after `Bearer`";
                return field.is_not("has no bare token", right);
            }
            Some(name)
        }
        None => None,
    };
    Some(Kind::Jwt(Jwt { issuers: issuers?, audiences: audiences?, signer: signer?, header }))
}

/// Empty if any audience will do.
pub(super) fn read_audiences(section: &Value<'_>) -> Option<Vec<String>> {
    let field = section.get("audience")?;
    match read_texts(&field)? {
        all if all == [ANY_AUDIENCE] => Some(Vec::new()),
        all if all.iter().any(|it| it == ANY_AUDIENCE) => {
            field.error("lists `none` beside an audience", "keep one of them");
            None
        }
        all => Some(all),
    }
}

fn read_issuers(field: &Value<'_>) -> Option<Vec<String>> {
    let issuers = read_texts(field)?;
    let mut tenants = issuers.iter().filter_map(|issuer| tenant(issuer));
    if issuers.iter().any(|it| it.split_once('{').is_some_and(|(_, rest)| rest.contains('}'))) {
        field.is_not("has a placeholder, which no token has", FOR_TENANTS)
    } else if tenants.next().is_some_and(|first| tenants.any(|other| other != first)) {
        field.is_not("names several tenants, whose callers could share their keys", FOR_TENANTS)
    } else {
        Some(issuers)
    }
}

/// The id in an issuer like Entra's.
fn tenant(issuer: &str) -> Option<Uuid> {
    let mut parts = issuer.split(['/', '.']).filter(|part| part.len() == Hyphenated::LENGTH);
    parts.find_map(|part| part.parse().ok())
}

fn read_texts(field: &Value<'_>) -> Option<Vec<String>> {
    if field.items().len() > MAX_LISTED {
        field.error(&format!("has more than {MAX_LISTED} items"), "use `forward_auth`");
        return None;
    }
    if field.is_list() { field.each(filled) } else { filled(field).map(|only| vec![only]) }
}

fn read_jwks(jwks: &Value<'_>) -> Option<Jwks> {
    if jwks.text()?.contains("://") {
        read_url(jwks).map(Jwks::Url)
    } else {
        filled(jwks).map(|path| Jwks::File(path.into()))
    }
}

/// One of Google's spellings is no URL.
fn discovery(field: &Value<'_>, issuers: &[String]) -> Option<Jwks> {
    let mut urls = issuers.iter().filter(|issuer| !issuer.contains('?'));
    urls.find_map(|issuer| parse_url(&discovery_url(issuer))).map(Jwks::Discovery).or_else(|| {
        field.is_not("is no URL, so its keys can't be discovered", "add `jwks` or `secrets`")
    })
}

fn read_secrets(secrets: &Value<'_>) -> Option<Vec<Secret>> {
    let items = secrets.is_list().then(|| secrets.items())?;
    if items.len() > MAX_KEYS_TRIED {
        let wrong = format!("has more than {MAX_KEYS_TRIED} secrets");
        secrets.error(&wrong, "remove those that the issuer no longer uses");
        return None;
    }
    let read = |secret: &Value<'_>| {
        let text = secret.text()?;
        if text.len() < MIN_SECRET_BYTES {
            let wrong = format!("has less than {MIN_SECRET_BYTES} bytes, so a token gives it away");
            secret.error(&wrong, "give the issuer a longer one");
            return None;
        }
        Some(Secret::new(text.as_bytes()))
    };
    items.iter().map(read).collect()
}

pub(super) fn filled(value: &Value<'_>) -> Option<String> {
    let text = value.text()?;
    if text.trim().is_empty() {
        value.is_not("is empty", "write a value")
    } else {
        Some(text.to_owned())
    }
}

pub(super) fn read_url(value: &Value<'_>) -> Option<Uri> {
    parse_url(value.text()?).or_else(|| {
        value.error(
            "is not a valid URL",
            "write one like `https://id.example.com/check`, without a user or a fragment",
        );
        None
    })
}

fn parse_url(text: &str) -> Option<Uri> {
    let is_valid = |url: &Uri| {
        let Some(authority) = url.authority() else { return false };
        let has_port = authority.as_str() != authority.host();
        matches!(url.scheme_str(), Some("http" | "https"))
            && !text.contains('#')
            && !authority.as_str().contains('@')
            && read_host(authority.host()).is_some()
            && (!has_port || authority.port_u16().is_some_and(|port| port != 0))
    };
    text.parse().ok().filter(is_valid)
}
