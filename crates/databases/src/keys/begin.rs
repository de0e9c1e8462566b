//! Begins an attempt: inserts its intent, or finds out why it may not run.

use std::sync::{Arc, Weak};

use oncegate_core::domain::{AttemptId, FencingToken, Record};
use oncegate_ledger::{
    Begin, Begun, Candidates, Hold, LedgerError, LockPlace, Side, caller_limit,
    lifecycle::{
        begin::{KeyStatus, Opening, Stamp, judge},
        state::State,
    },
    stored_rules::{Permit, Visit, lacks_active_id},
};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::{
    held::{HeldKey, place},
    look::{Interrupted, Look},
    waiters::Awaited,
};
use crate::{
    core::{Core, closed},
    rules,
    session::lane::{Reply, Terms},
    store::{
        Change, Expect, Row,
        rows::{self, Holder},
        value,
    },
};

/// The result for one of the request's key ids. A request has two ids during a switch, which follows a change
/// of `scope` or `key_secret`.
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
enum Step {
    Done(Begun),
    /// No key is stored under this id, and the key rules don't let the request create one there.
    Absent,
    Held(Awaited),
    /// The key is unknown under this inactive id, but has this response under the active one.
    Answered(Arc<Record>),
    /// The key is unknown under this inactive id, but in progress under the active one.
    Overtaken(Awaited),
}

/// The result of writing an intent: the hold on the key, or the row that the store has instead.
enum Written {
    Ours(Hold),
    Found(Option<Row>),
}

/// Begins an attempt, or returns why the request may not run.
///
/// Cancel safe: if the caller drops this future, the work goes on in a task. If that task still gets the key,
/// it drops the hold, which releases the key.
pub(crate) async fn begin(core: &Arc<Core>, ids: Candidates) -> Result<(Side, Begun), LedgerError> {
    if core.closing.is_cancelled() {
        return Err(closed());
    }
    let (now, slot, caller) = (Instant::now(), core.slot(&ids.current.key), Arc::new(()));
    let deadline =
        ids.current.wait_until.map_or(now, |until| until.max(now)) + core.settings.timeout;
    let (owner, waiting) = (Arc::clone(core), Arc::downgrade(&caller));
    let work = core.cancel_safe(|| run(owner, slot, ids, waiting));
    timeout_at(deadline, work).await.unwrap_or_else(|_elapsed| Err(core.unavailable(slot)))
}

async fn run(
    core: Arc<Core>,
    slot: usize,
    ids: Candidates,
    caller: Weak<()>,
) -> Result<(Side, Begun), LedgerError> {
    let (mut patience, mut has_waited) = (Instant::now() + core.settings.timeout, false);
    while caller.strong_count() > 0 {
        let view = core.view(slot, patience).await?;
        let look = Look { core: &core, slot, view, caller: caller.clone() };
        let (side, request, awaited) = match visit_all(&look, &ids, patience).await {
            Ok((side, _, Step::Done(begun))) => return Ok((side, begun)),
            Ok((side, _, Step::Answered(record))) => return Ok((side, Begun::Completed(record))),
            Ok((side, request, Step::Held(awaited) | Step::Overtaken(awaited))) => {
                (side, request, awaited)
            }
            Ok((_, _, Step::Absent)) => return Err(lacks_active_id()),
            Err(Interrupted::Failed(error)) => return Err(error),
            Err(Interrupted::Again) => continue,
        };
        let Some(until) = request.wait_until.filter(|until| Instant::now() < *until) else {
            return Ok((side, Begun::InProgress));
        };
        let place = LockPlace { queued: true, ..place(&request.key, look.view.session) };
        if let Some(observer) = request.observer.as_ref().filter(|_| !has_waited) {
            observer.queued(&place);
        }
        has_waited = true;
        tokio::select! {
            () = core.waiters.wait(request.key, awaited) => {}
            () = sleep_until(until) => return Ok((side, Begun::InProgress)),
            () = core.closing.cancelled() => break,
        }
        if let Some(observer) = &request.observer {
            observer.woken(&place);
        }
        patience = Instant::now() + core.settings.timeout;
    }
    Err(closed())
}

