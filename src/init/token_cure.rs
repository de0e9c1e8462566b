//! Names the cures for a caller whose token may be renewed, which depend on the header that has the token.

use http::{
    HeaderName,
    header::{AUTHORIZATION, COOKIE},
};
use oncegate_core::{
    domain::{Presence, Role},
    settings::{Danger, Name},
};

use super::{caller, cure, draft::Draft, login, shell::shell_word};

const FORWARDED: &str = "claim:X-Account-Id";

const UNVERIFIED: &str =
    "docs/use-cases/jwt-and-oauth-callers.md#tokens-that-the-gateway-cant-verify";

/// Like [`cure::explain`], but with a cure that fits the header in which the caller of the `draft` sends its token.
pub(super) fn explain(danger: &Danger, draft: &Draft<'_>) -> String {
    let is_of_token = matches!(danger.usual().name, Name::ScopeAuthorization | Name::OrderScope);
    let parts: Vec<_> = caller::parts(&draft.caller).collect();
    let token = parts.iter().find(|(_, part)| part.eq_ignore_ascii_case(&danger.subject.text));
    let token = token.filter(|_| is_of_token && !login::has_claim(&draft.caller));
    let Some(&(prefix, token)) = token else { return cure::explain(danger) };
    let is_alternative = prefix == Presence::Either.prefix();
    // Without its other parts, the scope could join callers that it now separates.
    let with_others = |first: &str| {
        // A service for forward auth checks all the alternatives.
        let replaces_all = is_alternative && first == FORWARDED;
        let own = if is_alternative && !replaces_all { prefix } else { "" };
        let others = parts.iter().filter(|it| it.1 != token && !(replaces_all && it.0 == prefix));
        let others = others.flat_map(|&(prefix, part)| [",", prefix, kind_of(part), part]);
        shell_word(&[own, kind_of(first), first].into_iter().chain(others).collect::<String>())
    };
    // A browser's cookie is no token that a verifier could read.
    let Some(header) = token.parse::<HeaderName>().ok().filter(|name| name != COOKIE) else {
        return cure::explain(danger);
    };
    let mut text =
        format!("{}; let the gateway verify the login, and name its account:", cure::wrong(danger));
    let mut offer = |kind: &str, flags: &str, claim: &str| {
        text.extend([format!("\n  {kind:<20}{flags} --caller {}", with_others(claim))]);
    };
    if header == AUTHORIZATION {
        offer("for JWTs:", "--issuer URL --audience NAME", "claim:sub");
        let flags = "--introspection URL --client-id ID --audience NAME";
        offer("for opaque tokens:", flags, "claim:sub");
    } else if login::can_have_jwt(&header) {
        offer("for JWTs:", "--issuer URL --audience NAME", token);
    }
    offer("for other logins:", "--forward-auth URL", FORWARDED);
    // Strangers can guess an order, and a request without a key has no random part.
    let has_random_keys = ["key", "keyless"].iter().all(|it| draft.recipe.get(it).is_none());
    let is_token = header == AUTHORIZATION
        || login::can_have_jwt(&header)
        || Role::of_header(&header) == Role::PerTry;
    if is_token && has_random_keys && !caller::has_cookie(&draft.caller) {
        let mut headers: Vec<_> = parts.iter().map(|(_, part)| *part).collect();
        // Several users can share the token in another header.
        if headers.iter().all(|name| AUTHORIZATION != *name) {
            headers.push("Authorization");
        }
        text += &without_verifier(token, &headers.join(", "));
    }
    text
}

/// A JWT verifier refuses a token that is bound to a proof, and can't read a signature.
fn without_verifier(token: &str, headers: &str) -> String {
    format!(
        "\nFor DPoP, or a signature that is new in each try, use `--forward-auth`, or the way for tokens that \
         the gateway can't verify: give `--caller none`, and before the first start, add `headers: [{headers}]` \
         to the `fingerprint` of each new route, and `key: {{ format: uuid }}` beside it. Without those, a \
         stranger gets the responses. A retry with another `{token}` then gets 422 and must look its payment \
         up, but never pays again. That is safe only if keys are random, and every caller sends that header \
         ({UNVERIFIED})."
    )
}

/// `--caller` takes a header without a dash only after this prefix.
fn kind_of(part: &str) -> &'static str {
    if part.contains(['-', ':']) { "" } else { "header:" }
}
