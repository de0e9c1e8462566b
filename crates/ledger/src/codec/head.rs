//! How the header lines, the notes and the reason phrase of a response are written.
//!
//! A note is stored as a header line, among those of the API. All of this is a stored format.

use std::borrow::Cow;

use http::{HeaderMap, HeaderName, HeaderValue};
use hyper::ext::ReasonPhrase;
use oncegate_core::domain::{NoteKind, Noted, Notes, StoredResponse};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use super::{DecodeError, raw::Raw};

/// Every line on its own: a name may come more than once, and the order of its lines counts.
pub(super) type Lines<'a> = Vec<Line<'a>>;

#[derive(Serialize, Deserialize)]
pub(super) struct Line<'a>(#[serde(borrow)] Cow<'a, str>, #[serde(borrow)] Raw<'a>);

/// How a kind of note is stored: with the name of its line, and the form of its content.
#[derive(Debug)]
pub struct Note(NoteKind, &'static str, Form);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// The content is the line's value.
    Value,
    /// It has no content, and the line has this value.
    Mark(&'static str),
    /// The content follows the line's name, percent-encoded. Names have no capitals, so those are encoded too.
    Percent,
    /// The content follows the line's name, in hex digits.
    Hex,
    /// The content has a place of its own in the stored value, so no release writes this line.
    Elsewhere,
}

static NOTES: [Note; 9] = [
    Note(NoteKind::CookiesAt, "oncegate-cookies-at", Form::Value),
    Note(NoteKind::Sealed, "oncegate-sealed", Form::Elsewhere),
    Note(NoteKind::Erased, "oncegate-erased", Form::Mark("1")),
    Note(NoteKind::References, "oncegate-annex", Form::Value),
    // Each release overwrites this header in a replay.
    Note(NoteKind::ClientKey, "idempotency-expires", Form::Mark("client-key")),
    Note(NoteKind::NextHop, "oncegate-next-hop", Form::Value),
    Note(NoteKind::DecidedBy, "oncegate-decided-by.", Form::Percent),
    Note(NoteKind::Watched, "oncegate-watched-", Form::Hex),
    // Release 0.11.0 takes this line for the name that a key keeps.
    Note(NoteKind::Unused, "oncegate-kept-name", Form::Elsewhere),
];

pub(super) fn lines(response: &StoredResponse) -> Lines<'_> {
    let StoredResponse { headers, notes, .. } = response;
    let mut lines = Vec::with_capacity(headers.len() + notes.all().len());
    lines.extend(headers.iter().map(|(name, value)| Line::of(name, value)));
    let written = notes.all().iter().filter_map(|note| Some((note.place, Line::of_note(note)?)));
    for (earlier_notes, (place, line)) in written.enumerate() {
        lines.insert(place.min(headers.len()) + earlier_notes, line);
    }
    lines
}

pub(super) fn reason(response: &StoredResponse) -> Option<Raw<'_>> {
    response.reason.as_ref().map(|reason| Raw(reason.as_bytes()))
}

pub(super) fn read(lines: Lines<'_>) -> Result<(HeaderMap, Notes), DecodeError> {
    // An operator can have stored more lines of one name than a map has room for names.
    let mut headers = HeaderMap::try_with_capacity(lines.len()).unwrap_or_default();
    let mut notes = Notes::default();
    for Line(name, value) in lines {
        let value = HeaderValue::from_bytes(value.0)
            .map_err(|_invalid| DecodeError::Corrupt("a header value"))?;
        let name = header_name(&name)?;
        if let Some(note) = Note::of(name.as_str()) {
            notes.push(note.read(name, value, headers.len()));
        } else {
            headers.try_append(name, value).map_err(|_full| DecodeError::Corrupt("its headers"))?;
        }
    }
    Ok((headers, notes))
}

