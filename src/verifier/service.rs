//! Calls the service behind a verifier, within limits, and logs its outages.

use std::{io, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, Uri, header, uri::Scheme};
use http_body_util::LengthLimitError;
use oncegate_core::{
    BoxError,
    domain::{BootInstant, Clock, Timestamp},
    text,
    tls::{Files, Mistake, Reloaded, Side, client_config},
};
use oncegate_ledger::names;
use parking_lot::Mutex;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Refusal, settings::Settings};
use crate::client::{pool::Pool, server_of};

pub(super) struct Service {
    pub(super) name: Arc<str>,
    pub(super) timeout: Duration,
    calls: Semaphore,
    tls: Option<Arc<Reloaded<ClientConfig>>>,
    server_name: Option<ServerName<'static>>,
    /// With the certificates that it uses.
    pool: Mutex<(Arc<Pool>, Option<Arc<ClientConfig>>)>,
    clock: Clock,
    next_warning: Mutex<BootInstant>,
    _following: DropGuard,
}

/// Why a service gave no verdict. It never quotes a response, which can have a token or claims.
#[derive(Debug, thiserror::Error)]
pub(super) enum Outage {
    #[error("the call failed: {0}")]
    Failed(BoxError),
    #[error("can't read the file of `jwks`: {0}")]
    Unreadable(#[from] io::Error),
    #[error("no response within the `timeout` of {0:?}")]
    TimedOut(Duration),
    #[error("the response or file has more than {} KiB", MAX_BYTES / 1024)]
    TooLarge,
    #[error("the service responded with {0}")]
    Status(StatusCode),
    #[error("the response has an `Age`, so it may be about another caller; turn off the cache")]
    Cached,
    #[error("expected {0}")]
    Malformed(&'static str),
    #[error("OpenID Connect discovery failed: {0}; correct `issuer`, or write `jwks`")]
    Undiscovered(Box<Self>),
}

const MAX_BYTES: usize = 256 * 1024;

/// Further calls wait for their turn, until their timeout.
const MAX_OPEN_CALLS: usize = 256;

const WARNING_INTERVAL: Duration = Duration::from_secs(1);

// === impl Service ===

impl Service {
    pub(super) fn new(settings: &Settings, clock: Clock) -> Result<Self, Mistake> {
        let is_secure = settings.kind.url().and_then(Uri::scheme) == Some(&Scheme::HTTPS);
        let tls = is_secure.then(|| certificates(settings)).transpose()?.map(Arc::new);
        if let Some(url) = settings.kind.url() {
            names::refresh(&server_of(url));
        }
        let closing = CancellationToken::new();
        if let Some(tls) = &tls {
            tokio::spawn(Arc::clone(tls).follow(closing.clone()));
        }
        let server_name = settings.tls.as_ref().and_then(|tls| tls.server_name.clone());
        Ok(Self {
            name: Arc::clone(&settings.name),
            timeout: settings.timeout,
            calls: Semaphore::new(MAX_OPEN_CALLS),
            tls,
            server_name: server_name.and_then(|name| name.try_into().ok()),
            pool: Mutex::new((Arc::new(Pool::new(None, None)), None)),
            next_warning: Mutex::new(clock.boot()),
            clock,
            _following: closing.drop_guard(),
        })
    }

    async fn call(
        &self,
        url: &Uri,
        mut request: Request<Bytes>,
    ) -> Result<Response<Bytes>, Outage> {
        *request.uri_mut() = url.clone();
        let headers = request.headers_mut();
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache, no-store"));
        // Firewalls often refuse requests without one.
        headers.entry(header::USER_AGENT).or_insert(HeaderValue::from_static("oncegate"));
        names::learn(&[server_of(url)]).await;
        let response = self.in_time(async {
            let _turn = self.calls.acquire().await?;
            self.pool().send(request, MAX_BYTES).await
        });
        response.await?.map_err(|error| {
            if error.is::<LengthLimitError>() { Outage::TooLarge } else { Outage::Failed(error) }
        })
    }

    /// A call about one caller, which no cache may answer.
    pub(super) async fn ask(
        &self,
        url: &Uri,
        request: Request<Bytes>,
    ) -> Result<Response<Bytes>, Outage> {
        let response = self.call(url, request).await?;
        let is_cached = response.headers().get_all(header::AGE).iter().any(|age| age != "0");
        if is_cached { Err(Outage::Cached) } else { Ok(response) }
    }

    pub(super) async fn read(&self, path: &Path) -> Result<Bytes, Outage> {
        let path = path.to_owned();
        let reading = spawn_blocking(move || read_file(&path));
        self.in_time(reading).await?.map_err(io::Error::from)?
    }

    /// The body of a document that anybody may read.
    pub(super) async fn get(&self, url: &Uri) -> Result<Bytes, Outage> {
        match self.call(url, Request::default()).await? {
            response if response.status() == StatusCode::OK => Ok(response.into_body()),
            response => Err(Outage::Status(response.status())),
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.clock.wall()
    }

    /// Logs an outage, and returns what it means for a request.
    pub(super) fn report(&self, outage: &Outage) -> Refusal {
        let now = self.clock.boot();
        let mut next = self.next_warning.lock();
        if now >= *next {
            *next = now.after(WARNING_INTERVAL);
            tracing::warn!(verifier = &*self.name, error = %outage, "a verifier's source failed");
        }
        Refusal::Unavailable
    }

    async fn in_time<T>(&self, work: impl Future<Output = T>) -> Result<T, Outage> {
        timeout(self.timeout, work).await.map_err(|_| Outage::TimedOut(self.timeout))
    }

    /// Connections don't outlast the certificates that they were opened with.
    fn pool(&self) -> Arc<Pool> {
        let mut pool = self.pool.lock();
        let current = self.tls.as_deref().map(Reloaded::current);
        if current.as_ref().map(Arc::as_ptr) != pool.1.as_ref().map(Arc::as_ptr) {
            *pool = (Arc::new(Pool::new(current.clone(), self.server_name.clone())), current);
        }
        Arc::clone(&pool.0)
    }
}

pub(super) fn read_file(path: &Path) -> Result<Bytes, Outage> {
    text::read(path, MAX_BYTES as u64)?.map(Bytes::from).ok_or(Outage::TooLarge)
}

fn certificates(Settings { name, tls, .. }: &Settings) -> Result<Reloaded<ClientConfig>, Mistake> {
    let section = format!("verifiers.{name}.tls").into();
    let system = Files { section, side: Side::Client, ca: None, identity: None };
    let files = tls.as_ref().map_or(&system, |tls| &tls.files);
    let min_version = tls.as_ref().map_or_default(|tls| tls.min_version);
    Reloaded::new(files.load()?, move |contents| client_config(contents, min_version))
}
