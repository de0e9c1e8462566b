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

/// Whether `conflict` is only about an issuer, which is no part of a key id.
pub fn is_about_issuer(conflict: &str) -> bool {
    conflict.ends_with(ISSUER_CHANGED)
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
    let way = safe_way(conflicts);
    match file {
        Some(file) => format!(
            "the payments in {} got their keys by other rules: {conflicts}; go back to the earlier \
             settings, or {way}run `{rebind}`: retries of earlier requests then execute again",
            file.display()
        ),
        None => format!(
            "other gateways give requests other keys: {conflicts}; use their settings or your own \
             ledger, or {way}run `{rebind}`: retries then run again"
        ),
    }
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
