//! A configuration file is explained or read, and what is read can be written down and read again.

#![no_main]

use std::env::VarError;

use libfuzzer_sys::fuzz_target;
use oncegate::fuzz::read_config;
use oncegate_core::settings::Environment;

/// The value of every environment variable.
const SECRET: &str = "known-to-the-operator";

struct Secrets;

impl Environment for Secrets {
    fn variable(&self, _name: &str) -> Result<String, VarError> {
        Ok(SECRET.to_owned())
    }
}

fuzz_target!(|file: &[u8]| {
    let shown = match read_config(file, &Secrets) {
        Err(errors) => {
            assert!(!errors.is_empty(), "refused without an error");
            let lines = file.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count() + 1;
            for error in &errors {
                let (line, column) = error.place().expect("the file could be read");
                assert!((1..=lines + 1).contains(&line) && column > 0, "{error}");
            }
            errors.iter().map(ToString::to_string).collect()
        }
        Ok((effective, warnings)) => {
            // A hidden value no longer has the form that its setting needs.
            let written = effective.to_string();
            if !written.contains("<hidden>") {
                let (again, _) =
                    read_config(written.as_bytes(), &Secrets).expect("it was read before");
                assert_eq!(again, effective);
            }
            warnings
        }
    };
    let is_in_file = file.windows(SECRET.len()).any(|window| window == SECRET.as_bytes());
    assert!(is_in_file || !shown.contains(SECRET), "{shown}");
});
