//! Keeps a gateway on the right server while several take writes, as after a failover whose old primary still runs.
//!
//! This file asks for a survey every few seconds and before a new server is used, and moves the gateway. With
//! etcd, `drivers/etcd/lookout.rs` watches the members instead.
//!
//! | file | job |
//! |---|---|
//! | `survey.rs` | Asks all hosts whether they take writes. *Fences* the old primary: marks its ledger as stopped. |
//! | `facts.rs` | Turns their replies, and the gateway's own past, into facts. |
//! | `fork.rs` | Finds out whether two servers have each served keys that the other lacks, and stops both. |
//! | `choice.rs` | Decides from the facts whether to use a server, to wait, to fence the other one, or to stop both. |

pub(crate) mod choice;
mod facts;
mod fork;
pub(crate) mod survey;

use std::{sync::Arc, time::Duration};

use oncegate_core::telemetry::shared as metrics;
use tokio::time::{Instant, sleep};

use self::{facts::Primary, fork::LateKeys, survey::Survey};
use crate::{
    core::Core,
    store::{
        Mark, Standby, Status,
        connection::{Connection, Contact},
    },
    trouble::Trouble,
};

/// Between two surveys.
const INTERVAL: Duration = Duration::from_secs(3);

/// A gateway on an old primary needs about this long to leave it: the pause before its next survey, and that
/// survey.
pub(super) const TIME_TO_MOVE: Duration = INTERVAL.saturating_mul(2);

/// How long a replica has to show that it follows a server.
const MAX_LAG: Duration = Duration::from_secs(5);

/// Leaves a server that another has replaced, or that has left its cluster.
pub(super) async fn run(core: Arc<Core>) {
    core.settings.driver.watch(&core.settings.key_rules.id).await;
    while !core.settings.driver.connect_each().is_empty() {
        sleep(INTERVAL).await;
        let mut last = core.survey.lock().await;
        let survey = renew(&core, &mut last).await;
        let own = core.seen().status.clone().filter(|(own, _)| core.history.is_at(&own.server));
        let has_its_name =
            |new: &Primary| own.is_some_and(|(own, _)| new.has_name_of(&own, &core.settings));
        // If its own server just doesn't answer, the sessions find out whether that is gone.
        if let Some(chosen) = survey.chosen().filter(|it| !core.history.is_at(&it.status.server))
            && let Some(contact) =
                chosen.contact.as_ref().filter(|it| it.head.replaced_by.is_none())
            && (survey.has_seen(|server| core.history.is_at(server)) || has_its_name(chosen))
            && go_on(&core, &chosen.status, Some(contact))
        {
            tracing::warn!(server = chosen.name(), "moving to the new primary of a failover");
            core.wake_sessions();
        }
    }
}

/// Goes on to a server, unless the gateway has left it, or another one has the ledger.
pub(super) async fn arrive(
    core: &Core,
    status: Status,
    contact: Option<&Contact>,
) -> Result<(), Trouble> {
    // Under this lock, no survey moves the gateway by what it has seen before.
    let mut last = core.survey.lock().await;
    if core.history.is_at(&status.server) {
        return Ok(());
    }
    let survey = recent(core, &mut last, &status.server).await;
    match survey.chosen() {
        Some(other) if other.status.server != status.server => {
            return Err(Trouble::Elsewhere(other.name()));
        }
        Some(_) => {}
        None => survey.ensure_single()?,
    }
    // No replica follows an old primary, so this one was promoted in turn, and has then restarted.
    if looks_restarted_before(core, &status, contact) && has_standby(core, &status).await {
        core.seen().promoted = None;
    }
    if go_on(core, &status, contact) { Ok(()) } else { Err(Trouble::OldServer) }
}

/// Whether a replica receives the server's writes.
async fn has_standby(core: &Core, status: &Status) -> bool {
    let mut mark = Mark { server: status.server.clone(), position: None };
    let mut connection = Connection::new(&*core.settings.driver, INTERVAL);
    let until = Instant::now() + MAX_LAG;
    loop {
        match connection.standby(&mut mark).await {
            Ok(Standby::Behind(_)) if Instant::now() < until => sleep(MAX_LAG / 10).await,
            standby => return matches!(standby, Ok(Standby::Received)),
        }
    }
}

/// Also refuses the server that the gateway's own has replaced, even if the gateway has never used it.
fn go_on(core: &Core, status: &Status, contact: Option<&Contact>) -> bool {
    let token_base = contact.map_or(0, |it| it.head.token_base);
    let promoted = core.seen().promoted.clone();
    let is_old = looks_restarted_before(core, status, contact);
    let has_replaced = |own: &Status| {
        core.history.is_at(&own.server) && core.settings.driver.is_promoted(own, status)
    };
    let is_replaced = {
        // The gateway's server can fail before the monitor has asked it.
        let seen = core.seen();
        seen.status.iter().map(|(own, _)| own).chain(&seen.arrived).any(has_replaced)
    };
    let is_reopened = token_base > core.history.token_base();
    let has_arrived = (is_reopened || !(is_replaced || is_old))
        && core.history.arrive(&status.server, status.lineage.clone(), token_base);
    if has_arrived {
        let is_promoted = status.promoted_from.is_some()
            || promoted.is_some_and(|own| own.address == status.address);
        core.seen().arrived = Some(status.clone());
        core.seen().promoted = is_promoted.then(|| status.clone());
    }
    has_arrived
}

