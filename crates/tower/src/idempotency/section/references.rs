//! Reads `references`.

use std::sync::Arc;

use oncegate_core::{
    domain::{ReferenceRules, ReferenceSource},
    settings::{Shape, Text, Value},
};

use super::{
    conflicts::{Facts, table},
    headers::end_to_end,
};

pub(super) const REFERENCE_NAME: Text = Text {
    pattern: "[A-Za-z][A-Za-z0-9_-]{0,31}",
    form: "up to 32 letters, digits, underscores and dashes, a letter first",
};

pub(super) const REFERENCE_SOURCE: Shape = Shape::Text(Text {
    pattern: r"(/([^~]|~[01])*)+|(path|query|form):[^\s%&+;=#]{1,128}|(claim|header):[!-~]{1,256}|scope",
    form: "a JSON pointer like `/order_id`, `path:NAME`, `query:NAME`, `form:NAME`, `claim:NAME`, `header:NAME` or `scope`",
});

/// Returns `Some(None)` if the route has none. Their sources are only read if the route's callers are
/// known, so that neither the scope nor the verifier has errors.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn read(facts: &Facts<'_>, knows_callers: bool) -> Option<Option<Arc<ReferenceRules>>> {
    let Some(section) = facts.get("references") else { return Some(None) };
    let entries = section.is_section().then(|| section.entries())?;
    if entries.len() > ReferenceRules::MAX {
        section.error(&format!("has more than {} references", ReferenceRules::MAX), "name fewer");
        return None;
    }
    let read = |(name, value): &(&str, Value<'_>)| {
        let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        let is_name =
            name.len() <= 32 && name.starts_with(|first: char| first.is_ascii_alphabetic());
        if !is_name || !name.bytes().all(is_inner) {
            let right = "write up to 32 letters, digits, underscores and dashes, a letter first";
            section.named(name)?.error("is not the name of a reference", right);
            return None;
        }
        knows_callers.then(|| Some(((*name).into(), read_source(value, facts)?)))?
    };
    let all: Vec<_> = entries.iter().map(read).collect();
    let all: Vec<_> = all.into_iter().collect::<Option<_>>()?;
    Some((!all.is_empty()).then(|| Arc::new(ReferenceRules(all))))
}

fn read_source(value: &Value<'_>, facts: &Facts<'_>) -> Option<ReferenceSource> {
    let Some(source) = ReferenceSource::parse(value.text()?) else {
        let right = "write a JSON pointer like `/order_id`, `path:NAME`, `query:NAME`, `form:NAME`, `claim:NAME`, \
                     `header:NAME` or `scope`";
        return value.is_not("is not a source", right);
    };
    if matches!(&source, ReferenceSource::Header(name) if end_to_end(name.as_str()).is_none()) {
        return value.is_not("belongs to one connection", "name another header");
    }
    facts.about(value).check(table::REFERENCE)?;
    Some(source)
}
