//! The API behind the gateways. Its calls go on when a gateway aborts them or dies.

use std::{io, sync::Arc, time::Duration};

use http::{HeaderValue, Request, Response, StatusCode};
use oncegate_core::{
    BoxError,
    domain::Receipt,
    simulation::{Random, outside},
};
use oncegate_ledger::Gate;
use oncegate_tower::{RequestBody, call::UpstreamError};
use tokio::time::{Instant, sleep};

use super::{
    Phase, Simulation,
    book::{Call, Reply},
};

/// Records in the book whether the gateway let a call finish or aborted it.
struct Waiting {
    simulation: Arc<Simulation>,
    call: usize,
    is_done: bool,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if !self.simulation.is_over.is_cancelled() {
            self.simulation.book.lock().call_ended(self.call, !self.is_done);
        }
    }
}

// === impl Simulation ===

impl Simulation {
    /// Sends the request with this `number` to the API, and waits for the response.
    pub(super) async fn call(
        self: Arc<Self>,
        number: usize,
        request: Request<RequestBody>,
        mut random: Random,
    ) -> Result<Response<String>, BoxError> {
        let (head, _body) = request.into_parts();
        if let Some(gate) = head.extensions.get::<Gate>().filter(|_| self.plan.has_proxy) {
            self.connect(gate, &mut random).await?;
        }
        let receipt = head.headers.get(Receipt::HEADER).cloned();
        let token = head.headers.get("idempotency-fencing-token");
        let token = token.map(|token| token.to_str().unwrap().parse().unwrap());
        let mark = receipt.clone().or(head.headers.get("idempotency-key").cloned());
        let (takes, reply) = self.draw_call(head.uri.path(), &mut random);
        let sent = self.book.lock().request(number);
        self.world.event("calls");
        self.world.trace(format_args!(
            "k{} r{number} runs at g{} with token {token:?}: {reply:?} after {takes:?}",
            sent.key, sent.process
        ));
        let started = Instant::now();
        let call = Call { request: number, token, mark, started, takes, reply, is_aborted: None };
        let call = self.book.lock().called(call);

        let api = Arc::clone(&self);
        let response = tokio::spawn(outside(async move {
            sleep(takes).await;
            api.respond(number, reply, receipt)
        }));
        let mut waiting = Waiting { simulation: self, call, is_done: false };
        let response = response.await?;
        waiting.is_done = true;
        response
    }

    /// Takes some time, and then passes the send barrier as the gateway's proxy does.
    async fn connect(&self, gate: &Gate, random: &mut Random) -> Result<(), UpstreamError> {
        let is_slow =
            *self.phase.lock() == Phase::Storm && random.percent(self.plan.slow_calls / 4);
        let longest = if is_slow { self.plan.session_timeout } else { Duration::from_millis(3) };
        sleep(random.up_to(longest)).await;
        if gate.may_write() && gate.open().is_ok() { Ok(()) } else { Err(UpstreamError::Lapsed) }
    }

    /// After the storm, the API is reliable.
    fn draw_call(&self, path: &str, random: &mut Random) -> (Duration, Reply) {
        let phase = *self.phase.lock();
        let takes = match phase {
            Phase::Storm if random.percent(self.plan.slow_calls) => {
                random.up_to(self.plan.longest_call)
            }
            Phase::LastingFault => random.up_to(self.plan.session_timeout / 2),
            Phase::Storm | Phase::Calm => random.millis(1..=60),
        };
        let reply = match random.within(0..100) {
            _ if self.is_api_broken(path) => Reply::Broken,
            0..4 if phase == Phase::Storm => Reply::Broken,
            4..10 if phase == Phase::Storm => Reply::Declined,
            _ => Reply::Paid,
        };
        (takes, reply)
    }

    /// Pays, unless it has paid for this receipt.
    fn respond(
        &self,
        request: usize,
        reply: Reply,
        receipt: Option<HeaderValue>,
    ) -> Result<Response<String>, BoxError> {
        let mut response = Response::builder().status(StatusCode::CREATED);
        if reply == Reply::Declined {
            return Ok(response.status(StatusCode::TOO_MANY_REQUESTS).body("later".to_owned())?);
        }
        let pay = || {
            let body = format!("payment of r{request}");
            self.book.lock().made(request, &body);
            body
        };
        let body = if let Some(receipt) = receipt {
            response = response.header(Receipt::HEADER, &receipt);
            self.receipts.lock().entry(receipt).or_insert_with(pay).clone()
        } else {
            pay()
        };
        if reply == Reply::Broken {
            return Err(io::Error::from(io::ErrorKind::ConnectionReset).into());
        }
        Ok(response.body(body)?)
    }
}