/// Tries the request's key ids in turn, and returns the first result that is not [`Step::Absent`].
async fn visit_all<'a>(
    look: &'a Look<'_>,
    ids: &'a Candidates,
    patience: Instant,
) -> Result<(Side, &'a Begin, Step), Interrupted> {
    let active = || look.view.rules.visits(ids).find(|visit| visit.is_active);
    for visit in look.view.rules.visits(ids) {
        let other = if visit.is_active { None } else { active() };
        let step = look_at(look, &visit, other.map(|active| active.request), patience).await?;
        match (&step, other) {
            (Step::Absent, _) => {}
            (Step::Answered(_) | Step::Overtaken(_), Some(active)) => {
                return Ok((active.side, active.request, step));
            }
            _ => return Ok((visit.side, visit.request, step)),
        }
    }
    // The key rules give the request no id under which it may create a key. Before the request is refused,
    // this read confirms that those rules are still the newest. It is sent in a batch, and the store refuses
    // a batch if the rules have changed.
    look.read(rows::key_name(&ids.current.key)).await?;
    Ok((Side::Current, &ids.current, Step::Absent))
}

/// If the visit's id is inactive, `active` is the same request with its active id.
async fn look_at(
    look: &Look<'_>,
    visit: &Visit<'_>,
    active: Option<&Begin>,
    patience: Instant,
) -> Result<Step, Interrupted> {
    let (core, request) = (look.core, visit.request);
    let name = rows::key_name(&request.key);
    let refuses_new_key = request.is_caller_over_limit && core.is_nearly_full();
    let row = if visit.is_active && !refuses_new_key {
        match write(look, request, (Opening::first(request), Expect::Absent), patience).await? {
            Written::Ours(hold) => return Ok(Step::Done(Begun::Owner(hold))),
            Written::Found(row) => row,
        }
    } else {
        // The request may create no key under this id, so it reads the row first. The read is sent in a
        // batch, because a plain read could miss a key that another request is still inserting under the
        // earlier key rules.
        look.read(name.clone()).await?
    };
    let found = look.interpret(&request.key, row).await?;
    let (expect, awaited) = (found.expect, found.held);
    // If a failover undid the delete of an expired key, a wrong clock could make it hide the key's other id.
    let marker = if visit.is_active { None } else { found.marker(core, &request.key) };
    let state = found.into_state_for(|| request.waited(), core);
    // Only a loss of writes gives a key both ids: it runs again under the new one, and a late gateway then writes
    // back its first attempt under the old one. That unknown outcome must not hide the second attempt.
    if let (State::Unknown(_), Some(active)) = (&state, active)
        && let Some(step) = Box::pin(under_active_id(look, active)).await?
    {
        return Ok(step);
    }
    let opening = match judge(request, state, |it| core.time.earliest().since(it.begun_at)) {
        KeyStatus::Closed(begun) => return Ok(Step::Done(begun)),
        KeyStatus::Held => return awaited.map(Step::Held).ok_or(Interrupted::Again),
        KeyStatus::Open(opening) => opening,
    };
    match visit.permit(&opening, core.time.latest()) {
        Permit::Write if refuses_new_key && opening.is_first() => Err(caller_limit::REFUSAL.into()),
        Permit::Write => match write(look, request, (opening, expect), patience).await? {
            Written::Ours(hold) => Ok(Step::Done(Begun::Owner(hold))),
            Written::Found(_) => Err(Interrupted::Again),
        },
        Permit::Clear if expect == Expect::Absent => Ok(Step::Absent),
        Permit::Clear => match look.send_marked(Change { name, expect, put: None }, marker).await {
            Reply::Done(_) => Ok(Step::Absent),
            Reply::Found(_) | Reply::Void | Reply::InDoubt | Reply::Full => Err(Interrupted::Again),
        },
        Permit::Prolong(text) => {
            let mut side = core.side(&look.view).await.map_err(LedgerError::from)?;
            rules::write(&mut side, &look.view.contact, text).await.map_err(LedgerError::from)?;
            Err(Interrupted::Again)
        }
        Permit::Refuse => Err(lacks_active_id().into()),
    }
}

