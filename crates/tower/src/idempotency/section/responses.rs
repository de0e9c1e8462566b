//! Reads `response_rules` and `echo_headers`.

use std::{collections::HashSet, hash::Hash};

use http::HeaderName;
use oncegate_core::{
    domain::{StatusRange, is_json_pointer},
    settings::{
        Field, Measure, Shape, Text, Value, Words,
        forms::{HEADER_NAME, POINTER},
    },
};

use super::{
    conflicts::{Facts, table},
    headers::{end_to_end, read_own},
};
use crate::{arbiter::Disposition, idempotency::ResponseRule};

/// Everything is read as text. The other shapes let editors accept values without quotes.
const VALUE: Shape = Shape::AnyOf(&[
    Shape::Text(Text { pattern: ".+", form: "the value that must be there" }),
    Shape::Flag,
    Shape::Number(Measure::Count, 0..=u32::MAX as u64),
]);

pub(super) const RESPONSE_RULE: &[Field] = &[
    Field::optional(
        "status",
        Shape::AnyOf(&[
            Shape::Number(Measure::Count, 200..=599),
            Shape::OneOf(&["2xx", "3xx", "4xx", "5xx"]),
        ]),
        "The status of the response, or its class: `2xx`, `3xx`, `4xx` or `5xx`. By default, any status fits.",
    ),
    Field::optional(
        "header",
        Shape::Map(&Text { pattern: HEADER_NAME, form: "the name of a header" }, &VALUE),
        "Headers of the response, each with its whole value. Letter case doesn't matter.",
    ),
    Field::optional(
        "body",
        Shape::Map(&Text { pattern: POINTER, form: "a JSON pointer, like `/code`" }, &VALUE),
        "JSON pointers into the response, each with the value that must be there. Bodies of up to 512 KiB are read.",
    ),
    Field::mandatory(
        "then",
        Shape::OneOf(Disposition::WORDS),
        "`store` replays the response to retries. `release` lets retries run. `unknown` refuses retries.",
    ),
];

/// Each response is compared with the rules one by one.
const MAX_RULES: usize = 64;

pub(super) fn read_rules(idempotency: &Value<'_>) -> Option<Vec<ResponseRule>> {
    let Some(list) = idempotency.get("response_rules") else { return Some(Vec::new()) };
    let items = list.items();
    if items.len() > MAX_RULES {
        list.error(&format!("has more than {MAX_RULES} rules"), "split the route");
        return None;
    }
    let mut rules: Vec<Option<ResponseRule>> = Vec::new();
    for item in &items {
        let rule = read_rule(item);
        if let Some(rule) = &rule
            && let Some(at) =
                rules.iter().position(|it| it.as_ref().is_some_and(|it| covers(it, rule)))
        {
            let wrong = format!("never applies, because `response_rules[{at}]` fits first");
            item.error(&wrong, "move it before that rule, or leave it out");
        }
        rules.push(rule);
    }
    rules.into_iter().collect()
}

fn read_rule(rule: &Value<'_>) -> Option<ResponseRule> {
    let headers = read_conditions(rule, "header", |name| {
        end_to_end(name)
            .ok_or(("is not a header that reaches clients", "write one like `Transient-Error`"))
    });
    let body = read_conditions(rule, "body", |pointer| {
        if !pointer.starts_with('/') || !is_json_pointer(pointer) {
            return Err(("is not a JSON pointer", "write one like `/error/code`"));
        }
        Ok(pointer.into())
    });
    let status = match rule.get("status") {
        Some(status) => Some(StatusRange::read(status.text()?).or_else(|| {
            status.is_not("is neither a status nor a class", "write one like `503` or `5xx`")
        })?),
        None => None,
    };
    let (headers, body, then) = (headers?, body?, rule.choice("then")?);
    let has_details = !headers.is_empty() || !body.is_empty();
    match status.map(StatusRange::class) {
        None if !has_details => rule.error("has no condition", "add `status`, `header` or `body`"),
        Some(2) if !has_details && then == Disposition::Release => rule.error(
            "a 2xx response means that the request ran, so a retry would run it again",
            "add the `header` or `body` by which the API says that it did nothing",
        ),
        _ => return Some(ResponseRule { status, headers, body, then }),
    }
    None
}

fn read_conditions<T>(
    rule: &Value<'_>,
    key: &str,
    read_place: impl Fn(&str) -> Result<T, (&'static str, &'static str)>,
) -> Option<Vec<(T, Box<str>)>> {
    let Some(section) = rule.get(key) else { return Some(Vec::new()) };
    let entries = section.is_section().then(|| section.entries())?;
    if entries.is_empty() {
        section.error("has no condition", "write one, or leave it out");
        return None;
    }
    let read = |(place, value): &(&str, Value<'_>)| match read_place(place) {
        Ok(place) => Some((place, value.text()?.into())),
        Err((wrong, right)) => {
            section.named(place)?.error(wrong, right);
            None
        }
    };
    entries.iter().map(read).collect()
}

/// Whether `earlier` fits the responses that `later` is written for.
fn covers(earlier: &ResponseRule, later: &ResponseRule) -> bool {
    let class = later.status.map(|status| StatusRange::Class(status.class()));
    [None, class, later.status].contains(&earlier.status)
        && is_subset(&earlier.headers, &later.headers)
        && is_subset(&earlier.body, &later.body)
}

fn is_subset<T: Eq + Hash>(some: &[T], all: &[T]) -> bool {
    let all: HashSet<_> = all.iter().collect();
    some.iter().all(|condition| all.contains(condition))
}

pub(super) fn read_echoed(facts: &Facts<'_>) -> Option<Vec<HeaderName>> {
    facts.rules.list("echo_headers", |item| {
        let name = item.header()?;
        facts.about(item).check(table::ECHOED_HEADER)?;
        if name == "x-request-id" { Some(name) } else { read_own(item) }
    })
}
