//! HTTP messages as they are on the wire, an API that records them, and their differences.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use oncegate_testing::{Client, soon};
use tokio::{io::AsyncWriteExt, net::TcpListener, sync::mpsc};

#[derive(Debug)]
pub(super) struct Message {
    /// The first lines of interim responses.
    interim: Vec<String>,
    pub(super) first_line: String,
    pub(super) lines: Vec<(String, String)>,
    body: Vec<u8>,
    trailers: Vec<(String, String)>,
}

/// An API that responds as its test says.
pub(super) struct Echo {
    pub(super) address: SocketAddr,
    listener: TcpListener,
}

async fn line(peer: &mut Client) -> String {
    let line = peer.until(b"\r\n").await.expect("a whole line");
    line.trim_ascii_end().iter().map(|byte| char::from(*byte)).collect()
}

async fn lines(peer: &mut Client) -> Vec<(String, String)> {
    let mut lines = Vec::new();
    while let Some((name, value)) = line(peer).await.split_once(':') {
        lines.push((name.to_owned(), value.trim().to_owned()));
    }
    lines
}

// === impl Message ===

impl Message {
    /// `has_body` is false for the response to a HEAD request.
    pub(super) async fn read(peer: &mut Client, has_body: bool) -> Self {
        let mut interim = Vec::new();
        let (mut first_line, mut head) = (line(peer).await, lines(peer).await);
        while first_line.starts_with("HTTP/1.1 1") {
            interim.push(first_line);
            (first_line, head) = (line(peer).await, lines(peer).await);
        }
        let has_body = has_body && !first_line.contains(" 304 ") && !first_line.contains(" 204 ");
        let mut message =
            Self { interim, first_line, lines: head, body: Vec::new(), trailers: Vec::new() };
        if has_body {
            message.read_body(peer).await;
        }
        message
    }

    async fn read_body(&mut self, peer: &mut Client) {
        if self.header("transfer-encoding").is_some() {
            while let size @ 1.. = usize::from_str_radix(&line(peer).await, 16).unwrap() {
                self.body.extend(peer.exactly(size).await.unwrap());
                line(peer).await;
            }
            self.trailers = lines(peer).await;
        } else if let Some(length) = self.header("content-length") {
            self.body = peer.exactly(length.parse().unwrap()).await.unwrap();
        } else if self.first_line.starts_with("HTTP/") {
            self.body = peer.rest().await;
        }
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let found = self.lines.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// The names of the headers that differ, in lower case, and the other parts as the manual calls them.
    pub(super) fn differences(&self, other: &Self) -> BTreeSet<String> {
        let (own, others) = (self.by_name(), other.by_name());
        let names = own.keys().chain(others.keys());
        let mut found: BTreeSet<_> =
            names.filter(|name| own.get(*name) != others.get(*name)).cloned().collect();
        let order = |message: &Self| -> Vec<String> {
            let names = message.lines.iter().map(|(name, _)| name.to_ascii_lowercase());
            names.filter(|name| !found.contains(name)).collect()
        };
        let as_version_1_1 = |message: &Self| message.first_line.replace("HTTP/1.0", "HTTP/1.1");
        let is_same_line = as_version_1_1(self) == as_version_1_1(other);
        let parts = [
            ("first line", !is_same_line),
            ("http version", is_same_line && self.first_line != other.first_line),
            ("order of headers", order(self) != order(other)),
            ("interim responses", self.interim != other.interim),
            ("body", self.body != other.body),
            ("trailers", self.trailers != other.trailers),
        ];
        found.extend(parts.iter().filter(|(_, differs)| *differs).map(|(part, _)| (*part).into()));
        found
    }

    fn by_name(&self) -> BTreeMap<String, Vec<&(String, String)>> {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for line in &self.lines {
            by_name.entry(line.0.to_ascii_lowercase()).or_default().push(line);
        }
        by_name
    }
}

// === impl Echo ===

impl Echo {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self { address: listener.local_addr().unwrap(), listener }
    }

    /// Sends `request` to `address`. Returns what this API and the client have received.
    pub(super) async fn exchange(
        &self,
        address: SocketAddr,
        request: &str,
        response: &str,
    ) -> [Message; 2] {
        let mut client = Client::connect(address).await;
        client.send_bytes(request.as_bytes()).await;
        let (received, mut queue) = mpsc::unbounded_channel();
        let serving = async {
            let mut peer = Client::over(self.listener.accept().await.unwrap().0);
            received.send(Message::read(&mut peer, true).await).unwrap();
            peer.send_bytes(response.as_bytes()).await;
            peer.stream.shutdown().await.unwrap();
            std::future::pending().await
        };
        let asking = async {
            tokio::select! {
                answer = Message::read(&mut client, !request.starts_with("HEAD")) => answer,
                never = serving => never,
            }
        };
        let answer = soon("the response", asking).await;
        let received = queue.try_recv();
        [
            received.unwrap_or_else(|_| panic!("the API got nothing of {request}: {answer:?}")),
            answer,
        ]
    }
}
