//! Keeps one session connected. When its *wire*, the connection to one server, ends, the session moves to
//! another server.

mod names;
mod resume;
pub(crate) mod screen;
mod socket;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

use std::{collections::VecDeque, future::pending, sync::Arc, time::Duration};

use oncegate_core::{domain::Secret, in_process};
use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::{CancellationToken, DropGuard};
use zookeeper_client::{Error, MultiWriteError, SessionState};

pub(crate) use self::{
    names::{learn_names, lookup_time},
    resume::silence,
};
use self::{
    resume::resume,
    screen::Screen,
    socket::Sockets,
    wire::{Dialer, Watch, Wire},
};
use super::{op::Op, witness::Witness};
use crate::{settings::Ensemble, tls::Tls};

/// A handle to one session, which gives access to its current wire. Dropping the last clone closes the
/// session.
///
/// It tries to resume the session until it is closed, or a server says that the session is over.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) session_id: i64,
    status: watch::Receiver<Status>,
    /// Cancelled once the session is to be closed.
    pub(super) closed: CancellationToken,
    /// Once the witness is set, each new wire reads that node before it carries a write, to notice lost
    /// writes.
    pub(super) witness: Arc<WitnessSlot>,
    _last_clone: Arc<DropGuard>,
}

type WitnessSlot = Mutex<Option<Arc<Witness>>>;

#[derive(Debug)]
struct Status {
    state: SessionState,
    wire: Option<Arc<dyn Wire>>,
    /// The server of the current wire, or of the last one.
    server: String,
}

/// Follows the state of a session, without keeping it open. It can miss states that pass quickly.
#[derive(Debug)]
pub(crate) struct StateWatcher(watch::Receiver<Status>);

/// Waits for a change of a node.
pub(crate) struct Watcher {
    watch: Watch,
    status: watch::Receiver<Status>,
}

/// Opens new sessions. `password` is `user:password` for `sasl`.
pub(crate) fn dialer(
    ensemble: &Ensemble,
    password: Option<&Secret>,
    tls: Option<&Tls>,
) -> Box<dyn Dialer> {
    #[cfg(any(test, feature = "testing"))]
    if let Some(dialer) = crate::memory::wire::dialer(ensemble) {
        return dialer;
    }
    Box::new(Sockets::new(ensemble, password, tls))
}

/// Lets later reads show everything that was written before this call, through any server.
///
/// It is a transaction that changes nothing, because the leader answers ZooKeeper's own `sync`
/// before it has applied a commit that a follower has already acknowledged.
pub(super) async fn catch_up(wire: &dyn Wire, path: &str) -> Result<(), Error> {
    let check = Op::Check { path: path.to_owned() };
    let reply = wire.multi(&mut std::iter::once(&check), &[]);
    match reply.await {
        // A check that fails in these ways has still gone through the quorum, so the server has caught up.
        Ok(_)
        | Err(MultiWriteError::OperationFailed { source: Error::NoNode | Error::NoAuth, .. }) => {
            Ok(())
        }
        Err(
            MultiWriteError::OperationFailed { source, .. }
            | MultiWriteError::RequestFailed { source },
        ) => Err(source),
    }
}

// === impl Link ===

impl Link {
    /// `wire` leads to the first of `servers`.
    pub(super) fn new(
        wire: Arc<dyn Wire>,
        servers: VecDeque<String>,
        screen: Option<Arc<dyn Screen>>,
    ) -> Self {
        let (session_id, closed) = (wire.session_id(), CancellationToken::new());
        let (sender, status) = watch::channel(Status::connected(&wire, &servers));
        let witness = Arc::default();
        let keeping = keep(wire, servers, screen, Arc::clone(&witness), sender, closed.clone());
        tokio::spawn(in_process(keeping));
        let last_clone = Arc::new(closed.clone().drop_guard());
        Self { session_id, status, closed, witness, _last_clone: last_clone }
    }

    /// Waits while the session has no connection. `None` if it will never have one again.
    pub(super) async fn wire(&self) -> Option<Arc<dyn Wire>> {
        if let Some(wire) = self.status.borrow().open_wire() {
            return (!self.closed.is_cancelled()).then(|| Arc::clone(wire));
        }
        let mut status = self.status.clone();
        let settled = async { status.wait_for(Status::is_settled).await.ok()?.wire.clone() };
        self.closed.run_until_cancelled(settled).await?
    }

