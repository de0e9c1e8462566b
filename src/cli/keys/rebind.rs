//! Runs `oncegate keys rebind`: shows which keys lose their protection, then replaces the key rules.

use std::{
    io::{IsTerminal, stdin},
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
};

use oncegate_core::{domain::Timestamp, telemetry::Chain};
use oncegate_ledger::{Inventory, KeyRules, backend::Backend};
use oncegate_tower::agreement::Agreement;

use super::{Confirm, Failed, Output, load};

const ISSUER_MOVED: &str = "warning: an `issuer` has changed. Its callers get the responses that are \
    stored for the same claims, so go on only if the same issuer has moved.\n";

pub(super) async fn rebind(file: &Path, yes: bool, confirm: Confirm<'_>) -> Result<Output, Failed> {
    let config = load(file)?;
    let (backend, new) = (config.plan().backend(), config.agreement());
    let refused = |error| Failed::Refused(Chain(&error).to_string());
    let inventory = backend.inventory().await.map_err(refused)?;
    let warning = warning(&*backend, &new, &inventory);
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
    backend.rebind(&new.rebound(&inventory.rules)).await.map_err(refused)?;
    let text = format!("gateways with this configuration can start; {effect}\n");
    Ok(Output { note, ..Output::text(text) })
}

pub(super) async fn forget_previous(
    file: &Path,
    yes: bool,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    const QUESTION: &str = "warning: keys under the previous ids lose their protection, on all routes. \
        Settle the unknown ones first, and wait until their clients have the response.\n\
        Forget the previous values?";
    let backend = load(file)?.plan().backend();
    if !yes && confirm(QUESTION) != Some(true) {
        return Err(Failed::Refused(
            "nothing was changed; confirm at a terminal, or add --yes".to_owned(),
        ));
    }
    let is_changed = AtomicBool::new(false);
    let forget = |stored: &[u8]| {
        Agreement::without_previous(stored).inspect(|_| is_changed.store(true, Ordering::Relaxed))
    };
    backend
        .amend_rules(&forget)
        .await
        .map_err(|error| Failed::Refused(Chain(&error).to_string()))?;
    let text = if is_changed.into_inner() {
        "you can remove the previous values; retries of requests from before the switch run again\n"
    } else {
        "the ledger waits for no previous value; nothing was changed\n"
    };
    Ok(Output::text(text.to_owned()))
}

/// `None` if no key loses its protection. Counts the keys of all routes, because a key names its route
/// as it was called then.
fn warning(
    backend: &dyn Backend,
    new: &Agreement,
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
        if conflicts.iter().all(|it| Agreement::is_about_issuer(it)) {
            return Some(ISSUER_MOVED.to_owned());
        }
        conflicts.join("\n  ")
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
