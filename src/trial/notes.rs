//! Says what else the gateway would do with a request, besides stopping its duplicates.

use http::HeaderName;
use oncegate_core::{
    domain::{Identity, KeyCarrier, KeySource, ReferenceSource, Role},
    settings::Name,
};
use oncegate_tower::{
    idempotency::identify::KeyKind,
    routing::{
        Target,
        pattern::{PathPattern, Segment},
    },
};

use super::{
    body, compared, key,
    names::{MAX_LISTED, joined, shown},
    routed::Routed,
};
use crate::{
    config::{Config, Setup, batch_advice},
    gateway::proxy::Forwarding,
};

/// In bytes. A shorter order would be found in names like `step-2`.
const MIN_PREFIXED_ORDER: usize = 3;

/// What a route's scope costs, by the name of its error.
const SCOPES: [(Name, &str); 2] = [
    (Name::ScopeAuthorization, "A retry with a renewed token, signature or session runs again"),
    (
        Name::ScopeForgeable,
        "A stranger with the scope's values gets the response, and a retry with others runs again",
    ),
];

pub(super) fn of(config: &Config, captured: &[&Routed<'_>]) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(sent) = captured.first().filter(|sent| sent.protected().is_some()) {
        notes.extend(compared::notes(sent));
        notes.extend(references(sent));
    }
    notes.extend(captured.iter().find_map(|sent| removed_scheme(config, sent)));
    notes.extend(captured.iter().find_map(|sent| cross_site(sent)));
    let batches = captured.iter().find_map(|sent| batch_advice(sent.request.uri().path()));
    notes.extend(batches.map(str::to_owned));
    notes
}

/// Also for a request that has the cookie, because Chromium sends one without `SameSite` for two minutes.
fn cross_site(sent: &Routed<'_>) -> Option<String> {
    sent.enforced()?.scope.cookies().next()?;
    (sent.request.headers().get("sec-fetch-site")? == "cross-site").then(|| {
        "The request comes from another site (`Sec-Fetch-Site: cross-site`), like a bank's page after \
         3-D Secure. A browser then leaves out a `SameSite` cookie, so the route can't identify the \
         buyer. Protect this path with `oncegate init --recipe order --caller none` \
         (docs/use-cases/browser-forms.md#3-d-secure)."
            .to_owned()
    })
}

/// The file's warnings about an id in the path of the request's route. If nothing protects the request,
/// the id in another route may be the reason.
pub(super) fn ids_in_paths(file: &Setup, sent: &Routed<'_>) -> Vec<String> {
    warnings(file, sent, Name::PathId)
        .take(MAX_LISTED)
        .map(|(field, text)| format!("`oncegate check` objects to `{field}`: {text}"))
        .collect()
}

/// Says which retries the scope or the fingerprint doesn't recognise, although the trial's own retry was.
pub(super) fn other_retries(file: &Setup, sent: &Routed<'_>) -> Vec<String> {
    let Some(rules) = sent.protected() else { return Vec::new() };
    let has = |name| warnings(file, sent, name).next().is_some();
    let of_scope = SCOPES.iter().filter(|(name, _)| has(*name));
    let mut sentences: Vec<_> =
        of_scope.map(|(name, text)| format!("{text} [{}].", name.as_str())).collect();
    let recipe = sent.recipe().filter(|_| sent.kind() != Some(KeyKind::Content));
    let is_token = |name: &&HeaderName| {
        let header = Identity::Header((*name).clone());
        sent.request.headers().contains_key(*name)
            && rules.scope.headers().all(|own| own != *name)
            && (header.is_renewed() || matches!(header.role(), Role::Login | Role::PerTry))
    };
    let tokens = recipe.iter().flat_map(|it| &it.headers).filter(is_token);
    let tokens: Vec<_> = tokens.map(|name| format!("`{}`", shown(name.as_str()))).collect();
    if !tokens.is_empty() {
        sentences.push(format!(
            "A retry must repeat {}. With a renewed token or a new signature, it doesn't run, but gets \
             `key-reused` and no replay.",
            joined(&tokens, "and")
        ));
    }
    sentences
}

/// The field and the text of each danger or warning with this name, for the route that protects the
/// request, or else for all routes.
fn warnings<'a>(
    file: &'a Setup,
    sent: &Routed<'_>,
    name: Name,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let own = sent.enforced().and(sent.route);
    let index = own.and_then(|own| file.routes.iter().position(|it| it.name == own.name));
    let start = index.map_or_else(String::new, |index| format!("routes[{index}]."));
    let dangers = file.dangers.iter().filter(move |it| it.usual().name == name);
    let warnings = file.warnings.iter().filter(move |it| it.name() == Some(name.as_str()));
    let dangers = dangers.map(|it| (it.error.field(), it.error.text()));
    let all = dangers.chain(warnings.map(|it| (it.field(), it.text())));
    all.filter(move |(field, _)| field.starts_with(&start))
}

