//! Asks how the API can help with a lost response, and writes the setting for it.

use clap::Args;
use oncegate_core::settings::{Measure, visible};

use super::{
    error::InitError,
    grammar,
    question::{Ask, NONE, Question},
    recipe::retries,
};
use crate::openapi::Api;

#[derive(Args, Clone, Copy, Debug)]
#[group(id = "outcome", conflicts_with = "webhook")]
#[expect(clippy::struct_excessive_bools, reason = "they are flags of the command line")]
pub(super) struct Outcome {
    /// Your API records each `Idempotency-Receipt` with its payment. Then payments run exactly once.
    #[arg(long)]
    pub(super) receipts: bool,
    /// You guarantee that your API itself runs each key only once for this long, like `24h`, on every
    /// protected path. After a lost response, the gateway then sends the client's retry.
    #[arg(long, value_name = "DURATION", value_parser = kept_millis)]
    #[arg(conflicts_with_all = ["receipts", "key_from"])]
    pub(super) api_keeps_keys: Option<u64>,
    /// You also guarantee that after a 500, your API has either done nothing, or returns that 500 again
    /// without running. The gateway then sends the retry of a 500, too. Needs `--api-keeps-keys`.
    #[arg(long)]
    resend_500: bool,
    /// Your handlers fail if the body is missing or cut off. Then graceful restarts block no payment.
    #[arg(long)]
    pub(super) expect_continue: bool,
    #[arg(skip)]
    wants_probe: bool,
}

const QUESTION: Question<'_> = Question {
    text: "\
If a response is lost, how can your API help? (docs/guide/lost-responses.md)
  receipts  it has the receipt middleware, so the gateway can send the request again
  keys      it runs each idempotency key only once itself, so the gateway can send a retry
  search    it can be searched for a payment
  body      it fails if a request's body is missing or cut off
  none      a person decides
Which applies?",
    flag: "--receipts",
    grammar: grammar::any,
    example: "none",
};

/// It has no example, because a guess could run a payment twice.
const KEPT: Question<'_> = Question {
    text: "\
You guarantee that your API runs a key only once, on every protected path, even if the first call is
still running or has failed. For how long does it keep a key? Write a duration like 24h, or none.",
    flag: "--api-keeps-keys",
    ..Question::EXTRA
};

const RESEND_500: Question<'_> = Question {
    text: "\
The gateway can also send the retry of a 500. But many key middlewares forget a key after a 500, even if
the handler has charged, and that retry then pays twice.
After a 500, has your API either done nothing, or does it return that 500 again without running?",
    flag: "--resend-500",
    grammar: grammar::any,
    example: "no",
};

/// What `--resend-500` asks for, in the file and in the messages.
const GUARANTEE_500: &str =
    "after a 500, the API has either done nothing, or returns that 500 again without running";

const FORGOTTEN_KEYS: &str =
    "many key middlewares forget a key after a 500, even if the handler has charged";

const MINUTE_MILLIS: u64 = 60_000;

/// Longer than `request_timeout`, so that the last resend ends before the API forgets its key.
const MIN_MARGIN_MINUTES: u64 = 2;

/// After this time, an unknown key goes to a person, however long the API keeps its keys.
const MAX_WITHIN_MINUTES: u64 = 6 * 24 * 60;

/// Each protected route of a new file has a line that begins like this.
const LAST_LINE: &str = "      store_key:";

/// What separates the routes of a new file.
const ROUTE_START: &str = "\n  - name:";

// === impl Outcome ===

impl Outcome {
    /// The parser could do this, but its error would not name the guarantee.
    pub(super) fn check(self) -> Result<(), InitError> {
        if !self.resend_500 || self.api_keeps_keys.is_some() {
            return Ok(());
        }
        let mistake = if self.receipts {
            "needs the guarantee of --api-keeps-keys; with --receipts, leave it out, because the \
             gateway already sends the retry of a 500"
                .to_owned()
        } else {
            format!(
                "needs --api-keeps-keys, your guarantee that the API runs each key only once; you \
                 then also guarantee that {GUARANTEE_500}"
            )
        };
        Err(InitError::Mistake { flag: RESEND_500.flag, mistake })
    }

