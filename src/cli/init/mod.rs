//! Writes a first configuration file, from a few answers or from an OpenAPI file.

mod error;
mod files;
mod ledger;
mod login;
mod outcome;
mod question;
#[cfg(test)]
mod tests;

use std::{
    cell::Cell,
    env,
    path::{Path, PathBuf},
};

use clap::Args;
use oncegate_core::settings::Environment;

pub(super) use self::error::InitError;
use self::{
    files::NewFiles,
    ledger::Ledger,
    login::Login,
    outcome::Outcome,
    question::{Ask, Question},
};
use super::openapi::OpenApi;
use crate::config::{
    self, FirstConfig, FirstSite, FirstVerifier, Setup, WithClientSecret,
    openapi::{Api, Callers},
};

#[derive(Args, Debug)]
pub(super) struct Init {
    /// The URL of your API, like `http://127.0.0.1:9000`. Repeat it for each server.
    #[arg(long, value_name = "URL")]
    upstream: Vec<String>,
    /// The path of its health check, like `/healthz`. Protected requests then go only to healthy servers.
    #[arg(long, value_name = "PATH")]
    health: Option<String>,
    /// The path of the requests that must not run twice, like `/v1/charges` or `/v1/payments/{id}/refund`.
    #[arg(long, value_name = "PATH", conflicts_with = "openapi")]
    path: Option<String>,
    /// The header that identifies the caller, like `X-Api-Key`, or a verified claim, like `claim:sub`.
    /// With `--openapi` or a verifier, commas separate several.
    #[arg(long, value_name = "HEADER")]
    caller: Option<String>,
    /// Protects the handler of this sender's webhooks. The signing secret comes from `WEBHOOK_SECRET`.
    #[arg(long, value_name = "SENDER", value_parser = config::SENDERS)]
    #[arg(conflicts_with_all = ["caller", "openapi", "Login"])]
    webhook: Option<String>,
    /// Pays each order once, whatever key the client sends. Names the order: `path:NAME` for a placeholder
    /// of `--path`, a JSON pointer, `query:NAME` or `form:NAME`. Commas separate several parts.
    #[arg(long, value_name = "SOURCE", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["webhook", "openapi", "receipts"])]
    key_from: Vec<String>,
    /// The new file.
    #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
    config: PathBuf,
    #[command(flatten)]
    api: OpenApi,
    #[command(flatten)]
    login: Login,
    #[command(flatten)]
    outcome: Outcome,
    #[command(flatten)]
    ledger: Ledger,
}

const ALL_WRITES: &str = "No operation declares a key. Require an Idempotency-Key in each POST and PATCH? [y/optional/N] ";

const UPSTREAM: Question<'_> =
    Question { text: "Where is your API?", flag: "--upstream", example: "http://127.0.0.1:9000" };

const PATH: Question<'_> = Question {
    text: "Which path has the requests that must not run twice?",
    flag: "--path",
    example: "/v1/charges",
};

const CALLER: Question<'_> = Question {
    text: "Which header identifies the caller?",
    flag: "--caller",
    example: "X-Api-Key",
};

