//! Explains what a response of the API does to the key of a request.

use std::collections::BTreeSet;

use bytes::Bytes;
use http::{Response, StatusCode};
use oncegate_core::domain::Code;
use oncegate_tower::{
    arbiter::Disposition,
    idempotency::{Meaning, Protection, ResponseHead, identify::KeyKind},
};

use super::{
    advice::{self, Mark},
    api,
    case::Seen,
    key,
    names::{joined, quoted},
    routed::Routed,
};

/// How APIs usually refuse a payment. A shop may show its form again, or redirect to it.
const REFUSALS: [u16; 9] = [200, 302, 400, 402, 404, 409, 422, 500, 503];

pub(super) fn refusals() -> impl Iterator<Item = Response<Bytes>> {
    REFUSALS.into_iter().flat_map(StatusCode::from_u16).map(|status| {
        let mut response = api::response();
        *response.status_mut() = status;
        response
    })
}

fn head<'a>(
    rules: &'a Protection,
    sent: &Routed<'_>,
    response: &'a Response<Bytes>,
) -> ResponseHead<'a> {
    let has_key = sent.kind() != Some(KeyKind::Content);
    rules.response_head(response.status(), response.headers(), 1, has_key)
}

/// What has become of the key, as the retry shows it. `None` unless a protected request got `response`.
pub(super) fn effect(
    sent: &Routed<'_>,
    response: &Response<Bytes>,
    seen: &Seen,
) -> Option<Disposition> {
    let rules = sent.protected().filter(|_| seen.runs > 0)?;
    let meaning = head(rules, sent, response).meaning(Ok(response.body()));
    let is_released = meaning == Meaning::Answered(Disposition::Release);
    Some(match (seen.is_sent_again, last_code(seen)) {
        (true, _) if is_released => Disposition::Release,
        (false, None | Some(Code::NotReplayable)) => Disposition::Store,
        _ => Disposition::Unknown,
    })
}

fn last_code(seen: &Seen) -> Option<Code> {
    Some(seen.answers.last()?.problem.as_ref()?.code)
}

/// Explains the case `response`. `None` if the response has no [`effect`].
pub(super) fn advice(
    sent: &Routed<'_>,
    response: &Response<Bytes>,
    seen: &Seen,
) -> Option<(Option<String>, Option<Mark>)> {
    let (rules, effect) = (sent.protected()?, effect(sent, response, seen)?);
    let cause = cause(rules, sent, response, effect, seen);
    let (text, mark) = match effect {
        Disposition::Store => (stored(sent, response, seen)?, None),
        Disposition::Release => (
            "this response frees the key, so a retry or a corrected request runs. That is right only \
             if nothing was paid, and nothing can still be paid."
                .to_owned(),
            Some(Mark::Released),
        ),
        Disposition::Unknown => {
            let (then, mark) = advice::after_unknown(rules, sent, seen.is_sent_again);
            (format!("this response leaves the outcome unknown. {then}"), mark)
        }
    };
    let mut cookies = rules.scope.cookies();
    let changed = cookies.find(|it| it.is_changed(sent.request.headers(), response.headers()));
    let changed = changed.map(|cookie| {
        format!(
            " It also changes the cookie `{}` of the `scope`, so a browser's next click counts as \
             another caller's, and runs.",
            cookie.name()
        )
    });
    Some((Some(format!("{cause}, {text}{}", changed.unwrap_or_default())), mark))
}

/// The beginning of a sentence that names what has decided.
fn cause(
    rules: &Protection,
    sent: &Routed<'_>,
    response: &Response<Bytes>,
    effect: Disposition,
    seen: &Seen,
) -> String {
    let (status, head) = (response.status(), head(rules, sent, response));
    let is_stated = rules.policy.responses.stated(status).is_some();
    let cause = match (head.meaning(Ok(response.body())), head.fitting_rule(response.body())) {
        _ if seen.answers.first().is_some_and(|it| it.problem.is_some()) => {
            "Because the gateway can't pass it on"
        }
        (Meaning::InUse, _) => "Because it says that the key is still in use",
        (Meaning::Answered(own), _) if own != effect && rules.receipts.is_some() => {
            "With `receipts`"
        }
        _ if rules.webhook().is_some() && !status.is_success() => "On a webhook's route",
        (_, Some(index)) => return format!("By `response_rules[{index}]`"),
        _ if is_stated => "By `responses`",
        _ => "By default",
    };
    cause.to_owned()
}

fn stored(sent: &Routed<'_>, response: &Response<Bytes>, seen: &Seen) -> Option<String> {
    let retry = if last_code(seen) == Some(Code::NotReplayable) {
        "It is too large for `max_stored_body`, so a retry gets an error."
    } else {
        "A retry gets it again."
    };
    let corrected = if key::is_order(sent) {
        let remedy = freeing(sent.rules?, response.status());
        format!(" For that long, the order is blocked, also for a corrected request. {remedy}")
    } else if sent.kind() == Some(KeyKind::Client) && !response.status().is_success() {
        " A corrected request needs a new key.".to_owned()
    } else {
        String::new()
    };
    Some(format!("this response is final for {}. {retry}{corrected}", sent.retention()?))
}

/// Says how a response with `status` can free its order.
fn freeing(rules: &Protection, status: StatusCode) -> String {
    if !status.is_server_error() {
        return "If the response is a refusal that proves that nothing was paid, docs/use-cases/pay-each-order-once.md shows \
                how to free the order."
            .to_owned();
    }
    let rule = if rules.order.ignores_client_key { "No setting frees" } else { "Never free" };
    format!(
        "{rule} a 5xx, because it can follow a payment. If your API refuses payments this way, make \
         it return 402, or use `oncegate init --recipe form`, which blocks only an equal request, \
         for a short time."
    )
}

/// Says which of the [`refusals`] block an order, from the `effects` that they have had.
pub(super) fn blocking(sent: &Routed<'_>, effects: &[(StatusCode, Disposition)]) -> Option<String> {
    let (rules, retention) = (sent.protected()?, sent.retention()?);
    let statuses = |wanted| {
        let fitting = effects.iter().filter(|(_, effect)| *effect == wanted);
        let statuses: Vec<_> = fitting.map(|(status, _)| status.as_str().to_owned()).collect();
        Some(joined(&statuses, "or")).filter(|text| !text.is_empty())
    };
    let mut places = BTreeSet::new();
    for rule in &rules.response_rules {
        places.extend(rule.places());
    }
    let sentences = [
        statuses(Disposition::Store).map(|statuses| {
            format!(
                "If the API refuses the order with a status like {statuses}, a corrected request is \
                 blocked for {retention}."
            )
        }),
        statuses(Disposition::Unknown).map(|statuses| {
            format!("After {statuses}, it is blocked while the outcome is unknown.")
        }),
        statuses(Disposition::Release).map(|statuses| format!("After {statuses}, it runs.")),
        (!places.is_empty()).then(|| {
            format!("`response_rules` can decide otherwise, by {}.", quoted(places.into_iter()))
        }),
        Some("`--response FILE` shows what a real response does.".to_owned()),
    ];
    Some(sentences.into_iter().flatten().collect::<Vec<_>>().join(" "))
}
