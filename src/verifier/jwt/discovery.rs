//! Finds the URL of an issuer's keys by OpenID Connect Discovery 1.0.

use http::{Uri, uri::Scheme};
use oncegate_core::text;
use serde_json::Value;

use crate::verifier::service::{Outage, Service};

/// Where the configuration of `issuer` is.
pub(crate) fn discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

/// Reads the configuration at `url`, which must be that of one of `issuers`.
pub(super) async fn jwks_url(
    service: &Service,
    url: &Uri,
    issuers: &[String],
) -> Result<Uri, Outage> {
    let found = service.get(url).await.and_then(|body| read(&body, url, issuers));
    found.map_err(|outage| Outage::Undiscovered(outage.into()))
}

fn read(body: &[u8], url: &Uri, issuers: &[String]) -> Result<Uri, Outage> {
    let document: Value = serde_json::from_str(&text::decode(body)).unwrap_or_default();
    if !issuers.iter().any(|issuer| document["issuer"] == *issuer) {
        return Err(Outage::Malformed("JSON with exactly this `issuer`, including a final slash"));
    }
    let jwks = document["jwks_uri"].as_str().and_then(|it| it.parse::<Uri>().ok());
    jwks.filter(|jwks| jwks.scheme() == url.scheme()).ok_or(Outage::Malformed(
        if url.scheme() == Some(&Scheme::HTTPS) {
            "a `jwks_uri` with `https`"
        } else {
            "a `jwks_uri` with `http`, like the issuer"
        },
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_issuers_own_configuration_names_its_keys_and_never_in_clear_text() {
        let issuers = ["https://id.test/a/".to_owned()];
        let url: Uri = discovery_url(&issuers[0]).parse().unwrap();
        assert_eq!(url, "https://id.test/a/.well-known/openid-configuration");
        for (issuer, jwks, is_used) in [
            ("https://id.test/a/", "https://keys.test/", true),
            ("https://id.test/a", "https://keys.test/", false),
            ("https://id.test/a/", "http://keys.test/", false),
            ("https://id.test/a/", "/etc/keys", false),
        ] {
            let body = json!({ "issuer": issuer, "jwks_uri": jwks }).to_string();
            assert_eq!(read(body.as_bytes(), &url, &issuers).is_ok(), is_used, "{body}");
        }
    }
}
