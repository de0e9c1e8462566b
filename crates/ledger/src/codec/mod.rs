//! Encodes stored values: a version byte, then a compact encoding of our own structs.
//!
//! The version says what a reader must know. It is as low as the value allows, so that older builds
//! can read all values but those with something new to them.

#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod head;
mod note;
mod origin;
mod raw;
mod readable;
mod recipe;
mod request;
mod sealed;
#[cfg(test)]
pub(super) mod tests;
mod traced;
mod wire;

use bytes::Bytes;
use oncegate_core::domain::{
    Annex, BodyPlace, Fingerprint, Intent, KeptName, KeyId, Outline, Record, Timestamp, TracePoint,
};

use self::readable::Summary;
pub(crate) use self::sealed::{SecretName, secret_name};
pub use self::{
    head::{Note, as_stored},
    note::{decode_note, encode_note},
    origin::stored_gateway,
    recipe::StoredRecipe,
    sealed::AnswerSecrets,
};

/// Converts between the values of keys and their stored bytes.
///
/// Every intent, record and large body passes through here, together with the id of its key.
#[derive(Clone, Debug, Default)]
pub struct Codec {
    has_summary: bool,
}

/// What is stored for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    Intent {
        intent: Intent,
        /// When the outcome became unknown. `None` while an attempt holds the key.
        ended_at: Option<Timestamp>,
    },
    Completed(Record),
}

/// Why stored bytes cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("the value is empty")]
    Empty,
    #[error("this version does not know encoding {0}; a newer oncegate wrote it")]
    Version(u8),
    #[error("this version does not know fingerprints of version {0}; a newer oncegate wrote it")]
    Recipe(u8),
    #[error("the value is corrupt: {0}")]
    Corrupt(&'static str),
    #[error(
        "its response was encrypted with a secret that `answer_secrets` lacks; add that secret"
    )]
    NoSecret,
}

/// What precedes the compact value: a kept name, whether the stamp is confirmed, the outline and the trace.
type Preamble<'a> = (Option<&'a [u8]>, bool, Option<Outline>, Option<TracePoint>);

/// The version of a plain value. Each of the following adds to it.
const PLAIN: u8 = 1;

/// A line of JSON comes first, with any of these: the name that a key keeps, a summary for people, the
/// confirmation of a stamp, and the outline of the request. All builds skip what they don't know of it.
const SUMMARY: u8 = 1;

/// The trace comes next.
const TRACE: u8 = 2;

/// The compact value has a variant that versions 1 to 4 did not have.
const EXTENDED: u8 = 4;

/// The compact value has a variant that versions 1 to 8 did not have.
const WITH_REQUEST: u8 = 8;

/// The response is encrypted.
const SEALED: u8 = 16;

/// The value has an [`Annex`].
const ANNEX: u8 = 32;

/// Bytes that most values need at most.
const USUAL_SIZE: usize = 512;

/// The highest version that this build reads.
const NEWEST: u8 = PLAIN + SUMMARY + TRACE + EXTENDED + WITH_REQUEST + SEALED + ANNEX;

// === impl Codec ===

impl Codec {
    /// Returns a codec that begins each value with a line of JSON, for people with other tools.
    pub fn with_summary(mut self) -> Self {
        self.has_summary = true;
        self
    }

    pub fn encode_intent(
        &self,
        _key: &KeyId,
        intent: &Intent,
        ended_at: Option<Timestamp>,
    ) -> Vec<u8> {
        let summary = self.has_summary.then(|| readable::of_intent(intent, ended_at));
        let preamble = (None, false, intent.fingerprint.outline, intent.origin.trace);
        let annex = intent.annex.as_deref().map_or_default(Annex::text);
        let value = wire::Value::of_intent(intent, &annex, ended_at);
        encode(summary.as_ref(), &value, preamble, !annex.is_empty())
    }

    pub fn encode_record(&self, _key: &KeyId, record: &Record) -> Vec<u8> {
        self.record(record, false)
    }

    /// Encodes a record with the mark that its stamp is [confirmed](crate::lifecycle::late::confirm).
    ///
    /// Decoding drops the mark. So a record that is written again, perhaps much later, has none.
    pub fn encode_confirmed(&self, _key: &KeyId, record: &Record) -> Vec<u8> {
        self.record(record, true)
    }

