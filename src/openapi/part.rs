//! The content of a JSON or YAML file, in a compact form with quick lookups.

use std::{fmt, iter};

use oncegate_core::{
    settings::{
        cite,
        tree::{self, Broken, Cause, Kind, Node, join_surrogates},
    },
    text,
};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

/// The depth is that of the JSON parser.
const YAML_LIMITS: tree::Limits = tree::Limits { depth: 128, copied: 64 << 20, is_lenient: true };

const MAX_YAML_VALUES: usize = 2_000_000;

const LENIENT: &str = "; if a more lenient tool reads the file, let it convert the file to JSON";

/// If a program switches on `arbitrary_precision`, a fraction arrives as an object with this member.
const FRACTION: &str = "$serde_json::private::Number";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Part {
    Missing,
    /// Also a number or a flag.
    Text(Box<str>),
    List(Box<[Part]>),
    /// Sorted by name.
    Object(Box<[Member]>),
}

type Member = (Box<str>, Part);

/// Where in the file a value is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Description,
    /// The names of its members are the API's own, like `example` among `properties`.
    Names,
    /// Sample data, which declares nothing.
    Example,
}

/// Writes `1e99` over each number that the JSON parser would refuse as too large. .NET has such a `maximum`.
fn without_huge_numbers(mut rest: &str) -> String {
    let mut json = String::with_capacity(rest.len());
    while let Some(at) = rest.find(|first: char| first == '"' || first.is_ascii_digit()) {
        let (before, token) = rest.split_at(at);
        let mut is_escaped = false;
        let length = match token.strip_prefix('"') {
            Some(inner) => inner
                .bytes()
                .position(|byte| {
                    let was_escaped = is_escaped;
                    is_escaped = !was_escaped && byte == b'\\';
                    !was_escaped && byte == b'"'
                })
                .map(|end| end + 2),
            None => token.find(|it| !matches!(it, '0'..='9' | '.' | 'e' | 'E' | '+' | '-')),
        };
        let (token, after) = token.split_at(length.unwrap_or(token.len()));
        json.push_str(before);
        if token.parse::<f64>().is_ok_and(|number| number > 1e300) {
            json.extend("1e99".chars().chain(iter::repeat(' ')).take(token.len()));
        } else {
            json.push_str(token);
        }
        rest = after;
    }
    json + rest
}

// === impl Part ===

