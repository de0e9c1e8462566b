//! Follows changes of the key rules, by a reload or by another gateway, and reports conflicts.

use std::sync::Arc;

use oncegate_core::in_process;
use oncegate_ledger::{Following, KeyRules};

use super::{core::Core, key_rules::agree, session::error::OpenError, switch::Switch};

/// The transaction that wrote the root, and the sessions. Each new session reads the root, too, maybe at
/// a server that lags.
type Version = (i64, Vec<i64>);

pub(super) fn start(core: &Arc<Core>, runtime: &tokio::runtime::Handle) {
    let following = core.closing.clone().run_until_cancelled_owned(run(Arc::clone(core)));
    drop(runtime.spawn(in_process(following)));
}

/// Changes the rules of a running gateway, for a reload. Without a session, the next one checks them
/// before it gives out any key.
pub(super) async fn change(core: &Core, rules: Arc<dyn KeyRules>) -> Result<(), OpenError> {
    if let Some(session) = core.sessions.any() {
        agree(&session.client, &core.layout, &*rules, core.time()).await?;
    } else if let Some(current) = core.settings.key_rules.get() {
        let (past, now) = (core.time().last_expiry(), core.time().retention_start());
        if !Following::may_change_alone(&*current, &*rules, past, now) {
            return Err(OpenError::Overdue);
        }
        // A paused session would give out keys again without that check.
        for session in core.sessions.all() {
            session.outdate(&rules);
        }
    }
    core.settings.key_rules.set(Arc::clone(&rules));
    for session in core.sessions.all() {
        session.await_instead(&rules);
        session.root.forget_if(|_| true);
    }
    Ok(())
}

/// Cancel safe: each write replaces the rules or an announcement as a whole.
async fn run(core: Arc<Core>) {
    let mut following = Following::new(&core.settings.key_rules);
    let (mut seen, mut switch) = (None, Switch::default());
    loop {
        let rules = following.next().await;
        confirm_sessions(&core, &rules).await;
        if following.is_due(&rules)
            && let Some(session) = core.sessions.any()
        {
            let agreed = agree(&session.client, &core.layout, &*rules, core.time()).await;
            if !matches!(agreed, Err(OpenError::Root { is_final: false, .. })) {
                following.set_renewed(&rules);
                seen = None;
            }
        }
        seen = look(&core, &*rules, seen, &mut switch).await;
        switch.advance(&core, &*rules).await;
        following.report(&*rules);
    }
}

/// Checks the rules of a reload in the sessions that had no lease then. If those were replaced instead,
/// their paused calls would lose their responses.
async fn confirm_sessions(core: &Core, rules: &Arc<dyn KeyRules>) {
    for session in core.sessions.all() {
        if session.awaits(rules)
            && session.is_connected()
            && agree(&session.client, &core.layout, &**rules, core.time()).await.is_ok()
        {
            session.root.forget_if(|_| true);
            session.confirm(rules);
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
            session.root.forget_if(|root| root.version != stored.stat.version);
        }
    }
    version
}
