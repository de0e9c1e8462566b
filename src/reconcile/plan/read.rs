//! Reads `reconcile.yaml`, with the same kind of errors as the gateway's file.

use std::{io::ErrorKind, path::Path};

use oncegate_core::{
    settings::{Checker, ConfigError, Diagnostics, References, Shape, Value, is_name, one_of},
    text,
};

use super::{Answer, Layout, Pattern, Plan, Route, fields};
use crate::{config::parse_yaml, reconcile::text::folded};

const MAX_BYTES: u64 = 1 << 20;

/// A status with one of these words doesn't mean that a payment is paid.
const UNPAID: [&str; 10] = [
    "refund",
    "pending",
    "declin",
    "fail",
    "cancel",
    "refus",
    "reject",
    "revers",
    "unpaid",
    "chargeback",
];

impl Plan {
    /// `None` if the file is missing or empty, as it is while a shell sends the blank one into it.
    pub(crate) fn load(path: &Path) -> Result<Option<Self>, String> {
        let file = path.display().to_string();
        let bytes = match text::read(path, MAX_BYTES) {
            Ok(Some(bytes)) if bytes.is_empty() => return Ok(None),
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Err(format!("{file} is over {MAX_BYTES} bytes")),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("could not read {file}: {error}")),
        };
        parse(&file, &bytes)
            .map(Some)
            .map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    }
}

fn parse(file: &str, bytes: &[u8]) -> Result<Plan, Vec<ConfigError>> {
    let (source, mut tree) = parse_yaml(file, bytes, fields::FILE)?;
    let (diagnostics, span) = (Diagnostics::new(&source), tree.span);
    let checker = Checker { diagnostics: &diagnostics, references: &References::none() };
    checker.check(&mut tree, span, "", &Shape::Section(fields::FILE));
    let routes = Value::root(&tree, &diagnostics).get("routes").and_then(|it| each(&it, route));
    let errors = diagnostics.into_errors();
    routes.filter(|_| errors.is_empty()).map(|routes| Plan { routes }).ok_or(errors)
}

/// Reads all entries of a section of names, also those after a mistake.
fn each<T>(section: &Value<'_>, read: impl Fn(&str, &Value<'_>) -> Option<T>) -> Option<Vec<T>> {
    let entry = |(name, value): (&str, Value<'_>)| {
        if !is_name(name) {
            section.named(name)?.error("is not a name", "use letters, digits, `.`, `_` and `-`");
            return None;
        }
        read(name, &value)
    };
    let all: Vec<_> = section.entries().into_iter().map(entry).collect();
    all.into_iter().collect()
}

fn route(name: &str, route: &Value<'_>) -> Option<Route> {
    let is_of_refunds = name.to_ascii_lowercase().contains("refund");
    let read_layout = |name: &str, export: &Value<'_>| layout(name, export, is_of_refunds);
    let exports = route.get("exports").and_then(|exports| each(&exports, read_layout));
    let answer = route.get("answer").and_then(|answer| Answer::read(&answer));
    let reference = route.get("reference").and_then(|reference| reference.name());
    let (mut exports, shop) = (exports.filter(|all| !all.is_empty())?, route.get("shop")?);
    let Some(place) = exports.iter().position(|layout| Some(&*layout.name) == shop.text()) else {
        let names: Vec<_> = exports.iter().map(|layout| &*layout.name).collect();
        let right = format!("name your own database's export in `shop`: {}", one_of(&names, "or"));
        return shop.text().and_then(|_| shop.is_not("is not among this route's exports", &right));
    };
    let answer = answer?;
    exports[..=place].rotate_right(1);
    exports[0].answer = answer.columns();
    Some(Route {
        name: name.to_owned(),
        reference: reference?,
        request_timeout: route
            .duration("request_timeout")
            .and_then(|it| it.as_millis().try_into().ok()),
        exports_cover_everything: route.flag("exports_cover_everything")?,
        answer,
        exports,
    })
}

fn layout(name: &str, export: &Value<'_>, is_of_refunds: bool) -> Option<Layout> {
    let column = |key| export.get(key)?.text().map(str::to_owned);
    let paid = export.list("paid", |value| {
        let status = status(value)?;
        let unpaid = if is_of_refunds { &UNPAID[1..] } else { &UNPAID };
        if unpaid.iter().any(|word| status.contains(word)) {
            return value.is_not("doesn't mean that a payment is paid", "remove it");
        }
        Some(status)
    });
    let failed = export.list("failed", |value| {
        let status = status(value)?;
        if paid.as_ref().is_some_and(|paid| paid.contains(&status)) {
            return value.is_not("is also in `paid`", "remove one of them");
        }
        Some(status)
    });
    let pattern = export.optional("pattern", pattern);
    Some(Layout {
        name: name.to_owned(),
        reference: column("reference")?,
        pattern: pattern?,
        id: column("id")?,
        time: export.list("time", |value| value.text().map(str::to_owned))?,
        status: column("status")?,
        paid: paid?,
        failed: failed?,
        is_of_refunds,
        answer: Vec::new(),
    })
}

fn status(value: &Value<'_>) -> Option<String> {
    Some(folded(value.text()?).into_owned())
}

fn pattern(value: &Value<'_>) -> Option<Pattern> {
    match value.text()?.split_once("{}") {
        Some((before, after)) if !after.contains("{}") => {
            Some(Pattern { before: before.to_owned(), after: after.to_owned() })
        }
        Some(_) | None => value.is_not("is not a pattern", &fields::PATTERN.advice()),
    }
}
