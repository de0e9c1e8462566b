//! The fields of `idempotency`.

use std::{sync::Arc, time::Duration};

use http::{HeaderName, Method, StatusCode};
use oncegate_core::{
    domain::{AcceptedKeys, CallerRule, KeySources, Recipe, ReferenceRules, Secret},
    section,
    settings::{
        Field, Measure, Shape, Value, Words,
        forms::{GIB, HEADER, HEADERS, MIB, NAME},
    },
};
use oncegate_ledger::RuleNames;

use super::{
    RouteParts,
    conflicts::{Facts, table},
    fingerprint::{self, FINGERPRINT},
    headers::{read_dropped, read_for_keys, read_own},
    key::{self, KEY},
    keyless::{self, KEYLESS},
    order,
    policy::{self, IN_PROGRESS, RETENTION, UNKNOWN_OUTCOME},
    probe::{read as read_probe, read_options},
    probe_fields::PROBE,
    references::{self, REFERENCE_NAME, REFERENCE_SOURCE},
    resend::{self, RECEIPTS, ResendLimits},
    responses::{RESPONSE_RULE, read_echoed, read_rules},
    scope::{self, IDENTITY},
    verifier,
};
use crate::{
    arbiter::{Disposition, Policy},
    call::Guarantee,
    idempotency::{CircuitBreaker, Keyless, Mode, OrderRules, ResponseRule, RouteVerifier},
    message::ErrorFormat,
    probe,
};

