//! The embedded ledger as a [`Backend`].

use std::{
    future::ready,
    io,
    path::{Path, PathBuf},
    process,
    sync::Arc,
    thread,
};

use oncegate_core::{BoxError, telemetry::Stored};
use oncegate_ledger::{
    BoxFuture, CurrentRules, Finding, Inventory, KeyRules, Ledger,
    backend::{Backend, IfInUse, Local, Mismatch, OpenError, OpenKey, Opened, RebindError},
    stored_rules::Amendment,
};
use tokio::{runtime::Handle, sync::oneshot, task::spawn_blocking};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{self as embedded, Awaited, Durability, forecast, secrets, store::file::is_missing};

impl Backend for embedded::Settings {
    fn init(&self, importing: bool) -> BoxFuture<'_, Result<Uuid, BoxError>> {
        Box::pin(embedded::init(self, importing))
    }

    fn open(&self, if_in_use: IfInUse) -> BoxFuture<'_, Result<Opened, OpenError>> {
        Box::pin(async move {
            let ledger = open_file(self.clone(), if_in_use).await?;
            let local = Some(Arc::clone(&ledger) as _);
            Ok(Opened { local, ..Opened::new(ledger, &self.key_rules) })
        })
    }

    fn kind(&self) -> &'static str {
        "embedded"
    }

    fn place(&self) -> String {
        match &self.durability {
            Durability::Fsync { path } => format!("the file {}", without_links(path).display()),
            Durability::Memory => format!("the memory of process {}", process::id()),
        }
    }

    fn servers(&self) -> &[String] {
        &[]
    }

    fn rules(&self) -> &CurrentRules {
        &self.key_rules
    }

    fn other_cluster<'a>(
        &'a self,
        _running: &'a dyn Ledger,
        _servers: &'a [String],
    ) -> BoxFuture<'a, Option<Mismatch>> {
        Box::pin(ready(None))
    }

    fn examine<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, Vec<Finding>> {
        let settings = self.clone();
        let examined = spawn_blocking(move || {
            let mut findings = embedded::examine(&settings);
            findings.extend(embedded::examine_id(&settings));
            if let Durability::Fsync { path } = &settings.durability {
                findings.extend(forecast::examine(path, settings.clock.wall()));
                findings.extend(secrets::examine(path, &settings));
            }
            findings
        });
        Box::pin(async {
            stop.run_until_cancelled(examined).await.and_then(Result::ok).unwrap_or_default()
        })
    }

    fn inventory(&self) -> BoxFuture<'_, Result<Inventory, RebindError>> {
        Box::pin(async { Ok(embedded::inventory(self)?) })
    }

    fn open_keys(&self) -> BoxFuture<'_, Result<Vec<OpenKey>, BoxError>> {
        Box::pin(async { embedded::open_keys::list(self) })
    }

    fn rebind<'a>(&'a self, rules: &'a dyn KeyRules) -> BoxFuture<'a, Result<(), RebindError>> {
        Box::pin(async { Ok(embedded::rebind(self, rules)?) })
    }

    fn amend_rules<'a>(&'a self, amend: Amendment<'a>) -> BoxFuture<'a, Result<(), RebindError>> {
        Box::pin(async move { Ok(embedded::amend_rules(self, amend)?) })
    }

    fn accept_loss<'a>(&'a self, _reason: &'a str) -> BoxFuture<'a, Result<String, BoxError>> {
        let reason = "only a shared ledger waits for this command; ledger.kind is `embedded`";
        Box::pin(ready(Err(reason.into())))
    }

    fn is_durable(&self) -> bool {
        matches!(self.durability, Durability::Fsync { .. })
    }

    fn lacks_file(&self) -> bool {
        matches!(&self.durability, Durability::Fsync { path } if is_missing(path))
    }

    fn has_record_store(&self) -> bool {
        false
    }
}

impl Local for Awaited {
    fn until_open(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.opened())
    }

    fn stored(&self) -> Stored {
        let embedded::Stats { in_progress, completed, unknown, bytes } = self.stats();
        let completed = completed.saturating_sub(self.days_of_counts());
        Stored { in_progress, completed, unknown, bytes }
    }
}

impl From<embedded::OpenError> for OpenError {
    fn from(error: embedded::OpenError) -> Self {
        if let embedded::OpenError::Keys { path, conflicts } = error {
            return Self::Keys { file: Some(path), conflicts };
        }
        BoxError::from(error).into()
    }
}

impl From<embedded::OpenError> for RebindError {
    fn from(error: embedded::OpenError) -> Self {
        BoxError::from(error).into()
    }
}

/// The same path, also if the file doesn't exist yet. A new version can come with another folder, to
/// which a link then leads.
fn without_links(path: &Path) -> PathBuf {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.unwrap_or(Path::new(".")).canonicalize();
    let in_folder = || Some(folder.ok()?.join(path.file_name()?));
    path.canonicalize().ok().or_else(in_folder).unwrap_or_else(|| path.to_owned())
}

/// Opens a file on its own thread, because this blocks, and can take a while after a crash. The process
/// doesn't wait for the thread when it exits.
async fn open_file(
    settings: embedded::Settings,
    if_in_use: IfInUse,
) -> Result<Arc<Awaited>, OpenError> {
    let runtime = Handle::current();
    let (sender, opened) = oneshot::channel();
    let opening = move || {
        let _entered = runtime.enter();
        let ledger = match if_in_use {
            IfInUse::Fail => Awaited::open(settings, false),
            IfInUse::Wait => Awaited::open(settings, true),
            IfInUse::Succeed(handover) => Awaited::succeed(settings, handover),
        };
        let ledger = ledger.map(Arc::new);
        let waiting = ledger.as_ref().ok().map(Arc::clone);
        // The receiver is gone if the gateway was stopped meanwhile.
        sender.send(ledger).ok();
        if let Some(ledger) = waiting {
            ledger.open_when_free();
        }
    };
    let thread = thread::Builder::new().name("ledger-opener".to_owned()).spawn(opening);
    let failed = |error| {
        let text = format!("could not start the thread that opens the ledger's file: {error}");
        OpenError::from(BoxError::from(text))
    };
    let thread = thread.map_err(failed)?;
    match opened.await {
        Ok(ledger) => Ok(ledger?),
        Err(closed) => match thread.join() {
            Err(panicked) => std::panic::resume_unwind(panicked),
            Ok(()) => Err(failed(io::Error::other(closed))),
        },
    }
}
