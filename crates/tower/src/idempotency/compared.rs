//! Chooses the headers that a retry must repeat, on a route that compares `Authorization` by default.
//!
//! Several users can share the API key in its scope. Each record has the names of its compared headers, so
//! the choice can follow the first request.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue, header::AUTHORIZATION};
use oncegate_core::domain::{CallerRule, ClaimValues, Identity, Recipe, Role, Subject};

use super::Protection;

/// Each record stores the names, so their number and their length are limited.
const MAX_HEADERS: usize = 16;
const MAX_NAME_BYTES: usize = 128;

// === impl Protection ===

impl Protection {
    /// The `headers` other than `Authorization` that identify the user within a scope.
    pub fn user_headers(&self, headers: &HeaderMap) -> Vec<HeaderName> {
        // A receipt hashes the fingerprint, and an API must recognise the receipt of a late retry.
        if !self.implies_authorization || self.receipts.is_some() {
            return Vec::new();
        }
        let mut names = Vec::new();
        // Each request comes here, so the quickest tests are the first.
        for name in headers.keys() {
            if !Role::is_usual(name) && !self.is_in_each_id(name) && self.names_user(name) {
                names.push(name.clone());
            }
        }
        if names.len() > 1 {
            // Equal requests then have equal recipes, in whatever order their headers come.
            names.sort_unstable_by(|one, other| one.as_str().cmp(other.as_str()));
            names.truncate(MAX_HEADERS);
        }
        names
    }

    #[cold]
    fn names_user(&self, name: &HeaderName) -> bool {
        if name == AUTHORIZATION || *name == self.header || name.as_str().len() > MAX_NAME_BYTES {
            return false;
        }
        self.verifier.as_ref().is_some_and(|verifier| verifier.token_header() == Some(name))
            || matches!(Role::of_header(name), Role::Account | Role::Login | Role::ConstantSecret)
    }

    /// While the scope changes, a new key can still get its previous id.
    fn is_in_each_id(&self, name: &HeaderName) -> bool {
        let has = |scope: &CallerRule| scope.headers().any(|own| own == name);
        has(&self.scope) && self.previous.as_ref().is_none_or(|it| has(&it.scope))
    }
}

/// The recipe for a request with a key, if it is not that of its route. The digests of a written list never
/// change, because receipts hash them.
pub(super) fn own_recipe(
    subject: &Subject,
    claims: &ClaimValues,
    settings: &Protection,
    scope: &CallerRule,
) -> Option<Arc<Recipe>> {
    if !settings.implies_authorization {
        return None;
    }
    let with = |headers| Some(Arc::new(Recipe { headers, ..Recipe::clone(&settings.recipe) }));
    // The claim names the user, whose token may then be renewed.
    if settings.scope.is_claim_chosen(claims) {
        return with(Vec::new());
    }
    // Comparing a few names is quicker than hashing one.
    let has_authorization = || subject.headers.keys().any(|name| name == AUTHORIZATION);
    // An API finds the receipt of a payment even if the ledger lacks its key, so the default must not change
    // the receipts of callers who send no token. Anyone with their API key can get their responses anyway.
    if settings.receipts.is_some() && !has_authorization() {
        return with(Vec::new());
    }
    let mut more = settings.user_headers(&subject.headers);
    // Anyone who reads the ledger could test guesses of a password against the fingerprint. With the
    // credentials of the scope, each guess needs them, too. A retry has the same ones, or another key id.
    let is_password = |name: &HeaderName| subject.headers.get(name).is_some_and(has_password);
    if subject.secret.is_none()
        && (has_authorization() && is_password(&AUTHORIZATION) || more.iter().any(is_password))
    {
        more.extend(credentials(scope).cloned());
    }
    if more.is_empty() { None } else { with([AUTHORIZATION].into_iter().chain(more).collect()) }
}

/// The headers of `scope` that seem to be credentials.
pub(super) fn credentials(scope: &CallerRule) -> impl Iterator<Item = &HeaderName> {
    scope.headers().filter(|name| Identity::Header((*name).clone()).is_credential())
}

fn has_password(value: &HeaderValue) -> bool {
    const SCHEME: &[u8] = b"basic ";
    value.as_bytes().get(..SCHEME.len()).is_some_and(|it| it.eq_ignore_ascii_case(SCHEME))
}
