//! Asks single servers about themselves, without a session.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use oncegate_ledger::{Server, names};
use rustls::ClientConfig;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, timeout},
};
use tokio_rustls::TlsConnector;

use crate::tls::{CLOSE_TIMEOUT, Tls};

/// How long one server may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest answer is that to `mntr`. It has about 17 KiB, and grows with each top-level node.
const MAX_ANSWER: u64 = 1024 * 1024;

const WILDCARDS: [&str; 3] = ["0.0.0.0", "[::]", "[0:0:0:0:0:0:0:0]"];

pub(super) const NO_QUORUM: &str = "does not serve: it has no quorum; start the other servers, and \
                                    look into its log for why they do not reach each other";

/// Asks all servers at once. Takes twice [`ANSWER_TIMEOUT`] at most, after the lookup of their names.
pub(crate) async fn ask_all(
    addresses: impl IntoIterator<Item = String>,
    tls: Option<&Tls>,
) -> Vec<Server> {
    let addresses = addresses.into_iter();
    #[cfg(any(test, feature = "testing"))]
    let addresses = addresses.filter(|address| crate::memory::parse(address).is_none());
    let asked: Vec<_> = addresses
        .map(|address| {
            let tls = tls.map(Tls::config);
            tokio::spawn(async move { ask(&address, tls).await })
        })
        .collect();
    let mut servers = Vec::new();
    for answer in asked {
        servers.extend(answer.await);
    }
    servers
}

/// Asks the server at this address for its state.
async fn ask(address: &str, tls: Option<Arc<ClientConfig>>) -> Server {
    let mut server = Server {
        address: address.to_owned(),
        mode: None,
        version: None,
        round_trip: None,
        trouble: None,
    };
    let sockets = match names::addresses(address).await {
        Ok(sockets) => sockets,
        Err(error) => {
            return Server { trouble: Some(format!("has no address: {error}")), ..server };
        }
    };
    let started = Instant::now();
    let answer = word_at(address, &sockets, "srvr", tls).await;
    server.round_trip = answer.is_ok().then(|| started.elapsed());
    let is_closed = match &answer {
        Ok(answer) => answer.is_empty(),
        Err(error) => error.kind() != io::ErrorKind::TimedOut,
    };
    match answer {
        _ if is_closed && closes_at_once(&sockets).await => {
            let trouble = "closes new connections at once, so its maxClientCnxns is probably \
                           reached: raise it, or close other connections from this machine";
            server.trouble = Some(trouble.to_owned());
        }
        Ok(answer) => read_status(&mut server, &answer),
        Err(error) => names::explain(address, server.trouble.insert(unreachable(&error))),
    }
    server
}

/// Whether a server closes new connections before it is asked anything. It does so when it has
/// `maxClientCnxns` connections from one address.
async fn closes_at_once(sockets: &[SocketAddr]) -> bool {
    let closed = async {
        let Ok(mut stream) = TcpStream::connect(sockets).await else { return false };
        match stream.read(&mut [0]).await {
            Ok(length) => length == 0,
            Err(error) => error.kind() == io::ErrorKind::ConnectionReset,
        }
    };
    timeout(CLOSE_TIMEOUT, closed).await.unwrap_or(false)
}

/// Sends one of the servers' four-letter commands.
pub(crate) async fn word(
    address: &str,
    word: &str,
    tls: Option<Arc<ClientConfig>>,
) -> io::Result<String> {
    word_at(address, &names::addresses(address).await.map_err(io::Error::other)?, word, tls).await
}