    /// Refuses `--api-keeps-keys` if the OpenAPI file contradicts it.
    pub(super) fn check_api(self, api: &Api) -> Result<(), InitError> {
        match self.api_keeps_keys.and_then(|_| undeclared_keys(api)) {
            Some(mistake) => Err(InitError::Mistake { flag: KEPT.flag, mistake }),
            None => Ok(()),
        }
    }

    /// Asks in a dialogue, unless a flag has answered.
    pub(super) fn asked(
        self,
        is_dialogue: bool,
        api: Option<&Api>,
        ask: Ask<'_>,
    ) -> Result<Self, InitError> {
        if !is_dialogue || self.has_setting() {
            return Ok(self);
        }
        let mistake = |word: &str| {
            let is_known = ["receipts", "keys", "search", "body", "none"].contains(&word);
            (!is_known).then(|| "write `receipts`, `keys`, `search`, `body` or `none`".to_owned())
        };
        let word = QUESTION.answer_or("", None, ask, mistake)?;
        let kept = |answer: &str| {
            if answer == NONE {
                return Ok(None);
            }
            match api.and_then(undeclared_keys) {
                Some(mistake) => Err(format!("{mistake}; to go on without it, answer `none`")),
                None => kept_millis(answer).map(Some),
            }
        };
        let api_keeps_keys = if word == "keys" { KEPT.read(None, ask, kept)? } else { None };
        Ok(Self {
            api_keeps_keys,
            resend_500: api_keeps_keys.is_some() && RESEND_500.is_yes(None, ask)?,
            receipts: word == "receipts",
            expect_continue: word == "body",
            wants_probe: word == "search",
        })
    }

    fn has_setting(self) -> bool {
        self.receipts || self.expect_continue || self.api_keeps_keys.is_some()
    }

    /// Why the file needs a `key_secret`, as the end of its comment.
    pub(super) fn secret_use(self) -> Option<&'static str> {
        self.receipts.then_some(" and receipts")
    }

    /// Adds the settings to each protected route of a new file, and removes those that don't fit them.
    pub(super) fn add_to(self, file: &str) -> Result<String, InitError> {
        if self.has_setting() && !file.contains(LAST_LINE) {
            return Err(InitError::RecipeLacks(LAST_LINE.trim().to_owned()));
        }
        if self.resend_500 && !file.contains(retries::APPROVAL) {
            return Err(InitError::RecipeLacks(retries::APPROVAL.to_owned()));
        }
        let without_resends = Self { api_keeps_keys: None, resend_500: false, ..self };
        let routes = file.split_inclusive(ROUTE_START).map(|route| {
            let is_multipart = route.contains(retries::ANY_BOUNDARY);
            let outcome = if is_multipart { without_resends } else { self };
            outcome.add_to_route(route)
        });
        Ok(routes.collect())
    }

    /// Says which routes of the `file` send no retries, although the API keeps keys.
    pub(super) fn multipart_note(self, file: &str) -> Option<&'static str> {
        (self.api_keeps_keys.is_some() && file.contains(retries::ANY_BOUNDARY)).then_some(
            "the multipart routes send no retry after a lost response, because the API may refuse its \
             new boundary with 422; if yours accepts that, add `unknown_outcome` to them \
             (docs/lost-responses/resends.md)",
        )
    }

    fn add_to_route(self, route: &str) -> String {
        let resends = self.api_keeps_keys.map_or_default(resends);
        let settings = [
            (self.api_keeps_keys.is_some(), &*resends),
            (
                self.receipts,
                "      # Each server of the API must have the middleware. If your handlers call a provider, keep
      # `within` below the time for which it remembers a key. Stripe does for a day.
      receipts: { within: 23h, attempts: 5 }\n",
            ),
            (
                self.expect_continue,
                "      expect_continue: true # the handler must fail if the body is missing or cut off\n",
            ),
        ];
        let mut text = String::new();
        let fits = |line: &&str| match line.trim() {
            retries::ANY_ORDER => self.api_keeps_keys.is_none(),
            retries::APPROVAL => !self.receipts,
            _ => true,
        };
        for line in route.split_inclusive('\n').filter(fits) {
            text += line;
            let is_last = line.starts_with(LAST_LINE);
            let added = settings.iter().filter(|(is_set, _)| *is_set && is_last);
            text.extend(added.map(|(_, line)| *line));
        }
        if self.resend_500 { with_unknown_500(&text) } else { text }
    }

    pub(super) fn notes(self, program: &str) -> String {
        if self.receipts {
            format!("note: `{program} receipts verify` tests the middleware; do that first\n")
        } else if let Some(millis) = self.api_keeps_keys {
            format!(
                "note: you guarantee that the API runs each key only once for {}; remove \
                 `unknown_outcome` from a route with a path that ignores keys, or a retry can pay twice\n{}",
                Measure::Duration.show(millis),
                self.note_about_500()
            )
        } else if self.wants_probe {
            "note: add a `probe` with your API's search to each route; docs/guide/lost-responses.md shows one\n"
                .to_owned()
        } else {
            String::new()
        }
    }

    fn note_about_500(self) -> String {
        if self.resend_500 {
            format!(
                "note: you guarantee that {GUARANTEE_500}; test that, because {FORGOTTEN_KEYS}\n\
                 note: if the API replays a 500, no retry can pay, and the key ends as an unknown one\n"
            )
        } else {
            format!(
                "note: a 500 is stored, and its retries aren't sent, because {FORGOTTEN_KEYS}; if \
                 yours doesn't, see `--resend-500` (docs/lost-responses/resends.md)\n"
            )
        }
    }
}

