//! Tells all gateways that a response was erased, so that they empty their replay caches.
//!
//! The signal is a child of the root that one transaction creates and deletes. That leaves no node, but
//! changes the root's `pzxid`.

pub(super) mod known;

use std::{sync::Arc, time::Duration};

use oncegate_core::in_process;
use tokio::time::{Instant, sleep, timeout};

use super::{
    core::Core,
    session::{Session, client::Op, request_error::RequestError},
};

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn start(core: &Arc<Core>, runtime: &tokio::runtime::Handle) {
    let (closing, core) = (core.closing.clone(), Arc::clone(core));
    drop(runtime.spawn(in_process(closing.run_until_cancelled_owned(async move {
        loop {
            sleep(INTERVAL).await;
            look(&core).await;
        }
    }))));
}

/// Call it once the tombstone is stored.
pub(super) async fn announce(core: &Core, session: &Session) -> Result<(), RequestError> {
    core.erasures.raise();
    let path = core.layout.erased();
    let create = Op::Create { path: path.clone(), data: Vec::new() };
    session.client.apply(&[create, Op::Delete { path, version: None }]).await?;
    look_with(core, session).await;
    Ok(())
}

/// Cancel safe: the next look does what is left.
pub(super) async fn look(core: &Core) {
    if let Some(session) = core.sessions.any() {
        look_with(core, &session).await;
    }
}

async fn look_with(core: &Core, session: &Session) {
    let Ok(Some(root)) = session.client.exists(core.layout.root()).await else { return };
    let mut seen = core.erasures.seen.lock().await;
    if seen.lags_until.take_if(|until| *until <= Instant::now()).is_some() {
        core.erasures.raise();
    }
    if seen.settled == Some(root.pzxid) {
        return;
    }
    core.erasures.raise();
    // Another session may have a server that lags, and still read the response.
    let caught_up = timeout(INTERVAL, async {
        for session in core.sessions.all() {
            session.barrier().await;
        }
    });
    let is_settled = caught_up.await.is_ok();
    core.erasures.raise();
    // Also after the first look, because the last erasure can be recent.
    if is_settled {
        seen.settled = Some(root.pzxid);
        seen.lags_until = core.records.as_ref().map(|it| Instant::now() + it.pace.overlap);
    }
}
