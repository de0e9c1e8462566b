//! Reads which keys a route accepts, and where they are.

use oncegate_core::{
    domain::{AcceptedKeys, KeyFormat, KeyPart, KeySources, ScopePart},
    settings::{Field, Measure, Shape, Text, Value, Words},
};

use super::conflicts::{Facts, table};

const KEY_SOURCE: Shape = Shape::Text(Text {
    pattern: r"(optional:)?((/([^~]|~[01])*)+|(path|query|form):[^\s%&+;=#]{1,128})",
    form: "a JSON pointer like `/idempotency_key`, `path:NAME`, `query:NAME` or `form:NAME`",
});

pub(super) const KEY: &[Field] = &[
    Field::optional(
        "from",
        Shape::AnyOf(&[KEY_SOURCE, Shape::Filled(&KEY_SOURCE)]),
        "Where the key is, besides the header: a JSON pointer into the body, `path:NAME` for a placeholder of `match.path`, `query:NAME` or `form:NAME`. A list of up to 8 makes one key of all its parts. A request may lack a part that begins with `optional:`.",
    ),
    Field::optional(
        "client_key",
        Shape::OneOf(&["compare", "ignore"]),
        "What to do if a request also has the header. `compare`, the default, returns 400 if the keys differ. `ignore` lets `from` win, so that an order is paid once whatever key its client sends.",
    ),
    Field::default(
        "max_length",
        "255",
        Shape::Number(Measure::Count, 1..=oncegate_core::domain::IdempotencyKey::MAX_LENGTH as u64),
        "The longest key, in bytes.",
    ),
    Field::default(
        "format",
        "any",
        Shape::OneOf(KeyFormat::WORDS),
        "`any` accepts all keys, `uuid` only UUIDs.",
    ),
];

/// `rules` has the section `key`.
pub(super) fn read(rules: &Value<'_>) -> Option<AcceptedKeys> {
    let key = rules.get("key")?;
    Some(AcceptedKeys { max_length: key.count("max_length")?, format: key.choice("format")? })
}

/// Where else the key is. Returns `Some(None)` if only the header has keys.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn read_place(facts: &Facts<'_>) -> Option<Option<KeySources>> {
    let Some(from) = facts.get("key")?.get("from") else { return Some(None) };
    let parts = if from.is_list() { from.each(read_source)? } else { vec![read_source(&from)?] };
    let is_excluded = |at: usize| {
        let own = &parts[at].source;
        parts[..at].iter().any(|earlier| earlier.source == *own || earlier.source.excludes(own))
    };
    let (wrong, right) = if parts.len() > KeySources::MAX_PARTS {
        (format!("has more than {} parts", KeySources::MAX_PARTS), "name fewer")
    } else if parts.iter().all(|part| part.is_optional) {
        ("has only optional parts".to_owned(), "name a part that each key has")
    } else if (0..parts.len()).any(is_excluded) {
        (
            "has parts that no request can have together".to_owned(),
            "use either JSON or a form, and names that differ in their letters",
        )
    } else {
        facts.check(table::KEY_FROM)?;
        return Some(Some(KeySources::new(parts)));
    };
    from.error(&wrong, right);
    None
}

fn read_source(source: &Value<'_>) -> Option<KeyPart> {
    let text = source.text()?;
    KeyPart::parse(text).or_else(|| {
        let text = text.trim_prefix(ScopePart::OPTIONAL);
        if ["path:", "query:", "form:"].iter().any(|kind| text.starts_with(kind)) {
            let right = "write up to 128 ASCII characters, without spaces and `%&+;=#`";
            source.is_not("does not name a field", right)
        } else {
            let right =
                "write one like `/idempotency_key`, or `path:NAME`, `query:NAME` or `form:NAME`";
            source.is_not("is not a JSON pointer", right)
        }
    })
}
