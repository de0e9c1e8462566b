//! Starts the process that replaces this one.

use std::{
    env,
    future::pending,
    io,
    os::{fd::OwnedFd, unix::net},
    process::{Child, Command},
};

use oncegate_embedded as embedded;
use rustix::process::{Pid, getpid};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    task::spawn_blocking,
};

use super::{
    notify,
    predecessor::{FILE_FORMAT, LEDGER, PREDECESSOR, WITHOUT_KEYS},
    sockets::Sockets,
};

/// The next process of this gateway, once it is started. Dropping it ends a process that has not taken
/// over.
#[derive(Debug)]
pub(in crate::app) struct Successor {
    sockets: Sockets,
    /// Where this process has its keys.
    ledger: String,
    started: Option<Started>,
}

#[derive(Debug)]
struct Started {
    process: Child,
    /// Closes when the process ends.
    stream: UnixStream,
}

// === impl Successor ===

impl Successor {
    /// Nothing is started yet.
    pub(in crate::app) fn new(sockets: Sockets, ledger: String) -> Self {
        Self { sockets, ledger, started: None }
    }

    /// Starts this program again, with the same arguments. The file may hold another version by now.
    ///
    /// The verifiers `without_keys` refuse payments already, so the new process doesn't wait for them.
    pub(in crate::app) fn start(&mut self, without_keys: &[&str]) {
        if self.started.is_some() {
            tracing::warn!("the process that will replace this one is starting already");
        } else if getpid().is_init() {
            tracing::error!("the first process of a container can't be replaced, start a new one");
        } else {
            match start(&self.sockets, &self.ledger, without_keys) {
                Ok(started) => {
                    let pid = started.process.id();
                    tracing::info!(pid, "starting a process that will replace this one");
                    self.started = Some(started);
                }
                Err(error) => {
                    tracing::error!(%error, "could not start a process to replace this one");
                }
            }
        }
    }

    pub(in crate::app) fn is_starting(&self) -> bool {
        self.started.is_some()
    }

    /// Resolves when the new process can take over. If it ends instead, this one keeps running.
    ///
    /// Cancel safe.
    pub(in crate::app) async fn is_ready(&mut self) {
        while let Some(started) = &mut self.started {
            if let Ok(1..) = started.stream.read(&mut [0]).await {
                return;
            }
            self.started.take().into_iter().for_each(Started::log_end);
        }
        pending::<()>().await;
    }

    /// Lets the new process take over. Returns its id if it has.
    pub(in crate::app) async fn confirm(&mut self) -> Option<Pid> {
        let mut started = self.started.take()?;
        // Before the new process has anything to say to systemd.
        notify(&format!("MAINPID={}", started.process.id()));
        if started.stream.write_all(b"!").await.is_ok() {
            return Some(Pid::from_child(&started.process));
        }
        notify(&format!("MAINPID={}", getpid()));
        started.log_end();
        None
    }
}

fn start(sockets: &Sockets, ledger: &str, without_keys: &[&str]) -> io::Result<Started> {
    let mut arguments = env::args_os();
    // Not `current_exe`, which is the old file after an upgrade.
    let program = arguments.next().ok_or(io::ErrorKind::NotFound)?;
    let (ours, theirs) = net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let stream = UnixStream::from_std(ours.try_clone()?)?;
    let process = Command::new(program)
        .args(arguments)
        .env(PREDECESSOR, getpid().to_string())
        .env(LEDGER, ledger)
        .env(FILE_FORMAT, embedded::FORMAT.to_string())
        .env(WITHOUT_KEYS, format!("{} {}", getpid(), without_keys.join(" ")))
        .stdin(OwnedFd::from(theirs))
        .spawn()?;
    sockets.send(&ours)?;
    Ok(Started { process, stream })
}

// === impl Started ===

impl Started {
    /// Its own log says why it ended.
    fn log_end(mut self) {
        spawn_blocking(move || {
            let status = self.process.wait().map(|status| status.to_string());
            let status = status.unwrap_or_else(|error| error.to_string());
            tracing::error!(%status, "the new process ended before it could take over, this one keeps running");
        });
    }
}