async fn word_at(
    address: &str,
    sockets: &[SocketAddr],
    word: &str,
    tls: Option<Arc<ClientConfig>>,
) -> io::Result<String> {
    let answer = async {
        let stream = TcpStream::connect(sockets).await?;
        let Some(tls) = tls else { return exchange(stream, word).await };
        let name = oncegate_core::tls::server_name(address).ok_or(io::ErrorKind::InvalidInput)?;
        exchange(TlsConnector::from(tls).connect(name, stream).await?, word).await
    };
    timeout(ANSWER_TIMEOUT, answer).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    word: &str,
) -> io::Result<String> {
    stream.write_all(word.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = Vec::new();
    match stream.take(MAX_ANSWER).read_to_end(&mut answer).await {
        // Servers close the connection without ending TLS first.
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
        Ok(_) | Err(_) => Ok(String::from_utf8_lossy_owned(answer)),
    }
}

/// The value in the line of an answer that begins with `name`.
pub(crate) fn value<'a>(answer: &'a str, name: &str) -> Option<&'a str> {
    answer.lines().find_map(|line| line.strip_prefix(name)).map(str::trim)
}

/// Reads a number that can't be negative. With ZooKeeper's Prometheus exporter, a server prints numbers like
/// `56.0`, `4.5000694E7` and `NaN`.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the number is in the range, and no fraction matters"
)]
pub(crate) fn number(text: &str) -> Option<u64> {
    let number: f64 = text.trim().parse().ok()?;
    (0.0..1e19).contains(&number).then_some(number as u64)
}

fn read_status(server: &mut Server, answer: &str) {
    // Keeps only the version number of a text like `3.8.0-5a02a05, built on ...`.
    let digits = |text: &str| {
        let is_other = |c: char| !c.is_ascii_digit() && c != '.';
        text.split(is_other).next().unwrap_or_default().to_owned()
    };
    server.version = value(answer, "Zookeeper version:").map(digits);
    server.mode = value(answer, "Mode:").map(str::to_owned);
    let trouble = match server.mode.as_deref() {
        Some("read-only") => "is read-only: it is cut off from its quorum",
        Some(_) => return,
        None if answer.contains("not currently serving") => NO_QUORUM,
        None if answer.contains("whitelist") => {
            "refuses srvr, which ZooKeeper always has in its whitelist; is a proxy in between?"
        }
        None if answer.is_empty() => {
            "closes connections without a response; is it a ZooKeeper server, or is this a port for \
             TLS?"
        }
        None => "does not respond as a ZooKeeper server does; is this the right port?",
    };
    server.trouble = Some(trouble.to_owned());
}

/// Whether a server runs, and waits for its peers.
pub(super) fn lacks_quorum(server: &Server) -> bool {
    server.trouble.as_deref() == Some(NO_QUORUM) || server.mode.as_deref() == Some("read-only")
}

fn unreachable(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::TimedOut {
        let seconds = ANSWER_TIMEOUT.as_secs();
        return format!(
            "does not respond within {seconds} s; is it a ZooKeeper server, is this a port for \
             TLS, does it hang, or does a firewall block the connection?"
        );
    }
    format!("cannot be reached ({error}); does it run, and is this its client port?")
}

