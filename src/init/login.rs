//! Asks how callers log in, and for the settings of their verifier.

use std::{collections::BTreeSet, path::Path};

use clap::Args;
use http::{HeaderName, Uri, header::AUTHORIZATION};
use oncegate_core::domain::{Identity, Presence, Role};

use super::{
    caller,
    error::InitError,
    grammar,
    question::{Ask, NONE, Question},
    recipe::FirstVerifier,
    reuse,
};
use crate::verifier::{Jwks, Kind, Settings, Signer};

#[derive(Args, Debug)]
#[command(next_help_heading = "Callers whose credentials change")]
pub(super) struct Login {
    /// Verifies JWTs that have exactly this `iss`.
    #[arg(long, value_name = "URL", conflicts_with_all = ["introspection", "client_id"])]
    issuer: Option<String>,
    /// The URL or the file with the issuer's public keys. By default, OpenID Connect discovery finds them.
    #[arg(long, value_name = "URL", conflicts_with_all = ["introspection", "client_id"])]
    jwks: Option<String>,
    /// The `aud` of tokens for your API. For several, give one, and make it a list in the file.
    #[arg(long, value_name = "NAME")]
    audience: Option<String>,
    /// Verifies opaque tokens at this introspection endpoint.
    #[arg(long, value_name = "URL")]
    introspection: Option<String>,
    /// The gateway's client for introspection. Its secret comes from `ONCEGATE_CLIENT_SECRET`.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Asks this service who the caller is.
    #[arg(long, value_name = "URL")]
    #[arg(conflicts_with_all = ["issuer", "jwks", "audience", "introspection", "client_id"])]
    forward_auth: Option<String>,
    /// A claim that callers must have, like `scope=charges`. Can be repeated.
    #[arg(long, value_name = "CLAIM=VALUE", value_parser = requirement)]
    require: Vec<(String, String)>,
}

/// The name of a setting, its question, and the value of its flag.
type Setting<'a> = (&'static str, Question<'a>, Option<&'a str>);

const KINDS: [&str; 4] = ["header", "jwt", "introspection", "forward_auth"];

const KIND: Question<'_> = Question {
    text: "How do callers log in?
  header         with a credential that never changes, like an API key
  jwt            with OAuth access tokens that are JWTs
  introspection  with opaque OAuth access tokens
  forward_auth   in another way, and a service of yours can name their account
Choose one:",
    flag: "--issuer, --introspection or --forward-auth",
    grammar: grammar::any,
    example: "header",
};

const ISSUER: Question<'_> = Question {
    text: "Who issues the tokens (`iss`)?",
    flag: "--issuer",
    grammar: grammar::any,
    example: "https://id.example.com",
};

const JWKS: Question<'_> = Question {
    text: "Where are the issuer's keys (`jwks_uri`)?",
    flag: "--jwks",
    grammar: grammar::any,
    example: DISCOVERY,
};

/// The answer that leaves `jwks` out.
const DISCOVERY: &str = "discovery";

const AUDIENCE: Question<'_> = Question {
    text: "What do tokens call your API (`aud`)?",
    flag: "--audience",
    grammar: grammar::any,
    example: "payments",
};

const INTROSPECTION: Question<'_> = Question {
    text: "Where is the introspection endpoint?",
    flag: "--introspection",
    grammar: grammar::any,
    example: "https://id.example.com/introspect",
};

const CLIENT_ID: Question<'_> = Question {
    text: "What is the gateway's client id there?",
    flag: "--client-id",
    grammar: grammar::any,
    example: "oncegate",
};

const FORWARD_AUTH: Question<'_> = Question {
    text: "Which URL checks the credentials?",
    flag: "--forward-auth",
    grammar: grammar::any,
    example: "http://127.0.0.1:9000/whoami",
};

// === impl Login ===

