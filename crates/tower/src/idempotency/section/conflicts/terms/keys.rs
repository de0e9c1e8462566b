//! Terms about keys and fingerprints.

use oncegate_core::domain::{Ignored, KeyPart, KeySource, Presence};

use crate::{
    idempotency::section::conflicts::{
        facts::Facts,
        term::{
            Place,
            Term::{self, Each, Is, This, Where},
        },
    },
    routing::pattern::PathPattern,
};

pub(crate) const IGNORE: Term = Is("key.client_key", "ignore");

pub(crate) const REPLACE: Term = Is("forward_key", "replace");

pub(crate) const STRIP: Term = Is("forward_key", "strip");

pub(crate) const KEYLESS_WINDOW: Term = Where("keyless", |_, keyless| keyless.is_section());

/// A `header` other than the default.
pub(crate) const OWN_HEADER: Term = Where("header", |_, header| {
    header.text().is_some_and(|name| !name.eq_ignore_ascii_case("idempotency-key"))
});

/// The same name in `header`.
pub(crate) const SAME_AS_KEY_HEADER: Term = This(|facts, text| {
    let (_, name) = Presence::split(text);
    facts.header.is_some_and(|header| header.as_str().eq_ignore_ascii_case(name))
});

pub(crate) const NAME_OF_REPLAY_HEADER: Term = This(|_, _| true);

/// A JSON pointer in `key.from`.
pub(crate) const KEY_IN_JSON: Term =
    Each(|facts| with_body(facts, |source| matches!(source, KeySource::Json(_))));

/// A `form:NAME` in `key.from`.
pub(crate) const KEY_IN_FORM: Term =
    Each(|facts| with_body(facts, |source| matches!(source, KeySource::Form(_))));

/// Several parts in `key.from`.
pub(crate) const KEY_OF_PARTS: Term = Where("key.from", |_, from| from.items().len() > 1);

/// Finds where the first part is.
pub(crate) const KEY_IN_REQUEST: Term = Each(|facts| {
    let part = key_sources(facts).first().map(|source| match source {
        KeySource::Path(_) => "path",
        KeySource::Query(_) => "query",
        KeySource::Json(_) | KeySource::Form(_) => "body",
    });
    at_key_from(facts, part)
});

/// A `path:NAME` in `key.from` or `references`.
pub(crate) const PATH_SOURCE: Term = This(|_, text| placeholder(text).is_some());

/// A path in `match` without exactly one `{NAME}`.
pub(crate) const PLACEHOLDER_NOT_ONCE: Term = This(|facts, text| {
    placeholder(text).is_some_and(|name| {
        let count = |path: &PathPattern| path.placeholders().filter(|own| *own.0 == *name).count();
        paths(facts).iter().any(|path| count(path) != 1)
    })
});

/// Two overlapping paths in `match` with `{NAME}` in different places.
pub(crate) const PATHS_DISAGREE: Term = This(|facts, text| {
    let paths = paths(facts);
    placeholder(text).is_some_and(|name| {
        paths.iter().any(|one| paths.iter().any(|other| one.disagrees_on(&name, other)))
    })
});

/// A header in `fingerprint.headers`.
pub(crate) const FINGERPRINT_HEADER: Term = This(|_, _| true);

/// A JSON pointer in `fingerprint.ignore`.
pub(crate) const IGNORED_POINTER: Term = This(|_, text| text.starts_with('/'));

/// A `form:NAME` in `fingerprint.ignore`.
pub(crate) const IGNORED_FIELD: Term = This(|_, text| text.starts_with(Ignored::FORM));

/// `fingerprint.ignore`, or `fingerprint.body: none`.
pub(crate) const PARTIAL_FINGERPRINT: Term = Each(|facts| {
    let ignored = facts.get("fingerprint.ignore").filter(|list| !list.items().is_empty());
    let body = facts.get("fingerprint.body").filter(|body| body.text() == Some("none"));
    ignored.into_iter().chain(body).map(Place::from).collect()
});

fn key_sources(facts: &Facts<'_>) -> Vec<KeySource> {
    let parts = facts.items("key.from");
    parts.iter().filter_map(|part| Some(KeyPart::parse(part.text()?)?.source)).collect()
}

/// Finds the word of `fingerprint.body`, if a part of the key has this kind.
fn with_body<'a>(facts: &Facts<'a>, is_kind: fn(&KeySource) -> bool) -> Vec<Place<'a>> {
    let body = facts.get("fingerprint.body").and_then(|body| body.text());
    at_key_from(facts, body.filter(|_| key_sources(facts).iter().any(is_kind)))
}

fn at_key_from<'a>(facts: &Facts<'a>, found: Option<&str>) -> Vec<Place<'a>> {
    let place = facts.get("key.from").zip(found);
    place.map(|(value, found)| Place { value, found: found.to_owned() }).into_iter().collect()
}

fn placeholder(text: &str) -> Option<String> {
    let KeySource::Path(name) = KeyPart::parse(text)?.source else { return None };
    Some(name.to_string())
}

fn paths<'a>(facts: &Facts<'a>) -> &'a [PathPattern] {
    facts.matching.map_or_default(|matching| &*matching.paths)
}
