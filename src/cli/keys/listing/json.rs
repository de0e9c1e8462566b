//! Prints a list as one object of JSON, key by key. The text is valid only after its last brace.

use std::io::{self, Write};

use serde::{Deserialize, Deserializer, Serialize as _, de::Error as _};
use serde_json::{
    Serializer, Value,
    ser::{Formatter as _, PrettyFormatter},
};

use super::{Format, Omissions, Stopped};

#[derive(Default)]
pub(in crate::cli::keys) struct Json {
    has_keys: bool,
}

/// The text of an element of `keys`.
pub(in crate::cli::keys) struct Element(Vec<u8>);

const START: &str = "{\n  \"keys\": [";

/// Enough for the text of most keys.
const KEY_BYTES: usize = 1536;

fn start_element(out: &mut impl Write, is_first: bool) -> io::Result<()> {
    out.write_all(if is_first { b"\n    " } else { b",\n    " })
}

fn end_array(out: &mut impl Write, has_elements: bool) -> io::Result<()> {
    out.write_all(if has_elements { b"\n  ]" } else { b"]" })
}

impl Format for Json {
    type Key = Element;

    fn add(&mut self, key: Element, out: &mut impl Write) -> Result<(), Stopped> {
        if !self.has_keys {
            out.write_all(START.as_bytes())?;
        }
        start_element(out, !self.has_keys)?;
        self.has_keys = true;
        Ok(out.write_all(&key.0)?)
    }

    fn finish(self, omissions: Omissions, out: &mut impl Write) -> Result<(), Stopped> {
        if !self.has_keys {
            out.write_all(START.as_bytes())?;
        }
        end_array(out, self.has_keys)?;
        write!(out, ",\n  \"next\": {},\n  \"unreadable\": [", Value::from(omissions.next))?;
        let mut has_ids = false;
        for id in omissions.unreadable.into_rows()? {
            start_element(out, !has_ids)?;
            has_ids = true;
            write!(out, "{}", Value::from(id?.text()))?;
        }
        end_array(out, has_ids)?;
        Ok(out.write_all(b"\n}\n")?)
    }
}

impl<'de> Deserialize<'de> for Element {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let key = Value::deserialize(deserializer)?;
        indented(&key).map(Self).map_err(D::Error::custom)
    }
}

/// A key is in an array, which is in an object.
fn indented(key: &Value) -> io::Result<Vec<u8>> {
    let mut formatter = PrettyFormatter::new();
    formatter.begin_object(&mut io::sink())?;
    formatter.begin_array(&mut io::sink())?;
    let mut text = Vec::with_capacity(KEY_BYTES);
    key.serialize(&mut Serializer::with_formatter(&mut text, formatter))?;
    Ok(text)
}
