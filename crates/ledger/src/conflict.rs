//! Conflicts between key rules, and their remedies.

use std::path::Path;

/// A reason why a gateway can't take over the stored key rules.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Conflict {
    pub kind: ConflictKind,
    /// Names the route and the setting.
    pub text: String,
}

/// Decides the remedy of a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ConflictKind {
    Scope,
    Secret,
    /// Only the issuer has changed, which is no part of a key id.
    Issuer,
    /// A route has keys from before and after a change, and lacks one of the two values.
    NeedsBothValues,
    /// A protected route is now watched or unprotected.
    LostProtection,
    Other,
}

const NO_WAY_BACK: &str = "a protected path can't go back to shadow mode or to no protection while \
    it may have keys, because their retries would run again. Add or restore the protected route. There are \
    two ways to let more requests through it. `required: false` forwards requests without a key, whose \
    retries then run again. `mode: retire` also forwards those without a caller, and protects no new key";

/// The texts of all `conflicts`, as one clause.
pub fn joined(conflicts: &[Conflict]) -> String {
    conflicts.iter().map(|conflict| conflict.text.as_str()).collect::<Vec<_>>().join(", ")
}

/// Returns why protection can't simply end, and what to do instead, if all `conflicts` are about that.
///
/// This remedy would not end any other conflict, so a list with one of those keeps its general remedy.
pub fn lost_protection(conflicts: &[Conflict]) -> Option<&'static str> {
    conflicts.iter().all(|it| it.kind == ConflictKind::LostProtection).then_some(NO_WAY_BACK)
}

/// Why a running gateway refuses new rules. `rebind` says how to take the last resort.
pub fn refused_change(conflicts: &[Conflict], rebind: &str) -> String {
    let text = joined(conflicts);
    match lost_protection(conflicts) {
        Some(remedy) => format!("{text}; {remedy}. {}", last_resort(rebind)),
        None => format!("{text}; to change that, {}{rebind}", safe_way(conflicts)),
    }
}

fn last_resort(rebind: &str) -> String {
    format!("As a last resort, {rebind}: retries of earlier requests then run again")
}

/// Returns the remedy for `conflicts` that loses no keys, if there is one. The last resort must follow.
fn safe_way(conflicts: &[Conflict]) -> String {
    let has = |kind| conflicts.iter().any(|conflict| conflict.kind == kind);
    let setting = [(ConflictKind::Scope, "scope"), (ConflictKind::Secret, "key_secret")]
        .into_iter()
        .find_map(|(kind, name)| has(kind).then_some(name));
    let retire =
        "keep all settings of the old route, with `mode: retire`, until its keys have expired";
    let way = match (setting, has(ConflictKind::NeedsBothValues)) {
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
pub fn disagreement(file: Option<&Path>, conflicts: &[Conflict], rebind: &str) -> String {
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
    format!("{cause}: {}; {remedy}", joined(conflicts))
}

/// The conflicts with the rules of a shared ledger that has no key.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.text(REBIND_COMMAND))]
pub struct UnusedRules(pub Vec<Conflict>);

// === impl Conflict ===

impl Conflict {
    pub fn new(kind: ConflictKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into() }
    }

    /// One that has no remedy of its own.
    pub fn other(text: impl Into<String>) -> Self {
        Self::new(ConflictKind::Other, text)
    }
}

// === impl UnusedRules ===

impl UnusedRules {
    pub fn text(&self, rebind: &str) -> String {
        format!(
            "the ledger has no key, but it has the key rules of an earlier start: {}; if no other \
             gateway runs, `{rebind}` replaces them and loses nothing; otherwise use that gateway's \
             settings or your own ledger",
            joined(&self.0)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_that_is_watched_does_not_hide_the_remedy_of_another_conflict() {
        let watched = |route| Conflict::new(ConflictKind::LostProtection, route);
        let messages = |conflicts: &[Conflict]| {
            let of_file = disagreement(Some(Path::new("ledger")), conflicts, "rebind");
            [refused_change(conflicts, "rebind"), disagreement(None, conflicts, "rebind"), of_file]
                .map(|message| message.replace(&joined(conflicts), "CONFLICTS"))
        };
        for kind in [ConflictKind::Other, ConflictKind::Scope] {
            let other = || Conflict::new(kind, "route `b`");
            for both in [[watched("route `a`"), other()], [other(), watched("route `a`")]] {
                assert_eq!(messages(&both), messages(&[other()]));
            }
        }
        for message in messages(&[watched("route `a`"), watched("route `b`")]) {
            assert!(message.contains("Add or restore the protected route"), "{message}");
        }
    }
}
