//! A request of a trial, with what the gateway finds in it. That only serves to explain the results.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{
    HeaderName, HeaderValue, Request,
    header::{HOST, USER_AGENT},
};
use oncegate_core::{
    domain::{
        CertificateName, CertificateNames, ClaimValues, ClientCertificate, Connection, Peer, Recipe,
    },
    settings::Measure,
};
use oncegate_tower::{
    idempotency::{
        FairSemaphore, Mode, Protection,
        identify::{Head, Key, KeyKind, Payer, Received, in_header},
    },
    message::{ErrorFormat, problem::IDEMPOTENCY_KEY},
    routing::Target,
};

use super::names::listed;
use crate::config::{Config, Route};

pub(super) struct Routed<'a> {
    /// As the server would pass it on.
    pub(super) request: Request<Bytes>,
    pub(super) route: Option<&'a Route>,
    /// The route's `idempotency`, in any mode, if it covers the request's method.
    pub(super) rules: Option<&'a Protection>,
    pub(super) key: Option<Key>,
    /// Those of the scope and of the references.
    pub(super) claims: ClaimValues,
    /// Whether the route refuses it for its key, its caller or its signature.
    is_refused: bool,
}

// === impl Routed ===

impl<'a> Routed<'a> {
    pub(super) async fn of(config: &'a Config, mut request: Request<Bytes>) -> Self {
        request.headers_mut().entry(HOST).or_insert(HeaderValue::from_static("localhost"));
        let (method, host) = (request.method(), Target::of(&request).host);
        let index = config.finder().find(method, host, request.uri().path()).ok();
        let route = index.map(|index| &config.routes[index]);
        let rules = route.and_then(|route| route.idempotency.as_ref().or(route.watched.as_ref()));
        let rules = rules.filter(|rules| rules.methods.contains(method));

        let proxy = config.listen.trusted_proxies.networks.first().map(ipnet::IpNet::addr);
        request
            .extensions_mut()
            .insert(Peer((proxy.unwrap_or(Ipv4Addr::LOCALHOST.into()), 0).into()));
        if rules.is_some_and(|rules| rules.scope.certificate_names().next().is_some()) {
            request.extensions_mut().insert(with_certificate());
        }
        let (head, body) = request.into_parts();
        let (mut key, mut claims, mut is_refused) = (None, ClaimValues::default(), false);
        if let Some(rules) = rules {
            let (path, query, headers) = (head.uri.path(), head.uri.query(), &head.headers);
            let payer = Payer::verified(&head, rules).await;
            let (received, threads) =
                (Received { path, query, headers, body: &body }, FairSemaphore::default());
            let found = Head { key: in_header(headers, rules), payer };
            let found = found.with_body(received, rules, &threads).await;
            is_refused = !matches!((&found.key, &found.payer), (Ok(None), _) | (Ok(_), Ok(_)));
            key = found.key.ok().flatten();
            let mut names: Vec<_> = rules.scope.claims().collect();
            let referred = rules.references.iter().flat_map(|references| references.claims());
            names.extend(referred.filter(|name| rules.scope.claims().all(|own| own != *name)));
            let is_asked = !names.is_empty() && !rules.skips_verifier(headers);
            if let Some(verifier) = rules.verifier.as_ref().filter(|_| is_asked) {
                claims = verifier.claims(&head, &rules.header, &names).await.unwrap_or_default();
            }
        }
        Self { request: Request::from_parts(head, body), route, rules, key, claims, is_refused }
    }

