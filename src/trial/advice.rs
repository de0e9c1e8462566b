//! Explains the result of a case, and names the setting or recipe that would help.

use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE};
use oncegate_core::domain::Code;
use oncegate_tower::{
    arbiter::Disposition,
    idempotency::{Meaning, Protection, Recovery, Resend, identify::KeyKind},
    message::problem::Problem,
};

use super::{
    api,
    body::{self, Part},
    boundary,
    case::{Case, Seen},
    compared,
    difference::{self, Parts},
    key,
    names::{MAX_LISTED, listed, listed_up_to},
    routed::Routed,
    stand_ins, unprotected,
};
use crate::{config::Config, gateway::NamedVerifier, verifier::Kind};

/// What qualifies the number of runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// The route allows the second run, because the API or a webhook's handler must recognise it.
    Resend,
    /// The route allows the second run without such a guarantee.
    BlindResend,
    /// It holds only if the real verifier finds one caller in both requests.
    SameCallerAssumed,
    /// The given response has freed the key.
    Released,
}

/// Ends a sentence about requests whose fields are equal or ignored.
const BYTES: &str =
    "their bytes. The gateway compares those if `fingerprint.body` can't read a body.";

/// Two requests of a browser can differ in many headers, and any of them can be the one that matters.
const MAX_DIFFERENCES: usize = 20;

