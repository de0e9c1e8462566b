//! Prints a line for each protected request, a loud one for each key that reaches the API again, and a summary.
//!
//! Of a request, a line shows only the method and the key. A path, a query or a header can have a credential.

use std::{
    collections::{HashMap, HashSet},
    fmt::Display,
    io::Write,
};

use http::{Method, StatusCode};
use oncegate_core::{
    domain::{Code, KeyId},
    settings::visible,
    telemetry::{
        Access, Act, Audit, Happened, KeyEvent, LoggedKey, Outcome, logged_method, witness::Witness,
    },
};
use oncegate_tower::idempotency::Mode;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tracing_subscriber::fmt::MakeWriter;

use super::history::{Ending, History, MIN_KEYS, Past};
use crate::{
    config::{Config, Route},
    telemetry::log::writer::Writer,
};

pub(super) struct Commentary {
    /// The methods that each route protects.
    keyed_methods: HashMap<String, Vec<Method>>,
    /// The routes with `mode: bypass` or `retire`. Their keys have no events.
    switched_off: HashSet<String>,
    history: Mutex<History>,
    /// The same keys by their route and their text alone, whoever has sent them.
    texts: Mutex<History>,
    totals: Mutex<Totals>,
    /// No request waits for the reader of these.
    lines: Writer,
}

#[derive(Clone, Copy, Default)]
struct Totals {
    ran: u64,
    replayed: u64,
    refused: u64,
    others: u64,
    repeated_keys: u64,
    shared_keys: u64,
}

/// What a request counts as.
#[derive(Clone, Copy)]
enum Kind {
    Ran,
    Replayed,
    Refused,
    /// The gateway had no response of the API for it.
    Failed,
    Unprotected,
    /// Its client has hung up before the response.
    Left,
}

/// What happened to a request, and the details.
fn judge(request: &Access<'_>) -> (Kind, String) {
    let Some(status) = request.status.map(|status| status.as_u16()) else {
        return (Kind::Left, "the client hung up before the response".to_owned());
    };
    let (kind, detail) = match request.outcome {
        Outcome::Executed => (Kind::Ran, "stored for retries"),
        Outcome::Released => (Kind::Ran, "the key is released, so a retry runs"),
        Outcome::UpstreamUnknown => (Kind::Ran, "the outcome is unknown"),
        Outcome::Replayed => (Kind::Replayed, "the stored response"),
        Outcome::Joined => (Kind::Replayed, "after waiting for the first request"),
        Outcome::Passed => (Kind::Unprotected, "a retry runs again"),
        // Such a request may have run, so "refused" would mislead.
        Outcome::Refused(code) if code.status().is_server_error() => (Kind::Failed, code.as_str()),
        Outcome::Refused(code) => (Kind::Refused, code.as_str()),
    };
    let differs = request.differs().map(|part| format!(", differs in: {}", part.as_str()));
    (kind, format!("{status}, {detail}{}", differs.unwrap_or_default()))
}

/// Whether a request without protection may have reached the API.
fn was_sent(request: &Access<'_>) -> bool {
    let lost = [Code::UpstreamInterrupted, Code::UpstreamTimeout].map(Outcome::Refused);
    request.outcome == Outcome::Passed
        || lost.contains(&request.outcome)
        || request.status.is_none()
}

// === impl Commentary ===

impl Commentary {
    pub(super) fn new(config: &Config, lines: Writer) -> Self {
        let routes = config.routes.iter();
        let is_off = |route: &&Route| route.idempotency.iter().any(|it| it.mode != Mode::Protect);
        Self {
            switched_off: routes.clone().filter(is_off).map(|it| it.name.clone()).collect(),
            keyed_methods: routes.map(|it| (it.name.clone(), it.keyed_methods().into())).collect(),
            history: Mutex::default(),
            texts: Mutex::default(),
            totals: Mutex::default(),
            lines,
        }
    }

    pub(super) fn summary(&self, dropped_lines: u64) -> String {
        let Totals { ran, replayed, refused, others, repeated_keys, shared_keys } =
            *self.totals.lock();
        let mut lines = vec![
            "\nThe rehearsal has ended, and its keys are gone.".to_owned(),
            format!("Requests: {ran} ran, {replayed} replayed, {refused} refused, {others} other."),
            format!("Keys that reached the API more than once: {repeated_keys}."),
        ];
        if shared_keys > 0 {
            lines.push(format!("Calls with the key of another caller: {shared_keys}."));
        }
        if self.history.lock().has_forgotten() {
            lines.push(format!("That can miss a key that came back after {MIN_KEYS} others."));
        }
        if dropped_lines > 0 {
            lines
                .push(format!("Lines that were lost, because nothing read them: {dropped_lines}."));
        }
        lines.push("The result of each drill is your API's own count of charges.\n".to_owned());
        lines.join("\n")
    }