/// The client addresses of the servers that vote, from lines like
/// `server.1=10.0.0.1:2888:3888:participant;10.0.0.1:2181`. `None` for one without an address,
/// or with only a wildcard, which would lead to the gateway's own machine.
pub(crate) fn voters(config: &str) -> Vec<Option<String>> {
    let servers = config.lines().filter(|line| line.starts_with("server."));
    let voting = servers.filter(|line| !line.contains(":observer"));
    let address = |line: &str| {
        let (peer, client) = line.rsplit_once(';')?;
        let peer = peer.split_once('=')?.1.split('|').next()?;
        let peer_host = &peer[..peer.find(']').map(|end| end + 1).or_else(|| peer.find(':'))?];
        let (host, port) = client.rsplit_once(':').unwrap_or((peer_host, client));
        let host = [host, peer_host].into_iter().find(|host| !WILDCARDS.contains(host))?;
        (!port.is_empty()).then(|| format!("{host}:{port}"))
    };
    voting.map(address).collect()
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// Asks a server that reads the command, answers this and closes the connection.
    async fn server_that_says(answer: &str) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let answer = answer.to_owned();
        let serving = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut word = [0; 4];
            stream.read_exact(&mut word).await.unwrap();
            assert_eq!(&word, b"srvr");
            stream.write_all(answer.as_bytes()).await.unwrap();
        });
        let server = ask(&address, None).await;
        serving.await.unwrap();
        server
    }

    #[tokio::test]
    async fn a_server_that_serves_reports_its_mode_and_release() {
        let answer = "Zookeeper version: 3.9.3-c26634f34490bb0ea7a09cc51e05ede3b4e320ee, built \
                      on 2024-10-17 23:21 UTC\nLatency min/avg/max: 0/0.0/0\nMode: follower\n";
        let server = server_that_says(answer).await;
        assert_eq!(server.mode.as_deref(), Some("follower"));
        assert_eq!(server.version.as_deref(), Some("3.9.3"));
        assert!(server.serves() && server.round_trip.is_some(), "{server:?}");
    }

    #[tokio::test]
    async fn a_server_that_does_not_serve_says_what_to_do() {
        for (answer, remedy) in [
            ("This ZooKeeper instance is not currently serving requests\n", "quorum"),
            ("Zookeeper version: 3.8.0-1, built on x\nMode: read-only\n", "cut off"),
            ("srvr is not executed because it is not in the whitelist.\n", "whitelist"),
            ("HTTP/1.1 400 Bad Request\r\n\r\n", "right port"),
            ("", "port for TLS"),
        ] {
            let server = server_that_says(answer).await;
            let trouble = server.trouble.clone().unwrap_or_default();
            assert!(trouble.contains(remedy) && !server.serves(), "{answer}: {server:?}");
        }
    }

    #[tokio::test]
    async fn a_server_that_closes_new_connections_has_too_many() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let closing = tokio::spawn(async move {
            loop {
                drop(listener.accept().await);
            }
        });
        let server = ask(&address, None).await;
        assert!(server.trouble.as_ref().unwrap().contains("maxClientCnxns"), "{server:?}");
        closing.abort();
    }

    #[tokio::test]
    #[ignore = "is slow: run tests/run.sh"]
    async fn a_silent_server_is_given_up_soon() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = silent.local_addr().unwrap().to_string();
        let asked = timeout(2 * ANSWER_TIMEOUT, ask(&address, None)).await.unwrap();
        assert!(asked.trouble.unwrap().contains("does not respond within 2 s"));
        drop(silent);
        let asked = ask(&address, None).await;
        assert!(asked.trouble.unwrap().contains("cannot be reached"));
    }

    #[test]
    fn decimal_numbers_are_read_and_nonsense_is_not() {
        let numbers = ["56", " 56.0\r", "4.5000694E7", "0.4"].map(number);
        assert_eq!(numbers, [56, 56, 45_000_694, 0].map(Some));
        assert_eq!(["", "NaN", "Infinity", "-1", "1E300", "5,0", "null"].map(number), [None; 7]);
    }

    #[test]
    fn only_servers_that_vote_are_counted_at_the_address_of_clients() {
        let config = "server.1=10.0.0.1:2888:3888:participant;0.0.0.0:2181\n\
                      server.2=10.0.0.2:2888:3888:participant;127.0.0.1:2182\n\
                      server.3=10.0.0.3:2888:3888:observer;0.0.0.0:2181\n\
                      server.4=10.0.0.4:2888:3888:participant\nversion=0";
        let expected = ["10.0.0.1:2181", "127.0.0.1:2182"].map(|address| Some(address.to_owned()));
        assert_eq!(voters(config), [&expected[..], &[None]].concat());
        let config = "server.1=0.0.0.0:2888:3888:participant;0.0.0.0:2181\n\
                      server.2=[fd00::2]:2888:3888:participant;[::]:2181";
        assert_eq!(voters(config), [None, Some("[fd00::2]:2181".to_owned())]);
    }
}
