//! Prints a list as one object of JSON, key by key. The text is valid only after its last brace.

use std::io::{self, Write};

use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

use super::{Format, Omissions, Stopped};

#[derive(Default)]
pub(in crate::cli::keys) struct Json {
    has_keys: bool,
}

/// The text of an element of `keys`.
pub(in crate::cli::keys) struct Element(String);

const START: &str = "{\n  \"keys\": [";

/// A key is in an array, which is in an object.
const NEW_LINE: &str = "\n    ";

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
        Ok(out.write_all(key.0.as_bytes())?)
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
        let text = serde_json::to_string_pretty(&Value::deserialize(deserializer)?);
        Ok(Self(text.map_err(D::Error::custom)?.replace('\n', NEW_LINE)))
    }
}
