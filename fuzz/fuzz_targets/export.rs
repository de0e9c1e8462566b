//! An export is refused, or its items are written and read again without a change.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    oncegate_ledger::transfer::fuzz::check_export(bytes);
});