/// Finds the request's order among the fixed segments of its route's path. A short code doesn't look
/// like an id, so only this comparison shows it.
pub(super) fn order_in_path(sent: &Routed<'_>) -> Option<String> {
    let sources = sent.protected().filter(|_| key::is_order(sent))?.key_from.as_ref()?;
    if sources.needed().any(|source| matches!(source, KeySource::Path(_))) {
        return None;
    }
    let (key, target) = (sent.key.as_ref()?.text.as_str(), Target::of(&sent.request));
    let is_order = |segment: &Segment| matches!(segment, Segment::Fixed(text) if key.split('/').any(|order| has_order(text, order)));
    let place = |path: &PathPattern| path.segments().iter().position(is_order);
    let paths = sent.route?.matching.paths.iter().filter(|path| path.matches(&target.path));
    // Another path of the route may cover all orders.
    let at = *paths.map(place).collect::<Option<Vec<_>>>()?.first()?;
    Some(format!(
        "Segment {at} of the route's path is the order of this request. So the route protects no other \
         order, and those can run twice. Write `{{order}}` in its place, in `match.path`."
    ))
}

/// Also finds it in `ORDER.json`, `ORDER:pay` and `order-ORDER`.
fn has_order(segment: &str, order: &str) -> bool {
    let (segment, order) = (segment.to_ascii_lowercase(), order.to_ascii_lowercase());
    let is_whole = |(at, _): (usize, &str)| {
        let (before, after) = (&segment[..at], &segment[at + order.len()..]);
        (before.is_empty() || before.ends_with(['-', '_']) && order.len() >= MIN_PREFIXED_ORDER)
            && (after.is_empty() || after.starts_with(['.', ':']))
    };
    !order.is_empty() && segment.match_indices(&order).any(is_whole)
}

/// Says which of the route's references an operator would see.
fn references(sent: &Routed<'_>) -> Option<String> {
    let (rules, request) = (sent.rules?, &sent.request);
    let wanted = rules.references.as_ref()?;
    let carrier = KeyCarrier {
        path: &rules.order.path_values(request.uri().path()),
        query: request.uri().query().unwrap_or_default(),
        headers: request.headers(),
        body: request.body(),
    };
    let values = wanted.read(carrier, &sent.claims);
    // The caller is no value that the request could have in a wrong place.
    let in_request = wanted.0.iter().filter(|(_, source)| *source != ReferenceSource::Scope);
    let (found, missing): (Vec<_>, Vec<_>) =
        in_request.partition(|(name, _)| values.get(name).is_some());
    let named = |references: &[&(Box<str>, ReferenceSource)], conjunction| {
        let names = references.iter().map(|(name, source)| format!("`{name}` in `{source}`"));
        joined(&names.collect::<Vec<_>>(), conjunction)
    };
    let is_in_body = |(_, source): &&(Box<str>, ReferenceSource)| {
        matches!(source, ReferenceSource::Content(KeySource::Form(_) | KeySource::Json(_)))
    };
    let remedy = if body::boundary(request).is_some() && missing.iter().any(is_in_body) {
        "The gateway reads no reference from a multipart body, so use the path, the query or a header."
    } else {
        "Write in `references` where the request has such a value."
    };
    let found = (!found.is_empty())
        .then(|| format!("Of the `references`, the gateway finds {}.", named(&found, "and")));
    let missing = (!missing.is_empty()).then(|| {
        format!(
            "The gateway finds no reference {}, so operators won't see it with this payment. {remedy}",
            named(&missing, "or")
        )
    });
    found.into_iter().chain(missing).reduce(|found, missing| format!("{found} {missing}"))
}

fn removed_scheme(config: &Config, sent: &Routed<'_>) -> Option<String> {
    let upstream = config.upstream_of(sent.route.filter(|_| sent.has_forwarded_scheme())?);
    let name = &upstream.name;
    let cause = match upstream.rewrite.forwarding {
        Forwarding::Remove => format!("upstream `{name}` has `forwarded_headers: false`."),
        _ if !config.listen.trusted_proxies.networks.is_empty() => return None,
        forwarding @ (Forwarding::Append | Forwarding::Keep) => {
            let keep = format!(", and `forwarded_headers: keep` into upstream `{name}`");
            format!(
                "the file trusts no proxy. If a proxy sends it, write that proxy's address into \
                 `listen.trusted_proxies`{}.",
                if forwarding == Forwarding::Keep { "" } else { &keep }
            )
        }
    };
    Some(format!("The gateway removes the request's X-Forwarded-Proto, because {cause}"))
}