/// Why the gateway must not send retries to this API. `None` if each protected operation declares the
/// key that its route reads.
fn undeclared_keys(api: &Api) -> Option<String> {
    const RISK: &str = "so a retry after a lost response could run twice there; declare the key if the \
                        API honours it";
    if let Some(operations) = api.added_keys() {
        return Some(format!(
            "the OpenAPI file declares no key for {operations}, {RISK}, or leave out --all-writes or \
             this guarantee"
        ));
    }
    let operations = visible(&api.foreign_keys()?);
    Some(format!(
        "a route for another operation's key would also get requests for {operations}, where the \
         OpenAPI file doesn't declare that key, {RISK}, or leave out this guarantee"
    ))
}

/// A route can have `responses` only once, so the rule joins that for a 428.
fn with_unknown_500(route: &str) -> String {
    let lines = format!(
        r#"# After a 428, the client may repeat its key with the approval that the API asks for.
      # You guarantee that {GUARANTEE_500}.
      responses: {{ "428": release, "500": unknown }}"#
    );
    route.replace(retries::APPROVAL, &lines)
}

fn kept_millis(answer: &str) -> Result<u64, String> {
    let read =
        Measure::Duration.read(answer, &(5 * MINUTE_MILLIS..=3650 * 24 * 60 * MINUTE_MILLIS));
    read.map_err(|(wrong, right)| format!("{wrong}; {right}"))
}

/// The lines for an API that keeps keys this long. The margin is an hour for each day.
fn resends(kept_millis: u64) -> String {
    let minutes = kept_millis / MINUTE_MILLIS;
    let margin = minutes.div_ceil(24).max(MIN_MARGIN_MINUTES);
    let within = minutes.saturating_sub(margin).min(MAX_WITHIN_MINUTES) * MINUTE_MILLIS;
    let [kept, within] = [kept_millis, within].map(|it| Measure::Duration.show(it));
    format!(
        "      # You guarantee that the API runs each key only once for {kept}, on every path of this route.
      unknown_outcome: {{ retry: {{ within: {within} }} }}\n"
    )
}
