//! The type of errors that nobody inspects.

/// An error from a library or a lower layer that no caller needs to match on.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;
