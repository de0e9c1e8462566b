//! Deletes what has expired, and counts the unknown keys. Two sweepers do no harm.

use std::{collections::HashSet, sync::Arc, time::Duration};

use oncegate_core::{domain::KeyId, in_process, telemetry};
use oncegate_ledger::{
    LedgerError, UnknownIds,
    lifecycle::{
        expiry::{GRACE, MAX_DRIFT},
        state::State,
    },
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    look::{self, Interrupted},
    page::{any_view, next},
};
use crate::{
    core::{Core, closed},
    session::{
        lane::{Reply, View},
        pace::Room,
    },
    store::{
        Change, ChangeResult, Expect, MAX_CHANGES, Row,
        connection::Pages,
        rows,
        value::{self, Value},
    },
    trouble::Trouble,
};

const INTERVAL: Duration = Duration::from_secs(5);

/// Between two scans of all intents.
const INTENT_INTERVAL: Duration = Duration::from_secs(30);

/// After this time, the other expired intents wait for the next scan, so that records get their turn.
const INTENT_TURN: Duration = Duration::from_secs(5);

/// Up to this many unknown keys are counted for each question. More are counted every 30 seconds, and in between
/// only the new ones are added.
const FEW: u64 = 1000;

/// The intents of one page, in a scan for the new unknown keys.
const NEWEST_PAGE: usize = 64;

/// The most unknown keys that are offered to the probe.
const MAX_UNSETTLED: usize = 100_000;

/// Cancel safe: each delete is by version.
pub(crate) async fn run(core: Arc<Core>) {
    let mut counted_at: Option<Instant> = None;
    let mut is_behind = false;
    loop {
        if !std::mem::take(&mut is_behind) {
            sleep(INTERVAL).await;
        }
        let (is_sweeper, is_off) = (core.seen().is_sweeper, core.sweeping.is_off());
        if is_sweeper || is_off {
            telemetry::sweep_stopped(is_sweeper && core.time.spread() > MAX_DRIFT);
        }
        let Some(view) = core.usable().ok().filter(|_| is_sweeper) else {
            if is_off && counted_at.take().is_some() {
                telemetry::keys_unknown(0);
            }
            continue;
        };
        let mut swept = Ok(());
        if counted_at.is_none_or(|at| at.elapsed() >= INTENT_INTERVAL) {
            counted_at = Some(Instant::now());
            swept = intents(&core, &view).await;
        }
        match swept.and(expired(&core, &view).await) {
            Ok(has_more) => is_behind = has_more,
            Err(error) => tracing::warn!(fault = %error, "sweep interrupted"),
        }
    }
}

/// The unknown keys, as they were a moment ago. If there are many, a decided key can stay for 30 seconds.
pub(crate) async fn unknown(core: Arc<Core>) -> Result<UnknownIds, LedgerError> {
    let mut known = core.unknown.lock().await;
    let view = any_view(&core).await?;
    if let Some((at, unknown, first_rank)) = &mut *known
        && unknown.count > FEW
        && at.elapsed() < INTENT_INTERVAL
    {
        let new = scan_intents(&core, &view, &unknown.keys, *first_rank).await?;
        *first_rank = new.first_rank;
        unknown.count += new.unknown.count;
        unknown.keys.splice(..0, new.unknown.keys);
        unknown.keys.truncate(MAX_UNSETTLED);
        return Ok(unknown.clone());
    }
    let Scan { unknown, first_rank, .. } = scan_intents(&core, &view, &[], 0).await?;
    Ok(known.insert((Instant::now(), unknown, first_rank)).1.clone())
}

/// What a scan of the intents has found.
#[derive(Default)]
struct Scan {
    unknown: UnknownIds,
    /// These keys seem to have expired.
    expired: Vec<KeyId>,
    /// The rank of the newest intent.
    first_rank: i64,
}