pub(super) fn of(
    config: &Config,
    case: Case,
    sent: [&Routed<'_>; 2],
    seen: &Seen,
) -> (Option<String>, Option<Mark>) {
    let problem = seen.answers.last().and_then(|answer| answer.problem.as_ref());
    if seen.runs == 0 {
        let first = seen.answers.first().and_then(|answer| answer.problem.as_ref());
        return (first.map(|problem| refusal(config, sent[0], problem)), None);
    }
    let passed = if seen.runs > 1 { &sent[..] } else { &[] };
    if let Some(why) = passed.iter().find_map(|it| unprotected::why(config, it)) {
        return (Some(why), None);
    }
    let Some(rules) = sent[0].enforced() else {
        return (problem.map(|problem| refusal(config, sent[1], problem)), None);
    };
    if case == Case::Again
        && seen.runs == 1
        && problem.is_none()
        && may_be_two_callers(config, rules, sent)
    {
        let doubt = format!(
            "The requests differ in {}. They run once only if the route's `verifier` finds the same \
             claims for both, which a trial can't know.",
            listed_up_to(&difference::of_requests(sent), MAX_DIFFERENCES, 0)
        );
        return (Some(doubt), Some(Mark::SameCallerAssumed));
    }
    let advice = match (case, problem) {
        (_, Some(problem)) if problem.code == Code::KeyReused => Some(reused(sent)),
        (Case::LostResponse, _) => {
            let (advice, mark) = two_payments(rules, sent)
                .map_or_else(|| after_unknown(rules, sent[0], seen.runs > 1), |why| (why, None));
            return (Some(advice), mark);
        }
        (Case::AtOnce | Case::HangUp, Some(problem)) if problem.code == Code::InProgress => None,
        (_, Some(problem)) if problem.code == Code::OutcomeUnknown => not_stored(rules),
        (_, Some(problem)) => Some(refusal(config, sent[1], problem)),
        (Case::Again, None) if seen.runs == 1 => merged(sent),
        (_, None) if seen.runs == 1 => None,
        (Case::NewKey, None) if sent[1].kind() == Some(KeyKind::Client) => {
            Some(new_key(rules, sent[0]))
        }
        (Case::Again, None) => two_payments(rules, sent)
            .or_else(|| not_stored(rules))
            .or_else(|| Some(format!("The requests differ in {BYTES}"))),
        (_, None) => not_stored(rules).or_else(|| two_payments(rules, sent)),
    };
    (advice, None)
}

/// Says what the route overlooks in two requests that it takes for one. `None` if they are equal.
fn merged(sent: [&Routed<'_>; 2]) -> Option<String> {
    let parts = difference::of_requests(sent);
    (!parts.is_empty()).then(|| {
        format!(
            "The second request gets the first one's response, although they differ in {}. If that \
             makes it another purchase, `fingerprint` must compare it, for example by \
             `fingerprint.headers`. If it makes it another caller, add it to `scope`.",
            listed_up_to(&parts, MAX_DIFFERENCES, 0)
        )
    })
}

/// Whether a service would read the callers' claims from headers that differ.
fn may_be_two_callers(config: &Config, rules: &Protection, sent: [&Routed<'_>; 2]) -> bool {
    let is_remote = matches!(
        stand_ins::verifier_kind(config, rules),
        Some(Kind::Introspection(_) | Kind::ForwardAuth(_))
    );
    let [one, other] = sent.map(|it| {
        let mut headers = it.request.headers().clone();
        headers.remove(&rules.header);
        headers.remove(CONTENT_LENGTH);
        headers
    });
    let is_asked = !rules.skips_verifier(&one) && !rules.skips_verifier(&other);
    is_remote && is_asked && rules.scope.claims().next().is_some() && one != other
}

fn refusal(config: &Config, sent: &Routed<'_>, problem: &Problem) -> String {
    let is = |code: Code| problem.code == code;
    let remedy = if is(Code::NoRoute) || is(Code::BadRequest) && sent.route.is_none() {
        unprotected::nearest(config, sent)
    } else if is(Code::KeyMissing) {
        unprotected::without_key(sent)
    } else if is(Code::KeyInvalid) && has_two_keys(sent) {
        "If `key.from` names an order, write `key.client_key: ignore`.".to_owned()
    } else {
        let remedies = [
            (Code::KeyInvalid, "`key` sets which keys are valid, and where they are."),
            (
                Code::ScopeMissing,
                "Add that to the request, or write in `scope` what your clients send.",
            ),
            (Code::RequestTooLarge, "Raise `max_request_body`."),
            (
                Code::HeadersTooLarge,
                "It may have 100 lines, and the bytes of `listen.max_header_size`.",
            ),
            (Code::CredentialsInvalid, "Compare them with the route's `verifier`."),
            (Code::CallerForbidden, "Compare them with the verifier's `require`."),
            (
                Code::SignatureInvalid,
                "Check the verifier's `secrets`. The body must have exactly the bytes that were signed.",
            ),
            (Code::Overloaded, "Raise it in `limits`."),
        ];
        remedies.into_iter().find(|(code, _)| is(*code)).map_or("", |(_, remedy)| remedy).to_owned()
    };
    format!("{} {remedy}", NamedVerifier::without_advice(problem)).trim_end().to_owned()
}

fn has_two_keys(sent: &Routed<'_>) -> bool {
    let compares = |it: &Protection| {
        it.key_from.is_some() && !it.order.ignores_client_key && it.webhook().is_none()
    };
    sent.rules.is_some_and(compares) && sent.request.headers().contains_key(sent.key_header())
}

/// Explains why the retry after an unknown outcome was sent, or was not.
pub(super) fn after_unknown(
    rules: &Protection,
    sent: &Routed<'_>,
    is_resent: bool,
) -> (String, Option<Mark>) {
    if !is_resent {
        return (unknown(rules, sent), None);
    }
    let is_blind = !rules.resends() && rules.webhook().is_none();
    (resend(rules), Some(if is_blind { Mark::BlindResend } else { Mark::Resend }))
}

fn resend(rules: &Protection) -> String {
    let guarantee = match Recovery::of(rules).resend {
        Resend::WithReceipt { .. } => {
            "`receipts` allows this resend. It pays once if every server of the API records the receipt \
             in the transaction of the payment. Test that with `oncegate receipts verify`."
        }
        Resend::WithKey(_) => {
            "`unknown_outcome.retry.within` allows this resend. It pays once if the API recognises the \
             key that it gets, for at least that long."
        }
        Resend::Blindly(_) | Resend::Never if rules.webhook().is_some() => {
            "A webhook's route allows this resend, so that no event is lost. The handler must be safe \
             to run again after a lost response. `unknown_outcome: reject` would refuse it."
        }
        Resend::Blindly(_) | Resend::Never => {
            "`unknown_outcome: retry` allows this resend. It pays twice unless the API itself \
             recognises the request. `unknown_outcome: reject` would refuse it."
        }
    };
    guarantee.to_owned()
}

fn unknown(rules: &Protection, sent: &Routed<'_>) -> String {
    let end = match (sent.kind(), &rules.probe) {
        (Some(KeyKind::Content), _) => "an operator decides, or `keyless.unknown` ends",
        (_, Some(_)) => "the `probe` finds the payment, or an operator decides",
        (_, None) => "an operator decides. With `receipts` or a `probe`, it can find out by itself",
    };
    format!("The gateway can't know whether the API has paid, so it refuses retries until {end}.")
}

/// `None` if the route stores the response of the stand-in.
fn not_stored(rules: &Protection) -> Option<String> {
    let (head, body) = api::response().into_parts();
    let meaning = rules.response_head(head.status, &head.headers, 1, true).meaning(Ok(&body));
    let effect = match meaning {
        Meaning::Answered(Disposition::Store) => return None,
        Meaning::Answered(Disposition::Release) => "frees the key",
        Meaning::Answered(Disposition::Unknown) | Meaning::InUse => "leaves the outcome unknown",
    };
    Some(format!(
        "By `responses` or `response_rules`, the stand-in's 200 {effect}. The response to a successful \
         payment must have `store`."
    ))
}

fn new_key(rules: &Protection, first: &Routed<'_>) -> String {
    let effect = if rules.keyless.is_some() {
        "`keyless` does nothing for a request that has a key, so a new key pays again."
    } else {
        "A new key is a new payment."
    };
    let clients = if first.is_for_stripe() {
        "Stripe's SDKs make a new key for each call unless you pass one, so"
    } else {
        "If your clients or their SDK make new keys,"
    };
    format!("{effect} {clients} {}.", first.order_recipe())
}

fn reused(sent: [&Routed<'_>; 2]) -> String {
    format!(
        "The requests have one key, but differ in {}",
        content(sent).unwrap_or_else(|| BYTES.to_owned())
    )
}

/// Why two protected requests count as two payments. `None` if they count as one.
fn two_payments(rules: &Protection, sent @ [first, second]: [&Routed<'_>; 2]) -> Option<String> {
    let other = second.enforced()?;
    if other.namespace != rules.namespace {
        return Some(format!(
            "The requests take the routes `{}` and `{}`, which don't share their keys. Give both one `namespace`.",
            rules.route, other.route
        ));
    }
    let mut reasons = Vec::new();
    let callers = difference::of_callers(rules, sent);
    if !callers.is_empty() {
        reasons.push(format!(
            "The requests differ in {}, so they have two callers. Write in `scope` what stays the same, \
             such as a claim from a `verifier`.",
            listed(&callers)
        ));
    }
    let [one, two] = sent.map(|it| it.key.as_ref().map(|key| &key.text));
    if sent.iter().all(|it| it.kind() == Some(KeyKind::Content)) {
        reasons.extend(content(sent).map(|parts| format!("The requests differ in {parts}")));
    } else if one != two {
        let keyed = if first.kind() == Some(KeyKind::Content) { second } else { first };
        let remedy = match keyed.kind() {
            Some(KeyKind::Client)
                if rules.key_from.is_none() || key::made_by_client(rules).is_some() =>
            {
                new_key(rules, keyed)
            }
            _ if rules.is_unverified() => {
                "Without a signature, the whole body is a part of the key.".to_owned()
            }
            _ => "Write in `key.from` only what stays the same for one payment.".to_owned(),
        };
        reasons.push(format!(
            "The requests differ in their key, from {}. {remedy}",
            keyed.key_place()
        ));
    }
    (!reasons.is_empty()).then(|| reasons.join(" "))
}

/// The end of a sentence about the fingerprints, and a remedy.
fn content(sent: [&Routed<'_>; 2]) -> Option<String> {
    let recipe = &sent[0].recipe()?;
    let Parts { named: parts, unnamed } = difference::of_content(recipe, sent);
    let is_boundary = |part: &Part| [Part::Boundary, Part::Header(CONTENT_TYPE)].contains(part);
    let of_user = sent[0].rules?.user_headers(sent[0].request.headers());
    let is_of_user = |part: &Part| matches!(part, Part::Header(name) if name == AUTHORIZATION || of_user.contains(name));
    let is_other_page = sent[0].kind() == Some(KeyKind::Content)
        && compared::page_tokens(sent[0]).iter().any(|token| parts.contains(token));
    let remedy = if is_other_page {
        format!(
            "They seem to come from two loaded pages, and each page may pay. Don't ignore a field that \
             tells pages apart, or a second purchase gets the first one's response. To stop a second \
             page, {}.",
            sent[0].order_recipe()
        )
    } else if parts.iter().all(is_boundary)
        && sent.iter().all(|it| body::boundary(&it.request).is_some())
    {
        boundary::remedy(recipe, &sent[0].request)
    } else if parts.iter().all(Part::can_be_ignored) {
        "If a retry may change that, list it in `fingerprint.ignore`, with `fingerprint.body: json` or `form`."
            .to_owned()
    } else if recipe.compares_other_headers()
        && parts.iter().all(|it| matches!(it, Part::Header(_)))
    {
        "That tells a validation from a payment. If both are one click, let your script or proxy send the \
         same headers each time (docs/use-cases/requests-without-a-key.md#other-headers)."
            .to_owned()
    } else if parts.iter().all(is_of_user) {
        "That keeps one user from getting another's response. If both are one user with a renewed \
         token, put a claim of a `verifier` into the scope, and keep the old one as `previous_scope` \
         (docs/guide/keys-and-callers.md#a-token-is-renewed-before-the-retry)."
            .to_owned()
    } else if parts == [Part::Host] {
        "If both hosts lead to one API, write `fingerprint.host: ignore`.".to_owned()
    } else if parts.contains(&Part::Spelling) {
        "Set `fingerprint.body` to the format of the body.".to_owned()
    } else {
        "A retry must repeat the method, the path and all that `fingerprint` compares.".to_owned()
    };
    (!parts.is_empty()).then(|| format!("{}. {remedy}", listed_up_to(&parts, MAX_LISTED, unnamed)))
}
