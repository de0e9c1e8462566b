//! One client and one operator in one situation. Keeps their steps for the message of a failure.

use std::{
    panic::Location,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use http::Request;
use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::{
    api::{Fault, Hold},
    features::Naming,
    payment::{Outcome, Payment},
    route::{Kind, Route},
    world::World,
};

pub(super) type Check = Result<(), String>;

pub(super) struct Scene {
    pub(super) world: Arc<World>,
    pub(super) naming: Naming,
    /// Each scene has its own, so that its payments are no controls for another scene.
    caller: String,
    /// The route until the cue.
    first: Arc<Route>,
    /// Dropped when the scene waits for the cue, or ends.
    busy: Mutex<Option<mpsc::Sender<()>>>,
    cue: CancellationToken,
    /// A webhook's event has one URL, so its sender remembers a redirect.
    has_moved: AtomicBool,
    last_call: Mutex<String>,
    started: Instant,
    steps: Mutex<Vec<String>>,
}

/// What an operator releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    Unknown,
    Completed,
}

/// A redirect, a decline, and the same redirect again come before the last call of a try.
const MAX_CALLS: usize = 4;

const PAUSE: Duration = Duration::from_secs(1);

// === impl Scene ===

impl Scene {
    pub(super) fn new(
        world: Arc<World>,
        naming: Naming,
        first: Arc<Route>,
        busy: mpsc::Sender<()>,
        cue: CancellationToken,
    ) -> Self {
        Self {
            caller: format!("account-{}", world.number()),
            world,
            naming,
            first,
            busy: Mutex::new(Some(busy)),
            cue,
            has_moved: AtomicBool::new(false),
            last_call: Mutex::default(),
            started: Instant::now(),
            steps: Mutex::default(),
        }
    }

    /// The route of the pair, which applies after the cue.
    pub(super) fn route(&self) -> &Route {
        &self.world.route
    }

    /// Waits until the gateway has reloaded or the ledger stalls, if that is the situation.
    pub(super) async fn cue(&self) {
        drop(self.busy.lock().take());
        self.cue.cancelled().await;
        self.note("the cue");
    }

    pub(super) fn payment(&self) -> Payment {
        let first = if self.cue.is_cancelled() { &self.world.route } else { &self.first };
        let number = self.world.number();
        Payment {
            number,
            caller: self.caller.clone(),
            naming: self.naming,
            amount: 500,
            is_forged: false,
            // An order from before `previous_key` is protected only under its old key.
            kept_key: (!first.has("key.from")).then_some(number),
            first: Arc::clone(first),
        }
    }

    pub(super) fn set_fault(&self, payment: &Payment, fault: Option<Fault>) {
        self.note(&format!("the API's fault: {fault:?}"));
        self.world.api.set_fault(payment.name(), fault);
    }

    pub(super) async fn send(&self, payment: &Payment) -> Outcome {
        let (route, attempt) = (self.route(), self.world.number());
        let start = || if self.has_moved.load(Ordering::Relaxed) { "v2" } else { "v1" };
        // Until the ledger has switched, new keys replay no cookies either.
        let is_switching = payment.first.has("previous_scope") && *self.first != *route;
        let replays_cookies = (!is_switching).then(|| payment.first.has("replay_cookies"));
        let mut version = start();
        for _ in 0..MAX_CALLS {
            let call = format!("call-{}", self.world.number());
            self.last_call.lock().clone_from(&call);
            let request = payment.request(route, version, attempt).header("x-request-id", &call);
            let response = self.world.call(request, payment.body(route)).await;
            let outcome = payment.outcome(&response, &call, replays_cookies);
            let (Payment { number, caller, amount, .. }, key) =
                (payment, payment.key_header(attempt));
            let detail = response.body()["detail"].as_str().unwrap_or_default();
            self.note(&format!(
                "{caller} sends payment {number} of {amount} to /{version} with the key {key:?}: \
                 {outcome:?} {detail}"
            ));
            if response.status() == 307 && !matches!(outcome, Outcome::Wrong(_)) {
                self.has_moved.store(route.is_webhook(), Ordering::Relaxed);
                version = "v2";
            } else if outcome == Outcome::Answered("declined".into()) {
                version = start();
            } else {
                return outcome;
            }
        }
        Outcome::Wrong("the try doesn't end".into())
    }