impl Part {
    /// An error begins with its line and column.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let text = text::decode(bytes);
        let text = text.trim_start_matches('\u{feff}');
        if let Some((before, _)) = text.split_once('\0') {
            let line = before.split('\n').count();
            return Err(format!("{line}:1: is not UTF-8; save the file as UTF-8"));
        }
        // A YAML parser would take JSON with a comment or a missing quote for something else.
        let object = text.trim_start().strip_prefix('{');
        if object.is_some_and(|members| members.trim_start().starts_with(['"', '/']))
            || text.starts_with('/')
        {
            return Self::from_json(&without_huge_numbers(&join_surrogates(text, true))).map_err(
                |error| {
                    let (line, column, text) = (error.line(), error.column(), error.to_string());
                    let wrong = text.rsplit_once(" at line ").map_or(&*text, |(wrong, _)| wrong);
                    format!(
                        "{line}:{column}: not JSON: {wrong}; correct the file here or just before"
                    )
                },
            );
        }
        if tree::estimate_values(text) > MAX_YAML_VALUES {
            return Err(format!(
                "1:1: has over {MAX_YAML_VALUES} values in YAML; convert it to JSON, or remove its \
                 examples"
            ));
        }
        match tree::read(text, YAML_LIMITS).and_then(|it| Self::from_yaml(it, Place::Description)) {
            Ok(part) => Ok(part),
            // Its advice is about configuration files.
            Err(Broken { cause: Cause::Empty, .. }) => Ok(Self::Missing),
            Err(Broken { cause, span, wrong, right }) => {
                let advice = if cause == Cause::Other { "" } else { LENIENT };
                Err(format!("{}:{}: {wrong}; {right}{advice}", span.start.line, span.start.column))
            }
        }
    }

    fn from_json(text: &str) -> serde_json::Result<Self> {
        let mut json = serde_json::Deserializer::from_str(text);
        let part = Place::Description.deserialize(&mut json)?;
        json.end().map(|()| part)
    }

    fn from_yaml(node: Node, place: Place) -> Result<Self, Broken> {
        let (is_null, span) = (node.is_null(), node.span);
        match node.kind {
            Kind::Scalar(scalar) if !is_null => Ok(Self::Text(scalar.written.into())),
            Kind::Scalar(_) | Kind::Invalid => Ok(Self::Missing),
            Kind::Sequence(items) => {
                let items = items.into_iter().map(|item| Self::from_yaml(item, place.of_items()));
                items.collect::<Result<_, _>>().map(Self::List)
            }
            Kind::Mapping(entries) => {
                let members = entries.into_iter().map(|it| {
                    let value = Self::from_yaml(it.value, place.below(&it.key))?;
                    Ok((it.key.into(), value))
                });
                Self::object(members.collect::<Result<_, Broken>>()?, place)
                    .map_err(|(wrong, right)| Broken { cause: Cause::Other, span, wrong, right })
            }
        }
    }

    /// Refuses a name with two values, because the one that loses could declare a key.
    /// The error says what is wrong, and what to do.
    fn object(mut members: Vec<Member>, place: Place) -> Result<Self, (String, &'static str)> {
        // With a control character, a key's name would pass for that of any other header.
        let mut names =
            members.iter().filter(|_| place != Place::Example).flat_map(|(key, value)| {
                let named =
                    if let ("name", Self::Text(name)) = (&**key, value) { name } else { "" };
                key.chars().chain(named.chars())
            });
        if let Some(control) = names.find(|c| c.is_control() && !c.is_whitespace()) {
            let number = u32::from(control);
            let wrong = format!("a path or a name here has the control character U+{number:04X}");
            return Err((wrong, "remove it"));
        }
        members.sort_by(|one, other| one.0.cmp(&other.0));
        members
            .dedup_by(|one, other| one.0 == other.0 && (place == Place::Example || one == other));
        match members.array_windows().find(|[one, next]| one.0 == next.0) {
            Some([(name, _), _]) => {
                Err((format!("this object has {} twice", cite(name)), "join both, or remove one"))
            }
            None => Ok(Self::Object(members.into())),
        }
    }

    pub(super) fn get(&self, name: &str) -> &Self {
        let members = self.members();
        let found = members.binary_search_by(|(other, _)| (**other).cmp(name));
        found.map_or(&Self::Missing, |index| &members[index].1)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        *self.get(name) != Self::Missing
    }

    pub(super) fn members(&self) -> &[Member] {
        if let Self::Object(members) = self { members } else { &[] }
    }

    /// A single value counts as a list of one, so that a forgotten dash hides no key.
    pub(super) fn items(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            Self::Missing => &[],
            Self::Text(_) | Self::Object(_) => std::slice::from_ref(self),
        }
    }

    /// Empty if this is no text.
    pub(super) fn text(&self) -> &str {
        if let Self::Text(text) = self { text } else { "" }
    }

    /// Also knows the words of YAML 1.1.
    pub(super) fn is_true(&self) -> bool {
        ["true", "yes", "on"].iter().any(|word| self.text().eq_ignore_ascii_case(word))
    }

    pub(super) fn count(&self) -> Option<usize> {
        self.text().trim_suffix(".0").parse().ok()
    }
}

// === impl Place ===

impl Place {
    fn below(self, name: &str) -> Self {
        match (self, name.trim_prefix("x-")) {
            (Self::Example, _) | (Self::Description, "example" | "examples" | "default") => {
                Self::Example
            }
            (Self::Description, "properties" | "schemas" | "definitions" | "parameters") => {
                Self::Names
            }
            (Self::Description | Self::Names, _) => Self::Description,
        }
    }

    /// The place of the items of a list.
    fn of_items(self) -> Self {
        if self == Self::Names { Self::Description } else { self }
    }
}

impl<'de> DeserializeSeed<'de> for Place {
    type Value = Part;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Part, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Place {
    type Value = Part;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Part, E> {
        Ok(Part::Missing)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Part, E> {
        Ok(Part::Text(value.to_string().into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Part, E> {
        Ok(Part::Text(value.to_string().into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Part, E> {
        Ok(Part::Text(value.to_string().into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Part, E> {
        // This keeps the zero of `2.0`.
        Ok(Part::Text(format!("{value:?}").into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Part, E> {
        Ok(Part::Text(value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Part, A::Error> {
        let items = iter::from_fn(|| items.next_element_seed(self.of_items()).transpose());
        items.collect::<Result<_, _>>().map(Part::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Part, A::Error> {
        let mut members = Vec::new();
        while let Some(name) = entries.next_key::<Box<str>>()? {
            let value = entries.next_value_seed(self.below(&name))?;
            if &*name == FRACTION {
                return Ok(value);
            }
            members.push((name, value));
        }
        Part::object(members, self).map_err(|(wrong, _)| de::Error::custom(wrong))
    }
}
