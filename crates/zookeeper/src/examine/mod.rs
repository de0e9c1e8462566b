//! Checks an ensemble by using it like a gateway, and leaves nothing behind.
//!
//! Opens a session at each server. Writes only ephemeral nodes beside those of the gateways, and
//! deletes them at once; at the latest, they end with their session. Every step has a time limit,
//! so there are findings even if the ensemble does not answer.

mod access;
mod autopurge;
mod certificates;
mod counters;
mod creation;
mod election;
mod enforcement;
mod forecast;
mod heap;
mod history;
mod memory;
mod pace;
mod quota;
mod records;
mod reports;
mod rules;
pub(super) mod server_status;
mod servers;
mod ticks;
pub(super) mod versions;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use oncegate_core::telemetry::ensemble::OperationMetrics;
use oncegate_ledger::{Finding, SecretsInUse, Server, Severity};
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout, timeout_at},
};
use tokio_util::sync::CancellationToken;

use self::access::Home;
use super::{
    paths::Layout,
    session::{
        client::Client,
        connect::{Connected, connect},
        error::OpenError,
        id,
        lease::Terms,
        link::{learn_names, lookup_time},
        request_error::RequestError,
    },
    settings::Settings,
    tls::Tls,
};

/// The findings so far, and the sessions to close.
struct Examination<'a> {
    settings: &'a Settings,
    tls: Option<Arc<Tls>>,
    layout: Layout,
    findings: Vec<Finding>,
    opening: VecDeque<Opening>,
    /// One for each server that gave one, in the order of the configuration. Those that have left come last.
    sessions: Vec<Session>,
    /// What the same servers report about themselves, unless they have left.
    serving: Vec<Server>,
    /// Those of the responses that were sampled, in ZooKeeper and in the record store.
    secrets: SecretsInUse,
}

/// A session that is being opened.
type Opening = JoinHandle<Result<Session, OpenError>>;

struct Session {
    server: String,
    client: Arc<Client>,
    terms: Terms,
}

/// The servers stopped answering, so there is nothing more to find.
struct Silent;

/// How long the library may take to end all sessions.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns what was found before `stop`. Takes a few times `settings.timeout` at most.
pub async fn examine(settings: &Settings, stop: &CancellationToken) -> Vec<Finding> {
    let mut examination = Examination {
        settings,
        tls: None,
        layout: Layout::new(&settings.ensemble.root),
        findings: Vec::new(),
        opening: VecDeque::new(),
        sessions: Vec::new(),
        serving: Vec::new(),
        secrets: SecretsInUse::default(),
    };
    tokio::select! {
        biased;
        () = stop.cancelled() => {}
        () = async {
            learn_names(settings).await;
            // The reason for an early end is a finding.
            drop(examination.run().await);
            examination.records().await;
        } => {}
    }
    let secrets = examination.secrets.finding(&settings.key_rules.sealing, settings.clock.wall());
    examination.findings.extend(secrets);
    examination.close().await;
    examination.findings
}

// === impl Examination ===

impl Examination<'_> {
    async fn run(&mut self) -> Result<(), Silent> {
        match self.settings.ensemble.tls.as_ref().map(Tls::load).transpose() {
            Ok(tls) => self.tls = tls.map(Arc::new),
            Err(mistake) => {
                self.findings.push(Finding::fail("tls", mistake.to_string()));
                return Ok(());
            }
        }
        if let Some(tls) = self.tls.clone() {
            self.certificates(&tls);
        }
        self.servers().await;
        let Some(first) = self.sessions.first() else {
            let detail = "no server gives one; keyed requests get 503 until one does";
            self.findings.push(Finding::fail("session", detail));
            return Ok(());
        };
        let (client, terms) = (Arc::clone(&first.client), first.terms);
        let voters = self.ensemble(&client).await?;
        let reports = self.reports(voters).await;
        self.ticks(&reports, terms);
        self.credentials(&client).await?;
        let size = self.size(&client).await;
        self.quota(&client, size).await?;
        // These come before the root, so that the ensemble's owner hears of all changes at once.
        let heaps = self.memory(&reports, size);
        self.findings.push(if voters == Some(1) {
            election::of_single_server()
        } else {
            let pace = self.settings.records.as_ref().map(|(_, pace)| pace);
            let max_waiting = pace.filter(|pace| pace.moves).map(|pace| pace.max_waiting);
            election::finding(&election::Ledger { size, heaps: &heaps, max_waiting }, &reports)
        });
        if let Some(home) = self.root(&client).await? {
            let found = id::read(&client, &self.layout).await;
            self.findings.push(creation::ledger_id(self.settings, &found));
            self.findings.extend(creation::warning(self.settings));
            self.findings.extend(history::loss(&client, &self.layout).await);
            self.pace(&client, &home).await?;
            self.rules(&client).await?;
            self.forecast(&client, &heaps).await;
        }
        self.packets().await;
        Ok(())
    }

    /// Opens a session at every server at once. Returns the error of each, if there was one.
    async fn open(&mut self) -> Vec<Option<OpenError>> {
        let until = Instant::now() + self.settings.timeout + lookup_time(&self.settings.ensemble);
        for server in &self.settings.ensemble.servers {
            let (settings, server) = (self.settings.clone(), server.clone());
            let tls = self.tls.clone();
            self.opening.push_back(tokio::spawn(async move {
                let only = std::slice::from_ref(&server);
                let Connected { link, terms, acls, .. } =
                    connect(&settings, only, tls.as_deref()).await?;
                let client = Client::new(link, acls, OperationMetrics::new());
                Ok(Session { server, client: Arc::new(client), terms })
            }));
        }
        let mut errors = Vec::new();
        while let Some(opening) = self.opening.front_mut() {
            let opened = timeout_at(until, &mut *opening).await;
            errors.push(match opened {
                Ok(Ok(Ok(session))) => {
                    self.sessions.push(session);
                    None
                }
                Ok(Ok(Err(error))) => Some(error),
                Ok(Err(_)) | Err(_) => {
                    opening.abort();
                    Some(OpenError::Overdue)
                }
            });
            self.opening.pop_front();
        }
        errors
    }

    /// Returns the result of a step, unless the servers did not answer. That is the last finding.
    fn answered<T>(
        &mut self,
        subject: &str,
        step: Result<T, RequestError>,
    ) -> Result<Result<T, RequestError>, Silent> {
        match step {
            Err(error) if error.server_error().is_none() => {
                let detail =
                    format!("{error}: the servers stopped responding; check their logs and disks");
                self.findings.push(Finding::fail(subject, detail));
                Err(Silent)
            }
            step => Ok(step),
        }
    }

    fn push(&mut self, severity: Severity, subject: impl Into<String>, detail: impl Into<String>) {
        self.findings.push(Finding::new(severity, subject, detail));
    }

    /// Ends every session, and with them the nodes that are left.
    async fn close(&mut self) {
        let until = Instant::now() + CLOSE_TIMEOUT;
        for mut opening in self.opening.drain(..) {
            match timeout_at(until, &mut opening).await {
                Ok(Ok(Ok(session))) => self.sessions.push(session),
                Ok(Ok(Err(_)) | Err(_)) => {}
                Err(_elapsed) => opening.abort(),
            }
        }
        let watchers: Vec<_> =
            self.sessions.iter().filter_map(|session| session.client.close()).collect();
        for mut watcher in watchers {
            drop(timeout(CLOSE_TIMEOUT, watcher.changed()).await);
        }
    }
}
