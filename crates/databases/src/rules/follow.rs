//! Keeps the stored key rules in step with this gateway's: reloads, renewals and switches of key ids.

use std::sync::Arc;

use oncegate_ledger::{Following, KeyRules};

use super::Wish;
use crate::{
    core::Core,
    rules,
    session::{lane::View, live_sessions::LiveSessions},
    trouble::Trouble,
};

/// Changes the rules of a running gateway, for a reload. Without a session, the next one checks them
/// before it gives out any key.
pub(crate) async fn change(core: &Core, rules: Arc<dyn KeyRules>) -> Result<(), Trouble> {
    match (core.usable(), core.settings.key_rules.get()) {
        (Ok(view), _) => agree(core, &view, &*rules).await?,
        (Err(trouble), Some(current)) => {
            let (past, now) = (core.time.earliest(), core.time.latest());
            if !Following::may_change_alone(&*current, &*rules, past, now) {
                return Err(trouble);
            }
        }
        (Err(_), None) => {}
    }
    core.settings.key_rules.set(rules);
    core.wake_sessions();
    Ok(())
}

async fn agree(core: &Core, view: &View, rules: &dyn KeyRules) -> Result<(), Trouble> {
    rules::agree(core, &mut *core.side(view).await?, &view.contact.server, rules).await
}

/// Cancel safe: each write replaces the rules as a whole.
pub(crate) async fn run(core: Arc<Core>) {
    let mut following = Following::new(&core.settings.key_rules);
    let mut awaited = String::new();
    // The last view that needs no switch.
    let mut settled = None;
    loop {
        let rules = following.next().await;
        let Ok(view) = core.usable() else { continue };
        if following.is_due(&rules) {
            if !agree(&core, &view, &*rules).await.is_err_and(|trouble| trouble.is_brief()) {
                following.set_renewed(&rules);
            }
        } else if core.seen().is_sweeper
            && !settled.as_ref().is_some_and(|it| Arc::ptr_eq(it, &view))
        {
            match switch(&core, &view, rules.clone(), &mut awaited).await {
                Ok(is_wanted) => settled = (!is_wanted).then_some(view),
                Err(trouble) => tracing::warn!(
                    fault = %trouble,
                    "switch of key ids interrupted"
                ),
            }
        }
        following.report(&*rules);
    }
}

/// Makes one step towards the key ids of `rules`, if all sessions want them. Returns whether one was
/// left. `awaited` has the gateways that the log has last named.
async fn switch(
    core: &Core,
    view: &View,
    rules: Arc<dyn KeyRules>,
    awaited: &mut String,
) -> Result<bool, Trouble> {
    let now = core.time.latest();
    let Some(text) = rules.switch(&view.rules.text, now) else { return Ok(false) };
    let is_last = rules.switch(&text, now).is_none();
    let Some(wish) = Wish::default().of(Some(rules)) else { return Ok(false) };
    let (mut side, mut live) = (core.side(view).await?, LiveSessions::default());
    live.scan(&mut side, &core.settings).await?;
    let others = live.0.values().filter(|member| member.row.wants != Some(wish));
    let mut others: Vec<_> = others.map(|member| &*member.row.gateway).collect();
    others.sort_unstable();
    others.dedup();
    let sessions = others.join(", ");
    if others.is_empty() {
        if rules::write(&mut side, &view.contact, text).await? && is_last {
            tracing::info!("key ids switched");
        }
        core.wake_sessions();
    } else if sessions != *awaited {
        tracing::warn!(sessions, "switch of key ids waits for gateways to be reloaded or upgraded");
    }
    *awaited = sessions;
    Ok(true)
}