/// A new response as it will be read back. A header of the API can have the name of a note that is not
/// [reserved](Note::is_reserved), and the cache must not replay what the ledger wouldn't.
pub fn as_stored(response: StoredResponse) -> StoredResponse {
    if response.headers.keys().any(|name| Note::of(name.as_str()).is_some())
        && let Ok((headers, notes)) = read(lines(&response))
    {
        return StoredResponse { headers, notes, ..response };
    }
    response
}

pub(super) fn phrase(reason: &Raw<'_>) -> Result<ReasonPhrase, DecodeError> {
    ReasonPhrase::try_from(reason.0).map_err(|_invalid| DecodeError::Corrupt("the reason phrase"))
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, DecodeError> {
    HeaderName::from_bytes(name.as_bytes())
        .map_err(|_invalid| DecodeError::Corrupt("a header name"))
}

// === impl Line ===

impl<'a> Line<'a> {
    fn of(name: &'a HeaderName, value: &'a HeaderValue) -> Self {
        Self(name.as_str().into(), Raw(value.as_bytes()))
    }

    fn of_note(note: &'a Noted) -> Option<Self> {
        if let Some((name, value)) = note.original.as_deref() {
            return Some(Self::of(name, value));
        }
        let &Note(_, name, form) = NOTES.iter().find(|row| row.0 == note.kind)?;
        let content = note.content.as_deref()?;
        match form {
            Form::Value => Some(Self(name.into(), Raw(content))),
            Form::Mark(value) => Some(Self(name.into(), Raw(value.as_bytes()))),
            Form::Percent | Form::Hex => Self::in_name(name, form, content),
            Form::Elsewhere => None,
        }
    }

    /// `None` if the name would be too long to be read back.
    fn in_name(start: &str, form: Form, content: &[u8]) -> Option<Self> {
        let mut name = start.to_owned();
        for &byte in content {
            let [high, low] =
                [byte >> 4, byte & 15].map(|at| char::from(b"0123456789abcdef"[usize::from(at)]));
            match byte {
                _ if form == Form::Hex => name.extend([high, low]),
                b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' => name.push(byte.into()),
                _ => name.extend(['%', high, low]),
            }
        }
        u16::try_from(name.len()).is_ok().then(|| Self(name.into(), Raw(b"1")))
    }
}

// === impl Note ===

impl Note {
    /// Whether an API or an operator could do harm by forging this header.
    pub fn is_reserved(header: &HeaderName) -> bool {
        Self::kind_in(header.as_str())
            .is_some_and(|kind| !matches!(kind, NoteKind::CookiesAt | NoteKind::Watched))
    }

    /// The note that a line with this name stores.
    pub fn kind_in(name: &str) -> Option<NoteKind> {
        Self::of(name).map(|note| note.0)
    }

    /// This is asked of each header that is stored or read, so most names are ruled out at once.
    fn of(name: &str) -> Option<&'static Self> {
        if !name.starts_with("oncegate-") && name != "idempotency-expires" {
            return None;
        }
        NOTES.iter().find(|Self(_, own, form)| match form {
            Form::Percent | Form::Hex => name.starts_with(own),
            Form::Value | Form::Mark(_) | Form::Elsewhere => name == *own,
        })
    }

    fn read(&self, name: HeaderName, value: HeaderValue, place: usize) -> Noted {
        let &Self(kind, start, form) = self;
        let rest = &name.as_str()[start.len()..];
        let byte = |at: usize| u8::from_str_radix(rest.get(at..at + 2)?, 16).ok();
        let content = match form {
            Form::Value => value.to_str().ok().map(|text| text.as_bytes().into()),
            Form::Mark(_) => Some(Box::default()),
            Form::Percent => Some(percent_decode_str(rest).decode_utf8_lossy().as_bytes().into()),
            Form::Hex => (0..rest.len()).step_by(2).map(byte).collect(),
            Form::Elsewhere => None,
        };
        let note = Noted { kind, content, place, original: None };
        let is_intact = Line::of_note(&note).is_some_and(|Line(own_name, own_value)| {
            own_name == name.as_str() && own_value.0 == value.as_bytes()
        });
        Noted { original: (!is_intact).then(|| Box::new((name, value))), ..note }
    }
}