/// The response that this request gets as a retry, or the running attempt that it must wait for. Changes nothing.
async fn under_active_id(look: &Look<'_>, request: &Begin) -> Result<Option<Step>, Interrupted> {
    let core = look.core;
    let found = look.find(&request.key).await?;
    let awaited = found.held;
    let state = found.into_state_for(|| request.waited(), core);
    Ok(match judge(request, state, |intent| core.time.earliest().since(intent.begun_at)) {
        KeyStatus::Closed(Begun::Completed(record)) => Some(Step::Answered(record)),
        KeyStatus::Held => awaited.map(Step::Overtaken),
        KeyStatus::Closed(Begun::InProgress) => Some(Step::Done(Begun::InProgress)),
        KeyStatus::Closed(_) | KeyStatus::Open(_) => None,
    })
}

/// Writes an intent if the key's row matches `expect`. If the reply is lost, this function reads the row
/// instead of repeating the write.
async fn write(
    look: &Look<'_>,
    request: &Begin,
    (opening, expect): (Opening, Expect),
    patience: Instant,
) -> Result<Written, Interrupted> {
    let (core, view, key) = (look.core, &look.view, request.key);
    let token_base = view.contact.head.token_base;
    let stamp = Stamp {
        attempt_id: AttemptId::random(),
        token: FencingToken::new(token_base),
        now: core.time.latest(),
        earliest: core.time.earliest(),
        longest_lease: Some(value::longest_lease(&core.settings)),
    };
    let mut intent = opening.intent(request, stamp);
    debug_assert!(
        intent.attempt == 1 || matches!(expect, Expect::Version { .. }),
        "a later attempt begins without replacing the earlier one"
    );
    let (rank, value) =
        value::of_intent(&core.settings, &key, (&intent, None), Holder::Beginning(view.session));
    let (name, put) = (rows::key_name(&key), Some((rank, value.clone())));
    let reply = look.send(Change { name: name.clone(), expect, put }).await;
    let terms = Terms::Epoch(view.epoch);
    let (owner, slot, view) = (Arc::clone(core), look.slot, Arc::clone(view));
    // The hold uses the lease under which the intent was written. If that lease has lapsed in the meantime,
    // the gate doesn't let the request pass, so the attempt can only release the key.
    let hold = move |version| {
        intent.token = FencingToken::new(token_base + version);
        let expect = Expect::Version { version, rank };
        let earlier_cause = opening.earlier_cause;
        let (epoch, since) = (view.epoch, Instant::now());
        HeldKey { core: owner, slot, view, key, intent, expect, epoch, earlier_cause, since }
            .into_hold(None)
    };
    match reply {
        Reply::Done(version) => Ok(Written::Ours(hold(version))),
        Reply::Found(row) => Ok(Written::Found(row)),
        Reply::Void => Err(Interrupted::Again),
        // A full store takes no new key, but a retry of an existing key still gets its result.
        Reply::Full => match look.read(name).await? {
            None => Err(LedgerError::Overloaded { what: "space in its store" }.into()),
            row => Ok(Written::Found(row)),
        },
        Reply::InDoubt => {
            let reader = Arc::clone(core);
            // The reply was lost, so this task finds out whether the intent was stored. The task goes on
            // after the request has given up. If it finds the intent then, it drops the hold, which releases
            // the key.
            let found_out = core.spawn(async move {
                // The read carries the intent's value, so that the journal records the intent if the store
                // has it.
                let read = Change { put: Some((rank, value.clone())), ..Change::read(name) };
                let row = reader.lanes[slot].read(read, &terms).await??;
                (row.value == value).then(|| hold(row.version))
            });
            match timeout_at(patience, found_out).await {
                Ok(Ok(Some(hold))) => Ok(Written::Ours(hold)),
                Ok(Ok(None) | Err(_)) => Err(Interrupted::Again),
                Err(_elapsed) => Err(core.unavailable(slot).into()),
            }
        }
    }
}
