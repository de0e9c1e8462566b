//! Runs `oncegate try`: sends the duplicates of one request through the real gateway, and counts how
//! often its API gets them.
//!
//! A trial connects to nothing. [`world`] builds only the routes, around parts that are all in memory.

mod advice;
mod api;
mod body;
mod boundary;
mod case;
mod command;
mod compared;
mod difference;
mod key;
mod names;
mod notes;
mod output;
mod response;
mod routed;
mod stand_ins;
mod unprotected;
mod world;

use std::{io, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use oncegate_ledger::backend::OpenError;
use oncegate_tower::{arbiter::Disposition, idempotency::identify::KeyKind};
use tokio::time::timeout;

pub(crate) use self::command::Try;
use self::{
    advice::Mark,
    case::{Case, Seen},
    routed::Routed,
    world::{Answer, World},
};
use crate::config::{Config, ConfigError, Setup, render_errors};

/// What a configuration does with the duplicates of a request. It has no value from the request.
#[derive(Debug)]
struct Trial {
    /// The name of the request's route.
    route: Option<String>,
    /// How the route protects the request, if it does.
    protection: Option<String>,
    rows: Vec<Row>,
    /// What the given response does to the key, if the request has one and reaches the API.
    effect: Option<Disposition>,
    /// Whether the route seems to protect only the one id that its path contains.
    has_id_in_path: bool,
    /// Sentences about retries with another token, which the trial can't send.
    other_retries: Vec<String>,
    /// What `keyless` does to a purchase that is no duplicate, as a sentence.
    equal_purchase: Option<String>,
    /// What else the gateway would do with the request, besides stopping its duplicates.
    notes: Vec<String>,
    /// What the trial had to assume, a sentence or two each.
    stand_ins: Vec<String>,
}

#[derive(Debug)]
struct Row {
    case: Case,
    /// False if the case is about a key, and the request has none. It then repeats `retry`.
    applies: bool,
    /// How often the API has received the whole request.
    runs: usize,
    /// In the order of the requests. One whose client hangs up has none.
    answers: Vec<Answer>,
    mark: Option<Mark>,
    /// Why that has happened, and what would help.
    advice: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum TrialError {
    #[error("{}", render_errors(.0))]
    Config(Vec<ConfigError>),
    /// The options are wrong, or a file that they name.
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    Runtime(#[from] io::Error),
    #[error(
        "can't check the signature of the request, because `{0}` needs a variable or a file that this \
         machine lacks; `oncegate check` names it"
    )]
    SecretMissing(String),
    #[error("could not open a ledger in memory")]
    Ledger(#[from] OpenError),
    #[error("the case `{0}` did not end")]
    Stuck(&'static str),
}

/// For each case. Only a fault takes that long, because nothing waits for a time to pass.
const CASE_TIMEOUT: Duration = Duration::from_secs(30);

const AGAIN_AFTER_RELEASE: &str = "That is the result after a success. The given response frees the \
                                   key, so after that one, this request runs.";

/// Tries each case with an empty ledger. `lacking` are the fields that the file's reader has replaced.
async fn run(
    file: &Setup,
    lacking: &[String],
    request: &Request<Bytes>,
    again: Option<&Request<Bytes>>,
    given: Option<&Response<Bytes>>,
) -> Result<Trial, TrialError> {
    let config = &world::offline(file);
    let first = Routed::of(config, request.clone()).await;
    let again = match again {
        Some(again) => Some(Routed::of(config, again.clone()).await),
        None => None,
    };
    let captured: Vec<_> = [&first].into_iter().chain(&again).collect();
    if let Some(field) = captured.iter().find_map(|it| stand_ins::missing_secret(it, lacking)) {
        return Err(TrialError::SecretMissing(field.clone()));
    }
    let rebuilt = boundary::renewed(&first);
    let has_new_boundary = rebuilt.is_some();
    let retry = Routed::of(config, rebuilt.unwrap_or_else(|| request.clone())).await;
    let renewed = Routed::of(config, key::renewed(&retry)).await;
    let keyless = Routed::of(config, key::removed(&first)).await;
    let keyless_retry = Routed::of(config, key::removed(&retry)).await;
    let has_key = first.protected().is_none() || first.kind() != Some(KeyKind::Content);
    let (mut rows, mut effect) = (Vec::new(), None);
    for case in Case::ALL {
        let response = given.filter(|_| case == Case::Response);
        let sent = match (case, &again) {
            (Case::Retry | Case::AtOnce | Case::HangUp | Case::LostResponse, _) => [&first, &retry],
            (Case::NewKey, _) => [&first, &renewed],
            (Case::NoKey, _) => [&keyless, &keyless_retry],
            (Case::Again, Some(again)) => [&first, again],
            (Case::Response, _) if response.is_some() => [&first; 2],
            (Case::Again | Case::Response, _) => continue,
        };
        let seen = play(config, case, sent, response).await?;
        effect = effect.or(response.and_then(|it| response::effect(&first, it, &seen)));
        let explained = response.and_then(|it| response::advice(&first, it, &seen));
        let (advice, mark) = explained.unwrap_or_else(|| advice::of(config, case, sent, &seen));
        let applies = has_key || !matches!(case, Case::NewKey | Case::NoKey);
        rows.push(Row { case, applies, runs: seen.runs, answers: seen.answers, mark, advice });
    }
    let is_stopped = |row: &&mut Row| row.case == Case::Again && row.runs == 1;
    if let Some(again) =
        rows.iter_mut().find(is_stopped).filter(|_| effect == Some(Disposition::Release))
    {
        let merged = again.advice.take().filter(|_| again.answers.iter().any(|it| it.is_replay));
        again.advice = Some(merged.map_or_else(String::new, |it| it + " ") + AGAIN_AFTER_RELEASE);
    }
    let mut notes = notes::ids_in_paths(file, &first);
    if notes.is_empty() {
        notes.extend(notes::order_in_path(&first));
    }
    let has_id_in_path = first.protected().is_some() && !notes.is_empty();
    notes.extend(refusals(config, &first).await?);
    notes.extend(notes::of(config, &captured));
    Ok(Trial {
        route: first.route.map(|route| route.name.clone()),
        protection: first.protection(),
        rows,
        effect,
        has_id_in_path,
        other_retries: notes::other_retries(file, &first),
        equal_purchase: compared::equal_purchase(&first, &keyless),
        notes,
        stand_ins: stand_ins::of(file, lacking, &captured, has_new_boundary, given.is_some()),
    })
}

/// `response` replaces the API's usual one.
async fn play(
    config: &Config,
    case: Case,
    sent: [&Routed<'_>; 2],
    response: Option<&Response<Bytes>>,
) -> Result<Seen, TrialError> {
    let world = World::start(config).await?;
    world.api.respond_with(response.cloned());
    let playing = timeout(CASE_TIMEOUT, case.play(&world, sent)).await;
    playing.map_err(|_| TrialError::Stuck(case.name()))
}

/// Lets the API refuse an order in the usual ways, and says which of them block it.
async fn refusals(config: &Config, sent: &Routed<'_>) -> Result<Option<String>, TrialError> {
    if !key::is_order(sent) {
        return Ok(None);
    }
    let mut effects = Vec::new();
    for refusal in response::refusals() {
        let seen = play(config, Case::Response, [sent; 2], Some(&refusal)).await?;
        let Some(effect) = response::effect(sent, &refusal, &seen) else { return Ok(None) };
        effects.push((refusal.status(), effect));
    }
    Ok(response::blocking(sent, &effects))
}
