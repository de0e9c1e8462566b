//! Finds the remedy for conflicting key rules. Released types carry a conflict only as text, and no
//! other file reads that text.
//!
//! The text also has names that users choose, such as those of routes. Each phrase that is searched for has
//! a space, which no such name can have.

use std::path::Path;

pub const NEEDS_BOTH_VALUES: &str = "needs both values";
pub const SCOPE_CHANGED: &str = "has another `scope`";
pub const SECRET_CHANGED: &str = "`key_secret` has changed";
pub const ISSUER_CHANGED: &str = "has another `issuer`, whose callers could get the stored \
    responses (a new issuer needs a verifier with a new name)";
pub const NOW_WATCHES: &str = "has `mode: watch`";
pub const NOW_UNPROTECTED: &str = "no longer has `idempotency`";

const NO_WAY_BACK: &str = "a protected path can't go back to shadow mode or to no protection while \
    it may have keys, because their retries would run again. Add or restore the protected route. There are \
    two ways to let more requests through it. `required: false` forwards requests without a key, whose \
    retries then run again. `mode: retire` also forwards those without a caller, and protects no new key";

/// Whether `conflict` is only about an issuer, which is no part of a key id.
pub fn is_about_issuer(conflict: &str) -> bool {
    conflict.ends_with(ISSUER_CHANGED)
}

/// Returns why protection can't simply end, and what to do instead, if all `conflicts` are about that.
/// They are joined with commas.
///
/// This remedy would not end any other conflict, so a list with one of those keeps its general remedy.
pub fn lost_protection(conflicts: &str) -> Option<&'static str> {
    let is_lost = |it: &str| it.ends_with(NOW_WATCHES) || it.ends_with(NOW_UNPROTECTED);
    conflicts.split(", ").all(is_lost).then_some(NO_WAY_BACK)
}

/// Why a running gateway refuses new rules. `rebind` says how to take the last resort.
pub fn refused_change(conflicts: &str, rebind: &str) -> String {
    match lost_protection(conflicts) {
        Some(remedy) => format!("{conflicts}; {remedy}. {}", last_resort(rebind)),
        None => format!("{conflicts}; to change that, {}{rebind}", safe_way(conflicts)),
    }
}

fn last_resort(rebind: &str) -> String {
    format!("As a last resort, {rebind}: retries of earlier requests then run again")
}

/// Returns the remedy for `conflicts` that loses no keys, if there is one. The last resort must follow.
pub fn safe_way(conflicts: &str) -> String {
    let setting = [(SCOPE_CHANGED, "scope"), (SECRET_CHANGED, "key_secret")]
        .into_iter()
        .find_map(|(phrase, name)| conflicts.contains(phrase).then_some(name));
    let retire =
        "keep all settings of the old route, with `mode: retire`, until its keys have expired";
    let way = match (setting, conflicts.contains(NEEDS_BOTH_VALUES)) {
        (Some(name), true) => format!("undo the change by swapping `{name}` and `previous_{name}`"),
        (Some(name), false) => {
            format!("write the old value into `previous_{name}` (`none` if there was none)")
        }
        (None, true) => return String::new(),
        (None, false) => retire.to_owned(),
    };
    way + ", or else "
}

/// The command that makes a ledger accept other key rules.
pub const REBIND_COMMAND: &str = "oncegate keys rebind --config FILE";

/// Why a gateway can't use the ledger in `file`, or else a shared one. The safe remedies come first,
/// and `rebind` is the last resort.
pub fn disagreement(file: Option<&Path>, conflicts: &str, rebind: &str) -> String {
    let cause = match file {
        Some(file) => format!("the payments in {} got their keys by other rules", file.display()),
        None => "other gateways give requests other keys".to_owned(),
    };
    let way = safe_way(conflicts);
    let remedy = match (lost_protection(conflicts), file) {
        (Some(remedy), _) => format!("{remedy}. {}", last_resort(&format!("run `{rebind}`"))),
        (None, Some(_)) => format!(
            "go back to the earlier settings, or {way}run `{rebind}`: retries of earlier requests \
             then execute again"
        ),
        (None, None) => format!(
            "use their settings or your own ledger, or {way}run `{rebind}`: retries then run again"
        ),
    };
    format!("{cause}: {conflicts}; {remedy}")
}

/// The conflicts with the rules of a shared ledger that has no key.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.text(REBIND_COMMAND))]
pub struct UnusedRules(pub String);

// === impl UnusedRules ===

impl UnusedRules {
    pub fn text(&self, rebind: &str) -> String {
        format!(
            "the ledger has no key, but it has the key rules of an earlier start: {}; if no other \
             gateway runs, `{rebind}` replaces them and loses nothing; otherwise use that gateway's \
             settings or your own ledger",
            self.0
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_that_is_watched_does_not_hide_the_remedy_of_another_conflict() {
        let watched = format!("route `a` {NOW_WATCHES}");
        let messages = |conflicts: &str| {
            let of_file = disagreement(Some(Path::new("ledger")), conflicts, "rebind");
            [refused_change(conflicts, "rebind"), disagreement(None, conflicts, "rebind"), of_file]
        };
        for change in ["has another `header`", "has other `methods`", SCOPE_CHANGED] {
            let other = format!("route `b` {change}");
            for both in [format!("{watched}, {other}"), format!("{other}, {watched}")] {
                assert_eq!(messages(&both), messages(&other).map(|it| it.replace(&other, &both)));
            }
        }
        for message in messages(&format!("{watched}, route `b` {NOW_UNPROTECTED}")) {
            assert!(message.contains("Add or restore the protected route"), "{message}");
        }
    }
}
