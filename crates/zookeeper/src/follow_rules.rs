//! Follows changes of the key rules, by a reload or by another gateway, and reports conflicts.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{KeyRules, report_conflicts};
use tokio::time::{Instant, sleep};

use super::{agreement::agree, core::Core, session::error::OpenError, switch::Switch};

/// Between two looks at the version of the root.
const INTERVAL: Duration = Duration::from_secs(1);

/// A gateway stores its rules again this often. So the ledger remembers a route as long as any gateway
/// has it, and forgets it once its keys have expired.
const RENEWAL_INTERVAL: Duration = Duration::from_hours(1);

/// The transaction that wrote the root, and the sessions. Each new session reads the root, too, maybe at
/// a server that lags.
type Version = (i64, Vec<i64>);

pub(super) fn start(core: &Arc<Core>, runtime: &tokio::runtime::Handle) {
    let following = core.closing.clone().run_until_cancelled_owned(run(Arc::clone(core)));
    drop(runtime.spawn(following));
}

/// Changes the rules of a running gateway, for a reload. Without a session, the next one checks them
/// before it gives out any key.
pub(super) async fn change(core: &Core, rules: Arc<dyn KeyRules>) -> Result<(), OpenError> {
    if let Some(session) = core.sessions.any() {
        agree(&session.client, &core.layout, &*rules, core.time()).await?;
    } else if let Some(current) = core.settings.key_rules.get() {
        // Only the stored rules show which requests the gateway would have to refuse.
        let (past, now) = (core.time().last_expiry(), core.time().now());
        if !current.open_conflicts().is_empty()
            || rules.replace(&current.text(), past, now).is_err()
        {
            return Err(OpenError::Overdue);
        }
    }
    core.settings.key_rules.set(rules);
    for session in core.sessions.all() {
        session.root.forget_if(|_| true).await;
    }
    Ok(())
}

/// Cancel safe: each write replaces the rules or an announcement as a whole.
async fn run(core: Arc<Core>) {
    let (mut renewed, mut renewed_at) = (core.settings.key_rules.get(), Instant::now());
    let (mut seen, mut reported) = (None, Vec::new());
    let mut switch = Switch::default();
    loop {
        sleep(INTERVAL).await;
        let Some(rules) = core.settings.key_rules.get() else { continue };
        // A session that opened during a reload may have stored the rules from before it.
        let is_reloaded = !renewed.as_ref().is_some_and(|it| Arc::ptr_eq(it, &rules));
        if (is_reloaded || renewed_at.elapsed() >= RENEWAL_INTERVAL)
            && let Some(session) = core.sessions.any()
        {
            let agreed = agree(&session.client, &core.layout, &*rules, core.time()).await;
            if !matches!(agreed, Err(OpenError::Root { is_final: false, .. })) {
                (renewed, renewed_at, seen) = (Some(Arc::clone(&rules)), Instant::now(), None);
            }
        }
        seen = look(&core, &*rules, seen, &mut switch).await;
        switch.advance(&core, &*rules).await;
        let conflicts = rules.open_conflicts();
        if conflicts != reported {
            report_conflicts(&conflicts);
            reported = conflicts;
        }
    }
}

/// Passes the stored rules on if they have changed. Returns `None` if no server answers.
async fn look(
    core: &Core,
    rules: &dyn KeyRules,
    seen: Option<Version>,
    switch: &mut Switch,
) -> Option<Version> {
    let (session, root) = (core.sessions.any()?, core.layout.root());
    let sessions = core.sessions.all().iter().map(|session| session.id).collect();
    let version = Some((session.client.exists(root).await.ok()??.mzxid, sessions));
    if version != seen {
        let stored = session.client.get(root).await.ok()??;
        rules.follow(&stored.data, core.time().last_expiry());
        switch.is_wanted = rules.switch(&stored.data, core.time().retention_start()).is_some();
        for session in core.sessions.all() {
            session.root.forget_if(|root| root.version != stored.stat.version).await;
        }
    }
    version
}