section! {
    fn read(rules, route: &RouteParts<'_>, facts: &Facts<'_>, first: &First);

    /// One route's settings.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Protection {
        /// The route's name, for logs, metrics and records.
        pub route: Arc<str> => Some(route.name.into()),
        pub mode: Mode = Field::default(
            "mode",
            "protect",
            Shape::OneOf(&["protect", "watch", "retire", "bypass"]),
            "`watch` protects nothing. It forwards all requests and counts what `protect` would have done, for `oncegate report`. `retire` protects only the keys that are already stored. `bypass` needs no ledger and forwards all requests, so even stored keys run again.",
        ) => Some(rules.choice("mode").unwrap_or(Mode::Protect)),
        /// Methods whose requests are keyed. Others pass through.
        pub methods: Vec<Method> => route.matching.map(|it| it.methods.clone().unwrap_or(USUAL_METHODS.into())),
        /// The request header that carries the key.
        pub header: HeaderName = Field::default("header", "Idempotency-Key", HEADER, "The header that contains the key.") => facts.header.cloned(),
        /// Whether a request without a key is refused. Otherwise it passes through.
        pub required: bool = Field::default(
            "required",
            "true",
            Shape::Flag,
            "If false, requests without a key are forwarded without protection, unless the route has `keyless`.",
        ),
        /// Identifies the caller. There is no default: without a scope, one caller could get another
        /// caller's answer.
        pub scope: CallerRule = Field::mandatory(
            "scope",
            Shape::AnyOf(&[Shape::Filled(&IDENTITY), Shape::OneOf(&["none"])]),
            "What identifies the caller: headers, `cookie:NAME` for one cookie, `claim:NAME` for a claim from the `verifier`, or `certificate:uri`, `certificate:dns` or `certificate:subject` for a name in the client's certificate. A request may lack a part that begins with `optional:`, but not all parts. It needs exactly one of those with `either:`. `none` if there is only one caller. A webhook needs none.",
        )
        .unless("verifier"); Field::default(
            "scope_missing",
            "reject",
            Shape::OneOf(&["reject", "anonymous"]),
            "What to do if a part of `scope` is missing. `reject` returns 400. `anonymous` treats all such requests as one caller.",
        ) => facts.scope.cloned(),
        /// Checks each protected request before its key is looked up.
        pub verifier: Option<RouteVerifier> = Field::optional(
            "verifier",
            Shape::Text(NAME),
            "The name of one of the `verifiers`. It checks each protected request, so a replay needs valid credentials, too.",
        ) => first.verifier.clone(),
        /// Set while the scope or `key_secret` changes.
        pub previous: Option<PreviousRules> = Field::optional(
            "previous_scope",
            Shape::AnyOf(&[Shape::Filled(&IDENTITY), Shape::OneOf(&["none"])]),
            "The `scope` that this file replaces, which can be `none`. Retries still find the keys that were stored with it.",
        ) => Some(None),
        /// Keys of different namespaces are different keys.
        pub namespace: Arc<str> = Field::optional(
            "namespace",
            Shape::Text(NAME),
            "Routes with the same namespace share their keys. The default is the route's name.",
        ) => read_namespace(rules, route.name),
        pub key: AcceptedKeys = Field::default(
            "key",
            "{}",
            Shape::Section(KEY),
            "Which keys are accepted, and where they are.",
        ) => key::read(rules),
        /// Where else requests have the key. They need no header then.
        pub key_from: Option<KeySources> => key::read_place(facts),
        pub order: OrderRules = Field::optional(
            "previous_key",
            Shape::OneOf(&["header"]),
            "Moves a running route from the header to `key.from` with `client_key: ignore`. Retries still find the keys that were stored by their header.",
        ) => Some(order::read(facts)),
        pub keyless: Option<Keyless> = Field::optional(
            "keyless",
            Shape::AnyOf(&[Shape::OneOf(&["none"]), Shape::Section(KEYLESS)]),
            "Protects requests without a key by their caller and fingerprint. It also stops an equal second purchase that was meant. `none` ends this at once, so that you can then remove it.",
        ) => Some(None),
        /// Whether the route gives up the requests that `keyless` has stored.
        pub ends_keyless: bool => Some(rules.get("keyless").is_some_and(|it| it.text() == Some("none"))),
        pub recipe: Arc<Recipe> = Field::default(
            "fingerprint",
            "{}",
            Shape::Section(FINGERPRINT),
            "What a retry must repeat, in addition to the method, host, path and query.",
        ) => read_recipe(facts),
        /// Whether `recipe` has `Authorization` by default, and not because the route lists it.
        pub implies_authorization: bool => Some(fingerprint::implies_authorization(facts)),
        /// How long a request waits while another one with its key is running. `None` refuses it at
        /// once.
        pub wait: Option<Duration> = Field::default(
            "in_progress",
            "{ wait: 10s }",
            Shape::AnyOf(&[Shape::OneOf(&["reject"]), Shape::Section(IN_PROGRESS)]),
            "What a retry gets while the first request is running. `reject` returns 409 at once. `wait` waits for the response first.",
        ) => policy::read_wait(rules),
        pub policy: Arc<Policy> = Field::default(
            "unknown_outcome",
            "reject",
            Shape::AnyOf(&[Shape::OneOf(&["reject", "retry"]), Shape::Section(UNKNOWN_OUTCOME)]),
            "What a retry gets if the first request may have run, but its response was lost. `reject` returns 409. `retry` sends the request again, up to 3 times in all.",
        ); Field::optional(
            "on_session_loss",
            Shape::OneOf(&["pause", "abort", "settle"]),
            "What happens to a running request if the gateway's lease on its key lapses. `pause` lets it go on until the session is lost. `abort` aborts it. `settle` returns 503, but lets it finish and stores the response for retries. The default is `pause` with ZooKeeper, unless the route has `retry`, `receipts` or a webhook. Otherwise it is `abort`.",
        ); Field::default("retention", "{}", Shape::Section(RETENTION), "How long keys are remembered.") => policy::read(facts).map(Arc::new),
        /// Set with `on_session_loss: pause`: how long a call may take without a lease.
        pub pauses_within: Option<Duration> => Some(None),
        /// Set if the ledger has sessions: for how long the client of a key whose holder is gone is asked to retry.
        pub heals_within: Option<Duration> => Some(None),
        /// The most bytes of a request's body. A larger request is refused.
        pub max_request_body: u64 = Field::default(
            "max_request_body",
            "1MiB",
            Shape::Number(Measure::Size, 1..=GIB),
            "The largest request body.",
        ),
        /// The most bytes of a stored body. Of a larger answer, only the fact is stored.
        pub max_stored_body: u64 = Field::default(
            "max_stored_body",
            "64KiB",
            Shape::Number(Measure::Size, 1..=16 * MIB),
            "The largest response that is stored. A larger one reaches only the first client.",
        ),
        /// They come before the policy's `responses`. The first that fits counts.
        pub response_rules: Vec<ResponseRule> = Field::optional(
            "responses",
            Shape::Statuses(Disposition::WORDS),
            "What a response of the API means. `store` replays it to retries. `release` lets retries run. `unknown` refuses retries, because the request may have run. Use `release` for a 409 only if the API recognises the forwarded key.",
        ); Field::optional(
            "response_rules",
            Shape::List(&Shape::Section(RESPONSE_RULE)),
            "Up to 64 rules that also look at the headers and the body of a response. They come before `responses`. The first rule whose conditions all hold decides.",
        ) => read_rules(rules),
        pub circuit_breaker: Option<CircuitBreaker> = Field::default(
            "circuit_breaker",
            "true",
            Shape::Flag,
            "If true, new keys get 503 while the API fails, so that they stay free for their retries. The breaker opens for an operation after ten failed calls since its last success, and its next success closes it. The failed calls also count for outlier detection. With a webhook, `keyless`, `scope: none` or `host_header: endpoint`, the default is false.",
        ) => Some(route.matching.filter(|_| has_breaker(facts)).map(|it| CircuitBreaker::new(route.name, Arc::clone(&it.paths)))),
        /// Set if the API records each request under its receipt, so that retries can be sent.
        pub receipts: Option<Guarantee> = Field::optional(
            "receipts",
            RECEIPTS,
            "If true, you guarantee that every server of the API records `Idempotency-Receipt` in the transaction of the payment. Retries of unknown keys are then sent for 23 hours, and each payment runs exactly once. A section in place of `true` gives the same guarantee, with other limits.",
        ) => Some(guarantee(rules, route.name, "receipts")),
        /// Set with `receipts`, or with `retry.within`.
        pub resend_limits: Option<ResendLimits> => Some(resend::read(facts)),
        /// Stored with each intent.
        pub references: Option<Arc<ReferenceRules>> = Field::optional(
            "references",
            Shape::Map(&REFERENCE_NAME, &REFERENCE_SOURCE),
            "Up to 8 named values that show operators which payment a key is. Each comes from a JSON pointer, `path:NAME`, `query:NAME`, `form:NAME`, `claim:NAME`, `header:NAME` or `scope`, and has up to 128 bytes. With `key_secret`, they are encrypted. Write `caller: scope` to store who sent the request: claims and names of certificates as text, and headers and cookies as a digest, which needs `key_secret`.",
        ) => first.references.clone(),
        /// Set if the handler fails without the whole body, which then waits for `100 Continue`.
        pub expect_continue: Option<Guarantee> = Field::optional(
            "expect_continue",
            Shape::Flag,
            "If true, you guarantee that the handler fails if the body is missing or cut off. A handler whose fields are all optional may not fail. The gateway then sends the body only after `100 Continue`. If the API turns the request away before that, the gateway tries another server, or releases the key.",
        ) => Some(guarantee(rules, route.name, "expect_continue")),
        /// How to ask the upstream about unknown outcomes. Needs `store_key` and `forward_key`.
        pub probe: Option<Arc<probe::Rule>> = Field::optional(
            "probe",
            Shape::Section(PROBE),
            "Asks the API about unknown outcomes, and gives retries the response that it finds. It releases a key only with `release_after`. Stores the client's keys, like `store_key`.",
        ) => rules.optional("probe", |probe| read_probe(probe, facts)),
        pub probe_options: probe::Options => read_options(facts, first.references.as_ref().and_then(Option::as_deref), route.longest_lease),
        /// Whether the ledger stores the method, the path and the key of each request until it is answered.
        pub store_key: bool = Field::default(
            "store_key",
            "false",
            Shape::AnyOf(&[Shape::Flag, Shape::OneOf(&["always"])]),
            "If true, the ledger stores the method, path and key of each request until it has a response, so that operators can look up an unknown outcome. `always` keeps them and the `references` until the key expires or is erased, so that operators can also find a completed payment. With `key_secret`, the key is encrypted.",
        ) => rules.word("store_key", &[("false", false), ("true", true), ("always", true)]).map(|it| it || rules.get("probe").is_some()),
        /// Whether a completed key keeps them, and its references.
        pub keeps_name: bool => Some(rules.get("store_key").is_some_and(|it| it.text() == Some("always"))),
        /// Whether the wrapped service gets the key header.
        pub forward_key: bool = Field::default(
            "forward_key",
            "pass",
            Shape::OneOf(&["pass", "strip", "replace"]),
            "`pass` forwards the key to the API, `strip` does not. `replace` sends a UUID in its header, which stays the same until the key is released.",
        ) => rules.word("forward_key", &[("pass", true), ("strip", false), ("replace", true)]),
        /// Set to `true` on replayed answers.
        pub replay_header: HeaderName = Field::default(
            "replay_header",
            "Idempotent-Replayed",
            HEADER,
            "This header is `true` on replayed responses.",
        ) => read_replay_header(facts),
        /// Replaces the format's status for a key that is used for another request.
        pub reused_status: Option<StatusCode> = Field::optional(
            "reused_status",
            Shape::Number(Measure::Count, 400..=422),
            "The status of `key-reused`: 400, 409 or 422. By default it is 422, or 400 with `errors: stripe`.",
        ) => Some(rules.get("reused_status").and_then(|it| read_reused_status(&it))),
        /// Response headers to leave out of stored answers, besides those that are never stored.
        pub drop_headers: Vec<HeaderName> = Field::optional("drop_headers", HEADERS, "More headers that replays leave out.") => rules.list("drop_headers", read_dropped),
        /// Request headers that a replay repeats.
        pub echo_headers: Vec<HeaderName> = Field::optional("echo_headers", HEADERS, "Headers that a replay copies from the retry.") => read_echoed(facts),
        pub replay_cookies: bool = Field::optional(
            "replay_cookies",
            Shape::Flag,
            "If true, replays have the response's `Set-Cookie` for one minute, because a browser reads only the response to its last click. Needs `answer_secrets`, and a required cookie in `scope` that is a secret of one browser.",
        ) => Some(rules.flag("replay_cookies") == Some(true)),
        /// The format of the layer's own errors.
        pub errors: ErrorFormat => Some(route.errors),
        pub opens_gate: OpensGate => Some(OpensGate::Service),
        /// Lets the ledger refuse ids by outdated rules. Set when the route is built.
        pub rule_names: Option<Arc<RuleNames>> => Some(None),
    }
}

