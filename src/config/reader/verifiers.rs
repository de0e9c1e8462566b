//! Reads the verifiers, and which of them a route uses.

use http::{HeaderName, Uri, uri::Scheme};

use super::{
    issuers::{self, filled, read_audiences, read_url},
    scope::check_claim_name,
    upstreams::{read_client_tls, read_name},
    webhook,
};
use crate::{
    domain::CallerRule,
    gateway::{NamedVerifier, proxy},
    settings::{Value, meant, one_of},
    verifier::{ForwardAuth, Introspection, Jwt, Kind, Require, Settings, Tls, check_jwks_file},
};

/// Reads the section of a kind.
type ReadKind = fn(&Value<'_>) -> Option<Kind>;

const KINDS: &[(&str, ReadKind)] = &[
    ("jwt", issuers::read_jwt),
    ("introspection", read_introspection),
    ("forward_auth", read_forward_auth),
    ("webhook", webhook::read),
];

/// Each one has its own connections, keys and metrics.
const MAX_VERIFIERS: usize = 256;

pub(super) fn read(file: &Value<'_>) -> Option<Vec<NamedVerifier>> {
    let Some(verifiers) = file.get("verifiers") else { return Some(Vec::new()) };
    let entries = verifiers.entries();
    if entries.len() > MAX_VERIFIERS {
        verifiers.error(&format!("has more than {MAX_VERIFIERS} verifiers"), "split the gateway");
        return None;
    }
    let read: Vec<_> =
        entries.iter().map(|(name, it)| read_verifier(read_name(&verifiers, name)?, it)).collect();
    // A value that is not a section was already reported.
    if verifiers.is_section() { read.into_iter().collect() } else { None }
}

/// The verifier in the `rules` of a route. The other arguments are `None` if they have errors.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn of_route(
    rules: &Value<'_>,
    verifiers: Option<&[NamedVerifier]>,
    scope: Option<&CallerRule>,
) -> Option<Option<NamedVerifier>> {
    let Some(name) = rules.get("verifier") else { return Some(None) };
    let verifier = find(&name, verifiers?)?;
    if let Some(webhook) = verifier.webhook() {
        webhook::check_route(rules, webhook);
    } else if rules.get("scope").is_none() {
        return name.is_not("needs a `scope`", "add one like `scope: [\"claim:sub\"]`");
    }
    if let (Some(scope), Some(field)) = (scope, rules.get("scope")) {
        check_claims(&field, scope.claims(), &verifier.settings().kind)?;
    }
    Some(Some(verifier.clone()))
}

pub(super) fn find<'a>(
    name: &Value<'_>,
    verifiers: &'a [NamedVerifier],
) -> Option<&'a NamedVerifier> {
    let text = name.text()?;
    verifiers.iter().find(|it| it.name() == text).or_else(|| {
        let names: Vec<_> = verifiers.iter().map(NamedVerifier::name).collect();
        let right = match meant(text, &names) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None if names.is_empty() => "add it to a section `verifiers`".to_owned(),
            None => format!("the verifiers are {}", one_of(&names, "and")),
        };
        name.is_not("is not a verifier", &right)
    })
}

/// Refuses claims that this kind can never have.
fn check_claims<'a>(
    field: &Value<'_>,
    mut names: impl Iterator<Item = &'a str>,
    kind: &Kind,
) -> Option<()> {
    if matches!(kind, Kind::Webhook(_)) && names.next().is_some() {
        field.error("a webhook has no claims", "leave it out");
        return None;
    }
    if matches!(kind, Kind::ForwardAuth(_)) && names.any(|it| it.parse::<HeaderName>().is_err()) {
        field.error(
            "has a claim that is not a header name",
            "with `forward_auth`, name a header of the service's response, like `X-Account-Id`",
        );
        return None;
    }
    Some(())
}

fn read_verifier(name: &str, verifier: &Value<'_>) -> Option<NamedVerifier> {
    let mut kinds = KINDS.iter().filter_map(|(key, read)| Some((verifier.get(key)?, read)));
    let (Some((section, read_kind)), None) = (kinds.next(), kinds.next()) else {
        if verifier.is_section() {
            let keys: Vec<_> = KINDS.iter().map(|(key, _)| *key).collect();
            verifier.error("needs exactly one kind", &format!("write {}", one_of(&keys, "or")));
        }
        return None;
    };
    let kind = read_kind(&section)?;
    let require = match verifier.get("require") {
        Some(require) => read_require(&require, &kind)?,
        None => Require::default(),
    };
    if let Some(audience) = section.get("audience")
        && let Kind::Jwt(Jwt { audiences, .. })
        | Kind::Introspection(Introspection { audiences, .. }) = &kind
        && audiences.is_empty()
        && require.0.is_empty()
    {
        return audience.is_not(
            "accepts tokens for any other service",
            "write the audience, or add `require` with a scope that only this API has",
        );
    }
    let tls = if kind.url().and_then(Uri::scheme) == Some(&Scheme::HTTPS) {
        let proxy::Tls { files, server_name, min_version } = read_client_tls(verifier)?;
        Some(Tls { files, server_name, min_version })
    } else if let Some(tls) = verifier.get("tls") {
        tls.error("is only for an `https` URL", "write `https://`, or leave this section out");
        return None;
    } else {
        None
    };
    if let Some(path) = kind.file()
        && let Err(wrong) = check_jwks_file(path)
    {
        let right = "write a URL with `https://`, or the path of a file with the issuer's keys";
        section.get("jwks")?.error(&wrong, right);
        return None;
    }
    let timeout = verifier.duration("timeout")?;
    Some(NamedVerifier::new(Settings { name: name.into(), kind, require, timeout, tls }))
}

pub(super) fn read_require(require: &Value<'_>, kind: &Kind) -> Option<Require> {
    let entries = require.entries();
    check_claims(require, entries.iter().map(|(name, _)| *name), kind)?;
    let read = entries.iter().map(|(name, value)| {
        check_claim_name(&require.named(name)?, name)?;
        Some(((*name).to_owned(), filled(value)?))
    });
    read.collect::<Option<_>>().map(Require)
}

fn read_introspection(section: &Value<'_>) -> Option<Kind> {
    Some(Kind::Introspection(Introspection {
        url: read_url(&section.get("url")?)?,
        audiences: read_audiences(section)?,
        client_id: filled(&section.get("client_id")?)?,
        client_secret: section.secret("client_secret")?,
    }))
}

fn read_forward_auth(section: &Value<'_>) -> Option<Kind> {
    Some(Kind::ForwardAuth(ForwardAuth { url: read_url(&section.get("url")?)? }))
}