/// Writes the file, and returns what to do next. An embedded ledger will be in `folder`.
pub(super) fn run(
    arguments: &Init,
    folder: &Path,
    environment: &dyn Environment,
    ask: Ask<'_>,
) -> Result<String, InitError> {
    let file = &arguments.config;
    // Checked before the questions, so that no answer is lost.
    if file.symlink_metadata().is_ok() {
        return Err(InitError::Exists(file.display().to_string()));
    }
    let has_asked = Cell::new(false);
    let ask: Ask<'_> = &|text| ask(text).inspect(|_| has_asked.set(true));
    let mut api = arguments.api.load()?;
    if let Some(api) = &mut api {
        offer_all_writes(api, ask)?;
    }
    let environment = &WithClientSecret(environment);
    let (answers, verifier) = answers(arguments, api.as_ref(), environment, ask)?;
    let store = arguments.ledger.store(environment, ask)?;
    // A command line that has all other answers must not wait for the next two.
    let store = store.map(|it| if has_asked.get() { ledger::asked(it, ask) } else { it });
    let is_dialogue =
        has_asked.get() && arguments.webhook.is_none() && arguments.key_from.is_empty();
    let outcome = if is_dialogue { arguments.outcome.asked(ask) } else { arguments.outcome };
    let site = FirstSite {
        folder,
        store: store.as_ref(),
        has_receipts: outcome.receipts,
        ..arguments.site()
    };
    let text = match &api {
        Some(api) => api.configuration(&answers, verifier.as_ref(), site)?,
        None if arguments.webhook.is_some() => answers.webhook_text_in(site),
        None => answers.text_in(site, verifier.as_ref()),
    };
    let text = config::with_order_key(&outcome.add_to(&text), &arguments.key_from);
    let mut files = NewFiles::next_to(file);
    ledger::create_secrets(site, &mut files)?;
    let mut loaded = Setup::parse(&file.display().to_string(), text.as_bytes(), environment)
        .map_err(|errors| {
            InitError::Invalid(errors.iter().take(1).map(ToString::to_string).collect())
        })?;
    let private = files.private();
    files.finish(&text)?;
    // All routes have the same scope, and so the same warnings.
    loaded.warnings.dedup_by(|one, other| one.text() == other.text());
    let mut report = config::render_warnings(&loaded.warnings);
    if let Some(api) = &api {
        report
            .extend(api.callers().advice(&answers.caller).iter().map(|it| format!("note: {it}\n")));
        report += &api.audit(&loaded.config).text;
    }
    if let Some(sender) = &arguments.webhook {
        report += if sender == "unverified" {
            "note: adjust `key` in the file to your sender; docs/webhooks.md has recipes\n"
        } else {
            "note: set WEBHOOK_SECRET to the sender's signing secret\n"
        };
        if sender == "hmac" {
            report += "note: adjust `signature` and `key` in the file to your sender\n";
        }
    }
    if !arguments.key_from.is_empty() {
        report += "note: add the status of your validation errors to `responses` in the file, or \
                   such an error blocks its order\n";
    }
    let (program, file) = (shell_word(&program()), shell_word(&file.to_string_lossy()));
    report.extend(verifier.as_ref().and_then(login::warning));
    report += &outcome.notes(&program);
    if let Some(verifier) = verifier {
        if verifier.needs_secret() {
            report.extend([
                "note: set ",
                FirstVerifier::CLIENT_SECRET,
                " to the client's secret\n",
            ]);
        }
        report.extend([format!("note: `{program} doctor --config {file}` tries the verifier\n")]);
    }
    let next = if store.is_some() {
        format!(
            "wrote {file}, and its secrets into {}; back them up, and give each gateway a copy
create the ledger, write the id that this prints into `ledger.id`, and start the gateways:

  {program} ledger init --config {file}
  {program} doctor --config {file}
",
            private.display()
        )
    } else if site.has_key_secret() {
        let private = private.display();
        format!(
            "wrote {file}, and its secret into {private}; back it up, and start the gateway:\n\n"
        )
    } else {
        format!("wrote {file}; start the gateway:\n\n")
    };
    Ok(format!("{report}{next}  {program} serve --config {file}\n"))
}

// === impl Init ===

impl Init {
    /// With an embedded ledger, which needs no other file.
    fn site(&self) -> FirstSite<'_> {
        let more_upstreams = self.upstream.get(1..).unwrap_or_default();
        FirstSite {
            more_upstreams,
            health: self.health.as_deref(),
            ..FirstSite::embedded(Path::new("."))
        }
    }
}

/// Refuses to go on with a file that would protect nothing.
fn offer_all_writes(api: &mut Api, ask: Ask<'_>) -> Result<(), InitError> {
    if !api.has_keys() {
        match ask(ALL_WRITES).as_deref() {
            Some("y" | "Y" | "yes") => api.protect_all_writes(true),
            Some("optional") => api.protect_all_writes(false),
            Some(_) | None => {}
        }
    }
    if api.has_keys() {
        return Ok(());
    }
    Err(InitError::NoKeys(format!("\n{}", api.skipped()).trim_end().to_owned()))
}