/// What made a route's key ids before a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviousRules {
    pub scope: CallerRule,
    pub secret: Option<Arc<Secret>>,
}

/// Who opens the gate, after which an attempt may have run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpensGate {
    /// The layer does, before it calls the wrapped service. Right for any service.
    Layer,
    /// The wrapped service does, through the [`Gate`](oncegate_ledger::Gate) in the request's
    /// extensions. It can open the gate right before it writes the first byte, so that a failure
    /// before that frees the key.
    Service,
}

/// The fields that others depend on. Each is `None` if it has errors.
#[derive(Debug)]
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(crate) struct First {
    verifier: Option<Option<RouteVerifier>>,
    references: Option<Option<Arc<ReferenceRules>>>,
}

/// Protected unless the route names others.
pub(crate) const USUAL_METHODS: [Method; 2] = [Method::POST, Method::PATCH];

pub fn read(rules: &Value<'_>, route: &RouteParts<'_>) -> Option<Protection> {
    let header = rules.get("header").and_then(|header| read_for_keys(&header));
    let RouteParts { matching, upstream, .. } = *route;
    let facts = Facts { matching, upstream, header: header.as_ref(), ..Facts::of(rules) };
    let mut scope = scope::read(&facts);
    let verifier = verifier::of_route(&Facts { scope: scope.as_ref(), ..facts }, route.verifiers);
    let named = verifier.as_ref().and_then(Option::as_ref);
    if let Some(sender) = named.filter(|verifier| verifier.webhook().is_some()) {
        scope = scope.map(|scope| scope.verified_by(sender.name()));
    }
    let proof = named.map(|verifier| verifier.proof());
    let facts = Facts { scope: scope.as_ref(), proof, ..facts };
    facts.check(table::RECEIPTS);
    let references = references::read(&facts, scope.is_some() && verifier.is_some());
    let first = First { verifier: verifier.clone(), references };
    let own = Protection::read(rules, route, &facts, &first)?;
    if own.ends_keyless {
        return Some(own);
    }
    let keyless = rules
        .optional("keyless", |field| keyless::read(field, &facts, &own.policy, &own.recipe))?;
    Some(Protection { keyless, ..own })
}