/// The newest intents come first, so the scan leaves out the `known` keys, and stops after a page that ends with one.
/// A retry moves a known key to the front, so that one must not come before the earlier scan's `first_rank`.
async fn scan_intents(
    core: &Core,
    view: &View,
    known: &[KeyId],
    first_rank: i64,
) -> Result<Scan, LedgerError> {
    let mut scan = Scan::default();
    let last = core.time.last_expiry();
    let known: HashSet<_> = known.iter().collect();
    let mut pages = Pages::new(rows::intents(false));
    if !known.is_empty() {
        pages.resize(NEWEST_PAGE);
    }
    let mut is_done = false;
    while !is_done && let Some(page) = next(core, view, &mut pages).await? {
        for (name, row) in page {
            let Some(key) = rows::key_of(&name) else { continue };
            scan.first_rank = scan.first_rank.min(row.rank);
            let is_known = known.contains(&key);
            is_done = is_known && row.rank >= first_rank;
            if is_known {
                continue;
            }
            let Ok(value) = Value::decode(&core.settings, &key, &row) else { continue };
            if value.holder.is_some_and(|holder| core.is_live(holder)) {
                continue;
            }
            let keys = if value.expires_at <= last.before(GRACE) {
                &mut scan.expired
            } else if value.expires_at <= last {
                continue;
            } else {
                scan.unknown.count += 1;
                &mut scan.unknown.keys
            };
            if keys.len() < MAX_UNSETTLED {
                keys.push(key);
            }
        }
    }
    Ok(scan)
}

/// Never rewrites an intent, because a late commit needs its version.
async fn intents(core: &Arc<Core>, view: &View) -> Result<(), LedgerError> {
    let Scan { unknown, expired, first_rank } = scan_intents(core, view, &[], 0).await?;
    telemetry::keys_unknown(unknown.count);
    *core.unknown.lock().await = Some((Instant::now(), unknown, first_rank));
    let started = Instant::now();
    for keys in expired.chunks(MAX_CHANGES).take_while(|_| started.elapsed() < INTENT_TURN) {
        let mut deletes = JoinSet::new();
        for key in keys {
            deletes.spawn(in_process(delete_if_expired(Arc::clone(core), *key)));
        }
        while let Some(deleted) = deletes.join_next().await {
            deleted.map_err(|_stopped| closed())??;
        }
    }
    Ok(())
}

async fn delete_if_expired(core: Arc<Core>, key: KeyId) -> Result<(), LedgerError> {
    look::retrying(&core, &key, async |look| {
        let found = look.find(&key).await?;
        let expect = found.expect;
        if expect != Expect::Absent && matches!(found.into_state(&core), State::Absent) {
            let reply = look.send(Change { name: rows::key_name(&key), expect, put: None }).await;
            telemetry::shared::swept(usize::from(matches!(reply, Reply::Done(_))));
        }
        Ok::<_, Interrupted>(())
    })
    .await
}

/// Deletes records, notes, counts and ended sessions, for up to 30 seconds. Returns whether that was too
/// short for its work.
async fn expired(core: &Core, view: &View) -> Result<bool, LedgerError> {
    let first_kept = rows::expiry_rank(core.time.last_expiry().before(GRACE));
    let mut pages = Pages::of_names(rows::ranks(1, first_kept, false));
    let (started, mut room, mut has_swept) = (Instant::now(), Room::default(), false);
    while started.elapsed() < INTENT_INTERVAL {
        let limit = room.within(core.seen().sweep_limit());
        pages.resize(2 * limit);
        // The deletes use the connection of their scan, so its versions are those of their server.
        let mut side = core.side(view).await?;
        let mut sent_at = Instant::now();
        let Some(mut page) = pages.next(&mut side).await.map_err(Trouble::from)? else {
            return Ok(false);
        };
        let mut slowest = sent_at.elapsed();
        page.retain(|(name, row)| !is_late_response(core, name, row));
        for rows in page.chunks(limit) {
            let deletes = rows.iter().map(|(name, row)| Change {
                name: name.clone(),
                expect: Expect::of(Some(row)),
                put: None,
            });
            sent_at = Instant::now();
            let outcomes =
                side.change(&view.contact, deletes.collect()).await.map_err(Trouble::from)?;
            let Some(outcomes) = outcomes else { return Ok(false) };
            slowest = slowest.max(sent_at.elapsed());
            room = Room::after(&outcomes, slowest);
            let swept = outcomes.iter().filter(|it| matches!(it, ChangeResult::Done(_))).count();
            telemetry::shared::swept(swept);
            has_swept |= swept > 0;
        }
    }
    Ok(has_swept)
}

/// After a long outage, a response arrives with a stamp that has expired. Its writer must get the time to
/// renew that stamp.
fn is_late_response(core: &Core, name: &[u8], row: &Row) -> bool {
    rows::key_of(name).is_some()
        && !value::is_marker(row)
        && core.time.has_seen_within(row.version, GRACE)
}
