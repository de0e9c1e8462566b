//! Runs `oncegate keys`.

mod advice;
mod arguments;
mod batch;
mod bulk;
mod columns;
mod decide;
mod erase;
mod file;
mod filter;
mod find;
mod held_back;
mod input;
mod listing;
mod pages;
mod paid_twice;
mod rebind;
mod reconcile;
mod release;
mod reload;
mod report;
mod source;
mod table;
mod token;

use std::path::Path;

use oncegate_core::{domain::KeyId, settings::ProcessEnvironment, telemetry::Chain};
use serde::Serialize;
use serde_json::Value;

use self::{
    advice::Routes,
    arguments::{ApiArguments, Decision, State},
    pages::{Pages, list},
    token::Token,
};
pub(super) use self::{
    arguments::{Keys, Name},
    reconcile::remove_results_of,
    reload::{Reload, reload},
    report::{Report, report},
};
use super::{
    Exit,
    address::{AdminAddress, Target},
};
use crate::{
    admin::{
        Advice, ApiClient, ApiError, KeyName, Reply, check_id_to_decide,
        types::{Key, Lookup},
    },
    app,
    config::{self, Setup},
};

/// The output of a command.
#[derive(Debug, Default)]
pub(super) struct Output {
    /// On standard output.
    pub(super) text: String,
    /// On standard error, so that programs that read the output don't get it.
    pub(super) note: String,
    pub(super) exit: Exit,
}

/// Why a command failed.
#[derive(Debug)]
pub(super) enum Failed {
    /// The command line is wrong, or a file that it names.
    Usage(String),
    /// The gateway refused, found nothing or didn't answer.
    Refused(String),
}

/// What `keys path --json` prints.
#[derive(Serialize)]
struct Place {
    id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<Box<Place>>,
    znode: Option<String>,
}

/// Shows a text and waits for a yes or a no. Returns `None` without a terminal.
pub(super) type Confirm<'a> = &'a (dyn Fn(&str) -> Option<bool> + Sync);

pub(super) async fn run(command: &Keys, confirm: Confirm<'_>) -> Result<Output, Failed> {
    match command {
        Keys::List { api, state, filter, limit, after, csv } => {
            let query = filter.query(state.map(State::as_str));
            let pages = Pages::new(client(api)?, &query, *limit, after.as_deref());
            match (api.json, csv) {
                (_, true) => listing::print(pages, listing::Csv::default()).await,
                (true, false) => listing::print(pages, listing::Json::default()).await,
                (false, false) => listing::print(pages, listing::Table::default()).await,
            }
        }
        Keys::Show { api, id } => {
            let client = client(api)?;
            let key = client.get(&format!("/keys/{id}")).await?;
            let note = check_id_to_decide(id).err().map(|_| {
                format!(
                    "note: this is the key whose id begins with {id}; to find the key that a client \
                     sent as {id}, use `oncegate keys lookup`\n"
                )
            });
            Ok(Output { note: note.unwrap_or_default(), ..Output::key(api, &client, &key).await? })
        }
        Keys::Find { api, text, csv } => find::find(api, text, *csv).await,
        Keys::Lookup { api, name } => {
            let name = key_name(name)?;
            let scope = input::members(&name)?;
            let (client, wanted) =
                (client(api)?, Lookup { route: name.route, key: name.key, scope });
            Output::key(api, &client, &client.post("/keys/lookup", &wanted).await?).await
        }
        Keys::Reconcile(arguments) => reconcile::run(arguments).await,
        Keys::PaidTwice(arguments) => paid_twice::run(arguments).await,
        Keys::Erase(erasure) => erase::erase(erasure, confirm).await,
        Keys::Path { config, name, json } => path(config, name, *json),
        Keys::Rebind { config, yes, force, forget_previous: true } => {
            rebind::forget_previous(config, *yes, *force, confirm).await
        }
        Keys::Rebind { config, yes, force, .. } => {
            rebind::rebind(config, *yes, *force, confirm).await
        }
        Keys::Resolve { api, id, answers, answer, decision } => match (id, answers) {
            (Some(id), _) => decide::resolve(api, id, answer, decision, confirm).await,
            (None, Some(file)) => bulk::resolve(api, file, answer, decision, confirm).await,
            (None, None) => Err(usage("name a key, or a file with --answers")),
        },
        Keys::Release { id, filter, released, decision, .. }
            if filter.status.is_some()
                && (!released.completed
                    || id.is_some()
                    || released.ids.is_some()
                    || decision.fencing_token.is_some()) =>
        {
            Err(usage(
                "--status needs --completed, and chooses the keys in place of an id or --ids",
            ))
        }
        Keys::Release { filter, released, .. }
            if filter.is_set() && !released.not_found && filter.status.is_none() =>
        {
            Err(usage("--route, --cause and --since only work with --not-found or --status"))
        }
        Keys::Release { api, id, released, filter, force, decision } => match id {
            Some(id) if *force => release::force(api, id, decision).await,
            Some(id) if released.completed => release::completed(api, id, decision, confirm).await,
            Some(id) => release::unknown(api, id, decision, confirm).await,
            None => bulk::release(api, released, filter, decision, confirm).await,
        },
    }
}

