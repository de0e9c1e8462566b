//! Plays the steps of one row against a real gateway.

use std::net::{IpAddr, Ipv4Addr};

use oncegate_testing::{Client, Config, Gateway, Request, get, poll_interval, soon};
use rustix::process::Signal;

use super::{
    End, Route, Step,
    sockets::{Api, connect, end, end_until_seen, is_quiet, was_reset},
};

const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const PROXY: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

struct Scene<'a> {
    gateway: &'a Gateway,
    api: &'a mut Api,
    path: &'static str,
    /// `None` once the client has closed it.
    client: Option<Client>,
    /// Whether the client knows that its connection takes no further request.
    is_warned: bool,
    /// The API's side of the latest request.
    call: Option<Client>,
    /// It stays open, but bytes that are unread on it begin no request.
    half_closed: Option<Client>,
    /// The length of the payment's body.
    length: usize,
}

/// Plays `steps` on each of `routes`, one after the other.
pub(super) async fn play(routes: &[Route], steps: Vec<Step>) {
    let mut api = Api::new();
    let config = Config::to(api.address())
        .listen(&format!("trusted_proxies: [{PROXY}]"))
        .upstream("request_timeout: 10m, keyed_connections: reuse")
        .route("name: watched, match: { path_prefix: /watched }, idempotency: { scope: [X-Api-Key], mode: watch }")
        .route("name: bypassed, match: { path_prefix: /bypassed }, idempotency: { scope: [X-Api-Key], mode: bypass }")
        .top("drain_delay: 5m");
    let (gateway, _home) = Gateway::start(&config).await;
    for (number, route) in routes.iter().enumerate() {
        let path = match route {
            Route::Unprotected => "/plain",
            Route::Bypassed => "/bypassed",
            Route::Watched => "/watched",
            Route::Protected => "/v1/charges",
        };
        let client = Some(connect(CLIENT, gateway.address).await);
        let (gateway, api) = (&gateway, &mut api);
        let mut scene = Scene {
            gateway,
            api,
            path,
            client,
            is_warned: false,
            call: None,
            half_closed: None,
            length: 0,
        };
        // A second signal would end the delay.
        for step in steps.iter().filter(|step| number == 0 || !matches!(step, Step::Stop)) {
            scene.act(*step).await;
        }
        scene.next_request().await;
    }
}

fn body(length: usize) -> Vec<u8> {
    vec![b'x'; length]
}

async fn read_body(side: &mut Client, length: usize) {
    assert!(side.exactly(length).await == Some(body(length)), "{length} bytes must arrive");
}

// === impl Scene ===