/// The facts of a valid route, for the conflicts that are checked with the rest of the file. `section`
/// is its `idempotency`.
pub(crate) fn facts<'a>(rules: &'a Protection, section: &'a Value<'a>) -> Facts<'a> {
    Facts {
        header: Some(&rules.header),
        scope: Some(&rules.scope),
        proof: rules.verifier.as_ref().map(|verifier| verifier.proof()),
        ..Facts::of(section)
    }
}

fn read_namespace(rules: &Value<'_>, route: &str) -> Option<Arc<str>> {
    Some(rules.optional("namespace", Value::name)?.as_deref().unwrap_or(route).into())
}

fn read_recipe(facts: &Facts<'_>) -> Option<Arc<Recipe>> {
    let mut recipe = fingerprint::read(&facts.get("fingerprint")?, facts)?;
    // A route for one host has one authority, which clients may write with or without a port.
    recipe.authority &= facts.matching?.host.is_none();
    Some(Arc::new(recipe))
}

/// By default, a route has none if one bad batch could block everybody, or if the API is a provider's. Nor has a
/// route with `keyless`, whose buyers don't retry by themselves.
fn has_breaker(facts: &Facts<'_>) -> bool {
    let is_on = facts.rules.flag("circuit_breaker") == Some(true);
    if !facts.rules.is_default("circuit_breaker") {
        return is_on;
    }
    let has_callers = facts.scope.is_some_and(|scope| !scope.parts().is_empty());
    let is_provider = facts.upstream.is_some_and(|upstream| upstream.names_endpoint);
    let is_keyless = facts.get("keyless").is_some_and(|keyless| keyless.is_section());
    is_on && has_callers && !is_provider && !is_keyless
}

fn read_replay_header(facts: &Facts<'_>) -> Option<HeaderName> {
    let field = facts.get("replay_header")?;
    let name = read_own(&field)?;
    facts.about(&field).check(table::REPLAY_HEADER);
    Some(name)
}

/// Others would tell clients to renew their credentials, or that the payment has failed.
fn read_reused_status(status: &Value<'_>) -> Option<StatusCode> {
    match status.text()? {
        known @ ("400" | "409" | "422") => known.parse().ok(),
        _ => status.is_not("has another meaning", "write 400, 409 or 422"),
    }
}

fn guarantee(rules: &Value<'_>, route: &str, setting: &'static str) -> Option<Guarantee> {
    (rules.get(setting)?.is_section() || rules.flag(setting)?)
        .then(|| Guarantee::new(route, setting))
}
