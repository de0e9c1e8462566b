//! A payment API that keeps receipts, and fails as it is told to. Its rows are the oracle.

use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex},
};

use super::{Received, Script, Step, Upstream, answer};

/// Stops when it is dropped.
pub struct ReceiptApi {
    pub upstream: Upstream,
    state: Arc<Mutex<State>>,
}

/// What happens to one request.
#[derive(Clone, Debug)]
pub enum Fault {
    None,
    /// The script runs in place of the middleware.
    Before(Script),
    /// It runs after the commit, in place of the response.
    After(Script),
    /// The handler answers with this status, and the middleware echoes the receipt.
    Status(&'static str),
}

#[derive(Default)]
struct State {
    /// The number of each receipt's payment.
    rows: HashMap<String, usize>,
    faults: VecDeque<Fault>,
}

// === impl Fault ===

impl Fault {
    pub fn crash_before() -> Self {
        Self::Before(vec![Step::Reset])
    }

    pub fn crash_after() -> Self {
        Self::After(vec![Step::Reset])
    }
}

// === impl ReceiptApi ===

impl ReceiptApi {
    pub fn start() -> Self {
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        Self { upstream: Upstream::scripted(move |it| shared.lock().unwrap().handle(it)), state }
    }

    /// The next requests have these faults, one each.
    pub fn fails(&self, faults: impl IntoIterator<Item = Fault>) {
        self.state.lock().unwrap().faults.extend(faults);
    }

    pub fn rows(&self) -> usize {
        self.state.lock().unwrap().rows.len()
    }
}

// === impl State ===

impl State {
    fn handle(&mut self, received: &Received) -> Script {
        let receipt = received.header("idempotency-receipt").unwrap_or_default();
        let echo = format!("Idempotency-Receipt: {receipt}\r\n");
        let after = match self.faults.pop_front() {
            Some(Fault::Before(script)) => return script,
            Some(Fault::Status(status)) => return answer(status, &echo, "declined"),
            Some(Fault::After(script)) => Some(script),
            Some(Fault::None) | None => None,
        };
        let next = self.rows.len() + 1;
        let number = *self.rows.entry(receipt.to_owned()).or_insert(next);
        let replayed = if number == next { "" } else { "Idempotent-Replayed: true\r\n" };
        after.unwrap_or_else(|| {
            answer("201 Created", &(echo + replayed), format!("payment {number}"))
        })
    }
}