    /// The route's rules, if they protect new keys.
    pub(super) fn enforced(&self) -> Option<&'a Protection> {
        let is_watched = self.route?.idempotency.is_none();
        self.rules.filter(|rules| !is_watched && rules.mode == Mode::Protect)
    }

    /// The route's rules, if it has accepted the request's key and its caller.
    pub(super) fn protected(&self) -> Option<&'a Protection> {
        self.enforced().filter(|_| !self.is_refused && self.key.is_some())
    }

    /// How the route compares the request.
    pub(super) fn recipe(&self) -> Option<Arc<Recipe>> {
        let (rules, headers) = (self.rules?, self.request.headers());
        let keyless = rules.keyless.as_ref().filter(|_| self.kind() == Some(KeyKind::Content));
        let mut recipe = Arc::clone(keyless.map_or(&rules.recipe, |it| it.recipe(headers)));
        let compared = &mut Arc::make_mut(&mut recipe).headers;
        if rules.implies_authorization && rules.scope.is_claim_chosen(&self.claims) {
            compared.clear();
        } else {
            compared.extend(rules.user_headers(headers));
        }
        Some(recipe)
    }

    /// For how long its response is stored, with the name of the setting.
    pub(super) fn retention(&self) -> Option<String> {
        if let Some(window) = self.window() {
            return Some(format!("{window} (`keyless.window`)"));
        }
        Some(format!("{} (`retention.completed`)", shown(self.rules?.policy.retention.completed)))
    }

    /// For how long an equal request gets its response, if `keyless` identifies it.
    pub(super) fn window(&self) -> Option<String> {
        let keyless = self.rules?.keyless.as_ref();
        let keyless = keyless.filter(|_| self.kind() == Some(KeyKind::Content))?;
        Some(shown(keyless.policy.retention.completed))
    }

    pub(super) fn kind(&self) -> Option<KeyKind> {
        self.key.as_ref().map(|key| key.kind)
    }

    pub(super) fn key_header(&self) -> HeaderName {
        self.rules.map_or(IDEMPOTENCY_KEY, |rules| rules.header.clone())
    }

    pub(super) fn has_forwarded_scheme(&self) -> bool {
        self.request.headers().contains_key("x-forwarded-proto")
    }

    pub(super) fn is_for_stripe(&self) -> bool {
        let agent = self.request.headers().get(USER_AGENT);
        agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Stripe/"))
            || Target::of(&self.request).host == "api.stripe.com"
            || self.route.is_some_and(|route| route.errors == ErrorFormat::Stripe)
    }

    /// The remedy for clients that don't repeat a key.
    pub(super) fn order_recipe(&self) -> String {
        format!("make the order the key ({})", self.order_command())
    }

    pub(super) fn order_command(&self) -> String {
        let recipe = if self.is_for_stripe() { "stripe-order" } else { "order" };
        format!("`oncegate init --recipe {recipe}`")
    }

    /// Where the request has its key, like `/order in the body`.
    pub(super) fn key_place(&self) -> String {
        let header = self.key_header();
        let is_in_header =
            self.kind() == Some(KeyKind::Client) && self.request.headers().contains_key(&header);
        match self.rules.and_then(|rules| rules.key_from.as_ref()) {
            Some(sources) if !is_in_header => sources.to_string(),
            Some(_) | None => format!("the header {header}"),
        }
    }

    /// What makes two requests one for the route. `None` unless it protects this request.
    pub(super) fn protection(&self) -> Option<String> {
        let rules = self.protected()?;
        let key = match self.kind()? {
            KeyKind::Client => format!("the client's key, from {}", self.key_place()),
            KeyKind::Order => format!("the order, from {}", self.key_place()),
            KeyKind::Event => format!("the event's id, from {}", self.key_place()),
            KeyKind::Content => "its whole content (`keyless`)".to_owned(),
        };
        let scope = listed(&rules.scope.names());
        Some(if scope.is_empty() { key } else { format!("{key}, and its caller by {scope}") })
    }
}

fn shown(duration: Duration) -> String {
    Measure::Duration.show(duration.as_millis().try_into().unwrap_or(u64::MAX))
}

/// A request file has no certificate, so all requests get the same one.
fn with_certificate() -> Connection {
    let mut names = CertificateNames::default();
    for kind in CertificateName::ALL {
        names.add(kind, "stand-in");
    }
    let certificate = ClientCertificate { names, line: HeaderValue::from_static("::") };
    Connection { is_tls: true, certificate: Some(Arc::new(certificate)), is_anonymous: false }
}
