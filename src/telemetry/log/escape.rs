//! Escapes the characters that end a line, reverse the text or hide in a viewer of the log.
//!
//! Callers choose keys and paths. With U+2028 or U+202E in them, they could make a line look like another.

use std::io::{self, Write};

use oncegate_core::settings::is_invisible;
use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

use super::Format;

/// Wraps the source of writers, and then each of its writers.
#[derive(Debug)]
pub(super) struct Escaping<W>(pub(super) W, pub(super) Format);

// === impl Escaping ===

impl<'a, W: MakeWriter<'a>> MakeWriter<'a> for Escaping<W> {
    type Writer = Escaping<W::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        Escaping(self.0.make_writer(), self.1)
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Self::Writer {
        Escaping(self.0.make_writer_for(event), self.1)
    }
}

impl<W: Write> Write for Escaping<W> {
    /// Takes a whole line, as the subscriber writes it.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if line.is_ascii() {
            return self.0.write(line);
        }
        let mut escaped = Vec::with_capacity(line.len());
        for c in String::from_utf8_lossy(line).chars() {
            if c.is_ascii() || !is_invisible(c) {
                escaped.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
            } else if self.1 == Format::Json {
                // JSON has such characters only in strings, whose values the escapes don't change.
                for unit in c.encode_utf16(&mut [0; 2]) {
                    write!(escaped, "\\u{unit:04x}")?;
                }
            } else {
                write!(escaped, "{}", c.escape_unicode())?;
            }
        }
        self.0.write_all(&escaped).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