    fn record(&self, record: &Record, is_confirmed: bool) -> Vec<u8> {
        let summary = self.has_summary.then(|| readable::of_record(record));
        let name = record.name.as_ref().map(|name| &*name.0);
        let preamble = (name, is_confirmed, record.fingerprint.outline, record.origin.trace);
        let value = wire::Value::of_record(record);
        encode(summary.as_ref(), &value, preamble, record.response.annex().is_some())
    }

    /// Reads a value in any of the encodings. A stored body shares the memory of `bytes`.
    pub fn decode(&self, _key: &KeyId, bytes: &Bytes) -> Result<Stored, DecodeError> {
        Stored::decode(bytes)
    }

    /// Whether the value comes from [`encode_confirmed`](Self::encode_confirmed). Quick for other keys than
    /// those of `keyless`.
    pub fn is_confirmed(&self, key: &KeyId, bytes: &[u8]) -> bool {
        key.is_keyless()
            && bytes.split_first().is_some_and(|(version, value)| {
                version.wrapping_sub(PLAIN) & SUMMARY != 0
                    && readable::strip(value).is_ok_and(|(line, _)| readable::is_confirmed(line))
            })
    }

    /// Encodes a body that is stored apart from its record. Its bytes are stored as they are.
    pub fn encode_body(&self, _key: &KeyId, _place: BodyPlace, body: Bytes) -> Bytes {
        body
    }

    /// Reads a body that is stored apart, and checks it against the `place` in its record.
    pub fn decode_body(
        &self,
        _key: &KeyId,
        place: BodyPlace,
        bytes: Bytes,
    ) -> Result<Bytes, DecodeError> {
        if bytes.len() != place.length {
            return Err(DecodeError::Corrupt("its body has the wrong length"));
        }
        Ok(bytes)
    }
}

// === impl Stored ===

impl Stored {
    pub fn into_fingerprint(self) -> Fingerprint {
        match self {
            Self::Intent { intent, .. } => intent.fingerprint,
            Self::Completed(record) => record.fingerprint,
        }
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let (&version, value) = bytes.split_first().ok_or(DecodeError::Empty)?;
        let parts = match version {
            PLAIN..=NEWEST => version - PLAIN,
            _ => return Err(DecodeError::Version(version)),
        };
        let (line, value) =
            if parts & SUMMARY == 0 { (&[][..], value) } else { readable::strip(value)? };
        let (trace, value) = if parts & TRACE == 0 {
            (None, value)
        } else {
            let (trace, value) = traced::strip(value)?;
            (Some(trace), value)
        };
        let (value, rest) = postcard::take_from_bytes::<wire::Value<'_>>(value)
            .map_err(|_malformed| DecodeError::Corrupt("it is truncated or malformed"))?;
        if !rest.is_empty() {
            return Err(DecodeError::Corrupt("bytes are left over"));
        }
        let mut stored = value.into_stored(bytes)?;
        let (Self::Intent { intent: Intent { origin, fingerprint, .. }, .. }
        | Self::Completed(Record { origin, fingerprint, .. })) = &mut stored;
        (origin.trace, fingerprint.outline) = (trace, readable::outline(line));
        // A damaged name must not stop a replay.
        if let (Self::Completed(record), Some(name)) = (&mut stored, readable::name(line))
            && name.iter().all(|byte| !byte.is_ascii_control() || *byte == b'\t')
        {
            record.name = Some(KeptName(name.into()));
        }
        Ok(stored)
    }
}

fn encode(
    summary: Option<&Summary<'_>>,
    value: &wire::Value<'_>,
    (name, is_confirmed, outline, trace): Preamble<'_>,
    has_annex: bool,
) -> Vec<u8> {
    let part = |is_there: bool, part: u8| if is_there { part } else { 0 };
    let has_line = name.is_some() || summary.is_some() || is_confirmed || outline.is_some();
    let version = PLAIN
        + part(has_line, SUMMARY)
        + part(trace.is_some(), TRACE)
        + part(has_annex, ANNEX)
        + value.extension();
    let mut bytes = Vec::with_capacity(USUAL_SIZE + name.map_or(0, <[u8]>::len));
    bytes.push(version);
    if has_line {
        readable::add(name, summary, is_confirmed, outline, &mut bytes);
    }
    if let Some(trace) = trace {
        traced::add(trace, &mut bytes);
    }
    postcard::to_extend(value, &mut bytes)
        .expect("a vector grows as needed, and every sequence knows its length");
    bytes
}
