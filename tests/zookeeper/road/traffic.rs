//! Good requests that flow during all steps: payments with a JWT or an API key, and searches without a key.

use std::net::SocketAddr;

use oncegate_testing::{Answer, Request, ask, poll_interval, post, soon};
use tokio::{sync::watch, task::JoinHandle};

/// How many rounds of requests show that a phase works.
const ROUNDS: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Watching,
    /// Between the two reloads, the page allows a 503, which the client retries.
    Switching,
    /// Each payment is sent twice.
    Protected,
    Ended,
}

pub(super) struct Traffic {
    phase: watch::Sender<Phase>,
    rounds: watch::Receiver<usize>,
    /// Returns the keys that were first sent after the switch.
    client: JoinHandle<Vec<String>>,
}

async fn pay(address: SocketAddr, payment: &Request, phase: &watch::Receiver<Phase>) -> Answer {
    loop {
        let before = *phase.borrow();
        let answer = ask(address, payment).await;
        let is_switching = before == Phase::Switching || *phase.borrow() != before;
        if answer.status != 503 || !is_switching {
            assert_eq!(answer.status, 201, "{answer:?}");
            return answer;
        }
        poll_interval().await;
    }
}

async fn send_rounds(
    address: SocketAddr,
    token: String,
    phase: watch::Receiver<Phase>,
    rounds: watch::Sender<usize>,
) -> Vec<String> {
    let mut protected = Vec::new();
    let callers =
        [("X-Api-Key", "shop-1".to_owned()), ("Authorization", format!("Bearer {token}"))];
    while *phase.borrow() != Phase::Ended {
        let round = *rounds.borrow();
        for (header, credential) in &callers {
            let signed = |request: Request| request.without("X-Api-Key").header(header, credential);
            for path in ["/v1/charges", "/v1/refunds"] {
                let key = format!("{round}-{header}-{path}");
                let payment = signed(post(&key).to(path));
                let payment = payment.header("Content-Type", "application/json");
                let payment = payment.body(format!(r#"{{"order": "of-{key}", "amount": 5}}"#));
                let is_protected = *phase.borrow() == Phase::Protected;
                assert!(!pay(address, &payment, &phase).await.is_replay(), "{key}");
                if is_protected {
                    assert!(pay(address, &payment, &phase).await.is_replay(), "{key}");
                    protected.push(key);
                }
            }
            let search = signed(post("none").without("Idempotency-Key"));
            let found = ask(address, &search.to("/v1/charges/search?customer=7")).await;
            assert_eq!(found.status, 201, "{found:?}");
        }
        rounds.send_replace(round + 1);
        poll_interval().await;
    }
    protected
}

// === impl Traffic ===

impl Traffic {
    pub(super) fn start(address: SocketAddr, token: String) -> Self {
        let ((phase, read_phase), (count, rounds)) =
            (watch::channel(Phase::Watching), watch::channel(0));
        Self { phase, rounds, client: tokio::spawn(send_rounds(address, token, read_phase, count)) }
    }

    pub(super) fn enter(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    /// Waits for some more requests. Fails if one has failed.
    pub(super) async fn goes_on(&mut self) {
        let wanted = *self.rounds.borrow() + ROUNDS;
        let reached = soon("more traffic", self.rounds.wait_for(|rounds| *rounds >= wanted)).await;
        assert!(reached.is_ok(), "a good request has failed");
    }

    pub(super) async fn end(self) -> Vec<String> {
        self.enter(Phase::Ended);
        self.client.await.unwrap()
    }
}