fn answers(
    arguments: &Init,
    api: Option<&Api>,
    environment: &dyn Environment,
    ask: Ask<'_>,
) -> Result<(FirstConfig, Option<FirstVerifier>), InitError> {
    let site = arguments.site();
    let mistake = |upstream: &str, path: &str, caller: &str, verifier: Option<&FirstVerifier>| {
        FirstConfig { upstream: upstream.into(), path: path.into(), caller: caller.into() }
            .mistake_with(FirstSite { health: None, ..site }, verifier, environment)
    };
    let upstream = UPSTREAM.answer(arguments.upstream.first().map(String::as_str), ask, |url| {
        api.and_then(|api| api.upstream_mistake(url))
            .or_else(|| mistake(url, PATH.example, CALLER.example, None))
    })?;
    let example = FirstConfig {
        upstream: upstream.clone(),
        path: PATH.example.into(),
        caller: CALLER.example.into(),
    };
    if let Some(mistake) = site.health.and_then(|_| example.mistake_with(site, None, environment)) {
        return Err(InitError::Mistake { flag: "--health", mistake });
    }
    if let Some(sender) = &arguments.webhook {
        let example = &format!("/webhooks/{sender}");
        let path = Question { text: "Which path gets the events?", example, ..PATH }.answer(
            arguments.path.as_deref(),
            ask,
            |path| mistake(&upstream, path, CALLER.example, None),
        )?;
        return Ok((FirstConfig { upstream, path, caller: sender.clone() }, None));
    }
    // An OpenAPI file has its own paths. The example only serves to check the other answers.
    let given = api.map(|_| PATH.example).or(arguments.path.as_deref());
    let path = PATH.answer(given, ask, |path| mistake(&upstream, path, CALLER.example, None))?;
    let given = arguments.caller.as_deref();
    let callers = api.map(Api::callers);
    let suggested = callers.as_ref().and_then(Callers::verifier);
    let verifier = arguments.login.verifier(given, suggested, ask, |verifier| {
        mistake(&upstream, &path, login::caller_question(verifier).example, Some(verifier))
    })?;
    let mistake = |caller: &str| mistake(&upstream, &path, caller, verifier.as_ref());
    let caller = match (&verifier, &callers) {
        (Some(verifier), _) => {
            let question = login::caller_question(verifier);
            let example = callers.as_ref().map(|it| it.with_accounts(question.example));
            let question =
                Question { example: example.as_deref().unwrap_or(question.example), ..question };
            question.answer(given, ask, |caller| {
                if login::has_claim(caller) {
                    return mistake(caller);
                }
                Some(format!("has no claim; write one like `{}`", question.example))
            })?
        }
        (None, Some(callers)) => suggested_caller(callers, given, ask, mistake)?,
        (None, None) => CALLER.answer(given, ask, mistake)?,
    };
    Ok((FirstConfig { upstream, path, caller }, verifier))
}

fn suggested_caller(
    callers: &Callers<'_>,
    given: Option<&str>,
    ask: Ask<'_>,
    mistake: impl Fn(&str) -> Option<String>,
) -> Result<String, InitError> {
    let example = &callers.headers().unwrap_or_else(|| callers.with_accounts(CALLER.example));
    let question = Question { example, ..CALLER };
    let answer = question
        .answer(given, ask, |caller| caller.split(',').find_map(|part| mistake(part.trim())));
    match (answer, callers.suggestion()) {
        // The scope is a part of each key, so it must not follow the file unseen.
        (Err(InitError::Unanswered(_)), Some(options)) => Err(InitError::Unconfirmed(options)),
        (answer, _) => answer,
    }
}

/// The program as it was called, because it may not be in `PATH`.
fn program() -> String {
    env::args_os().next().map_or_else(|| "oncegate".into(), |name| name.display().to_string())
}

/// Quotes `text` if a shell would split or expand it.
fn shell_word(text: &str) -> String {
    if text.chars().all(|c| c.is_alphanumeric() || "/._-+:,@".contains(c)) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
