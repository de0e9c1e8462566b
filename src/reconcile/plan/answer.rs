//! The response to store for a payment that ran, with placeholders for the cells of its row.

use http::HeaderName;
use oncegate_core::settings::Value;
use oncegate_tower::message::decided::MAX_ANSWER_BODY;
use serde::de::IgnoredAny;

use super::fields;
use crate::reconcile::text::{in_one_cell, quoted};

#[derive(Debug)]
pub(in crate::reconcile) struct Answer {
    pub(in crate::reconcile) status: usize,
    /// Each is a line like `Name: value`.
    headers: Vec<Template>,
    body: Template,
}

#[derive(Debug, Default)]
struct Template(Vec<Piece>);

#[derive(Debug)]
enum Piece {
    Text(String),
    /// The name of a column, and where its cell goes.
    Cell(String, Place),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    JsonString,
    JsonNumber,
    Header,
}

// === impl Answer ===

impl Answer {
    pub(super) fn read(answer: &Value<'_>) -> Option<Self> {
        let body = answer.optional("body", read_body);
        let named = answer.get("headers").map_or_default(|headers| headers.entries());
        let headers: Vec<_> = named.iter().map(|(name, value)| read_header(name, value)).collect();
        let mut headers: Vec<_> = headers.into_iter().collect::<Option<_>>()?;
        let (status, body) = (answer.count("status")?, body?);
        if body.is_some() && status == 204 {
            answer.get("body")?.error("is not allowed with the status 204", "leave it out");
        }
        let has_type = named.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        if body.is_some() && !has_type {
            headers.push(Template::of("Content-Type: application/json", |_| Place::Header));
        }
        Some(Self { status, headers, body: body.unwrap_or_default() })
    }

    pub(super) fn columns(&self) -> Vec<String> {
        let templates = self.headers.iter().chain([&self.body]);
        templates.flat_map(Template::columns).map(str::to_owned).collect()
    }

    /// The body, and the headers with one on each line. The error says why a person must write them.
    pub(in crate::reconcile) fn fill<'a>(
        &self,
        cell: impl Fn(&str) -> &'a str,
    ) -> Result<(String, String), String> {
        let body = self.body.fill(&cell)?;
        if body.len() > MAX_ANSWER_BODY {
            return Err("the response would be too large".to_owned());
        }
        let headers = self.headers.iter().map(|header| header.fill(&cell));
        Ok((body, headers.collect::<Result<Vec<_>, _>>()?.join("\n")))
    }

    /// The headers that need no row, with one on each line.
    pub(in crate::reconcile) fn fixed_headers(&self) -> String {
        let fixed = self.headers.iter().filter_map(|header| header.fill(|_| "").ok());
        fixed.collect::<Vec<_>>().join("\n")
    }
}

fn read_body(value: &Value<'_>) -> Option<Template> {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let template = Template::of(value.text()?.trim(), |text| {
        for character in text.chars() {
            is_in_string ^= character == '"' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
        }
        if is_in_string { Place::JsonString } else { Place::JsonNumber }
    });
    // Unlike a digit, `null` is valid only as a whole value. And `x` is valid only as plain text of a string.
    let sample = template.0.iter().map(|piece| match piece {
        Piece::Text(text) => text,
        Piece::Cell(_, Place::JsonNumber) => "null",
        Piece::Cell(..) => "x",
    });
    let sample: String = sample.collect();
    if !sample.starts_with(['{', '[']) || serde_json::from_str::<IgnoredAny>(&sample).is_err() {
        return value.is_not("is not such a body", &fields::BODY.advice());
    }
    Some(template)
}

fn read_header(name: &str, value: &Value<'_>) -> Option<Template> {
    if !name.starts_with(char::is_alphanumeric) || name.parse::<HeaderName>().is_err() {
        value.error("is not the name of a header", "write one like `Content-Type`");
        return None;
    }
    let template = Template::of(&format!("{name}: {}", value.text()?), |_| Place::Header);
    let is_ascii = |line: String| line.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if !template.fill(|_| "x").is_ok_and(is_ascii) {
        return value.is_not("is not the value of a header", "write one line in ASCII");
    }
    Some(template)
}

// === impl Template ===

impl Template {
    /// `place_after` gets each text that comes before a placeholder.
    fn of(mut text: &str, mut place_after: impl FnMut(&str) -> Place) -> Self {
        let mut pieces = Vec::new();
        while let Some((before, rest)) = text.split_once("${")
            && let Some((column, rest)) = rest.split_once('}')
        {
            pieces.push(Piece::Text(before.to_owned()));
            pieces.push(Piece::Cell(column.to_owned(), place_after(before)));
            text = rest;
        }
        pieces.push(Piece::Text(text.to_owned()));
        Self(pieces)
    }

    fn columns(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|piece| match piece {
            Piece::Text(_) => None,
            Piece::Cell(column, _) => Some(&**column),
        })
    }

    fn fill<'a>(&self, cell: impl Fn(&str) -> &'a str) -> Result<String, String> {
        let mut filled = String::new();
        for piece in &self.0 {
            match piece {
                Piece::Text(text) => filled += text,
                Piece::Cell(column, place) => {
                    let name = || in_one_cell(&quoted(column));
                    let explain = |wrong| format!("the cell {} for the response {wrong}", name());
                    filled += &place.write(cell(column)).map_err(explain)?;
                }
            }
        }
        Ok(filled)
    }
}

// === impl Place ===

impl Place {
    /// No cell can add a member to the body, or a line to the headers.
    fn write(self, cell: &str) -> Result<String, &'static str> {
        if cell.is_empty() || is_rounded(cell) || cell.contains(char::REPLACEMENT_CHARACTER) {
            return Err("is empty, rounded or not UTF-8");
        }
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        match self {
            Self::JsonString => {
                let string = serde_json::Value::from(cell).to_string();
                // In many spreadsheets, a semicolon begins another cell, which could be a formula.
                Ok(string[1..string.len() - 1].replace(';', r"\u003b"))
            }
            Self::JsonNumber if cell.parse::<serde_json::Number>().is_ok() => Ok(cell.to_owned()),
            Self::JsonNumber => Err("is not a JSON number"),
            Self::Header if cell.bytes().all(is_plain) => Ok(cell.to_owned()),
            Self::Header => Err("goes into a header, but has more than letters, digits and `-._~`"),
        }
    }
}

/// Like `1.23457E+17`, which a spreadsheet makes of a long number.
fn is_rounded(cell: &str) -> bool {
    let is_numeric = |text: &str| text.bytes().all(|it| it.is_ascii_digit() || b".,".contains(&it));
    cell.split_once("E+").is_some_and(|(digits, power)| is_numeric(digits) && is_numeric(power))
}
