//! Chooses the verifier of a file that exists for a new route.
//!
//! A second verifier for the same login would be one more to keep current. Its name is also a part of
//! each key, so two routes that pay the same orders would not recognise each other's payments.

use oncegate_core::settings::{cite, one_of, visible};

use super::{error::InitError, recipe::FirstVerifier};
use crate::verifier::{Kind, Settings};

/// The name of the section of a verifier.
pub(super) fn kind(verifier: &Settings) -> &'static str {
    match verifier.kind {
        Kind::Jwt(_) => "jwt",
        Kind::Introspection(_) => "introspection",
        Kind::ForwardAuth(_) => "forward_auth",
        Kind::Webhook(_) => "webhook",
    }
}

/// The one of the `fitting` verifiers, or the first if all accept the same callers. `None` if there is none.
pub(super) fn choose(fitting: &[&Settings]) -> Result<Option<FirstVerifier>, InitError> {
    let Some(first) = fitting.first() else { return Ok(None) };
    if fitting.iter().any(|it| (&it.kind, &it.require) != (&first.kind, &first.require)) {
        let names: Vec<_> = fitting.iter().map(|it| &*it.name).collect();
        let mistake = format!(
            "the file has the verifiers {}; choose one by its settings, with --issuer, \
             --introspection or --forward-auth, and any --audience and --require",
            one_of(&names, "and")
        );
        return Err(InitError::Mistake { flag: "--caller", mistake });
    }
    // Only the edited file can load the real settings, so the answers are checked with examples.
    let url = "https://id.example.com".to_owned();
    let (kind, settings) = if matches!(first.kind, Kind::ForwardAuth(_)) {
        ("forward_auth", vec![("url", url)])
    } else {
        ("jwt", vec![("issuer", url), ("audience", "payments".to_owned())])
    };
    let stands_for = Some(first.name.to_string());
    Ok(Some(FirstVerifier { kind, settings, require: first.require.0.clone(), stands_for }))
}

/// Says which callers the new route lets in. `None` for a new `verifier`.
pub(super) fn note(verifier: &FirstVerifier) -> Option<String> {
    let mut note =
        format!("the new route uses the file's verifier `{}`", verifier.stands_for.as_ref()?);
    let required = verifier.require.iter().map(|(claim, value)| cite(&format!("{claim}={value}")));
    let required: Vec<_> = required.collect();
    if !required.is_empty() {
        note.extend([", so callers without ", &visible(&required.join(" and ")), " get 403"]);
    }
    Some(note)
}
