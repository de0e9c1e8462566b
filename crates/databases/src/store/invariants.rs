//! The rules that each batch obeys, whatever the store has returned. Debug builds assert them.

use std::collections::HashSet;

use super::{
    Batch, Change, Expect,
    rows::{self, HEAD, Head},
};

/// The invariant that a batch breaks, if any.
pub(super) fn flaw(batch: &Batch) -> Option<&'static str> {
    let Batch { server, guards, changes, .. } = batch;
    if changes.is_empty() {
        return None;
    }
    let head = guards.iter().find(|(name, _)| *name == HEAD).filter(|_| !server.is_empty());
    let Some((_, head)) = head else { return Some("a change fits any server or any head") };
    let is_blind = |change: &Change| {
        rows::key_of(&change.name).is_some() && matches!(change.expect, Expect::Any { .. })
    };
    if changes.iter().any(is_blind) {
        return Some("a key changes whatever its version is");
    }
    // Deletes don't count, because their names come from a scan, and a damaged index can repeat one.
    let mut names = HashSet::new();
    if !changes.iter().filter(|change| change.put.is_some()).all(|it| names.insert(&it.name[..])) {
        return Some("a row is written twice");
    }
    let (_, new) = changes.iter().find(|change| change.name == HEAD)?.put.as_ref()?;
    let (old, new) = (Head::decode(head.as_deref()?).ok()?, Head::decode(new).ok()?);
    (new.id != old.id || new.token_base < old.token_base || new.generation < old.generation)
        .then_some("the head gets another id, lower tokens or older rules")
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use oncegate_core::domain::{KeyId, Timestamp};
    use oncegate_ledger::transfer::Phase;
    use uuid::Uuid;

    use super::*;

    fn head(token_base: u64) -> Option<Bytes> {
        let head = Head {
            format: 1,
            id: Uuid::nil(),
            created_at: Timestamp::from_millis(0),
            phase: Phase::Open { source: None },
            stopped: None,
            server: "a".to_owned(),
            lineage: None,
            token_base,
            generation: 0,
            accepted_loss: None,
            earlier: Vec::new(),
            replaced_by: None,
            was_idle: false,
        };
        Head::decode(&head.encode()).ok().map(|head| head.encode())
    }

    fn batch(changes: Vec<Change>) -> Batch {
        Batch { server: "a".to_owned(), guards: vec![(HEAD, head(5))], changes, ..Batch::default() }
    }

    #[test]
    fn a_batch_needs_its_head_and_the_versions_of_its_keys() {
        let name = rows::key_name(&KeyId::from_bytes([1; 32]));
        let blind = rows::overwrite(name, Some(Bytes::from_static(b"value")));
        let insert = Change { expect: Expect::Absent, ..blind.clone() };
        let sound = batch(vec![insert.clone(), rows::overwrite(HEAD, head(6))]);
        assert_eq!(flaw(&sound), None);
        for broken in [
            Batch { guards: Vec::new(), ..sound.clone() },
            Batch { server: String::new(), ..sound },
            batch(vec![blind]),
            batch(vec![insert.clone(), insert]),
            batch(vec![rows::overwrite(HEAD, head(4))]),
        ] {
            assert!(flaw(&broken).is_some(), "{broken:?}");
        }
    }
}
