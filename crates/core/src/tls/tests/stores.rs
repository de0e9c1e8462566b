//! Which unusual certificates of a store the gateway accepts, and what it still checks.

use std::{path::Path, sync::Arc, time::Duration};

use oncegate_testing::{
    certificates::{Authority, Signed},
    store_certificates::Recipe,
};
use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::sign::any_supported_type,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
    time_provider::TimeProvider,
    version::{TLS12, TLS13},
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::tls::{Advice, Files, NameCheck, Side, provider, rustls_error, store_config};

/// A clock that is this many days ahead.
#[derive(Debug)]
struct Shifted(i64);

impl TimeProvider for Shifted {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = UnixTime::now().as_secs().checked_add_signed(self.0 * 86_400)?;
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

fn given(name: &str) -> NameCheck {
    NameCheck::Given(name.to_owned())
}

async fn refusal(ca: &Path, check: &NameCheck, server: &Signed) -> String {
    refusal_in(0, Some(ca), check, server).await
}

/// Connects to `127.0.0.1` in memory, with both versions of TLS. Empty if the client accepts it.
async fn refusal_in(days: i64, ca: Option<&Path>, check: &NameCheck, server: &Signed) -> String {
    let ca = ca.map(Path::to_owned);
    let files = Files { section: "tls".into(), side: Side::Client, ca, identity: None };
    let mut client = store_config(&files.load().unwrap(), check).unwrap();
    client.time_provider = Arc::new(Shifted(days));
    let client = TlsConnector::from(Arc::new(client));
    let chain = CertificateDer::pem_file_iter(&server.certificate).unwrap().map(Result::unwrap);
    let key = any_supported_type(&PrivateKeyDer::from_pem_file(&server.private_key).unwrap());
    let identity = CertifiedKey::new(chain.collect(), key.unwrap());
    let identity = Arc::new(SingleCertAndKey::from(identity));
    let (section, name) = ("tls".to_owned(), "hosts".to_owned());
    let advice = Advice { section, name, no_tls: String::new(), has_identity: false };
    let mut refusals = Vec::new();
    for version in [&TLS12, &TLS13] {
        let server = ServerConfig::builder_with_provider(provider());
        let server = server.with_protocol_versions(&[version]).unwrap();
        let server = server.with_no_client_auth().with_cert_resolver(identity.clone());
        let (near, far) = tokio::io::duplex(1 << 16);
        let name = check.server_name("127.0.0.1").to_owned().try_into().unwrap();
        let (connected, _accepted) = tokio::join!(
            client.connect(name, near),
            TlsAcceptor::from(Arc::new(server)).accept(far)
        );
        let trouble = connected.err().map(|error| advice.store_tls(rustls_error(&error).unwrap()));
        refusals.push(trouble.map_or_default(|trouble| trouble.to_string()));
    }
    assert_eq!(refusals[0].is_empty(), refusals[1].is_empty(), "{refusals:?}");
    refusals.remove(0)
}

#[track_caller]
fn assert_has(refusal: &str, words: &str) {
    assert!(refusal.contains(words), "`{words}` is not in: {refusal}");
}

#[tokio::test]
async fn an_unusual_certificate_needs_its_ca_and_a_setting_that_the_error_names() {
    let kinds = ["CA:TRUE", "version 1", "only a common name"];
    for (recipe, kind) in Recipe::ALL.into_iter().zip(kinds) {
        let issued = recipe.issue();
        let (ca, server) = (issued.ca(), issued.server());
        let by_default = refusal(&ca, &NameCheck::Host, &server).await;
        for words in [kind, "tls.server_name", "`verify: ca`"] {
            assert_has(&by_default, words);
        }
        for check in [given(&recipe.name().to_uppercase()), NameCheck::Skipped] {
            assert_eq!(refusal(&ca, &check, &server).await, "", "{recipe:?}");
            assert_ne!(refusal_in(0, None, &check, &server).await, "", "{recipe:?}");
        }
        let wrong = format!("for {}, not for other", recipe.name());
        assert_has(&refusal(&ca, &given("other"), &server).await, &wrong);
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn signatures_dates_and_revocation_lists_always_count() {
    for recipe in Recipe::ALL {
        let (issued, another) = (recipe.issue(), recipe.issue());
        let (ca, server) = (issued.ca(), issued.server());
        let checks = [given(recipe.name()), NameCheck::Skipped];
        let with_other_key =
            Signed { private_key: another.server().private_key, ..issued.server() };
        for check in &checks {
            assert_ne!(refusal(&ca, check, &another.server()).await, "", "{recipe:?}");
            assert_ne!(refusal(&ca, check, &with_other_key).await, "", "{recipe:?}");
            assert_has(&refusal_in(3, Some(&ca), check, &server).await, "expired");
            assert_has(&refusal_in(-1, Some(&ca), check, &server).await, "not valid yet");
        }
        let openssl = "openssl ca -config cnf -name ca -cert root.crt -keyfile root.key -md sha256";
        let list = format!("{openssl} -gencrl -crldays 1 >list; cat list >>root.crt");
        issued.run("printf '[ca]\\ndatabase = index\\ncrlnumber = number\\n' >cnf; : >index");
        issued.run(&format!("echo 01 >number; cp root.crt plain; {list}"));
        assert_eq!(refusal(&ca, &checks[0], &server).await, "", "{recipe:?}");
        issued.run(&format!("cp plain root.crt; {openssl} -revoke server.crt; {list}"));
        for check in &checks {
            assert_has(&refusal(&ca, check, &server).await, "revokes");
        }
    }
}

#[tokio::test]
async fn alternative_names_replace_the_common_name_unless_it_is_no_host() {
    let authority = Authority::new();
    let ca = authority.certificate();
    let server = authority.sign("common", "DNS:alternative");
    assert_eq!(refusal(&ca, &given("alternative"), &server).await, "");
    assert_eq!(refusal(&ca, &NameCheck::Skipped, &server).await, "");
    assert_has(&refusal(&ca, &given("common"), &server).await, "for alternative, not for common");
    let server = authority.sign("shop:payments", "DNS:alternative");
    assert_eq!(refusal(&ca, &given("shop:payments"), &server).await, "");
    assert_has(&refusal(&ca, &given("shop:other"), &server).await, "not for shop:other");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_common_name_does_not_escape_the_name_constraints_of_its_ca() {
    for recipe in [Recipe::Version1, Recipe::CloudSql] {
        let issued = recipe.issue();
        issued.run(
            "openssl req -x509 -key root.key -subj /CN=root -out root.crt \
             -addext 'nameConstraints=permitted;DNS:other.test'",
        );
        assert_ne!(refusal(&issued.ca(), &given(recipe.name()), &issued.server()).await, "");
    }
}

#[tokio::test]
async fn a_version_1_certificate_needs_its_intermediate_ca_in_the_file() {
    let (issued, root) = (Recipe::Version1.issue(), Authority::new());
    let (ca, key) = (root.certificate(), root.certificate().with_extension("key"));
    issued.run(&format!(
        "openssl x509 -in root.crt -CA '{}' -CAkey '{}' -out signed; cat signed >>server.crt",
        ca.display(),
        key.display()
    ));
    let refused = refusal(&ca, &NameCheck::Skipped, &issued.server()).await;
    assert_has(&refused, "add the intermediate CA that signed it to tls.ca");
    issued.run(&format!("cat signed >>'{}'", ca.display()));
    assert_eq!(refusal(&ca, &NameCheck::Skipped, &issued.server()).await, "");
}
