//! Releases one key.

use std::collections::BTreeSet;

use super::{
    Confirm, Failed, Output, actor,
    advice::Routes,
    arguments::{ApiArguments, Decision},
    client,
    decide::{ask, ask_or_note, is_absent},
    table,
};
use crate::admin::{
    ApiClient, ApiError, Reply,
    types::{HoldReason, Key, LookedAt, Refusal, Releasable, Release, Released, State},
    verdict::{self, Moment, words::printable},
};

/// Frees an unknown key, after a person has looked at it.
pub(super) async fn unknown(
    api: &ApiArguments,
    id: &str,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let client = client(api)?;
    let key: Key = client.get(&format!("/keys/{id}")).await?.read()?;
    if key.is_releasable() {
        let hint =
            "the key is completed; to let its request run again, add --completed (key-completed)";
        return Err(Failed::Refused(hint.to_owned()));
    }
    let (routes, keys) = (Routes::read(&client).await?, std::slice::from_ref(&key));
    let mut note = warnings(keys, &routes, "warning: ");
    // The gateway refuses all other keys, and says why.
    if !decision.yes && key.state == State::Unknown {
        let (shown, consequence) = (table::key(&key), consequence(keys, &routes));
        let text = format!("{shown}\n{consequence}Are you sure that it did not run?");
        note += &ask_or_note(confirm, &text, "released")?;
    }
    let target = format!("/keys/{}/release", key.id);
    let wanted = request(decision, Some(decision.fencing_token.unwrap_or(key.fencing_token)));
    let reply = match client.post(&target, &wanted).await {
        // The last release refuses `confirm`, so it is sent only after this refusal.
        Err(refusal) if refusal.has_code(Refusal::RELEASE_HELD_BACK) => {
            let (reason, warning) = confirmed(&client, &key.id, refusal, decision, confirm).await?;
            note += &warning;
            client.post(&target, &Release { confirm: Some(reason), ..wanted }).await?
        }
        reply => reply?,
    };
    Ok(Output { note, ..output(api, &reply, Some(&key), &routes)? })
}

/// Lets a person confirm a release that the gateway has held back. Returns its reason, and a warning to print.
async fn confirmed(
    client: &ApiClient,
    id: &str,
    refusal: ApiError,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<(HoldReason, String), Failed> {
    let key: Key = client.get(&format!("/keys/{id}")).await?.read()?;
    let Some(held) = key.release_held_back else { return Err(refusal.into()) };
    let warning = format!("warning: {}\n", printable(&held.detail));
    if decision.yes {
        return Ok((held.reason, warning));
    }
    match ask(confirm, &format!("{warning}The payment may have run. Release the key anyway?")) {
        Err(Failed::Usage(_)) => {
            Err(Failed::Refused(format!("{refusal}; confirm at a terminal, or add --yes")))
        }
        asked => asked.map(|()| (held.reason, String::new())),
    }
}

/// Frees a stored failure, an order or an event of a webhook. Always warns, also in a script.
pub(super) async fn completed(
    api: &ApiArguments,
    id: &str,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let client = client(api)?;
    let key: Option<Key> = match client.get(&format!("/keys/{id}")).await {
        // Repeating a release makes all gateways drop their copies.
        Err(error) if is_absent(&error) && decision.fencing_token.is_some() => None,
        key => Some(key?.read()?),
    };
    let (routes, keys) = (Routes::read(&client).await?, key.as_slice());
    let risk = worst(keys).map_or_default(|of| format!("warning: {}\n", of.risk()));
    let note = risk + &warnings(keys, &routes, "warning: ");
    // The gateway refuses all other keys, and says why.
    if let Some(key) = key.as_ref().filter(|key| !decision.yes && key.is_releasable()) {
        ask(confirm, &format!("{}\n{}Release it?", table::key(key), consequence(keys, &routes)))?;
    }
    let token = decision.fencing_token.or(key.as_ref().map(|key| key.fencing_token));
    let wanted = Release { completed: true, ..request(decision, token) };
    let id = key.as_ref().map_or(id, |key| &key.id);
    let reply = client.post(&format!("/keys/{id}/release"), &wanted).await?;
    Ok(Output { note, ..output(api, &reply, key.as_ref(), &routes)? })
}

/// Takes the lock of a key from a holder that can't be working anymore.
pub(super) async fn force(
    api: &ApiArguments,
    id: &str,
    decision: &Decision,
) -> Result<Output, Failed> {
    let client = client(api)?;
    let key: Option<Key> = match client.get(&format!("/keys/{id}")).await {
        // A lock without a record has no attempt yet.
        Err(error) if is_absent(&error) => None,
        key => Some(key?.read()?),
    };
    let routes = Routes::read(&client).await?;
    let token = key.as_ref().map(|key| decision.fencing_token.unwrap_or(key.fencing_token));
    let wanted = Release { force: true, ..request(decision, token) };
    let id = key.as_ref().map_or(id, |key| &key.id);
    let reply = client.post(&format!("/keys/{id}/release"), &wanted).await?;
    output(api, &reply, key.as_ref(), &routes)
}

/// What the API needs to release an unknown key.
pub(super) fn request(decision: &Decision, token: Option<u64>) -> Release {
    Release {
        reason: decision.reason.clone(),
        actor: Some(actor(decision)),
        fencing_token: LookedAt::Named(token),
        force: false,
        completed: false,
        confirm: None,
    }
}

/// The most dangerous kind among these keys.
pub(super) fn worst(keys: &[Key]) -> Option<Releasable> {
    let kinds = || keys.iter().filter_map(verdict::releasable);
    kinds().find(|of| *of == Releasable::Unknown).or_else(|| kinds().max())
}

/// The further ways in which one of these keys can pay twice, each on a line that begins with `prefix`.
pub(super) fn warnings(keys: &[Key], routes: &Routes, prefix: &str) -> String {
    let all = keys.iter().filter_map(|key| routes.release(key)).flat_map(|advice| advice.warnings);
    let all: BTreeSet<_> = all.collect();
    all.iter().flat_map(|warning| [prefix, warning, "\n"]).collect()
}

/// What happens if these keys are released. It comes before the question.
pub(super) fn consequence(keys: &[Key], routes: &Routes) -> String {
    let seconds = keys.iter().map(|key| key.may_still_run_seconds).max().unwrap_or_default();
    let wait = verdict::too_early(seconds, if keys.len() == 1 { "it" } else { "some of them" });
    [
        wait.map_or_default(|wait| wait + "\n"),
        warnings(keys, routes, ""),
        routes.retries(keys, Moment::Released),
        worst(keys).map_or_default(|of| format!("{}\n", of.risk())),
    ]
    .concat()
}

/// `before` is the key as the command has read it.
fn output(
    api: &ApiArguments,
    reply: &Reply,
    before: Option<&Key>,
    routes: &Routes,
) -> Result<Output, Failed> {
    let Released { id, state } = reply.read()?;
    if api.json || state != Released::ABSENT {
        return Output::decided(api, reply, routes);
    }
    Ok(Output::text(routes.released(&id, before)))
}
