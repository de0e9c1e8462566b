//! Tests with real files, made by `openssl`.

mod pem;
mod servers;
mod stores;

use std::{fs, path::Path, sync::Arc};

use oncegate_testing::certificates::{Authority, Signed};
use rustls::{CertificateError, pki_types::UnixTime};
use tempfile::TempDir;
use tokio::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

use super::{
    Advice, Contents, Files, IdentityFiles, Mistake, Reloaded, Side, Version, client_config,
};

/// The files that a gateway was given, in a folder of their own.
struct Given {
    folder: TempDir,
    files: Files,
}

impl Given {
    fn new(ca: &Authority, own: &Signed) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let identity = IdentityFiles { certificate: path("tls.crt"), private_key: path("tls.key") };
        let files = Files {
            section: "upstreams.payments.tls".into(),
            side: Side::Client,
            ca: Some(ca.certificate()),
            identity: Some(identity),
        };
        let given = Self { folder, files };
        given.replace("tls.crt", &own.certificate);
        given.replace("tls.key", &own.private_key);
        given
    }

    fn replace(&self, name: &str, with: &Path) {
        fs::copy(with, self.folder.path().join(name)).unwrap();
    }
}

/// The certificate that connections would use.
fn certificate(contents: &Contents) -> Result<String, Mistake> {
    client_config(contents, Version::Tls12)?;
    Ok(contents.identity_pem().unwrap().0.to_owned())
}

#[tokio::test(start_paused = true)]
async fn a_certificate_waits_for_its_key_and_both_are_used_a_second_later() {
    let ca = Authority::new();
    let (old, new) = (ca.sign("old", "DNS:gateway"), ca.sign("new", "DNS:gateway"));
    let given = Given::new(&ca, &old);
    let reloaded = Reloaded::new(given.files.load().unwrap(), certificate).unwrap();
    let reloaded = Arc::new(reloaded);
    let closing = CancellationToken::new();
    let following = tokio::spawn(Arc::clone(&reloaded).follow(closing.clone()));
    let mut changes = reloaded.changes();

    given.replace("tls.crt", &new.certificate);
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(*reloaded.current(), fs::read_to_string(&old.certificate).unwrap());

    given.replace("tls.key", &new.private_key);
    let replaced = Instant::now();
    changes.changed().await.unwrap();
    assert!(replaced.elapsed() <= Duration::from_secs(1), "{:?}", replaced.elapsed());
    assert_eq!(*reloaded.current(), fs::read_to_string(&new.certificate).unwrap());
    closing.cancel();
    following.await.unwrap();
}

#[test]
fn a_mistake_names_the_setting_and_what_to_do() {
    let ca = Authority::new();
    let (own, other) = (ca.sign("own", "DNS:gateway"), ca.sign("other", "DNS:gateway"));
    let given = Given::new(&ca, &own);
    given.replace("tls.key", &other.private_key);
    let mistake = certificate(&given.files.load().unwrap()).unwrap_err();
    assert_eq!(
        mistake.to_string(),
        "the file of upstreams.payments.tls.private_key does not belong to `certificate`; give \
         the key that the certificate was made for"
    );
}

#[test]
fn a_client_without_a_ca_trusts_the_authorities_of_the_system() {
    let files = Files { section: "tls".into(), side: Side::Client, ca: None, identity: None };
    let roots = files.load().unwrap().roots().unwrap();
    assert!(roots.len() > 10, "{}", roots.len());
    let server = Files { side: Side::Server, ..files };
    assert!(server.load().unwrap().roots().unwrap().is_empty());
}

#[test]
fn the_explanation_of_an_expired_certificate_has_its_date() {
    let section = "upstreams.payments.tls".to_owned();
    let name = format!("{section}.server_name");
    let advice = Advice { section, name, no_tls: String::new(), has_identity: false };
    let [not_after, time] =
        [1, 2].map(|seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds)));
    let expired = CertificateError::ExpiredContext { time, not_after };
    let trouble = advice.tls(&expired.into());
    assert_eq!(trouble.wrong, "has a certificate that expired at 1970-01-01T00:00:01.000Z");
}
