//! Lists what a trial can't know, and what it has assumed instead.

use std::collections::BTreeSet;

use oncegate_core::{
    domain::StatusRange,
    settings::{Danger, Warning},
};
use oncegate_tower::{
    arbiter::Disposition,
    idempotency::{Protection, identify::KeyKind},
};

use super::{
    key,
    names::{joined, listed, quoted},
    routed::Routed,
};
use crate::{
    config::{Config, Setup},
    verifier::Kind,
};

/// The field among the `lacking` ones that has the secret for the request's signature.
pub(super) fn missing_secret<'a>(sent: &Routed<'_>, lacking: &'a [String]) -> Option<&'a String> {
    sent.route?.idempotency.as_ref()?;
    let name = sent.rules?.verifier.as_ref()?.name();
    let fields = ["jwt", "webhook"].map(|kind| format!("verifiers.{name}.{kind}.secrets"));
    lacking.iter().find(|field| fields.contains(field))
}

pub(super) fn verifier_kind<'a>(config: &'a Config, rules: &Protection) -> Option<&'a Kind> {
    let name = rules.verifier.as_ref()?.name();
    Some(&config.verifiers.iter().find(|it| it.name() == name)?.settings().kind)
}

pub(super) fn of(
    config: &Setup,
    lacking: &[String],
    captured: &[&Routed<'_>],
    has_new_boundary: bool,
    has_response: bool,
) -> Vec<String> {
    let mut notes =
        vec!["The API returns 200 with `{}` in time, and the ledger is in memory.".to_owned()];
    if has_response {
        notes.push("In the case `response`, the API returns your response each time.".to_owned());
    }
    if has_new_boundary {
        let note =
            "A retry has a new multipart boundary, as if its client had built the request again.";
        notes.push(note.to_owned());
    }
    for (sent, rules) in captured.iter().filter_map(|sent| Some((sent, sent.enforced()?))) {
        for note in expiry(sent).into_iter().chain(of_route(config, rules)) {
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
    }
    let depends_on_sender =
        |sent: &&Routed<'_>| sent.enforced().is_some() || sent.has_forwarded_scheme();
    if !config.listen.trusted_proxies.networks.is_empty() && captured.iter().any(depends_on_sender)
    {
        notes.push("The requests come from one of `listen.trusted_proxies`.".to_owned());
    }
    if !lacking.is_empty() {
        notes.push(format!(
            "This machine lacks a variable or a file for `{}`. That doesn't change the result, but run \
             `oncegate check` where the gateway runs.",
            lacking.join("`, `")
        ));
    }
    let is_own = |it: &&Warning| !lacking.iter().any(|field| it.field().starts_with(field));
    let names = config.warnings.iter().filter(is_own).map(|it| it.name().unwrap_or(it.field()));
    let names: Vec<_> = names.collect::<BTreeSet<_>>().iter().map(|it| format!("`{it}`")).collect();
    if !names.is_empty() {
        notes.push(format!("No case tests what `oncegate check` warns about: {}.", listed(&names)));
    }
    let is_own = |it: &&Danger| !lacking.iter().any(|field| it.error.field().starts_with(field));
    let names = config.dangers.iter().filter(is_own).map(|it| format!("`{}`", it.usual().line));
    let names = Vec::from_iter(names.collect::<BTreeSet<_>>());
    if !names.is_empty() {
        notes.push(format!(
            "A gateway doesn't start with this file, and `oncegate check` says why: {}.",
            listed(&names)
        ));
    }
    notes
}

fn expiry(sent: &Routed<'_>) -> Option<String> {
    Some(format!("A duplicate comes within {}. A later one runs again.", sent.retention()?))
}

fn of_route(config: &Config, rules: &Protection) -> Vec<String> {
    let mut notes = Vec::from_iter(releases(rules));
    notes.extend(verifier(config, rules));
    if rules.scope.certificate_names().next().is_some() {
        notes.push("All requests have the same client certificate.".to_owned());
    }
    if rules.probe.is_some() {
        notes.push(
            "The `probe` finds nothing. If it finds the payment, a retry gets that response."
                .to_owned(),
        );
    }
    let sources = rules.key_from.as_ref().filter(|_| key::made_by_client(rules).is_none());
    if KeyKind::of_route(rules) == KeyKind::Event {
        notes.push(
            "A sender repeats its event, so `new_key` and `no_key` change nothing.".to_owned(),
        );
    } else if let Some(sources) = sources {
        let header = &rules.header;
        notes.push(format!(
            "Every try repeats {sources}. `new_key` and `no_key` change only the header {header}."
        ));
    }
    notes
}

/// Names the settings that free a key after a response that usually means success.
fn releases(rules: &Protection) -> Option<String> {
    let (table, classes) = (&rules.policy.responses, [2, 3]);
    let by_rule = rules.response_rules.iter().enumerate();
    let by_rule = by_rule
        .filter(|(_, rule)| classes.iter().any(|it| rule.may_release(StatusRange::Class(*it))))
        .map(|(index, rule)| match quoted(rule.places()) {
            places if places.is_empty() => format!("`response_rules[{index}]`"),
            places => format!("`response_rules[{index}]` (by {places})"),
        });
    let statuses = table.statuses.iter().map(|(status, then)| (StatusRange::One(*status), then));
    let by_status = statuses
        .chain(table.classes.iter().map(|(class, then)| (StatusRange::Class(*class), then)))
        .filter(|(range, then)| **then == Disposition::Release && classes.contains(&range.class()))
        .map(|(range, _)| format!("`responses.{range}`"));
    let settings: Vec<_> = by_rule.chain(by_status).collect();
    (!settings.is_empty()).then(|| {
        format!(
            "No response to a request that has paid fits {}. Such a response releases the key, even with \
             a 2xx or 3xx, so a retry would pay again.",
            joined(&settings, "or")
        )
    })
}

fn verifier(config: &Config, rules: &Protection) -> Option<String> {
    let name = rules.verifier.as_ref()?.name();
    let kind = verifier_kind(config, rules)?;
    Some(match kind {
        Kind::Webhook(_) if rules.is_unverified() => return None,
        Kind::Webhook(_) => format!("Verifier `{name}` checks the signature as of its own time."),
        Kind::Jwt(_) if kind.url().is_none() => {
            format!("Verifier `{name}` checks the token as of its own time.")
        }
        Kind::Jwt(_) => format!(
            "A stand-in for verifier `{name}` checks the token as of its own time, but not its signature, \
             because this machine doesn't have the keys."
        ),
        Kind::Introspection(_) | Kind::ForwardAuth(_) => format!(
            "A stand-in for verifier `{name}` accepts any credentials, and gives all requests the same claims."
        ),
    })
}
