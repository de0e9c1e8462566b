//! Warns about verifiers.

use std::net::IpAddr;

use http::Uri;
use oncegate_core::settings::{Name, Warnings};

use crate::{config::model::Config, verifier::check_jwks_file};

pub(super) fn verifiers(warnings: &mut Warnings<'_>, config: &Config) {
    let mut used: Vec<_> = config.operators.sso.iter().map(|sso| sso.verifier.name()).collect();
    let rules = config.routes.iter().flat_map(|it| it.idempotency.iter().chain(&it.watched));
    used.extend(rules.filter_map(|rules| Some(rules.verifier.as_ref()?.name())));
    for verifier in &config.verifiers {
        let path = ["verifiers", verifier.name()];
        if !used.contains(&verifier.name()) {
            let text = "it checks no request; name it in `idempotency.verifier`, or remove it";
            warnings.warn(Name::VerifierUnused, &path, text);
        }
        // This is no error, because an issuer may withdraw its only key, and other routes must go on.
        if verifier.settings().kind.file().map(check_jwks_file) == Some(Ok(false)) {
            let text = "this file has no usable key, so every token is refused; add a public key for \
                        signatures: RSA of 2048 bits or more, EC or Ed25519";
            warnings.warn(Name::JwksUnusable, &["verifiers", verifier.name(), "jwt", "jwks"], text);
        }
        if verifier.settings().kind.url().is_some_and(is_exposed) {
            let text = "others on the network can pose as any caller; write an `https` URL";
            warnings.warn(Name::VerifierWithoutTls, &path, text);
        }
    }
}

fn is_exposed(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    url.scheme_str() == Some("http") && !is_loopback
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, fs};

    use crate::config::{Setup, render_errors, render_warnings};

    /// The warnings or the errors of a verifier whose `FILE` has these contents.
    fn check(verifier: &str, contents: Option<&str>) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        if let Some(contents) = contents {
            fs::write(&path, contents).unwrap();
        }
        let text = include_str!("../../../tests/config/warnings-of-verifiers.yaml").replace(
            "verifiers:",
            &format!("verifiers:\n  other: {}", verifier.replace("FILE", path.to_str().unwrap())),
        );
        let setup = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new());
        setup.map(|it| render_warnings(&it.warnings)).map_err(|it| render_errors(&it))
    }

    #[test]
    fn a_file_of_keys_must_exist_and_be_a_jwks() {
        let verifier = "{ jwt: { issuer: id, audience: api, jwks: 'FILE' } }";
        assert!(check(verifier, None).unwrap_err().contains("jwt.jwks: can't read"));
        assert!(check(verifier, Some("<html>")).unwrap_err().contains("expected a JWKS"));
        check(verifier, Some(r#"{ "keys": [] }"#)).unwrap();
    }

    #[test]
    fn an_issuer_that_cannot_work_or_mixes_tenants_is_refused() {
        let [one, two] = [1, 2].map(uuid::Uuid::from_u128);
        let secret = "x".repeat(32);
        for (fields, said) in [
            ("issuer: 'https://a.test/{tenantid}/v2.0'", "forward_auth"),
            (&format!("issuer: ['https://a.test/{one}/v2.0', 'https://b.test/{two}/']"), "tenants"),
            (&format!("issuer: ['https://a.test/{one}/v2.0', 'https://b.test/{one}/']"), ""),
            ("issuer: [id.test, 'https://id.test']", ""),
            ("issuer: id.test", "add `jwks` or `secrets`"),
            (&format!("issuer: id, secrets: {secret}"), ""),
            (&format!("issuer: id, secrets: {}", &secret[1..]), "less than 32 bytes"),
            (&format!("issuer: id, secrets: {secret}, jwks: 'https://id.test'"), "beside `jwks`"),
        ] {
            let errors = check(&format!("{{ jwt: {{ audience: api, {fields} }} }}"), None).err();
            assert_eq!(errors.is_none(), said.is_empty(), "{fields}: {errors:?}");
            assert!(errors.is_none_or(|it| it.contains(said) && !it.contains("xxx")), "{fields}");
        }
        let mixed = check("{ jwt: { issuer: 'https://id.test', audience: [api, none] } }", None);
        assert!(mixed.unwrap_err().contains("beside an audience"));
    }

    #[test]
    fn an_expired_certificate_causes_a_warning() {
        let mut params = rcgen::CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        let pem = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
        let verifier = "{ forward_auth: { url: 'https://id.test/' }, tls: { ca: 'FILE' } }";
        let warnings = check(verifier, Some(&pem)).unwrap();
        assert!(warnings.contains("[certificate-expires]"), "{warnings}");
    }
}
