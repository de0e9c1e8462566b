//! The rules that each transaction obeys, whatever the servers have returned. Debug builds assert them.

use std::collections::HashSet;

use oncegate_core::{domain::KeyId, telemetry::ensemble::Operation};

use super::op::Op;

/// The invariant that a transaction breaks, if any.
pub(super) fn flaw(operation: Operation, ops: &[Op]) -> Option<&'static str> {
    // A route in shadow mode takes no locks. Records move to the record store without a lock, too, because
    // that transaction checks the version of the node `moved`.
    let needs_no_lock = matches!(operation, Operation::MultiBegin)
        || matches!(ops.first(), Some(Op::SetData { path, .. }) if path.ends_with("/moved"));
    let mut locked = HashSet::new();
    for op in ops {
        let Some((key, name)) = child_of_key(op.path()) else { continue };
        if name != "record" {
            locked.insert(key);
        } else if matches!(op, Op::Delete { version: None, .. }) {
            return Some("a record is deleted whatever its version is");
        } else if op.changes() && !needs_no_lock && !locked.contains(&key) {
            // A version alone would also fit a node that was deleted and created again.
            return Some("a record changes without the lock of its key");
        }
    }
    None
}

/// Splits the path of a record or a lock into the key id and the node's name. `None` for other paths.
fn child_of_key(path: &str) -> Option<(KeyId, &str)> {
    let mut names = path.rsplit('/');
    let name = names.next()?;
    Some((names.next()?.parse().ok()?, name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paths::Layout;

    #[test]
    fn a_record_changes_only_by_version_and_under_its_own_lock() {
        let paths = |byte| Layout::new("/root").key(&KeyId::from_bytes([byte; 32]));
        let lock = |byte| Op::Check { path: paths(byte).child("_c_1-lock-0000000000") };
        let delete = |version| Op::Delete { path: paths(1).record, version };
        let is_sound = |ops: &[Op]| flaw(Operation::MultiRelease, ops).is_none();
        assert!(is_sound(&[lock(1), delete(Some(0))]));
        assert!(!is_sound(&[lock(1), delete(None)]));
        assert!(!is_sound(&[lock(2), delete(Some(0))]));
        assert!(!is_sound(&[delete(Some(0))]));
    }
}