impl Scene<'_> {
    fn client(&mut self) -> &mut Client {
        self.client.as_mut().unwrap()
    }

    fn call(&mut self) -> &mut Client {
        self.call.as_mut().unwrap()
    }

    fn both(&mut self) -> (&mut Client, &mut Client) {
        (self.client.as_mut().unwrap(), self.call.as_mut().unwrap())
    }

    async fn act(&mut self, step: Step) {
        match step {
            Step::AsProxy => self.client = Some(connect(PROXY, self.gateway.address).await),
            Step::Head(rest) => {
                let lines = "Host: api.test\r\nX-Api-Key: alice-secret\r\nIdempotency-Key: k";
                let head = format!("POST {} {rest}\r\n{lines}\r\n\r\n", self.path);
                self.client().send_bytes(head.as_bytes()).await;
            }
            Step::Sends(text) => self.client().send_bytes(text.as_bytes()).await,
            Step::SendsBody(length) => {
                self.length += length;
                self.client().send_bytes(&body(length)).await;
            }
            Step::Passes(length) => {
                let ((client, call), bytes) = (self.both(), body(length));
                tokio::join!(client.send_bytes(&bytes), read_body(call, length));
            }
            Step::ClientEnds(how) => {
                end(&mut self.client, how).await;
                self.is_warned = true;
            }
            Step::Gets(status) | Step::GetsLast(status) => {
                let answer = self.client().answer().await;
                assert_eq!(answer.status, status, "{answer:?}");
                let is_last = answer.header("connection") == Some("close");
                assert!(is_last || matches!(step, Step::Gets(_)), "{answer:?}");
                self.is_warned |= is_last;
            }
            Step::GetsHead(status) => {
                assert_eq!(self.client().head().await.expect("a head").status, status);
            }
            Step::GetsBody(length) => drop(self.client().exactly(length).await.expect("a body")),
            Step::GetsRest(text) => {
                assert_eq!(String::from_utf8_lossy(&self.client().rest().await), text);
                assert!(!was_reset(self.client()), "the connection was reset");
                self.is_warned = true;
            }
            Step::GetsReset => {
                self.client().rest().await;
                assert!(was_reset(self.client()), "a part looks like the whole response");
                self.is_warned = true;
            }
            Step::IsReplayed => {
                let retry = Request::new("POST", self.path).header("Idempotency-Key", "k");
                let answer = self.gateway.ask(&retry.body(body(self.length))).await;
                assert!(answer.status == 201 && answer.is_replay(), "{answer:?}");
            }
            Step::ApiGetsHead => drop(self.next_call().await),
            Step::ApiGetsBody(length) => read_body(self.call(), length).await,
            Step::ApiGetsUntil(text) => drop(self.call().until(text.as_bytes()).await.unwrap()),
            Step::ApiSeesEnd => {
                let rest = self.call.take().unwrap().rest().await;
                assert!(!rest.ends_with(b"0\r\n\r\n"), "a cut body looks complete");
            }
            Step::ApiSends(text) => self.call().send_bytes(text.as_bytes()).await,
            Step::ApiSendsBody(length) => self.call().send_bytes(&body(length)).await,
            Step::Returns(length) => self.returns(length, 0).await,
            Step::ReturnsAfter(length, first) => self.returns(length, first).await,
            Step::ApiEnds(how) => {
                end(&mut self.call, how).await;
                self.half_closed = self.call.take();
            }
            Step::ApiEndsIdle(how) => {
                end_until_seen(&mut self.call, how).await;
                self.half_closed = self.call.take();
            }
            Step::CallGoesOn => {
                self.wait_for_another_hang_up().await;
                assert!(is_quiet(self.call()), "the call has ended");
            }
            Step::Stop => {
                self.gateway.signal(Signal::TERM);
                let (gateway, refused) = (self.gateway, get("/v1/charges/../x"));
                let leaving = async {
                    while gateway.ask(&refused).await.header("connection").is_none() {
                        poll_interval().await;
                    }
                };
                soon("the beginning of the stop", leaving).await;
            }
        }
    }

    async fn returns(&mut self, length: usize, first: usize) {
        let ((client, call), bytes) = (self.both(), body(length));
        let reading = async {
            client.send_bytes(&body(first)).await;
            read_body(client, length).await;
        };
        tokio::join!(call.send_bytes(&bytes), reading);
    }

    /// Returns the head of the next request that reaches the API.
    async fn next_call(&mut self) -> String {
        if let Some(earlier) = self.call.take() {
            self.api.keep(earlier);
        }
        let (call, head) = self.api.request().await;
        self.call = Some(call);
        head
    }

    /// Returns when the gateway has noticed a hang-up that came after all steps so far.
    async fn wait_for_another_hang_up(&mut self) {
        let mut client = Some(self.gateway.send(&get("/later")).await);
        let (mut call, _) = self.api.request().await;
        end(&mut client, End::Reset).await;
        assert!(call.is_closed().await);
    }

    /// Sends it on the same connection, unless the client knows better. No step may have left a call or
    /// a part of one behind.
    async fn next_request(mut self) {
        if self.is_warned {
            self.client = Some(connect(CLIENT, self.gateway.address).await);
        }
        self.client().send(&get("/next")).await;
        let head = self.next_call().await;
        assert!(head.starts_with("ET /next "), "{head}");
        self.act(super::CREATED).await;
        self.act(Step::Gets(201)).await;
        self.api.keep(self.call.unwrap());
    }
}
