//! Stores a phase in front of the key rules. This is the stored form of a ledger that is closed for a move.

use uuid::Uuid;

use super::phase::{Phase, Refusal, Standing};
use crate::Finding;

/// The phase follows as a line of JSON, and then the rules. Ledgers have these bytes, so they must not
/// change.
const PREFIX: &[u8] = b"\"closed for a move to or from another ledger; do not rebind it\" ";

/// Whether the ledger with these `stored` rules is closed to gateways.
pub fn is_marked(stored: &[u8]) -> bool {
    stored.starts_with(PREFIX)
}

/// Fails unless gateways may use the ledger `id`.
pub fn ensure_open(id: Uuid, stored: &[u8]) -> Result<(), Refusal> {
    read(id, None, stored)?.0.ensure_open()
}

/// What `oncegate doctor` shows, unless the ledger `id` is open.
pub fn finding(id: Uuid, stored: &[u8]) -> Option<Finding> {
    ensure_open(id, stored).err().map(Refusal::finding)
}

/// The rules of an open ledger stay as they are.
pub fn write(phase: Phase, rules: &[u8]) -> Vec<u8> {
    if let Phase::Open { .. } = phase {
        return rules.to_vec();
    }
    let phase = serde_json::to_vec(&phase).expect("names and ids can be written as JSON");
    [PREFIX, &phase, b"\n", rules].concat()
}

/// Splits the `stored` rules of the ledger `id`. An import from `source` may have opened it.
pub fn read(id: Uuid, source: Option<Uuid>, stored: &[u8]) -> Result<(Standing, &[u8]), Refusal> {
    let Some(rest) = stored.strip_prefix(PREFIX) else {
        return Ok((Standing { id, phase: Phase::Open { source } }, stored));
    };
    let end = rest.iter().position(|byte| *byte == b'\n').ok_or(Refusal::Unreadable)?;
    match serde_json::from_slice(&rest[..end]) {
        Ok(Phase::Open { .. }) | Err(_) => Err(Refusal::Unreadable),
        Ok(phase) => Ok((Standing { id, phase }, &rest[end + 1..])),
    }
}