    /// A request that fits no route counts if it could be a payment, because its client needs a cure.
    fn is_protected(&self, request: &Access<'_>) -> bool {
        let Some(route) = request.route else { return !request.method.is_safe() };
        request.keyed.is_some()
            || self.keyed_methods.get(route).is_some_and(|it| it.contains(request.method))
    }

    /// Counts a call of the API, and is loud unless it is the first with its key.
    fn reached_api(&self, key: KeyId, name: impl Display, route: &str, is_resend: bool) {
        let Some(Past { calls, last }) = self.history.lock().add_call(key) else {
            return self.compare_callers(key, name, route);
        };
        let again = if calls == 1 {
            self.totals.lock().repeated_keys += 1;
            "A SECOND TIME".to_owned()
        } else {
            format!("{} TIMES", calls.saturating_add(1))
        };
        let reason = match (is_resend, last) {
            (true, Ending::Unknown(cause)) => {
                format!("This is a resend, because its outcome was unknown ({})", cause.code())
            }
            (true, _) => "This is a resend, because its outcome was unknown".to_owned(),
            (false, last) => last.to_string(),
        };
        self.say(&format!(
            "!!! KEY REACHED THE API {again}: {route}, key {name}. {reason}. Count the API's charges."
        ));
    }

    /// For the first call with a key. A retry that has changed its credentials has another id, and pays again.
    fn compare_callers(&self, key: KeyId, name: impl Display, route: &str) {
        let text = KeyId::from_bytes(Sha256::digest(format!("{route} {name}")).into());
        if !key.is_keyless() && self.texts.lock().add_call(text).is_some() {
            self.totals.lock().shared_keys += 1;
            self.say(&format!(
                "!!! ANOTHER CALLER RAN THE SAME KEY: {route}, key {name}. If that was a retry with other \
                 credentials, it has paid again."
            ));
        }
    }

    /// Clients choose keys, so nothing in the line may control a terminal.
    fn say(&self, line: &str) {
        drop(self.lines.make_writer().write_all((visible(line) + "\n").as_bytes()));
    }
}

impl Witness for Commentary {
    fn happened(&self, key: &KeyId, name: LoggedKey<'_>, route: &str, event: &KeyEvent) {
        match event.what {
            Happened::Sent => {
                let is_resend = event.attempt.is_some_and(|attempt| attempt > 1);
                self.reached_api(*key, name, route, is_resend);
            }
            Happened::Answered(status) => self.history.lock().end(key, Ending::Stored(status)),
            Happened::Unknown(cause) => self.history.lock().end(key, Ending::Unknown(cause)),
            Happened::Begun
            | Happened::Waited
            | Happened::SessionLost
            | Happened::Refused
            | Happened::Asked(_)
            | Happened::Replayed
            | Happened::Freed => {}
        }
    }

    fn releasing(&self, key: &KeyId, status: StatusCode) {
        self.history.lock().end(key, Ending::Released(status));
    }

    fn decided(&self, decision: &Audit) {
        let status = decision.status.and_then(|status| StatusCode::from_u16(status).ok());
        let ending = match (decision.action, status) {
            (Act::Release, _) => Ending::ReleasedByOperator,
            (Act::Resolve, Some(status)) => Ending::Stored(status),
            (Act::Resolve | Act::Force | Act::Ask | Act::Erase, _) => return,
        };
        self.history.lock().end(&decision.key, ending);
    }

    fn request_ended(&self, request: &Access<'_>) {
        if !self.is_protected(request) {
            return;
        }
        let route = request.route.unwrap_or("(no route)");
        if self.switched_off.contains(route)
            && was_sent(request)
            && let Some((key, name)) = request.key()
        {
            self.reached_api(*key, name, route, false);
            self.history.lock().end(key, Ending::Unprotected);
        }
        let (kind, detail) = judge(request);
        self.totals.lock().count(kind);
        let key = request.key().map_or_default(|(_, name)| format!(", key {name}"));
        let method = logged_method(request.method.as_str());
        self.say(&format!("{:<11} {method} {route}{key}: {detail}", kind.word()));
    }
}

// === impl Totals ===

impl Totals {
    fn count(&mut self, kind: Kind) {
        match kind {
            Kind::Ran => self.ran += 1,
            Kind::Replayed => self.replayed += 1,
            Kind::Refused => self.refused += 1,
            Kind::Failed | Kind::Unprotected | Kind::Left => self.others += 1,
        }
    }
}

// === impl Kind ===

impl Kind {
    const fn word(self) -> &'static str {
        match self {
            Self::Ran => "ran",
            Self::Replayed => "replayed",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unprotected => "unprotected",
            Self::Left => "left",
        }
    }
}
