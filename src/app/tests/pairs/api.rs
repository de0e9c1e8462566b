//! A payment API that counts its effects. It has the duties of one route, and no others.

use std::{collections::HashMap, fmt::Write, io, sync::Arc};

use hmac::{Hmac, KeyInit, Mac};
use oncegate_core::domain::Clock;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::Sha256;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
};
use tokio_util::sync::CancellationToken;

use super::{features::Duty, route::Route};
use crate::gateway::proxy::in_memory;

pub(super) struct Api {
    route: Arc<Route>,
    clock: Clock,
    books: Mutex<Books>,
}

/// The caller and the number of a payment. They are in headers that no key depends on.
pub(super) type Name = (String, u32);

/// What goes wrong with a payment, after any redirect or decline.
#[derive(Clone, Debug)]
pub(super) enum Fault {
    /// The connection breaks after the head of one request.
    LosesBody,
    /// Each connection breaks after the body, and before the effect.
    Crashes,
    /// Each response is lost after the effect.
    LosesResponses,
    /// One request gets a 500, and has no effect.
    Fails,
    /// One response waits after the effect.
    Holds(Hold),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Hold {
    pub(super) begun: CancellationToken,
    pub(super) ended: CancellationToken,
}

#[derive(Default)]
struct Books {
    payments: HashMap<Name, History>,
    operations: Vec<Value>,
    receipts: HashMap<String, Reply>,
    /// By the caller and the key.
    keys: HashMap<(String, String), Reply>,
}

#[derive(Clone, Default)]
pub(super) struct History {
    pub(super) effects: u32,
    /// The key header of the last effect.
    pub(super) key_header: Option<String>,
    is_declined: bool,
    fault: Option<Fault>,
}

struct Head {
    target: String,
    /// Their names are in lower case.
    headers: HashMap<String, String>,
}

#[derive(Clone)]
struct Reply {
    status: u16,
    headers: String,
    body: String,
}

pub(super) fn signature(body: &[u8]) -> String {
    let signer = Hmac::<Sha256>::new_from_slice(b"secret-of-the-sender").unwrap();
    hex::encode(signer.chain_update(body).finalize().into_bytes())
}

// === impl Api ===

impl Api {
    /// Serves all upstreams of this thread.
    pub(super) fn start(route: Arc<Route>, clock: Clock) -> Arc<Self> {
        let api = Arc::new(Self { route, clock, books: Mutex::default() });
        let (server, mut connections) = (Arc::clone(&api), in_memory::listen());
        tokio::spawn(async move {
            while let Some(stream) = connections.recv().await {
                tokio::spawn(Arc::clone(&server).serve(BufReader::new(stream)));
            }
        });
        api
    }

    pub(super) fn set_fault(&self, name: Name, fault: Option<Fault>) {
        self.books.lock().payments.entry(name).or_default().fault = fault;
    }

    pub(super) fn history(&self, name: &Name) -> History {
        self.books.lock().payments.get(name).cloned().unwrap_or_default()
    }

    async fn serve(self: Arc<Self>, mut stream: BufReader<UnixStream>) -> io::Result<()> {
        while let Some(head) = Head::read(&mut stream).await? {
            let reply = if let Some(query) = head.target.strip_prefix("/search?") {
                Some(self.search(query))
            } else {
                self.pay(&head, &mut stream).await?
            };
            let Some(Reply { status, mut headers, body }) = reply else { break };
            if let Some(receipt) = self.receipt(&head) {
                write!(headers, "Idempotency-Receipt: {receipt}\r\n").unwrap();
            }
            let (call, length) = (head.get("x-request-id").unwrap_or("none"), body.len());
            let text = format!(
                "HTTP/1.1 {status} \r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\
                 X-Call: {call}\r\nSet-Cookie: confirmation={call}\r\n{headers}\r\n{body}"
            );
            stream.write_all(text.as_bytes()).await?;
        }
        Ok(())
    }

    fn search(&self, query: &str) -> Reply {
        assert!(self.route.asks(Duty::Searches), "only a probe searches");
        let (member, value) = form_urlencoded::parse(query.as_bytes()).next().unwrap();
        let books = self.books.lock();
        let found: Vec<_> =
            books.operations.iter().filter(|operation| operation[&*member] == *value).collect();
        Reply::new(200, &json!({ "data": found }))
    }

