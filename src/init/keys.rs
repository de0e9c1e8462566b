//! Asks for the API, the path and the caller of clients that send keys, and of webhooks.

use http::HeaderName;

use super::{
    caller,
    draft::Draft,
    error::InitError,
    grammar,
    kind::Kind,
    login,
    outcome::Outcome,
    path, platform,
    question::{Ask, NONE, Question},
    recipe::{FirstConfig, FirstSite, FirstVerifier, literal},
    typed,
};
use crate::{
    config,
    openapi::{Api, Callers},
};

const ALL_WRITES: &str = "No operation declares a key. Require an Idempotency-Key in each POST and PATCH? [y/optional/N] ";

const CALLER: Question<'_> = Question {
    text: "Which header identifies the caller?",
    flag: "--caller",
    grammar: grammar::caller,
    example: "X-Api-Key",
};

const EVENT_ID: Question<'_> = Question {
    text: "Where is the event's id?",
    flag: "--key-from",
    grammar: grammar::source,
    example: "/id",
};

const SENDER: Question<'_> = Question {
    text: "\
Who sends the events?
  stripe, github, shopify
  standard    a sender of Standard Webhooks, like Svix, Clerk or Polar
  hmac        another sender that signs the body with HMAC-SHA-256
  unverified  any other, like PayPal or Adyen; your handler checks the signature
Choose one:",
    flag: "--webhook",
    grammar: grammar::any,
    example: "stripe",
};

const KEEP_NAMES: Question<'_> = Question {
    text: "\
Keep the key and the references of a completed payment, so that operators can find it?
Write no if a key may be a secret, or if you must not store it. Keep them?",
    flag: "--recipe",
    grammar: grammar::any,
    example: "no",
};

const KEEP_ORDERS: Question<'_> = Question {
    text: "\
To find a completed, declined or resolved order, support needs `store_key: always`. The ledger then keeps
each payment's method, path, key, order, amount and caller until the key expires, and each operator can see them.
A `key_secret` encrypts all but the method and the path. You get one if you have none, and must back it up.
Write no if a key may be a secret, or if you must not store it. Keep them?",
    example: "yes",
    ..KEEP_NAMES
};

const HEALTH: Question<'_> = Question {
    text: "\
While a server's health check fails, it gets no payments, and their keys stay free. The check should fail
when the database does. A wrong path refuses all payments, so test it with `oncegate doctor`.
Which path has your API's health check? Write one like /healthz, or none.",
    flag: "--health",
    grammar: grammar::any,
    example: NONE,
};

const NO_HEADER: &str = "is not the name of a header; write one like `X-Bank-Key`. For a key in the \
                         body, the path or the query, leave the flag out, and write `key.from` into \
                         the file";

/// The start of the line with which a route forgets the key of a completed payment.
const FORGETS_NAMES: &str = "      store_key: true";

const KEEPS_NAMES: &str = "      store_key: always # operators can find each payment, and see its key; \
                           if keys are secrets, write `true`\n";

/// Only the user knows what the clients put into their keys. Returns whether the file needs a `key_secret`.
///
/// A new secret changes the id of each stored key. So a ledger that `is_used` without a secret gets none.
///
/// If the names will be kept unless the user objects, `is_usual` makes that the default answer.
pub(super) fn offer_to_keep_names(
    draft: &mut Draft<'_>,
    is_used: bool,
    is_usual: bool,
) -> Result<bool, InitError> {
    if !draft.ask.has_asked() {
        return Ok(false);
    }
    let has_order = draft.recipe.reference("order").is_some();
    let adds_secret = has_order && !is_used;
    let question = if adds_secret { KEEP_ORDERS } else { KEEP_NAMES };
    let question = if is_usual { Question { example: "yes", ..question } } else { question };
    let keeps_names = match question.read(None, draft.ask, typed::yes_or_no) {
        Err(InitError::Unanswered(_)) => return Ok(false),
        answer => answer?,
    };
    if keeps_names {
        draft.recipe.keep_names();
    } else {
        draft.has_declined_names = true;
    }
    Ok(keeps_names && adds_secret)
}

/// Returns the `text` with `store_key: always` in each route, unless the user has said no to that.
pub(super) fn with_names(draft: &Draft<'_>, text: &str) -> String {
    let is_changed = |line: &str| line.starts_with(FORGETS_NAMES) && !draft.has_declined_names;
    text.split_inclusive('\n')
        .map(|line| if is_changed(line) { KEEPS_NAMES } else { line })
        .collect()
}

/// For the recipe `keys`, whose finished `text` may name an order that it doesn't keep.
pub(super) fn note_names(draft: &mut Draft<'_>, text: &str) {
    if draft.recipe.reference("order").is_some() && text.contains(FORGETS_NAMES) {
        draft.note(
            "`keys find` will find no completed, declined or resolved order; for that, write \
             `store_key: always` (docs/guide/find-a-payment.md)",
        );
    }
}