/// Whether a server looks like the old primary of the gateway's own after a restart, which gives Redis a
/// new lineage. A replica of its own shows its promotion, or has the head of its roll call.
fn looks_restarted_before(core: &Core, status: &Status, contact: Option<&Contact>) -> bool {
    let Some((own, contact)) = core.seen().promoted.clone().zip(contact) else { return false };
    let head = &contact.head;
    status.promoted_from.is_none()
        && status.address != own.address
        && head.server != own.server
        && !head.earlier.contains(&own.server)
        && !contact.is_verified()
}

/// Fails if another server has the ledger, so that it is not lost because this one lacks it.
pub(super) async fn ensure_no_other(core: &Core, server: &str) -> Result<(), Trouble> {
    let mut last = core.survey.lock().await;
    recent(core, &mut last, server).await.ensure_no_other(server)
}

/// Fails if a replica of this server has taken its place, even since the last survey. Fences a former primary
/// on which gateways can still serve, so that they come here.
///
/// A survey can take seconds. Beside any other second server, that delay could let both pass a roll call.
pub(super) async fn confirm(core: &Core, own: &Status) -> Result<(), Trouble> {
    if survey::finds_relative(&core.settings, own).await {
        renew(core, &mut *core.survey.lock().await).await.ensure_no_other(&own.server)?;
    }
    Ok(())
}

/// Takes a survey before the gateway goes on at its own server, if the last one has found only others. Gateways
/// can have served from those meanwhile.
pub(super) async fn resume(core: &Core, server: &str) {
    let was_missed = core.seen().missed.as_deref() == Some(server);
    if was_missed {
        recent(core, &mut *core.survey.lock().await, server).await;
    }
}

fn note_missed_server(core: &Core, survey: &Survey) {
    let is_missed = survey.has_seen(|_| true) && !survey.has_seen(|id| core.history.is_at(id));
    let mut seen = core.seen();
    seen.missed = seen.arrived.as_ref().filter(|_| is_missed).map(|own| own.server.clone());
}

/// Names the servers for as long as the gateway waits for keys of the old one. If that one stops answering, their
/// write-back still gets a session timeout.
fn note_awaited_keys(core: &Core, survey: &Survey) -> Option<String> {
    let (awaited, now) = (&mut core.seen().awaited, Instant::now());
    let until = now + core.settings.options.session_timeout;
    *awaited = match survey.late_keys {
        Some(LateKeys::Awaited) => survey.several().map(|servers| (servers, until)),
        Some(LateKeys::Absent | LateKeys::Lost) => None,
        None => awaited.take().filter(|(_, until)| now < *until),
    };
    awaited.as_ref().map(|(servers, _)| servers.clone())
}

/// A survey that has seen this server, or a new one.
async fn recent<'a>(core: &Core, last: &'a mut Option<Survey>, server: &str) -> &'a Survey {
    let is_recent =
        |it: &mut Survey| it.ended_at.elapsed() < INTERVAL && it.has_seen(|id| id == server);
    match last.take_if(is_recent) {
        Some(survey) => last.insert(survey),
        None => renew(core, last).await,
    }
}

async fn renew<'a>(core: &Core, last: &'a mut Option<Survey>) -> &'a Survey {
    let before = core.seen().several.clone();
    let take = |before| Survey::take(&core.settings, &core.history, core.usable().is_ok(), before);
    let mut survey = take(last.take()).await;
    if survey.fence().await {
        // The old primary may not answer a second time.
        note_awaited_keys(core, &survey);
        survey = take(Some(survey)).await;
        survey.fence().await;
    }
    if let Some(server) = survey.rival() {
        core.seen().rival = Some(server);
    }
    if let Some(servers) = survey.idle_fork() {
        core.seen().idle_fork = Some(servers);
    }
    note_missed_server(core, &survey);
    let several = survey.several();
    let awaited = note_awaited_keys(core, &survey);
    let undecided = several.clone().filter(|_| survey.chosen().is_none()).or(awaited);
    if std::mem::replace(&mut core.seen().undecided, undecided.clone()) != undecided {
        core.wake_sessions();
    }
    // Without any reply, both may still take the writes of other gateways.
    if several != before && survey.has_seen(|_| true) {
        core.seen().several.clone_from(&several);
        metrics::primaries(before, several.clone());
        if let Some(servers) = several {
            let chosen = survey.chosen().map(Primary::name);
            let empty = survey.empty().map(Primary::name);
            let wrong = if empty.is_some() { "empty one" } else { "old primary of the failover" };
            tracing::error!(
                servers,
                chosen,
                empty,
                "several servers take writes; stop the {wrong}"
            );
        } else {
            tracing::info!("no second server takes writes anymore");
        }
    }
    last.insert(survey)
}
