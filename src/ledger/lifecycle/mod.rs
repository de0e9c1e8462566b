//! The rules of a key's life that all ledgers share. They use no I/O and no clock.

pub(super) mod expiry;
