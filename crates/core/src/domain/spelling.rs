//! Compares header names like servers that turn them into environment variables.

/// Whether two names become the same environment variable.
pub fn is_same_variable(one: &str, other: &str) -> bool {
    // Most names are either equal or differ in their length.
    one.len() == other.len() && (one == other || one.bytes().map(fold).eq(other.bytes().map(fold)))
}

pub fn fold(byte: u8) -> u8 {
    if byte.is_ascii_alphanumeric() { byte.to_ascii_lowercase() } else { b'-' }
}
