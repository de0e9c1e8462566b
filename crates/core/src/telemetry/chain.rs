//! Shows an error with its causes on one line.

use std::{error::Error, fmt, iter};

/// Shows an error and all its causes, separated by colons. A JSON log line would contain only the
/// error itself.
#[derive(Clone, Copy, Debug)]
pub struct Chain<'a>(pub &'a dyn Error);

// === impl Chain ===

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let errors = iter::successors(Some(self.0), |&error| error.source());
        let mut texts: Vec<_> = errors.map(ToString::to_string).collect();
        // Some libraries show an error as its cause, and also return that cause.
        texts.dedup();
        f.write_str(&texts.join(": "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("outer")]
    struct Outer(#[source] std::io::Error);

    #[test]
    fn every_cause_is_shown_once() {
        let error = Outer(std::io::Error::other("inner"));
        assert_eq!(Chain(&error).to_string(), "outer: inner");
    }

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Repeating(#[source] Outer);

    #[test]
    fn an_error_that_repeats_its_cause_is_shown_once() {
        let error = Repeating(Outer(std::io::Error::other("inner")));
        assert_eq!(Chain(&error).to_string(), "outer: inner");
    }
}
