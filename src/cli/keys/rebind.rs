//! Runs `oncegate keys rebind`: shows which keys lose their protection, then replaces the key rules.

use std::{
    io::{IsTerminal, stdin},
    path::Path,
};

use oncegate_core::{
    domain::{Clock, Timestamp},
    telemetry::Chain,
};
use oncegate_ledger::{ConflictKind, Inventory, KeyRules, backend::Backend};
use oncegate_tower::key_rules::{KeyRuleSet, census::UnknownKeys};
use parking_lot::Mutex;

use super::{Confirm, Failed, Output, load};

const ISSUER_MOVED: &str = "warning: an `issuer` has changed. Its callers get the responses that are \
    stored for the same claims, so go on only if the same issuer has moved.\n";

pub(super) async fn rebind(
    file: &Path,
    yes: bool,
    force: bool,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let config = load(file)?;
    let (backend, new) = (config.plan().backend(), config.key_rule_set());
    let refused = |error| Failed::Refused(Chain(&error).to_string());
    let inventory = backend.inventory().await.map_err(refused)?;
    let unknown = awaited_keys(&*backend, &inventory.rules, force).await?;
    let now = Clock::system().wall();
    let lost = new.keys_lost_by_rebind(&*backend, &inventory, &unknown, now);
    let advice = "Keep the old value in `previous_scope` or `previous_key_secret`, or give the old \
        route `mode: retire` until its keys have expired.";
    let paid = warn_or_refuse(lost, force, advice)?;
    let warning = warning(&*backend, &new, &inventory).map(|warning| warning + &paid);
    let effect = match warning.as_deref() {
        None | Some(ISSUER_MOVED) => "no key loses its protection",
        Some(_) => "retries of earlier requests run again",
    };
    let note = match warning {
        Some(warning) if !yes && stdin().is_terminal() => {
            if confirm(&format!("{warning}Replace the key rules?")) != Some(true) {
                return Err(Failed::Refused("nothing was changed".to_owned()));
            }
            String::new()
        }
        warning => warning.unwrap_or_default(),
    };
    backend.rebind(&new.rebound(&inventory.rules, now)).await.map_err(refused)?;
    let text = format!("gateways with this configuration can start; {effect}\n");
    Ok(Output { note, ..Output::text(text) })
}

pub(super) async fn forget_previous(
    file: &Path,
    yes: bool,
    force: bool,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    const QUESTION: &str = "warning: keys under the previous ids lose their protection, on all routes.\n\
        Forget the previous values?";
    const ADVICE: &str = "Keep the previous values, and let the gateways run. Decide about the keys of \
        `oncegate keys list --state unknown`. Then run this command again after the date that it names.";
    let config = load(file)?;
    let (backend, own) = (config.plan().backend(), config.key_rule_set());
    let stored = forget(&*backend, &own, &UnknownKeys::new(), |_| false).await?.stored;
    let unknown = awaited_keys(&*backend, &stored.unwrap_or_default(), force).await?;
    let lost = forget(&*backend, &own, &unknown, |_| false).await?.lost;
    let note = warn_or_refuse(lost, force, ADVICE)?;
    if !yes && confirm(&format!("{note}{QUESTION}")) != Some(true) {
        return Err(Failed::Refused(
            "nothing was changed; confirm at a terminal, or add --yes".to_owned(),
        ));
    }
    // A running gateway can have restarted the wait during the question.
    let waits = forget(&*backend, &own, &unknown, |waits| force || waits.lost.is_none()).await?;
    let note = warn_or_refuse(waits.lost, force, ADVICE)?;
    let text = if waits.stored.is_some() {
        "you can remove the previous values; retries of requests from before the switch run again\n"
    } else {
        "the ledger waits for no previous value; nothing was changed\n"
    };
    Ok(Output { note, ..Output::text(text.to_owned()) })
}

/// The ledger's waits for previous values.
#[derive(Default)]
struct Waits {
    /// The rules that have them. `None` if there are no waits.
    stored: Option<Vec<u8>>,
    /// Describes the keys that still need them.
    lost: Option<String>,
}

/// Lists the unknown keys that the `stored` rules wait for. With `force`, the command goes on without them if
/// that fails.
async fn awaited_keys(
    backend: &dyn Backend,
    stored: &[u8],
    force: bool,
) -> Result<UnknownKeys, Failed> {
    match KeyRuleSet::awaited_keys(backend, stored).await {
        Err(_) if force => Ok(UnknownKeys::new()),
        listed => listed.map_err(|error| Failed::Refused(error.to_string())),
    }
}

/// Returns the waits that the ledger had, and ends them if `may_end` agrees.
async fn forget(
    backend: &dyn Backend,
    own: &KeyRuleSet,
    unknown: &UnknownKeys,
    may_end: impl Fn(&Waits) -> bool + Sync,
) -> Result<Waits, Failed> {
    let found = Mutex::new(Waits::default());
    let amend = |stored: &[u8]| {
        let next = KeyRuleSet::without_previous(stored)?;
        let mut waits = found.lock();
        let lost = own.keys_lost(stored, &next, unknown, Clock::system().wall());
        *waits = Waits { stored: Some(stored.to_vec()), lost };
        may_end(&waits).then_some(next)
    };
    let amended = backend.amend_rules(&amend).await;
    amended.map_err(|error| Failed::Refused(Chain(&error).to_string()))?;
    Ok(found.into_inner())
}

/// Refuses to forget the `lost` keys, or with `force` returns a warning. That is empty if there are none.
fn warn_or_refuse(lost: Option<String>, force: bool, advice: &str) -> Result<String, Failed> {
    match lost {
        None => Ok(String::new()),
        Some(lost) if force => Ok(format!("warning: {lost}. Each can be paid again.\n")),
        Some(lost) => Err(Failed::Refused(format!(
            "nothing was changed, because {lost}. Each could be paid again.\n\
             {advice} To forget them anyway, add --force."
        ))),
    }
}

/// `None` if no key loses its protection. Counts the keys of all routes, because a key names its route
/// as it was called then.
fn warning(
    backend: &dyn Backend,
    new: &KeyRuleSet,
    Inventory { rules, keys, unknown }: &Inventory,
) -> Option<String> {
    let moved = match keys {
        _ if backend.has_record_store() => ", and so can those in the record store",
        0 => return None,
        _ => "",
    };
    // Every remembered route counts, whatever this machine's clock shows.
    let never = Timestamp::from_millis(0);
    let changes = if rules.is_empty() {
        "the ledger has no key rules to compare with".to_owned()
    } else {
        let conflicts = new.replace(rules, never, never).err()?;
        if conflicts.iter().all(|conflict| conflict.kind == ConflictKind::Issuer) {
            return Some(ISSUER_MOVED.to_owned());
        }
        conflicts.into_iter().map(|conflict| conflict.text).collect::<Vec<_>>().join("\n  ")
    };
    let advice = if *unknown == 0 {
        ""
    } else {
        "Their clients have no response yet, and are likely to retry. To settle them, start a \
         gateway with the old configuration and run `oncegate keys list --state unknown`.\n"
    };
    Some(format!(
        "warning: up to {keys} keys lose their protection{moved}:\n  {changes}\n\
         Keys with an unknown outcome among them: {unknown}.\n{advice}"
    ))
}