impl Login {
    /// One of the flags that were given.
    pub(super) fn first_flag(&self) -> Option<&'static str> {
        let Self { issuer, jwks, audience, introspection, client_id, forward_auth, require } = self;
        let flags = [
            (ISSUER.flag, issuer.is_some()),
            (JWKS.flag, jwks.is_some()),
            (AUDIENCE.flag, audience.is_some()),
            (INTROSPECTION.flag, introspection.is_some()),
            (CLIENT_ID.flag, client_id.is_some()),
            (FORWARD_AUTH.flag, forward_auth.is_some()),
            ("--require", !require.is_empty()),
        ];
        flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
    }

    /// The header with the JWT, if `--issuer` comes with a `caller` that names it in place of a claim.
    fn token_header<'a>(&self, caller: Option<&'a str>) -> Option<&'a str> {
        let caller = caller.filter(|it| self.kind_of_flags() == Some("jwt") && !has_claim(it))?;
        let is_token = |part: &&str| part.parse().is_ok_and(|name| can_have_jwt(&name));
        caller::parts(caller).map(|(_, part)| part.trim_start_matches("header:")).find(is_token)
    }

    /// The value of `--caller`, with a claim in place of the header that has the JWT.
    pub(super) fn caller(&self, given: Option<&str>) -> Option<String> {
        let Some(token) = self.token_header(given) else { return given.map(str::to_owned) };
        let (of_token, others): (Vec<_>, Vec<_>) =
            caller::parts(given?).partition(|(_, it)| it.trim_start_matches("header:") == token);
        let is_alternative =
            of_token.iter().any(|(prefix, _)| *prefix == Presence::Either.prefix());
        let claim = if is_alternative { "either:claim:sub" } else { "claim:sub" };
        let others = others.into_iter().flat_map(|(prefix, part)| [",", prefix, part]);
        Some([claim].into_iter().chain(others).collect())
    }

    /// `None` if a header identifies callers. `suggested` is a kind of verifier.
    ///
    /// One `of_file` comes first, unless a flag describes another.
    pub(super) fn verifier(
        &self,
        caller: Option<&str>,
        suggested: Option<&'static str>,
        of_file: &[Settings],
        ask: Ask<'_>,
        mistake: impl Fn(&FirstVerifier) -> Option<String>,
    ) -> Result<Option<FirstVerifier>, InitError> {
        let header = self.token_header(caller);
        let mut fitting: Vec<_> = of_file.iter().filter(|it| self.describes(it, header)).collect();
        // No flag says "without a requirement".
        if self.first_flag().is_some() && fitting.iter().any(|it| it.require.0.is_empty()) {
            fitting.retain(|it| it.require.0.is_empty());
        }
        if !fitting.is_empty() && (self.first_flag().is_some() || caller.is_some_and(has_claim)) {
            return reuse::choose(&fitting);
        }
        let suggested = suggested.or(fitting.first().map(|it| reuse::kind(it)));
        let kind = self.kind(caller, suggested, ask)?;
        fitting.retain(|it| reuse::kind(it) == kind);
        if let Some(reused) = reuse::choose(&fitting)? {
            return Ok(Some(reused));
        }
        let Some(questions) = self.questions(kind) else { return Ok(None) };
        // With a URL for its keys, any issuer passes until that question comes.
        let example = |it: &Question<'_>| it.example.replace(DISCOVERY, ISSUER.example);
        let settings = questions.iter().map(|(name, it, _)| (*name, example(it))).collect();
        let require = self.require.clone();
        let mut verifier = FirstVerifier { kind, settings, require, stands_for: None };
        if let Some(mistake) = mistake(&verifier) {
            return Err(InitError::Mistake { flag: "--require", mistake });
        }
        for (index, (_, question, given)) in questions.into_iter().enumerate() {
            verifier.settings[index].1 = question.answer(given, ask, |answer| {
                // A copied example, or one press of Enter, must not send tokens to a stranger's host.
                if answer.starts_with(ISSUER.example) {
                    return Some("that is only an example; write your own URL".to_owned());
                }
                let mut tried = verifier.clone();
                tried.settings[index].1 = answer.into();
                mistake(&discovering(tried))
            })?;
        }
        verifier.settings.extend(header.map(|name| ("header", name.to_owned())));
        Ok(Some(discovering(verifier)))
    }

    /// Whether the `verifier` has the value of each flag that was given, and reads the `header` if there is one.
    fn describes(&self, verifier: &Settings, header: Option<&str>) -> bool {
        let url = verifier.kind.url();
        let is_url = |text: &String| text.parse::<Uri>().is_ok_and(|it| url == Some(&it));
        let has_audience = |all: &[String]| {
            let is_listed = |it: &String| all.contains(it) || (all.is_empty() && it == NONE);
            self.audience.as_ref().is_none_or(is_listed)
        };
        let has_values = match &verifier.kind {
            Kind::Jwt(jwt) => {
                let is_source = |text: &String| match &jwt.signer {
                    Signer::Keys(Jwks::Url(_)) => is_url(text),
                    Signer::Keys(Jwks::File(path)) => path == Path::new(text),
                    Signer::Keys(Jwks::Discovery(_)) => text == DISCOVERY,
                    Signer::Secrets(_) => false,
                };
                self.issuer.as_ref().is_none_or(|it| jwt.issuers.contains(it))
                    && self.jwks.as_ref().is_none_or(is_source)
                    && has_audience(&jwt.audiences)
                    && header.is_none_or(|it| jwt.header.as_ref().is_some_and(|own| own == it))
            }
            Kind::Introspection(own) => {
                self.introspection.as_ref().is_none_or(is_url)
                    && self.client_id.as_ref().is_none_or(|it| *it == own.client_id)
                    && has_audience(&own.audiences)
            }
            Kind::ForwardAuth(_) => {
                self.forward_auth.as_ref().is_none_or(is_url) && self.audience.is_none()
            }
            Kind::Webhook(_) => false,
        };
        let required: BTreeSet<_> = self.require.iter().collect();
        has_values
            && self.kind_of_flags().is_none_or(|kind| kind == reuse::kind(verifier))
            && (required.is_empty() || required == verifier.require.0.iter().collect())
    }

    fn kind_of_flags(&self) -> Option<&'static str> {
        if self.issuer.is_some() || self.jwks.is_some() {
            Some("jwt")
        } else if self.introspection.is_some() || self.client_id.is_some() {
            Some("introspection")
        } else {
            self.forward_auth.as_ref().map(|_| "forward_auth")
        }
    }

    /// The error for a verifier whose kind nobody has named.
    fn without_kind(&self) -> InitError {
        let (flag, needed) = if self.audience.is_some() {
            (AUDIENCE.flag, "--issuer for JWTs, or --introspection for opaque tokens")
        } else if self.require.is_empty() {
            return InitError::Unanswered(KIND.flag);
        } else {
            ("--require", KIND.flag)
        };
        InitError::Mistake { flag, mistake: format!("belongs to a verifier, so it needs {needed}") }
    }

    fn kind(
        &self,
        caller: Option<&str>,
        suggested: Option<&'static str>,
        ask: Ask<'_>,
    ) -> Result<&'static str, InitError> {
        let needs_verifier =
            self.audience.is_some() || !self.require.is_empty() || caller.is_some_and(has_claim);
        if let Some(kind) = self.kind_of_flags() {
            return Ok(kind);
        } else if caller.is_some() && !needs_verifier {
            return Ok("header");
        }
        let kinds = &KINDS[usize::from(needs_verifier)..];
        let example = suggested.unwrap_or(kinds[0]);
        let answer = Question { example, ..KIND }.answer(None, ask, |answer| {
            (!kinds.contains(&answer)).then(|| format!("write one of: {}", kinds.join(", ")))
        });
        // Without a terminal and without a sign of a verifier, only `--caller` is missing.
        let answer = match answer {
            Err(InitError::Unanswered(_)) if needs_verifier => return Err(self.without_kind()),
            answer if needs_verifier => answer?,
            answer => answer.unwrap_or_default(),
        };
        Ok(KINDS.into_iter().find(|kind| *kind == answer).unwrap_or("header"))
    }

    fn questions(&self, kind: &str) -> Option<Vec<Setting<'_>>> {
        let audience = ("audience", AUDIENCE, self.audience.as_deref());
        match kind {
            "jwt" => Some(vec![
                ("issuer", ISSUER, self.issuer.as_deref()),
                audience,
                ("jwks", JWKS, self.jwks.as_deref().or(self.issuer.as_ref().map(|_| DISCOVERY))),
            ]),
            "introspection" => Some(vec![
                ("url", INTROSPECTION, self.introspection.as_deref()),
                audience,
                ("client_id", CLIENT_ID, self.client_id.as_deref()),
            ]),
            "forward_auth" => Some(vec![("url", FORWARD_AUTH, self.forward_auth.as_deref())]),
            _ => None,
        }
    }
}