/// For a user who may have chosen the recipe `keys` without knowing the others.
pub(super) fn note_other_clients(draft: &mut Draft<'_>, is_shadow: bool) {
    let when = if is_shadow { "after the switch, " } else { "" };
    draft.note(&format!(
        "{when}a payment without a key gets 400, and one with a new key runs again; for such clients, \
         choose `--recipe order`"
    ));
}

/// Writes the header that `--key` names.
pub(super) fn set_header(draft: &mut Draft<'_>) -> Result<(), InitError> {
    let Some(name) = draft.arguments.key_header() else { return Ok(()) };
    // A header can have a name that `--caller` refuses, like `sessionid`.
    let name = caller::read(name).unwrap_or_else(|_| name.to_owned());
    let question = Question { flag: "--key", ..Question::EXTRA };
    let answer = draft.put(&question, Some(&name), |recipe, name| {
        if name == NONE || HeaderName::try_from(name).is_err() && !name.starts_with("${") {
            return Err(NO_HEADER.to_owned());
        }
        recipe.replace("needs an Idempotency-Key", "needs a key");
        recipe.add_after("namespace", &format!("header: {} # has the key", literal(name)));
        Ok(())
    });
    answer.map(drop)
}

/// Refuses to go on with a file that would protect nothing, or resend a request whose key the API ignores.
pub(super) fn offer_all_writes(
    api: &mut Api,
    outcome: Outcome,
    ask: Ask<'_>,
) -> Result<(), InitError> {
    if !api.has_keys() {
        match ask.line(ALL_WRITES).as_deref() {
            Some("y" | "Y" | "yes") => api.protect_all_writes(true),
            Some("optional") => api.protect_all_writes(false),
            Some(_) | None => {}
        }
    }
    if api.has_keys() {
        return outcome.check_api(api);
    }
    Err(InitError::NoKeys(format!("\n{}", api.skipped()).trim_end().to_owned()))
}

pub(super) fn upstream(draft: &Draft<'_>, api: Option<&Api>) -> Result<String, InitError> {
    let given = draft.arguments.upstream.first().map(String::as_str);
    let upstream = Question::UPSTREAM.answer(given, draft.ask, |url| {
        api.and_then(|api| api.upstream_mistake(url)).or_else(|| upstream_mistake(draft, url))
    })?;
    check_health(draft, &upstream)?;
    Ok(upstream)
}

pub(super) fn upstream_mistake(draft: &Draft<'_>, url: &str) -> Option<String> {
    list_mistake(url)
        .or_else(|| mistake(draft, [url, Question::PATH.example, CALLER.example], None))
        .or_else(|| platform::mistake(draft.arguments.target, url))
}

/// `--store` and `--behind` take a list with commas, so users try that for the API, too.
pub(super) fn list_mistake(url: &str) -> Option<String> {
    url.contains(',').then(|| {
        "takes one URL, without a comma; for several servers, repeat the option, as in \
         `--upstream http://api-1:9000 --upstream http://api-2:9000`"
            .to_owned()
    })
}

/// A mistake in the `url` is left to its own question.
pub(super) fn check_health(draft: &Draft<'_>, url: &str) -> Result<(), InitError> {
    let site = draft.arguments.site();
    if site.health.is_none() || upstream_mistake(draft, url).is_some() {
        return Ok(());
    }
    let mistake = health_mistake(draft, url, site);
    mistake.map_or(Ok(()), |mistake| Err(InitError::Mistake { flag: "--health", mistake }))
}

fn health_mistake(draft: &Draft<'_>, url: &str, site: FirstSite<'_>) -> Option<String> {
    first([url, Question::PATH.example, CALLER.example]).keys(site, None).mistake(draft.environment)
}

/// Asks for the path of a new file's health check, if there is a dialogue.
pub(super) fn offer_health(
    draft: &Draft<'_>,
    kind: Option<Kind>,
) -> Result<Option<String>, InitError> {
    let site = FirstSite { more_upstreams: &[], ..draft.arguments.site() };
    if site.health.is_some()
        || !matches!(kind, None | Some(Kind::Keys | Kind::Order))
        || !draft.ask.has_asked()
    {
        return Ok(None);
    }
    let path = HEALTH.answer_or(NONE, None, draft.ask, |path| {
        let health = Some(path).filter(|it| *it != NONE);
        health_mistake(draft, Question::UPSTREAM.example, FirstSite { health, ..site })
    })?;
    Ok(Some(path).filter(|it| it != NONE))
}

