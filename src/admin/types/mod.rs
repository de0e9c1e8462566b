//! The JSON of the admin API, as types that the server writes and the commands read.
//!
//! The commands also read the last release. So a member has a default only if that release can leave it out.
//! Any other missing member is an error, and never a zero. Times are text by RFC 3339, in UTC and of equal
//! length, so they sort as text.

mod key;
mod notice;
mod report;
mod requests;
mod search;
mod shadow;
mod status;

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};

pub(crate) use self::{key::*, notice::*, report::*, requests::*, search::*, shadow::*, status::*};

/// JSON that doesn't fit its type.
#[derive(Debug, thiserror::Error)]
#[error("{}", describe(.0))]
pub(crate) struct Unreadable(serde_path_to_error::Error<serde_json::Error>);

pub(crate) fn write(body: &impl Serialize) -> String {
    serde_json::to_string(body).expect("names are strings, and no value can fail")
}

/// Reads a response. The error names the member.
pub(crate) fn read<T: DeserializeOwned>(json: &[u8]) -> Result<T, Unreadable> {
    // A long list is much faster without the path, and with one check of the whole text for UTF-8.
    if let Some(read) = str::from_utf8(json).ok().and_then(|json| serde_json::from_str(json).ok()) {
        return Ok(read);
    }
    let mut track = serde_path_to_error::Track::new();
    let mut reader = serde_json::Deserializer::from_slice(json);
    let read = T::deserialize(serde_path_to_error::Deserializer::new(&mut reader, &mut track));
    read.and_then(|read| reader.end().map(|()| read))
        .map_err(|error| Unreadable(serde_path_to_error::Error::new(track.path(), error)))
}

fn describe(error: &serde_path_to_error::Error<serde_json::Error>) -> String {
    match error.path().iter().next() {
        Some(_) => format!("member `{}`: {}", error.path(), error.inner()),
        None => error.inner().to_string(),
    }
}

impl Unreadable {
    /// False if the text is no JSON at all.
    pub(crate) fn is_of_a_member(&self) -> bool {
        self.0.inner().is_data()
    }
}

/// Reads a member that can be `null`. By default, serde would also accept that it is missing.
fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    Option::deserialize(deserializer)
}