/// An audience may contain a comma, so it isn't split.
pub(super) fn warning(verifier: &FirstVerifier) -> Option<&'static str> {
    const TEXT: &str = "warning: --audience is one name, including its comma; for several, make \
                        `audience` a list in the file\n";
    verifier
        .settings
        .iter()
        .any(|(name, it)| *name == "audience" && it.contains(','))
        .then_some(TEXT)
}

fn discovering(mut verifier: FirstVerifier) -> FirstVerifier {
    verifier.settings.retain(|(name, value)| (*name, &**value) != ("jwks", DISCOVERY));
    verifier
}

/// The question for the scope of this verifier's callers.
pub(super) fn caller_question(verifier: &FirstVerifier) -> Question<'static> {
    let (text, example) = if verifier.kind == "forward_auth" {
        ("Which header of its response identifies the caller?", "claim:X-Account-Id")
    } else {
        ("Which claim identifies the caller?", "claim:sub")
    };
    Question { text, flag: "--caller", grammar: grammar::caller, example }
}

/// The mistake of a `caller` that doesn't use its verifier.
pub(super) fn lacks_claim(caller: &str, question: &Question<'_>) -> Option<String> {
    (!has_claim(caller)).then(|| format!("has no claim; write one like `{}`", question.example))
}

/// Whether this header, which is not `Authorization`, could have a JWT that names its caller.
pub(super) fn can_have_jwt(header: &HeaderName) -> bool {
    let identity = Identity::Header(header.clone());
    header != AUTHORIZATION
        && match identity.role() {
            Role::Login => true,
            Role::Unknown => identity.is_renewed(),
            Role::Verified | Role::ConstantSecret | Role::Account | Role::PerTry => false,
        }
}

pub(super) fn has_claim(caller: &str) -> bool {
    caller.contains("claim:")
}

fn requirement(text: &str) -> Result<(String, String), &'static str> {
    let (claim, value) = text.split_once('=').ok_or("write it like `scope=charges`")?;
    Ok((claim.to_owned(), value.to_owned()))
}
