//! Two JSON bodies are the same request exactly if another parser reads the same values.

#![no_main]

use std::{collections::BTreeMap, fmt::Write};

use json_event_parser::{JsonEvent, SliceJsonParser};
use libfuzzer_sys::fuzz_target;
use oncegate_core::domain::BodyMode;
use oncegate_fuzz::{is_same, with_insertion};

#[derive(Clone, Debug, PartialEq)]
enum Value {
    Literal(Option<bool>),
    Number(Number),
    Text(String),
    Array(Vec<Value>),
    Object(BTreeMap<String, Value>),
}

/// `±0.digits × 10^point`, without zeros at either end of the digits.
#[derive(Clone, Debug, PartialEq)]
struct Number {
    is_negative: bool,
    digits: String,
    point: i64,
}

/// Deeper texts are compared byte for byte.
const MAX_DEPTH: usize = 128;

/// Numbers with longer exponents may be compared as they are written.
const MAX_EXPONENT_DIGITS: usize = 17;

// === impl Value ===

impl Value {
    /// `None` for what is not JSON, or means different things to different parsers.
    fn read(text: &[u8]) -> Option<Self> {
        // The parser skips a byte order mark, which JSON doesn't allow.
        if text.starts_with("\u{feff}".as_bytes()) {
            return None;
        }
        let mut parser = SliceJsonParser::new(text);
        let first = parser.next()?.ok()?;
        let value = Self::from(first, &mut parser, MAX_DEPTH)?;
        parser.next().is_none().then_some(value)
    }

    fn from(first: JsonEvent<'_>, parser: &mut SliceJsonParser<'_>, depth: usize) -> Option<Self> {
        Some(match first {
            JsonEvent::Null => Self::Literal(None),
            JsonEvent::Boolean(value) => Self::Literal(Some(value)),
            JsonEvent::Number(text) => Self::Number(Number::read(&text)),
            JsonEvent::String(text) => Self::Text(text.into_owned()),
            JsonEvent::StartArray => {
                let depth = depth.checked_sub(1)?;
                let mut elements = Vec::new();
                loop {
                    match parser.next()?.ok()? {
                        JsonEvent::EndArray => break Self::Array(elements),
                        next => elements.push(Self::from(next, parser, depth)?),
                    }
                }
            }
            JsonEvent::StartObject => {
                let depth = depth.checked_sub(1)?;
                let mut members = BTreeMap::new();
                loop {
                    let JsonEvent::ObjectKey(name) = parser.next()?.ok()? else {
                        break Self::Object(members);
                    };
                    let next = parser.next()?.ok()?;
                    let value = Self::from(next, parser, depth)?;
                    // Parsers disagree about which of two values counts.
                    if members.insert(name.into_owned(), value).is_some() {
                        return None;
                    }
                }
            }
            JsonEvent::EndArray | JsonEvent::EndObject | JsonEvent::ObjectKey(_) => return None,
        })
    }

    /// Writes the same value as differently as JSON allows.
    fn respell(&self, text: &mut String) {
        let string = |value: &str, text: &mut String| {
            let units: String = value.encode_utf16().map(|unit| format!("\\u{unit:04X}")).collect();
            write!(text, "\"{units}\"").unwrap();
        };
        match self {
            Self::Literal(None) => text.push_str("null"),
            Self::Literal(Some(value)) => write!(text, "{value}").unwrap(),
            Self::Number(number) => number.respell(text),
            Self::Text(value) => string(value, text),
            Self::Array(elements) => {
                text.push('[');
                for (index, element) in elements.iter().enumerate() {
                    text.push_str(if index > 0 { "\r\n," } else { "\t" });
                    element.respell(text);
                }
                text.push(']');
            }
            Self::Object(members) => {
                text.push_str("{ ");
                for (index, (name, value)) in members.iter().rev().enumerate() {
                    text.push_str(if index > 0 { " , " } else { "" });
                    string(name, text);
                    text.push_str(" : ");
                    value.respell(text);
                }
                text.push_str(" }");
            }
        }
    }
}

// === impl Number ===

impl Number {
    fn read(text: &str) -> Self {
        let unsigned = text.trim_start_matches('-');
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        let digits = all.trim_start_matches('0');
        let zeros = all.len() - digits.len();
        if digits.is_empty() {
            return Self { is_negative: false, digits: String::new(), point: 0 };
        }
        let point = exponent.parse::<i64>().unwrap() + whole.len() as i64 - zeros as i64;
        let digits = digits.trim_end_matches('0').to_owned();
        Self { is_negative: text.starts_with('-'), digits, point }
    }

    fn respell(&self, text: &mut String) {
        let Self { is_negative, digits, point } = self;
        let sign = if *is_negative || digits.is_empty() { "-" } else { "" };
        write!(text, "{sign}0.00{digits}0E{:+}", point + 2).unwrap();
    }
}

fn has_long_exponent(text: &[u8]) -> bool {
    text.split(|byte| matches!(byte, b'e' | b'E')).skip(1).any(|exponent| {
        let digits = exponent.iter().skip_while(|byte| matches!(byte, b'+' | b'-'));
        digits.take_while(|byte| byte.is_ascii_digit()).count() > MAX_EXPONENT_DIGITS
    })
}

fuzz_target!(|input: &[u8]| {
    let Some((one, other)) = with_insertion(input) else { return };
    if has_long_exponent(one) || has_long_exponent(&other) {
        return;
    }
    let is_same = |other: &[u8]| is_same(BodyMode::Json, "text/plain", one, other);
    let value = Value::read(one);

    let has_same_value = value.is_some() && value == Value::read(&other);
    assert_eq!(is_same(&other), has_same_value || one == other);

    if let Some(value) = value {
        let mut respelled = String::new();
        value.respell(&mut respelled);
        assert!(is_same(respelled.as_bytes()), "{respelled}");
    }
});
