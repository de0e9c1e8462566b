//! How a real gateway comes to refuse a payment with each of its codes.

use std::net::SocketAddr;

use oncegate_core::domain::Code;
use oncegate_testing::{Client, Config, Gateway, Home, Refusing, Script, Step, Upstream};
use redb::{Database, ReadableTable, TableDefinition};
use rustix::process::Signal;
use tokio::{
    io::{AsyncWriteExt, copy, sink},
    net::{TcpListener, TcpStream},
};

use crate::{
    charged,
    sdk::{Outcome, Payment, Sdk},
};

/// What `sdk` makes of a refusal with this code.
pub(crate) async fn refused(sdk: &mut Sdk, code: Code) -> Outcome {
    let upstream = Upstream::always(charged());
    let config = crate::config(upstream.address);
    let payment = Payment::default();
    match code {
        Code::KeyMissing => once(sdk, &config.rules("header: Payment-Key"), &payment).await,
        Code::KeyInvalid => once(sdk, &config.rules("key: { format: uuid }"), &payment).await,
        Code::ScopeMissing => {
            once(sdk, &Config { rules: "scope: [X-Tenant]".into(), ..config }, &payment).await
        }
        Code::BadRequest => {
            once(sdk, &config, &Payment { call: "update", id: "ch/1", ..payment }).await
        }
        Code::RequestTimeout => {
            let (gateway, _home) = Gateway::start(&config.listen("body_timeout: 100ms")).await;
            sdk.pay(without_bodies(gateway.address).await, &payment).await
        }
        Code::RequestTooLarge => once(sdk, &config.rules("max_request_body: 9B"), &payment).await,
        Code::HeadersTooLarge => {
            let payment = Payment { key: "k".repeat(9 * 1024), ..payment };
            once(sdk, &config.listen("max_header_size: 8KiB"), &payment).await
        }
        Code::NoRoute => {
            let file = config.text("").replace("path_prefix: /", "path_prefix: /other/");
            let gateway = Home::new().start_with(&file).await;
            sdk.pay(gateway.address, &payment).await
        }
        Code::KeyReused => {
            let other = Payment { amount: 6, ..payment.clone() };
            twice(sdk, &config, [&payment, &other]).await
        }
        Code::InProgress => {
            while_one_runs(sdk, &upstream, &config.rules("in_progress: reject")).await
        }
        Code::OutcomeUnknown => {
            upstream.now(|_| vec![Step::Close]);
            twice(sdk, &config, [&payment; 2]).await
        }
        Code::NotReplayable => {
            twice(sdk, &config.rules("max_stored_body: 1B"), [&payment; 2]).await
        }
        Code::LedgerUnavailable => {
            let config = config.durable().ledger("timeout: 100ms");
            let (gateway, _home) = Gateway::start(&config).await;
            gateway.limit_files(Some(0));
            sdk.pay(gateway.address, &payment).await
        }
        Code::RecordUnreadable => {
            let config = config.durable();
            let (gateway, home) = Gateway::start(&config).await;
            assert_eq!(sdk.pay(gateway.address, &payment).await, Outcome::Paid);
            gateway.kill();
            write_a_later_version(&home);
            let gateway = home.start(&config).await;
            sdk.pay(gateway.address, &payment).await
        }
        Code::SessionLost => {
            let (gateway, _home) = Gateway::start(&config.top("drain_timeout: 100ms")).await;
            upstream.now(|_| vec![Step::UntilAborted]);
            sdk.send(gateway.address, &payment).await;
            upstream.received(1).await;
            gateway.signal(Signal::TERM);
            sdk.outcome().await
        }
        Code::AnswerNotStored => {
            let config = config.durable().ledger("timeout: 1s");
            let (gateway, _home) = Gateway::start(&config).await;
            upstream.now(|_| held());
            sdk.send(gateway.address, &payment).await;
            upstream.received(1).await;
            gateway.limit_files(Some(0));
            upstream.go();
            sdk.outcome().await
        }
        Code::Overloaded => {
            while_one_runs(sdk, &upstream, &config.limits("max_in_flight: 1")).await
        }
        Code::UpstreamUnreachable => {
            let nowhere = Refusing::new();
            once(sdk, &crate::config(nowhere.address), &payment).await
        }
        Code::UpstreamInterrupted => {
            upstream.now(|_| vec![Step::Close]);
            once(sdk, &config, &payment).await
        }
        Code::UpstreamTimeout => {
            upstream.now(|_| vec![Step::UntilAborted]);
            once(sdk, &config.upstream("request_timeout: 1s"), &payment).await
        }
        Code::CredentialsInvalid
        | Code::CallerForbidden
        | Code::SignatureInvalid
        | Code::VerifierUnavailable => panic!("no route here has a verifier"),
    }
}

async fn once(sdk: &mut Sdk, config: &Config, payment: &Payment) -> Outcome {
    let (gateway, _home) = Gateway::start(config).await;
    sdk.pay(gateway.address, payment).await
}

/// The outcome of the second payment.
async fn twice(sdk: &mut Sdk, config: &Config, [first, second]: [&Payment; 2]) -> Outcome {
    let (gateway, _home) = Gateway::start(config).await;
    sdk.pay(gateway.address, first).await;
    sdk.pay(gateway.address, second).await
}

/// The outcome of a payment while an equal one runs.
async fn while_one_runs(sdk: &mut Sdk, upstream: &Upstream, config: &Config) -> Outcome {
    let (gateway, _home) = Gateway::start(config).await;
    upstream.now(|_| held());
    sdk.send(gateway.address, &Payment::default()).await;
    upstream.received(1).await;
    let refused = sdk.pay(gateway.address, &Payment::default()).await;
    upstream.go();
    assert_eq!(sdk.outcome().await, Outcome::Paid);
    refused
}

/// Charges when the test lets it go on.
pub(crate) fn held() -> Script {
    [vec![Step::Wait], charged()].concat()
}

/// The address of a network that loses the bodies of requests.
async fn without_bodies(gateway: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (client, _) = listener.accept().await.unwrap();
        let mut client = Client::over(client);
        let head = client.until(b"\r\n\r\n").await.unwrap();
        let mut server = TcpStream::connect(gateway).await.unwrap();
        server.write_all(&head).await.unwrap();
        let (mut body, mut answer) = client.stream.split();
        let mut nowhere = sink();
        let answered = async {
            copy(&mut server, &mut answer).await.unwrap();
            answer.shutdown().await.unwrap();
        };
        // Reads the rest of the request: unread bytes would reset the connection and lose the
        // answer.
        tokio::join!(answered, copy(&mut body, &mut nowhere)).1.unwrap();
    });
    address
}

/// Marks the record in a ledger as written by a later version, which this one cannot read.
fn write_a_later_version(home: &Home) {
    const RECORDS: TableDefinition<'_, (u64, u64), &[u8]> = TableDefinition::new("settled");
    /// Behind the kind of record and the key's id.
    const VERSION: usize = 33;
    let writing = Database::open(home.ledger()).unwrap().begin_write().unwrap();
    {
        let mut records = writing.open_table(RECORDS).unwrap();
        let (place, mut record) = {
            let (place, record) = records.first().unwrap().expect("a record");
            (place.value(), record.value().to_vec())
        };
        record[VERSION] = u8::MAX;
        records.insert(place, &*record).unwrap();
    }
    writing.commit().unwrap();
}