/// The caller of the result is the sender.
pub(super) fn webhook(draft: &mut Draft<'_>, upstream: String) -> Result<FirstConfig, InitError> {
    let (arguments, ask) = (draft.arguments, draft.ask);
    let sender = SENDER.answer(arguments.webhook.as_deref(), ask, |sender| {
        let is_known = config::SENDERS.contains(&sender);
        (!is_known).then(|| format!("write one of: {}", config::SENDERS.join(", ")))
    })?;
    let example = &format!("/webhooks/{sender}");
    let question = Question { text: "Which path gets the events?", example, ..Question::PATH };
    let path = path::read(&question, arguments.first_path(), ask, |path| {
        mistake(draft, [&upstream, path, CALLER.example], None)
    })?;
    let has_id = !arguments.key_from.is_empty();
    if sender == "unverified" && !has_id {
        draft.note(
            "adjust `key` in the file to your sender; docs/use-cases/webhooks.md has recipes",
        );
    } else if sender != "unverified" {
        draft
            .note(&format!("set {} to the sender's signing secret", FirstVerifier::WEBHOOK_SECRET));
    }
    if sender == "hmac" {
        let settings = if has_id { "`signature`" } else { "`signature` and `key`" };
        draft.note(&format!("adjust {settings} in the file to your sender"));
    }
    Ok(FirstConfig { upstream, path, caller: sender })
}

/// Takes the event's id from `--key-from`. Without that flag, the sender's usual place applies.
pub(super) fn event_id(draft: &mut Draft<'_>) -> Result<(), InitError> {
    let given = draft.arguments.key_from.join(",");
    if given.is_empty() {
        return Ok(());
    }
    draft.put(&EVENT_ID, Some(&given), |recipe, answer| {
        let parts = answer.split(',').map(typed::source).collect::<Result<Vec<_>, _>>()?;
        if parts.iter().any(|it| it == NONE || it.starts_with("header:")) {
            return Err(
                "name a field of the event, like `/id`; for an id in a header, leave this flag \
                        out, and write `header: NAME` in place of the route's `key`"
                    .to_owned(),
            );
        }
        if parts.iter().any(|it| it.trim_start_matches("optional:").starts_with("query:")) {
            return Err(
                "no signature covers the query; name a field of the event, like `/id`".to_owned()
            );
        }
        recipe.set_event_key(&parts);
        Ok(())
    })?;
    draft.note("--key-from must differ for each event; with the id of a payment, its later events would be dropped");
    Ok(())
}

/// Leaves the verifier in the `draft`.
pub(super) fn answers(
    draft: &mut Draft<'_>,
    upstream: String,
    api: Option<&Api>,
) -> Result<FirstConfig, InitError> {
    let (arguments, ask) = (draft.arguments, draft.ask);
    // An OpenAPI file has its own paths. The example only serves to check the other answers.
    let path = if api.is_some() {
        Question::PATH.example.to_owned()
    } else {
        path::ask(&Question::PATH, arguments.first_path(), draft.ask, |it| {
            mistake(draft, [&upstream, it, CALLER.example], None)
        })?
    };
    let given = arguments.caller.as_deref();
    let callers = api.map(Api::callers);
    let suggested = callers.as_ref().and_then(Callers::verifier);
    let of_file = &draft.verifiers_of_file;
    let verifier = arguments.login.verifier(given, suggested, of_file, ask, |verifier| {
        mistake(draft, [&upstream, &path, login::caller_question(verifier).example], Some(verifier))
    })?;
    let given = arguments.login.caller(given);
    let given = given.as_deref();
    let mistake = |caller: &str| mistake(draft, [&upstream, &path, caller], verifier.as_ref());
    let caller = match (&verifier, &callers) {
        (Some(verifier), _) => {
            let question = login::caller_question(verifier);
            let example = callers.as_ref().map(|it| it.with_accounts(question.example));
            let question =
                Question { example: example.as_deref().unwrap_or(question.example), ..question };
            question.caller(given, ask, |caller| {
                login::lacks_claim(caller, &question).or_else(|| mistake(caller))
            })?
        }
        (None, Some(callers)) => suggested_caller(callers, given, ask, mistake)?,
        (None, None) => CALLER.caller(given, ask, mistake)?,
    };
    draft.verifier = verifier;
    draft.note_batches(&path);
    draft.caller.clone_from(&caller);
    Ok(FirstConfig { upstream, path, caller })
}

fn suggested_caller(
    callers: &Callers<'_>,
    given: Option<&str>,
    ask: Ask<'_>,
    mistake: impl Fn(&str) -> Option<String>,
) -> Result<String, InitError> {
    let example = &callers.headers().unwrap_or_else(|| callers.with_accounts(CALLER.example));
    let question = Question { example, ..CALLER };
    let answer = question.caller(given, ask, |caller| {
        if caller::has_alternatives(caller) {
            return mistake(caller);
        }
        caller.split(',').find_map(|part| mistake(part.trim()))
    });
    match (answer, callers.suggestion()) {
        // The scope is a part of each key, so it must not follow the file unseen.
        (Err(InitError::Unanswered(_)), Some(options)) => Err(InitError::Unconfirmed(options)),
        (answer, _) => answer,
    }
}

fn mistake(
    draft: &Draft<'_>,
    answers: [&str; 3],
    verifier: Option<&FirstVerifier>,
) -> Option<String> {
    let site = FirstSite { health: None, ..draft.arguments.site() };
    first(answers).keys(site, verifier).mistake(draft.environment)
}

fn first([upstream, path, caller]: [&str; 3]) -> FirstConfig {
    FirstConfig { upstream: upstream.into(), path: path.into(), caller: caller.into() }
}