fn load(file: &Path) -> Result<Setup, Failed> {
    Setup::load(file, &ProcessEnvironment)
        .map_err(|errors| Failed::Usage(config::render_errors(&errors)))
}

fn path(file: &Path, name: &Name, as_json: bool) -> Result<Output, Failed> {
    let config = load(file)?;
    let name = key_name(name)?;
    let id = app::id_of_key(&config, &name).map_err(|error| usage(&error.to_string()))?;
    let previous = config.previous().and_then(|config| app::id_of_key(&config, &name).ok());
    let previous = previous.filter(|previous| *previous != id);
    let backend = config.plan().backend();
    if as_json {
        let place =
            |id: KeyId| Place { id: id.to_string(), previous: None, znode: backend.locate(&id) };
        return Ok(Output::json(&Place {
            previous: previous.map(place).map(Box::new),
            ..place(id)
        }));
    }
    let line = |id| backend.locate(&id).unwrap_or_else(|| id.to_string()) + "\n";
    let text = [id].into_iter().chain(previous).map(line).collect();
    if backend.locate(&id).is_some() {
        return Ok(Output::text(text));
    }
    let kind = backend.kind();
    let note =
        format!("the {kind} ledger has no znodes; this is the key id, for `oncegate keys show`\n");
    Ok(Output { note, ..Output::text(text) })
}

fn client(api: &ApiArguments) -> Result<ApiClient, Failed> {
    client_at(&api.address)
}

fn client_at(address: &AdminAddress) -> Result<ApiClient, Failed> {
    let Target { url, tls, why_usual, token } = address.find().map_err(Failed::Usage)?;
    let token = Token::find(token);
    let advice = Advice {
        if_unreachable: why_usual.map(|reason| format!("\nnote: {reason}")),
        if_unauthorized: Some(format!("; {}", token.remedy())),
    };
    ApiClient::new(url, token.read()?.as_ref())
        .map(|client| client.with_tls(tls).with_fallback(Token::fallback).with_advice(advice))
        .map_err(|error| usage(&format!("{}: {error}", token.source())))
}

pub(super) fn key_name(name: &Name) -> Result<KeyName, Failed> {
    let mut key = KeyName::new(name.route.clone(), name.key.clone());
    if let Some(file) = &name.scope_from {
        input::add_caller(&mut key, file)?;
    }
    Ok(key)
}

fn actor(decision: &Decision) -> String {
    decision.actor.clone().unwrap_or_else(input::user)
}

fn usage(text: &str) -> Failed {
    Failed::Usage(text.to_owned())
}

// === impl Output ===

impl Output {
    fn text(text: String) -> Self {
        Self { text, ..Self::default() }
    }

    fn json(value: &impl Serialize) -> Self {
        let text = serde_json::to_string_pretty(value);
        Self::text(text.expect("names are strings, and no value can fail") + "\n")
    }

    /// With each member, also with those that only a newer release knows.
    fn as_arrived(reply: &Reply) -> Result<Self, Failed> {
        Ok(Self::json(&reply.read::<Value>()?))
    }

    async fn key(api: &ApiArguments, client: &ApiClient, reply: &Reply) -> Result<Self, Failed> {
        if api.json {
            return Self::as_arrived(reply);
        }
        let key: Key = reply.read()?;
        Ok(Self::text(table::key(&key) + &Routes::read(client).await?.advice(&key)))
    }

    /// For a decision that leaves a key.
    fn decided(api: &ApiArguments, reply: &Reply, routes: &Routes) -> Result<Self, Failed> {
        if api.json {
            Self::as_arrived(reply)
        } else {
            Ok(Self::text(routes.decided(&reply.read()?)))
        }
    }
}

// === impl Failed ===

impl From<ApiError> for Failed {
    fn from(error: ApiError) -> Self {
        match &error {
            // The API refused the request as invalid, so the command line was wrong.
            ApiError::Refused { status, detail, .. } if status.as_u16() == 400 => {
                Self::Usage(detail.clone())
            }
            ApiError::Refused { .. }
            | ApiError::NotAsked(_)
            | ApiError::Advised(_)
            | ApiError::Foreign { .. }
            | ApiError::Unreadable(_) => Self::Refused(Chain(&error).to_string()),
        }
    }
}
