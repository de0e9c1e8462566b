//! Reads the tokens of JSON (RFC 8259).

use std::borrow::Cow;

use super::number;

pub(super) struct Lexer<'a> {
    /// The text that is left to read.
    pub(super) rest: &'a str,
}

// === impl Lexer ===

impl<'a> Lexer<'a> {
    /// Reads a number as it is written.
    pub(super) fn number(&mut self) -> Option<&'a str> {
        let (number, rest) = self.rest.split_at(number::length(self.rest)?);
        self.rest = rest;
        Some(number)
    }

    /// Reads a string and removes its quotes and escapes.
    pub(super) fn string(&mut self) -> Option<Cow<'a, str>> {
        let inner = self.rest.strip_prefix('"')?;
        let mut escaped = false;
        let mut at = 0;
        loop {
            match inner.as_bytes().get(at)? {
                b'"' => break,
                b'\\' => {
                    escaped = true;
                    at += 2;
                }
                ..b' ' => return None,
                _ => at += 1,
            }
        }
        let (quoted, rest) = self.rest.split_at(at + 2);
        self.rest = rest;
        if escaped {
            serde_json::from_str(quoted).ok().map(Cow::Owned)
        } else {
            Some(Cow::Borrowed(&inner[..at]))
        }
    }

    /// Returns whether a comma follows, or `close` instead. Anything else is an error.
    pub(super) fn another(&mut self, close: &str) -> Option<bool> {
        self.skip_space();
        match self.take(",") {
            Some(()) => Some(true),
            None => self.take(close).map(|()| false),
        }
    }

    pub(super) fn take(&mut self, token: &str) -> Option<()> {
        self.rest = self.rest.strip_prefix(token)?;
        Some(())
    }

    pub(super) fn skip_space(&mut self) {
        let is_space = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\n' | b'\r');
        let spaces = self.rest.bytes().take_while(is_space).count();
        self.rest = &self.rest[spaces..];
    }
}