    /// `None` breaks the connection.
    async fn pay(
        &self,
        head: &Head,
        stream: &mut BufReader<UnixStream>,
    ) -> io::Result<Option<Reply>> {
        let caller = head.get("x-account").unwrap().to_owned();
        let name = (caller, head.get("x-payment").unwrap().parse().unwrap());
        let History { is_declined, fault, .. } = self.history(&name);
        let moved = head.target.strip_prefix("/v1").filter(|_| self.route.asks(Duty::Redirects));
        let reports_in_body = self.route.asks(Duty::ReportsInBody);
        let declines = !is_declined && (reports_in_body || self.route.asks(Duty::Declines));
        let fault = fault.filter(|_| moved.is_none() && !declines);
        if matches!(fault, Some(Fault::LosesBody | Fault::Fails | Fault::Holds(_))) {
            self.set_fault(name.clone(), None);
        }
        if matches!(fault, Some(Fault::LosesBody)) {
            return Ok(None);
        }
        if self.route.asks(Duty::AsksForBody) && head.get("expect").is_some() {
            stream.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").await?;
        }
        let mut body = vec![0; head.get("content-length").unwrap().parse().unwrap()];
        stream.read_exact(&mut body).await?;

        if self.route.asks(Duty::ChecksSignatures)
            && head.get("x-signature") != Some(&*signature(&body))
        {
            return Ok(Some(Reply::result(401, "forged")));
        }
        if let Some(path) = moved {
            let headers = format!("Location: /v2{path}\r\n");
            return Ok(Some(Reply { headers, ..Reply::result(307, "moved") }));
        }
        if declines {
            self.books.lock().payments.entry(name).or_default().is_declined = true;
            return Ok(Some(Reply::result(if reports_in_body { 200 } else { 402 }, "declined")));
        }
        let run = || self.run(name, head, &serde_json::from_slice(&body).unwrap());
        Ok(match fault {
            None => Some(run()),
            Some(Fault::LosesBody | Fault::Crashes) => None,
            Some(Fault::Fails) => Some(Reply::result(500, "failed")),
            Some(Fault::LosesResponses) => {
                run();
                reports_in_body.then(|| Reply::result(200, "timeout"))
            }
            Some(Fault::Holds(hold)) => {
                let reply = run();
                hold.begun.cancel();
                hold.ended.cancelled().await;
                Some(reply)
            }
        })
    }

    /// Has one more effect, unless a duty forbids that.
    fn run(&self, name: Name, head: &Head, body: &Value) -> Reply {
        let (books, (caller, payment)) = (&mut *self.books.lock(), name.clone());
        let key_header = head.get(&self.route.key_header().to_lowercase());
        let cart = head.target.split('/').nth(2).filter(|_| self.route.has_order_in_path());
        let key = key_header.or(cart).or(body["order"].as_str());
        let honoured = key.filter(|_| self.route.asks(Duty::HonoursKeys));
        let honoured = honoured.map(|key| (caller.clone(), key.to_owned()));
        let receipt = self.receipt(head);
        let earlier = receipt.and_then(|receipt| books.receipts.get(receipt));
        if let Some(earlier) = earlier.or_else(|| books.keys.get(honoured.as_ref()?)) {
            return Reply { headers: "Idempotent-Replayed: true\r\n".into(), ..earlier.clone() };
        }
        let history = books.payments.entry(name).or_default();
        history.effects += 1;
        history.key_header = key_header.map(str::to_owned);
        let operation = json!({
            "result": "paid", "caller": caller, "token": head.get("x-token"), "payment": payment,
            "effect": history.effects, "key": key, "reference": body["reference"],
            "created": self.clock.wall().as_millis(),
        });
        let reply = Reply::new(201, &operation);
        books.operations.push(operation);
        books.receipts.extend(receipt.map(|receipt| (receipt.to_owned(), reply.clone())));
        books.keys.extend(honoured.map(|key| (key, reply.clone())));
        reply
    }

    fn receipt<'a>(&self, head: &'a Head) -> Option<&'a str> {
        head.get("idempotency-receipt").filter(|_| self.route.asks(Duty::KeepsReceipts))
    }
}

// === impl Head ===

impl Head {
    /// `None` at the end of the connection.
    async fn read(stream: &mut BufReader<UnixStream>) -> io::Result<Option<Self>> {
        let mut text = String::new();
        while !text.ends_with("\r\n\r\n") {
            if stream.read_line(&mut text).await? == 0 {
                return Ok(None);
            }
        }
        let target = text.split(' ').nth(1).unwrap().to_owned();
        let fields = text.lines().skip(1).filter_map(|line| line.split_once(':'));
        let headers = fields.map(|(name, value)| (name.to_lowercase(), value.trim().to_owned()));
        Ok(Some(Self { target, headers: headers.collect() }))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }
}

// === impl Reply ===

impl Reply {
    fn new(status: u16, body: &Value) -> Self {
        Self { status, headers: String::new(), body: body.to_string() }
    }

    fn result(status: u16, result: &str) -> Self {
        Self::new(status, &json!({ "result": result }))
    }
}