    /// The address of the server that the session uses, or has used last.
    pub(super) fn server(&self) -> String {
        self.status.borrow().server.clone()
    }

    pub(super) fn state(&self) -> SessionState {
        if self.closed.is_cancelled() {
            return SessionState::Closed;
        }
        let status = self.status.borrow();
        if status.is_settled() { status.state } else { SessionState::Disconnected }
    }

    pub(super) fn state_watcher(&self) -> StateWatcher {
        let mut status = self.status.clone();
        // A session that has ended already must still be reported.
        if status.borrow_and_update().state.is_terminated() {
            status.mark_changed();
        }
        StateWatcher(status)
    }

    pub(super) fn watcher(&self, watch: Watch) -> Watcher {
        Watcher { watch, status: self.status.clone() }
    }
}

/// Gives the session one wire after another, and closes it in the end.
async fn keep(
    mut wire: Arc<dyn Wire>,
    mut servers: VecDeque<String>,
    screen: Option<Arc<dyn Screen>>,
    witness: Arc<WitnessSlot>,
    status: watch::Sender<Status>,
    closed: CancellationToken,
) {
    let (dialer, session_timeout) = (wire.dialer(), wire.session_timeout());
    let last = loop {
        let state = serve(wire, &status, &closed).await;
        if state != SessionState::Disconnected {
            break state;
        }
        status.send_modify(|status| (status.state, status.wire) = (state, None));
        // A session that is to be closed is resumed, too, because only a connected session can be closed on
        // the servers. Otherwise its locks would stay until it expires.
        let resuming = resume(&*dialer, &mut servers, screen.as_deref(), &witness, session_timeout);
        tokio::select! {
            resumed = resuming => match resumed {
                Ok(resumed) => wire = resumed,
                Err(state) => break state,
            },
            () = after(&closed, session_timeout) => break SessionState::Closed,
        }
        if !closed.is_cancelled() {
            status.send_replace(Status::connected(&wire, &servers));
        }
    };
    status.send_modify(|status| (status.state, status.wire) = (last, None));
}

/// Resolves when `wire` has ended. Drops it if the session is to be closed.
async fn serve(
    wire: Arc<dyn Wire>,
    status: &watch::Sender<Status>,
    closed: &CancellationToken,
) -> SessionState {
    let mut ended = wire.ended();
    if let Some(state) = closed.run_until_cancelled(&mut ended).await {
        return state;
    }
    // Watchers learn of the end only when the server has confirmed it.
    status.send_if_modified(|status| {
        status.wire = None;
        false
    });
    drop(wire);
    ended.await
}

async fn after(closed: &CancellationToken, time: Duration) {
    closed.cancelled().await;
    sleep(time).await;
}

// === impl Status ===

impl Status {
    /// `wire` leads to the first of `servers`.
    fn connected(wire: &Arc<dyn Wire>, servers: &VecDeque<String>) -> Self {
        let server = servers.front().cloned().unwrap_or_default();
        Self { state: SessionState::SyncConnected, wire: Some(Arc::clone(wire)), server }
    }

    /// Returns the wire if it is open. The wire itself is asked, because it ends a moment before the status
    /// changes.
    fn open_wire(&self) -> Option<&Arc<dyn Wire>> {
        self.wire.as_ref().filter(|wire| wire.is_open())
    }

    /// Whether the session is connected or over.
    fn is_settled(&self) -> bool {
        self.state.is_terminated() || self.open_wire().is_some()
    }
}

// === impl StateWatcher ===

impl StateWatcher {
    /// Returns the state, and takes it as seen.
    pub(crate) fn state(&mut self) -> SessionState {
        self.0.borrow_and_update().state
    }

    /// Waits for a state that it has not seen. After the last one, it never resolves.
    pub(crate) async fn changed(&mut self) -> SessionState {
        if self.0.changed().await.is_err() {
            return pending().await;
        }
        self.state()
    }
}

// === impl Watcher ===

impl Watcher {
    /// Resolves when the node changes or is deleted, or the session ends. A watch ends with its
    /// wire, so it also resolves once the session has moved to another server.
    pub(crate) async fn changed(mut self) {
        self.watch.await;
        drop(self.status.wait_for(Status::is_settled).await);
    }
}
