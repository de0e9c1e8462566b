//! Reads the output of `keys list --json` key by key, because a day's list is large.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, Cursor, Read},
    path::Path,
};

use oncegate_core::text;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::admin::{types::Key, verdict::words::printable};

const MAX_BYTES: u64 = 16 << 30;

/// Such a list is converted in memory.
const MAX_UTF16_BYTES: u64 = 1 << 30;

/// No key is longer than this.
const MAX_VALUE_BYTES: usize = 1 << 20;

/// Reads JSON in pieces.
struct Reader {
    source: Box<dyn Read>,
    buffer: Vec<u8>,
    /// The bytes of `buffer` before this place were read.
    place: usize,
    is_drained: bool,
}

/// What follows the keys. Only that shows whether the list is whole.
#[derive(Default)]
struct End {
    has_keys: bool,
    is_partial: Option<bool>,
    has_unreadable: Option<bool>,
}

/// Calls `add` for each key. It fails for a list that lacks keys, which can be after the last call.
pub(crate) fn read_saved(
    path: &Path,
    add: impl FnMut(&Key) -> Result<(), String>,
) -> Result<(), String> {
    let file = path.display();
    let source = open(path).map_err(|error| format!("could not read {file}: {error}"))?;
    let mut reader = Reader {
        source,
        buffer: Vec::with_capacity(2 * MAX_VALUE_BYTES),
        place: 0,
        is_drained: false,
    };
    let damaged = |wrong: &str| {
        format!(
            "{file} is not the unchanged output of `oncegate keys list --json`: {}. A list that \
             has failed is empty or cut off, so list the keys again",
            printable(wrong)
        )
    };
    match reader.list(add).map_err(|wrong| damaged(&wrong))? {
        End { has_keys: true, is_partial: Some(false), has_unreadable: Some(false) } => Ok(()),
        End { is_partial: Some(true), .. } => {
            Err(format!("{file} is only the first page of the keys; raise --limit"))
        }
        End { has_unreadable: Some(true), .. } => {
            Err(format!("{file} lacks keys that the gateway could not read; repair those first"))
        }
        End { .. } => Err(damaged("it lacks `keys`, `next` or `unreadable`")),
    }
}

/// The text has no byte order mark. Windows PowerShell saves the output of a command as UTF-16.
fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    let too_large = |bytes: u64| io::Error::other(format!("it is over {bytes} bytes"));
    let mut file = BufReader::new(File::open(path)?);
    let is_utf16 = matches!(file.fill_buf()?, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
    let limit = if is_utf16 { MAX_UTF16_BYTES } else { MAX_BYTES };
    if file.get_ref().metadata()?.len() > limit {
        return Err(too_large(limit));
    }
    if is_utf16 {
        let bytes = text::read_from(file, limit)?.ok_or_else(|| too_large(limit))?;
        return Ok(Box::new(Cursor::new(text::to_utf8(&bytes).into_owned())));
    }
    if file.buffer().starts_with("\u{feff}".as_bytes()) {
        file.consume('\u{feff}'.len_utf8());
    }
    Ok(Box::new(file.take(limit)))
}

// === impl Reader ===

impl Reader {
    fn list(&mut self, mut add: impl FnMut(&Key) -> Result<(), String>) -> Result<End, String> {
        let mut end = End::default();
        self.items(b'{', b'}', |reader| {
            let member: String = reader.value()?;
            reader.expect(Some(b':'))?;
            match &*member {
                "keys" => {
                    end.has_keys = true;
                    reader.items(b'[', b']', |reader| add(&reader.value()?))?;
                }
                "next" => end.is_partial = Some(reader.value::<Option<String>>()?.is_some()),
                "unreadable" => end.has_unreadable = Some(reader.has_items()?),
                _ => drop(reader.value::<IgnoredAny>()?),
            }
            Ok(())
        })?;
        self.expect(None)?;
        Ok(end)
    }

    fn has_items(&mut self) -> Result<bool, String> {
        let mut has_items = false;
        self.items(b'[', b']', |reader| reader.value().map(|IgnoredAny| has_items = true))?;
        Ok(has_items)
    }

    /// Stops in front of each item of an array or an object, which `read` must then read.
    fn items(
        &mut self,
        opening: u8,
        closing: u8,
        mut read: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.expect(Some(opening))?;
        if self.next_byte()? != Some(closing) {
            read(self)?;
            while self.next_byte()? == Some(b',') {
                self.place += 1;
                read(self)?;
            }
        }
        self.expect(Some(closing))
    }

    fn value<T: DeserializeOwned>(&mut self) -> Result<T, String> {
        self.next_byte()?;
        let mut values =
            serde_json::Deserializer::from_slice(&self.buffer[self.place..]).into_iter();
        let value = values.next().ok_or("it ends too early")?.map_err(|error| {
            // The line and the column count from the start of this value.
            let place = format!(" at line {} column {}", error.line(), error.column());
            error.to_string().replace(&place, "")
        })?;
        self.place += values.byte_offset();
        Ok(value)
    }

    /// `None` stands for the end of the file.
    fn expect(&mut self, wanted: Option<u8>) -> Result<(), String> {
        match self.next_byte()? {
            found if found == wanted => {
                self.place += usize::from(found.is_some());
                Ok(())
            }
            Some(found) => Err(format!("it has an unexpected `{}`", found.escape_ascii())),
            None => Err("it ends too early".to_owned()),
        }
    }

    /// Skips white space, and reads far enough ahead for a whole value.
    fn next_byte(&mut self) -> Result<Option<u8>, String> {
        loop {
            let rest = self.buffer[self.place..].trim_ascii_start();
            self.place = self.buffer.len() - rest.len();
            if self.is_drained || rest.len() >= MAX_VALUE_BYTES {
                return Ok(rest.first().copied());
            }
            self.buffer.drain(..self.place);
            self.place = 0;
            let mut more = self.source.by_ref().take(MAX_VALUE_BYTES as u64);
            let read = more.read_to_end(&mut self.buffer).map_err(|error| error.to_string())?;
            self.is_drained = read == 0;
        }
    }
}