    pub(super) async fn send_to_second_path(&self, payment: &Payment) -> Outcome {
        let had_moved = self.has_moved.swap(true, Ordering::Relaxed);
        let outcome = self.send(payment).await;
        self.has_moved.store(had_moved, Ordering::Relaxed);
        outcome
    }

    /// Retries for as long as the errors advise it, with up to this many `tries` in all.
    pub(super) async fn insist(&self, payment: &Payment, tries: u32) -> Outcome {
        for _ in 1..tries {
            match self.send(payment).await {
                Outcome::Refused(_, true) => sleep(PAUSE).await,
                outcome @ (Outcome::Paid(_)
                | Outcome::Replayed(_)
                | Outcome::Answered(_)
                | Outcome::ReplayedAnswer(_)
                | Outcome::Refused(..)
                | Outcome::Wrong(_)) => return outcome,
            }
        }
        self.send(payment).await
    }

    /// Sends the payment, and runs `meanwhile` when the API has paid and holds its response back.
    pub(super) async fn send_held<F: Future>(
        &self,
        payment: &Payment,
        meanwhile: impl FnOnce(CancellationToken) -> F,
    ) -> (Outcome, F::Output) {
        let hold = Hold::default();
        self.world.api.set_fault(payment.name(), Some(Fault::Holds(hold.clone())));
        let sending = async {
            let outcome = self.send(payment).await;
            hold.begun.cancel();
            outcome
        };
        tokio::join!(sending, async {
            hold.begun.cancelled().await;
            meanwhile(hold.ended.clone()).await
        })
    }

    /// Returns the id of the payment's key. A request without a key must be the last that was sent.
    pub(super) async fn find(&self, payment: &Payment) -> Option<String> {
        let entry = if payment.kind() == Kind::Content {
            let list = Request::get("/api/v1/keys?limit=1000");
            let page = self.world.call_admin(list, String::new()).await.into_body();
            let call = self.last_call.lock().clone();
            let mut keys = page["keys"].as_array().into_iter().flatten();
            keys.find(|entry| entry["request_id"] == call).cloned().unwrap_or_default()
        } else {
            let name = payment.lookup(self.route()).to_string();
            self.world.call_admin(Request::post("/api/v1/keys/lookup"), name).await.into_body()
        };
        self.note(&format!("an operator finds: {} {}", entry["state"], entry["detail"]));
        entry["id"].as_str().map(str::to_owned)
    }

    /// Returns whether the gateway has released the key.
    pub(super) async fn release(&self, id: &str, what: Release) -> Result<bool, String> {
        let request = Request::post(format!("/api/v1/keys/{id}/release"));
        let body = json!({ "reason": "checked", "completed": what == Release::Completed });
        let response = self.world.call_admin(request, body.to_string()).await;
        self.note(&format!("an operator releases it as {what:?}: {}", response.body()));
        match response.status().as_u16() {
            200 => Ok(true),
            409 => Ok(false),
            status => Err(format!("the release got the status {status}")),
        }
    }

    /// Checks the client's outcome, and the number of effects that the payment has had.
    #[track_caller]
    pub(super) fn expect(&self, payment: &Payment, got: Outcome, wanted: (Outcome, u32)) -> Check {
        self.expect_any(payment, got, &[wanted])
    }

    /// For the cases that the manual leaves open.
    #[track_caller]
    pub(super) fn expect_any(
        &self,
        payment: &Payment,
        got: Outcome,
        wanted: &[(Outcome, u32)],
    ) -> Check {
        let got = (got, self.world.api.history(&payment.name()).effects);
        let text =
            || format!("the outcome and the effects are {got:?}, and must be among {wanted:?}");
        if wanted.contains(&got) { Ok(()) } else { ensure(false, &text()) }
    }

    fn note(&self, step: &str) {
        self.steps.lock().push(format!("  {:>6.2}s {step}", self.started.elapsed().as_secs_f32()));
    }

    /// Ends the scene.
    pub(super) fn steps(self) -> String {
        self.steps.into_inner().join("\n")
    }
}

#[track_caller]
pub(super) fn ensure(is_true: bool, otherwise: &str) -> Check {
    if is_true { Ok(()) } else { Err(format!("{}: {otherwise}", Location::caller())) }
}
