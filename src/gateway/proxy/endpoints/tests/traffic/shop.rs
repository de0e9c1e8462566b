//! Sends requests at random times through the real choice of an address, to servers that are only simulated.

use std::collections::BTreeMap;

use http::StatusCode;
use oncegate_core::simulation::Random;
use oncegate_ledger::CallerTag;

use super::super::{
    super::{InFlight, errors::Streak},
    *,
};

/// The seconds that a server needs to refuse a request.
pub(super) const FAST: f64 = 0.005;

/// The traffic of a shop, and the servers of its API.
#[derive(Clone, Copy)]
pub(super) struct Shop {
    pub(super) balance: Balance,
    pub(super) servers: u8,
    /// How many requests a server works on at once.
    pub(super) workers: usize,
    /// How many more can wait there. Any further request gets 503.
    pub(super) queue: usize,
    pub(super) per_second: f64,
    pub(super) seconds: f64,
    /// How often the traffic is repeated, each time with another seed and a new gateway.
    pub(super) runs: u64,
    /// Chooses the caller of a payment, or `None` for another request.
    pub(super) payer: fn(&mut Random) -> Option<u64>,
}

/// A request. Its times are in seconds after the start.
#[derive(Clone, Copy)]
pub(super) struct Request {
    pub(super) payer: Option<u64>,
    pub(super) server: usize,
    pub(super) sent_at: f64,
    streak: Streak,
}

pub(super) struct Response {
    pub(super) request: Request,
    pub(super) status: u16,
    pub(super) seconds: f64,
}

/// What a server does with a request: its status, and its usual time in seconds.
type Api<'a> = &'a dyn Fn(&mut Random, Request) -> (u16, f64);

struct Run<'a> {
    api: Api<'a>,
    random: Random,
    started: Instant,
    endpoints: Endpoints,
    servers: Vec<Server>,
    /// By the time of their response, and then by their number.
    running: BTreeMap<(Duration, usize), Running>,
    begun: usize,
    responses: Vec<Response>,
}

#[derive(Default)]
struct Server {
    busy: usize,
    waiting: VecDeque<(Request, InFlight)>,
}

struct Running {
    request: Request,
    in_flight: InFlight,
    status: u16,
    has_worker: bool,
}

impl Shop {
    /// Two servers without limits, and ten payments a second of one caller.
    pub(super) const USUAL: Self = Self {
        balance: Balance::LeastRequests,
        servers: 2,
        workers: usize::MAX,
        queue: 0,
        per_second: 10.0,
        seconds: 100.0,
        runs: 4,
        payer: |_| Some(0),
    };

    /// The responses of all runs.
    pub(super) async fn run(
        self,
        api: impl Fn(&mut Random, Request) -> (u16, f64),
    ) -> Vec<Response> {
        let mut responses = Vec::new();
        for seed in 0..self.runs {
            let mut run = Run {
                api: &api,
                random: Random::new(seed),
                started: Instant::now(),
                endpoints: Endpoints { balance: self.balance, ..endpoints(self.servers) },
                servers: (0..self.servers).map(|_| Server::default()).collect(),
                running: BTreeMap::new(),
                begun: 0,
                responses: Vec::new(),
            };
            let mut now = 0.0;
            while now < self.seconds {
                now -= fraction(&mut run.random).ln() / self.per_second;
                run.respond_until(Duration::from_secs_f64(now)).await;
                run.wait_until(Duration::from_secs_f64(now)).await;
                run.send(&self, now);
            }
            run.respond_until(Duration::MAX).await;
            responses.append(&mut run.responses);
        }
        responses
    }
}

impl Run<'_> {
    async fn wait_until(&self, time: Duration) {
        advance(time.saturating_sub(self.started.elapsed())).await;
    }

    fn send(&mut self, shop: &Shop, now: f64) {
        let payer = (shop.payer)(&mut self.random);
        let address = self.endpoints.pick(&[], payer.is_some(), payer.map(CallerTag)).unwrap();
        let is_chosen = |other: &Arc<Address>| Arc::ptr_eq(other, &address);
        let server = self.endpoints.known.read().all.iter().position(is_chosen).unwrap();
        let streak = address.streak(payer.map(CallerTag));
        let request = Request { payer, server, sent_at: now, streak };
        let in_flight = InFlight::new(&address, payer.is_some());
        if self.servers[server].busy < shop.workers {
            self.work(request, in_flight, now);
        } else if self.servers[server].waiting.len() < shop.queue {
            self.servers[server].waiting.push_back((request, in_flight));
        } else {
            self.end_at(now + FAST, Running { request, in_flight, status: 503, has_worker: false });
        }
    }

    fn work(&mut self, request: Request, in_flight: InFlight, now: f64) {
        let (status, usual) = (self.api)(&mut self.random, request);
        let seconds = usual * (0.5 + fraction(&mut self.random));
        self.servers[request.server].busy += 1;
        self.end_at(now + seconds, Running { request, in_flight, status, has_worker: true });
    }

    fn end_at(&mut self, time: f64, running: Running) {
        self.begun += 1;
        self.running.insert((Duration::from_secs_f64(time), self.begun), running);
    }

    async fn respond_until(&mut self, limit: Duration) {
        while let Some(next) = self.running.first_entry().filter(|it| it.key().0 <= limit) {
            let ((time, _), Running { request, in_flight, status, has_worker }) =
                next.remove_entry();
            self.wait_until(time).await;
            let (now, code) = (time.as_secs_f64(), StatusCode::from_u16(status).unwrap());
            self.endpoints.responded(in_flight.address(), request.streak, code);
            self.responses.push(Response { request, status, seconds: now - request.sent_at });
            if has_worker {
                let server = &mut self.servers[request.server];
                server.busy -= 1;
                if let Some((request, in_flight)) = server.waiting.pop_front() {
                    self.work(request, in_flight, now);
                }
            }
        }
    }
}

/// A number above 0, and at most 1.
fn fraction(random: &mut Random) -> f64 {
    let millionths = u32::try_from(random.within(1..1_000_001)).unwrap();
    f64::from(millionths) / 1e6
}
