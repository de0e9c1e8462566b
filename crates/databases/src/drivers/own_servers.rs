//! Starts Redis or etcd for one test that breaks or reconfigures it, and helps to change its rows.

use std::{env, fmt::Debug, path::Path, process::Command, time::Duration};

use bytes::Bytes;
use oncegate_core::tls::{self};
use oncegate_ledger::Severity;
use oncegate_testing::certificates::Authority;
use tempfile::TempDir;
use tokio::sync::{Mutex, MutexGuard};

use crate::store::{Applied, Batch, Change, Driver, Expect, Store, StoreError};

/// Destroys the servers when it is dropped.
pub(super) struct OwnServers {
    /// `redis` or `etcd`.
    kind: &'static str,
    port: u16,
    count: u16,
    flags: String,
    folder: TempDir,
    _turn: MutexGuard<'static, ()>,
}

/// The tests use the same ports, one after the other.
static TURN: Mutex<()> = Mutex::const_new(());

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_else(|_| panic!("{name} is not set: run tests/run.sh, which sets it"))
}

/// The servers that all tests share.
pub(super) fn shared_hosts(name: &str) -> Vec<String> {
    variable(name).split(',').map(str::to_owned).collect()
}

/// Trusts an authority, and presents a certificate that it signed if `has_identity`.
pub(super) fn trusting(authority: &Authority, has_identity: bool) -> tls::Files {
    let identity = has_identity.then(|| authority.sign("gateway", "DNS:gateway"));
    tls::Files {
        section: "tls".into(),
        side: tls::Side::Client,
        ca: Some(authority.certificate()),
        identity: identity.map(|signed| tls::IdentityFiles {
            certificate: signed.certificate,
            private_key: signed.private_key,
        }),
    }
}

pub(super) fn insert(name: &str, rank: i64, size: usize) -> Change {
    let put = Some((rank, vec![b'v'; size].into()));
    Change { name: Bytes::copy_from_slice(name.as_bytes()), expect: Expect::Absent, put }
}

/// Applies the changes at the connected server.
pub(super) async fn write(
    store: &mut dyn Store,
    changes: Vec<Change>,
    has_new_keys: bool,
) -> Result<(), StoreError> {
    let server = store.status().await?.server;
    let applied = store.apply(&Batch { server, guards: Vec::new(), changes, has_new_keys }).await?;
    assert!(matches!(applied, Applied::Yes(_)), "{applied:?}");
    Ok(())
}

pub(super) async fn has(store: &mut dyn Store, name: &'static str) -> bool {
    store.read(&[name.into()]).await.unwrap()[0].is_some()
}

/// Waits for something that a server does on its own.
pub(super) async fn eventually(what: &str, mut has_happened: impl AsyncFnMut() -> bool) {
    let happened = async {
        while !has_happened().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(2), happened).await.expect(what);
}

#[track_caller]
pub(super) fn assert_unusable(result: Result<impl Debug, StoreError>, remedy: &str) {
    let error = result.unwrap_err();
    assert!(matches!(&error, StoreError::Unusable(text) if text.contains(remedy)), "{error:?}");
}

pub(super) async fn assert_finds(driver: &dyn Driver, severity: Severity, words: &str) {
    let findings = driver.examine().await;
    let is_found = findings.iter().any(|it| it.severity == severity && it.detail.contains(words));
    assert!(is_found, "no `{words}` in {findings:#?}");
}

// === impl OwnServers ===

impl OwnServers {
    pub(super) async fn start(kind: &'static str, count: u16, flags: &str) -> Self {
        let servers = Self {
            kind,
            port: variable("ONCEGATE_STORES_PORT").parse::<u16>().unwrap() + 20,
            count,
            flags: flags.to_owned(),
            folder: tempfile::tempdir().unwrap(),
            _turn: TURN.lock().await,
        };
        servers.run("start");
        servers
    }

    pub(super) fn hosts(&self) -> Vec<String> {
        (1..=self.count).map(|number| format!("127.0.0.1:{}", self.port + number)).collect()
    }

    /// Turns on TLS, and returns the address for it of the first server.
    pub(super) fn serve_tls(&self, authority: &Authority) -> Vec<String> {
        let signed = authority.sign("server", "IP:127.0.0.1");
        self.run(&format!("tls {} {}", signed.certificate.display(), signed.private_key.display()));
        vec![format!("127.0.0.1:{}", self.port + 7)]
    }

    /// Runs a command of the script. No argument has a space.
    pub(super) fn run(&self, arguments: &str) {
        let output = self.script().args(arguments.split(' ')).output().unwrap();
        let said = [output.stdout, output.stderr].concat();
        assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&said));
    }

    fn script(&self) -> Command {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/servers");
        let mut command = Command::new(folder.join(format!("{}.sh", self.kind)));
        let name = |end: &str| format!("ONCEGATE_{}_{end}", self.kind.to_uppercase());
        command
            .env(name("DIR"), self.folder.path())
            .env(name("PORT"), self.port.to_string())
            .env(name("SERVERS"), self.count.to_string())
            .env(name("FLAGS"), &self.flags);
        command
    }
}

impl Drop for OwnServers {
    fn drop(&mut self) {
        drop(self.script().arg("destroy").output());
    }
}
