//! Stored bytes are refused, or they are a record that is written and read again without a change.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    oncegate_ledger::codec::fuzz::check_record(bytes);
});
