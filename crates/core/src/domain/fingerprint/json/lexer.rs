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
    #[inline]
    pub(super) fn string(&mut self) -> Option<Cow<'a, str>> {
        let inner = self.rest.strip_prefix('"')?;
        let plain = plain_length(inner.as_bytes());
        if let Some(rest) = inner[plain..].strip_prefix('"') {
            self.rest = rest;
            return Some(Cow::Borrowed(&inner[..plain]));
        }
        self.escaped_string(inner).map(Cow::Owned)
    }

    /// `inner` is the text after the opening quote.
    #[cold]
    fn escaped_string(&mut self, inner: &str) -> Option<String> {
        let (quoted, rest) = self.rest.split_at(1 + string_length(inner.as_bytes())?);
        self.rest = rest;
        serde_json::from_str(quoted).ok()
    }

    /// Returns whether a comma follows, or `close` instead. Anything else is an error.
    #[inline]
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
        while self.rest.as_bytes().first().is_some_and(is_space) {
            self.rest = &self.rest[1..];
        }
    }
}

/// The length of a string after its opening quote, with its closing one. `None` if it has no end, or a
/// control character.
#[inline]
pub(super) fn string_length(inner: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        at += plain_length(inner.get(at..)?);
        match inner.get(at)? {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            _control => return None,
        }
    }
}

/// The number of bytes before the first quote, backslash or control character.
///
/// It looks at eight bytes at once. Most strings are too short for the vector instructions of `memchr`.
#[inline]
fn plain_length(bytes: &[u8]) -> usize {
    let each = |byte: u8| u64::from_ne_bytes([byte; 8]);
    // Sets the top bit of the first byte that is below `limit`, and maybe those of later bytes.
    let below = |word: u64, limit: u8| word.wrapping_sub(each(limit)) & !word & each(0x80);
    let mut rest = bytes;
    while let Some((word, later)) = rest.split_first_chunk() {
        let word = u64::from_le_bytes(*word);
        let marks = below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1) | below(word, b' ');
        if marks != 0 {
            return bytes.len() - rest.len() + marks.trailing_zeros() as usize / 8;
        }
        rest = later;
    }
    bytes.len() - rest.len() + rest.iter().take_while(|byte| is_plain(**byte)).count()
}

fn is_plain(byte: u8) -> bool {
    !matches!(byte, b'"' | b'\\' | ..b' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_bytes_at_once_end_where_single_bytes_do() {
        // A subtraction borrows from the next byte, so each byte meets each neighbour, at each place.
        for [one, next] in (0..=u16::MAX).map(u16::to_le_bytes) {
            for place in [0, 3, 6, 7, 8, 15, 17] {
                let mut bytes = [b'a'; 19];
                (bytes[place], bytes[place + 1]) = (one, next);
                let expected = bytes.iter().position(|byte| !is_plain(*byte));
                assert_eq!(plain_length(&bytes), expected.unwrap_or(bytes.len()), "{bytes:?}");
            }
        }
    }
}
