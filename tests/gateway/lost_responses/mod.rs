//! How the probe and receipts settle a key whose response was lost.

pub(crate) mod probe;
mod probe_pause;
mod receipts;
mod receipts_verify;
mod release;
mod release_after;
mod resends;
