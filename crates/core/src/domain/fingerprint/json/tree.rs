//! JSON whose numbers keep their digits.
//!
//! `serde_json::Value` rounds them, so two callers or payments could get one id. Its feature against that
//! changes how the whole program reads JSON, including a program that uses this library.

use std::{collections::BTreeMap, fmt, ops::Index};

use super::{
    MAX_DEPTH,
    lexer::Lexer,
    pointer::{array_index, member_name},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Json {
    Null,
    Bool(bool),
    /// As it was written, but an exponent has a small `e` and a sign.
    Number(Box<str>),
    String(String),
    Array(Vec<Json>),
    Object(BTreeMap<String, Json>),
}

// === impl Json ===

impl Json {
    /// Of a name that an object has twice, the last value counts.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let mut text = Lexer { rest: str::from_utf8(bytes).ok()? };
        let json = Self::read(&mut text, MAX_DEPTH)?;
        text.skip_space();
        text.rest.is_empty().then_some(json)
    }

    /// The value may contain `depth` more levels.
    fn read(text: &mut Lexer<'_>, depth: usize) -> Option<Self> {
        text.skip_space();
        Some(match text.rest.as_bytes().first()? {
            b'{' => {
                let (mut members, depth) = (BTreeMap::new(), depth.checked_sub(1)?);
                each_item(text, ["{", "}"], |text| {
                    text.skip_space();
                    let name = text.string()?.into_owned();
                    text.skip_space();
                    text.take(":")?;
                    members.insert(name, Self::read(text, depth)?);
                    Some(())
                })?;
                Self::Object(members)
            }
            b'[' => {
                let (mut items, depth) = (Vec::new(), depth.checked_sub(1)?);
                each_item(text, ["[", "]"], |text| {
                    Self::read(text, depth).map(|it| items.push(it))
                })?;
                Self::Array(items)
            }
            b'"' => Self::String(text.string()?.into_owned()),
            b'n' => text.take("null").map(|()| Self::Null)?,
            b't' => text.take("true").map(|()| Self::Bool(true))?,
            b'f' => text.take("false").map(|()| Self::Bool(false))?,
            _ => {
                let number = text.number()?;
                Self::Number(match number.split_once(['e', 'E']) {
                    Some((digits, exponent)) => {
                        let sign = if exponent.starts_with(['+', '-']) { "" } else { "+" };
                        format!("{digits}e{sign}{exponent}").into()
                    }
                    None => number.into(),
                })
            }
        })
    }

    pub fn get(&self, name: &str) -> Option<&Self> {
        if let Self::Object(members) = self { members.get(name) } else { None }
    }

    /// Follows a JSON pointer (RFC 6901).
    pub fn pointer(&self, pointer: &str) -> Option<&Self> {
        let mut steps = pointer.split('/');
        steps.next().filter(|before| before.is_empty())?;
        steps.try_fold(self, |json, step| match json.as_array() {
            Some(items) => items.get(array_index(step)?),
            None => json.get(&member_name(step)),
        })
    }

    pub fn is_object(&self) -> bool {
        matches!(self, Self::Object(_))
    }

    pub fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// A string, a number or a boolean, as the configuration would write it.
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            Self::Number(digits) => Some(digits),
            Self::Bool(is_true) => Some(if *is_true { "true" } else { "false" }),
            Self::Null | Self::Array(_) | Self::Object(_) => None,
        }
    }
}

/// A member that is missing is null.
impl Index<&str> for Json {
    type Output = Self;

    fn index(&self, name: &str) -> &Self {
        self.get(name).unwrap_or(&Self::Null)
    }
}

impl PartialEq<str> for Json {
    fn eq(&self, text: &str) -> bool {
        self.as_str() == Some(text)
    }
}

/// Without spaces, and with members in the order of their names.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| serde_json::Value::from(text);
        let comma = |index| if index == 0 { "" } else { "," };
        match self {
            Self::Null | Self::Bool(_) | Self::Number(_) => {
                f.write_str(self.as_text().unwrap_or("null"))
            }
            Self::String(text) => write!(f, "{}", quoted(text)),
            Self::Array(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", comma(index))?;
                }
                f.write_str("]")
            }
            Self::Object(members) => {
                f.write_str("{")?;
                for (index, (name, value)) in members.iter().enumerate() {
                    write!(f, "{}{}:{value}", comma(index), quoted(name))?;
                }
                f.write_str("}")
            }
        }
    }
}

#[cfg(any(test, feature = "testing"))]
impl From<serde_json::Value> for Json {
    fn from(value: serde_json::Value) -> Self {
        Self::parse(value.to_string().as_bytes()).expect("a value is written as JSON")
    }
}

/// Reads a list or an object, and calls `item` for what is between its commas.
fn each_item(
    text: &mut Lexer<'_>,
    [open, close]: [&str; 2],
    mut item: impl FnMut(&mut Lexer<'_>) -> Option<()>,
) -> Option<()> {
    text.take(open)?;
    text.skip_space();
    let mut has_item = text.take(close).is_none();
    while has_item {
        item(text)?;
        has_item = text.another(close)?;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};
    use serde_json::Value;

    use super::{super::tests::value, *};

    fn again(text: &str) -> Option<String> {
        Json::parse(text.as_bytes()).map(|json| json.to_string())
    }

    #[test]
    fn a_number_keeps_its_digits() {
        for same in ["19.90", "-0", "123456789012345678901234567890", "0.10000000000000000001"] {
            assert_eq!(again(same).as_deref(), Some(same));
        }
        assert_eq!(again("[1E400, 1e-2, 1e+2]").unwrap(), "[1e+400,1e-2,1e+2]");
    }

    #[test]
    fn the_last_of_two_members_counts() {
        assert_eq!(again(r#"{"b":1,"a":2,"\u0062":3}"#).unwrap(), r#"{"a":2,"b":3}"#);
    }

    #[test]
    fn the_depth_is_limited() {
        let nested = |depth| again(&("[".repeat(depth) + &"]".repeat(depth)));
        assert!(nested(MAX_DEPTH).is_some() && nested(MAX_DEPTH + 1).is_none());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn it_writes_what_serde_json_writes(value in value()) {
            prop_assert_eq!(again(&format!("{value:#}")), Some(value.to_string()));
        }

        #[test]
        fn it_accepts_what_serde_json_accepts(
            text in r#"(\[|\]|\{|\}|,|:| |"a"|"\\ud800"|"|\\|null|tru|true|0|1|-|\.){0,7}"#,
        ) {
            prop_assert_eq!(again(&text).is_some(), text.parse::<Value>().is_ok());
        }

        #[test]
        fn a_pointer_leads_where_it_does_in_serde_json(pointer in r"a?(/(a|0|1|01|\+1|~0|~1|~01|)){0,3}") {
            let value = serde_json::json!({ "a": [{ "~": 1, "/": 2 }, [3]], "~1": 4, "": { "0": 5 } });
            let expected = value.pointer(&pointer).cloned().map(Json::from);
            let json = Json::from(value);
            prop_assert_eq!(json.pointer(&pointer), expected.as_ref());
        }
    }
}
