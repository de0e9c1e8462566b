//! Checks the values that a file gives for one key.

use csv::{Reader, StringRecord, Trim};
use http::{HeaderName, HeaderValue};
use oncegate_core::domain::{FencingToken, KeyId};
use serde::de::IgnoredAny;

use oncegate_tower::message::decided::MAX_ANSWER_BODY;

use crate::{
    admin::check_id_to_decide,
    captured::sheet::{self, DELIMITERS},
    cli::keys::arguments::{FIND_THE_ID, header},
};

/// What a file must have for each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli::keys) enum Expected {
    /// No answer. A key with one is about a payment that ran, and must not be released.
    Ids,
    /// An answer whose body is JSON or empty.
    Json,
    /// An answer with any body.
    Text,
}

/// One key of a file.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::cli::keys) struct Row {
    pub(in crate::cli::keys) id: String,
    pub(in crate::cli::keys) token: Option<FencingToken>,
    /// `None` for [`Expected::Ids`].
    pub(in crate::cli::keys) status: Option<u16>,
    pub(in crate::cli::keys) body: String,
    /// They replace the headers of the same names in `--header`.
    pub(in crate::cli::keys) headers: Vec<(HeaderName, HeaderValue)>,
}

/// A line that is neither empty nor a comment.
pub(super) enum Line {
    Key(Row),
    Title,
    /// A row of a sheet whose answer is not filled in.
    Unanswered,
}

/// Lines or their mistakes, each with its number. A wrong file has too many to keep.
pub(super) type Lines<'a> = Box<dyn Iterator<Item = (u64, Result<Line, String>)> + 'a>;

/// Makes a token text. Spreadsheets round numbers to 15 digits.
pub(super) const TOKEN_PREFIX: char = 't';

/// Lines above the header or the first key.
pub(super) const MAX_TITLES: usize = 20;

// === impl Expected ===

impl Expected {
    pub(super) const fn advice(self) -> &'static str {
        match self {
            Self::Ids => "write `ID TOKEN` on each line",
            Self::Json | Self::Text => "write `ID TOKEN: STATUS BODY` on each line",
        }
    }

    /// Checks the values of one key. No error contains the body.
    pub(super) fn key(
        self,
        id: &str,
        token: Option<&str>,
        status: &str,
        body: &str,
    ) -> Result<Line, String> {
        let id = plain(id).to_owned();
        if !is_id(&id) {
            return Err(format!("there is no key id, which has 4 to 64 hex digits; {FIND_THE_ID}"));
        }
        check_id_to_decide(&id)?;
        let token = token.map(self::token).transpose()?;
        let code = self::status(status);
        match (self, code) {
            (Self::Ids, _) if status.is_empty() && body.is_empty() => {}
            (Self::Ids, _) => {
                return Err("this key has a response, so its payment may have run".to_owned());
            }
            (_, None) => return Err("there is no status from 200 to 599".to_owned()),
            (_, Some(code @ (204 | 304))) if !body.is_empty() => {
                return Err(format!("a response with status {code} has no body"));
            }
            _ if body.len() > MAX_ANSWER_BODY => {
                return Err(format!("the body is over {MAX_ANSWER_BODY} bytes"));
            }
            (Self::Json, _) => check_json(body.as_bytes())?,
            (Self::Text, _) => {}
        }
        Ok(Line::Key(Row { id, token, status: code, body: body.to_owned(), headers: Vec::new() }))
    }
}

// === impl Row ===

impl Row {
    /// Reads a cell with one header on each line.
    pub(super) fn with_headers(self, cell: &str) -> Result<Self, String> {
        let lines = cell.lines().filter(|line| !line.trim().is_empty());
        let headers = lines.map(header).collect::<Result<Vec<_>, _>>()?;
        if promise_json(&headers) {
            check_json(self.body.as_bytes())?;
        }
        Ok(Self { headers, ..self })
    }
}

/// Whether the headers promise a body of uncompressed JSON.
pub(in crate::cli::keys) fn promise_json(headers: &[(HeaderName, HeaderValue)]) -> bool {
    let value = |name: &str| headers.iter().find(|(it, _)| it == name).map(|(_, it)| it);
    let media_type = value("content-type").and_then(|it| it.to_str().ok()?.split(';').next());
    let suffix = media_type.and_then(|it| it.trim().rsplit(['/', '+']).next());
    suffix.is_some_and(|it| it.eq_ignore_ascii_case("json")) && value("content-encoding").is_none()
}

/// Accepts JSON, or no body.
pub(in crate::cli::keys) fn check_json(body: &[u8]) -> Result<(), String> {
    // The parser doesn't check the encoding of strings that it skips.
    let body = std::str::from_utf8(body)
        .map_err(|_| "the body is not UTF-8, which JSON must be; save the file as UTF-8")?;
    match serde_json::from_str::<IgnoredAny>(body) {
        Err(error) if !body.is_empty() => {
            Err(format!("the body is not JSON ({error} of the body)"))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

pub(super) fn is_id(text: &str) -> bool {
    KeyId::range(plain(text)).is_ok()
}

pub(super) fn status(text: &str) -> Option<u16> {
    // Some programs write decimals in a column that has empty cells.
    let (whole, decimals) = plain(text).split_once(['.', ',']).unwrap_or((plain(text), ""));
    whole.parse().ok().filter(|it| (200..600).contains(it) && matches!(decimals, "" | "0" | "00"))
}

pub(super) fn token(text: &str) -> Result<FencingToken, String> {
    let text = plain(text).to_ascii_lowercase();
    let digits = text.trim_start_matches(TOKEN_PREFIX).trim_end_matches(':');
    digits.parse().map(FencingToken::new).map_err(|_| {
        "the fencing token is missing or not a whole number (`keys list --csv` writes tokens that \
         spreadsheets don't round)"
            .to_owned()
    })
}

/// Removes the marks that make a cell text: `'7` and `="7"`.
fn plain(cell: &str) -> &str {
    cell.trim_matches(['\'', '=', '"', '\u{feff}'])
}

/// Whether a text has nothing but empty cells.
pub(super) fn is_blank(text: &str) -> bool {
    text.chars().all(|c| c.is_whitespace() || c == '"' || DELIMITERS.contains(&c))
}

/// Whether a line has enough hex digits in a row to name a key. Such a line is not a title.
pub(super) fn mentions_key(line: &str) -> bool {
    line.split(|c: char| !c.is_ascii_hexdigit()).any(|digits| digits.len() >= 16)
}

pub(super) fn reader(text: &str, delimiter: char) -> Reader<&[u8]> {
    sheet::reader(delimiter).trim(Trim::All).from_reader(text.as_bytes())
}

/// The cells of one line, without the empty ones at its end.
pub(super) fn cells(line: &str, delimiter: char) -> StringRecord {
    let mut cells = reader(line, delimiter).into_records().flatten().next().unwrap_or_default();
    let padding = cells.iter().rev().take_while(|cell| cell.is_empty()).count();
    cells.truncate(cells.len() - padding);
    cells
}
