//! Decisions that take long, as when the gateway of an attempt has vanished.

use std::{sync::Arc, time::Duration};

use http::{HeaderMap, HeaderName, HeaderValue};
use oncegate_core::domain::{
    AttemptId, BodyMode, CallerRule, ClientRequest, Clock, FencingToken, Fingerprint,
    IdempotencyKey, Intent, KeyId, Origin, Probed, Recipe, Record, Retention, StoredKey,
    StoredResponse, Timestamp,
};
use oncegate_ledger::{
    Amendment, BoxFuture, Counts, DecideError, Entry, EraseError, LedgerError, LedgerStatus,
    ListError, Operator, Page, Query, UnknownIds,
};
use oncegate_tower::{
    arbiter::{Inquired, Inquiry},
    idempotency::Protection,
    probe::{Rule, Template},
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufStream},
    net::{TcpListener, TcpStream},
    sync::{Barrier, Semaphore},
    task::JoinHandle,
    time::timeout,
};

use super::rule;
use crate::gateway::{
    probe::Prober,
    proxy::{self, Balance, Endpoint, KeyedConnections, Upstream},
};

/// More than the questions that may be asked at once.
const KEYS: usize = 20;

const LIMIT: Duration = Duration::from_secs(20);

/// Has unknown keys, and ends no decision before all keys are decided about.
#[derive(Debug)]
struct Slow {
    keys: Vec<(KeyId, HeaderValue)>,
    all: Barrier,
    decided: Semaphore,
}

impl Operator for Slow {
    fn unsettled(&self) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        let keys = self.keys.iter().map(|(id, _)| *id).collect();
        Box::pin(async { Ok(keys) })
    }

    fn show(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Entry>, LedgerError>> {
        let (_, value) = self.keys.iter().find(|(id, _)| *id == key).unwrap();
        let entry = Entry::unknown(key, intent(value), None);
        Box::pin(async { Ok(Some(entry)) })
    }

    fn resolve(
        &self,
        _key: KeyId,
        _attempt: FencingToken,
        _answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        Box::pin(async {
            self.all.wait().await;
            self.decided.add_permits(1);
            Err(DecideError::Completed)
        })
    }

    fn note(
        &self,
        _key: KeyId,
        _attempt: FencingToken,
        probed: Probed,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        panic!("the payment was not found: {probed:?}")
    }

    fn list(&self, _query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        unreachable!("no question needs this")
    }

    fn between(&self, _: KeyId, _: KeyId) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        unreachable!("no question needs this")
    }

    fn release(&self, _: KeyId, _: FencingToken) -> BoxFuture<'_, Result<(), DecideError>> {
        unreachable!("no question needs this")
    }

    fn force(
        &self,
        _key: KeyId,
        _attempt: Option<FencingToken>,
        _longest_call: Duration,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        unreachable!("no question needs this")
    }

    fn erase(&self, _: KeyId) -> BoxFuture<'_, Result<Entry, EraseError>> {
        unreachable!("no question needs this")
    }

    fn amend(
        &self,
        _: KeyId,
        _: FencingToken,
        _: Amendment,
    ) -> BoxFuture<'_, Result<(), EraseError>> {
        unreachable!("no question needs this")
    }

    fn is_on_duty(&self) -> BoxFuture<'_, Result<bool, LedgerError>> {
        unreachable!("no question needs this")
    }

    fn unknown_ids(&self) -> BoxFuture<'_, Result<UnknownIds, LedgerError>> {
        unreachable!("no question needs this")
    }

    fn watched(&self, _days: u32) -> BoxFuture<'_, Result<Vec<Counts>, LedgerError>> {
        unreachable!("no question needs this")
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        unreachable!("no question needs this")
    }
}

fn intent(key: &HeaderValue) -> Intent {
    let recipe = Arc::new(Recipe::new(BodyMode::None, Vec::new(), false));
    let name = || "charges".into();
    Intent {
        attempt_id: AttemptId::random(),
        attempt: 1,
        token: FencingToken::new(1),
        may_have_run: false,
        fingerprint: Fingerprint { recipe, digest: [0; 32], outline: None },
        retention: Retention { completed: Duration::from_hours(1), unknown: None },
        settles_within: None,
        origin: Origin {
            route: name(),
            gateway: name(),
            request_id: name(),
            trace: None,
            link: None,
        },
        request: Some(Arc::new(ClientRequest {
            method: "POST".into(),
            path: "/v1/charges".into(),
            key: StoredKey::Plain(key.as_bytes().into()),
        })),
        annex: None,
        begun_at: Timestamp::from_millis(0),
        cause: None,
    }
}

/// Has a payment for each key that begins with `order`.
async fn answer(stream: TcpStream) {
    let (mut stream, mut line) = (BufStream::new(stream), String::new());
    let mut payments = "";
    while stream.read_line(&mut line).await.unwrap_or_default() > 0 {
        if line.starts_with("GET ") {
            let is_known = line.contains("key=order");
            payments = if is_known { r#"{"created":1,"status":"succeeded"}"# } else { "" };
        } else if line == "\r\n" {
            let body = format!("{{\"data\":[{payments}]}}");
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all((head + &body).as_bytes()).await.unwrap();
            stream.flush().await.unwrap();
        }
        line.clear();
    }
}

/// A prober for `count` unknown keys, and the task of an API that knows them.
async fn start(count: usize, rule: Rule) -> (Prober, Arc<Slow>, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let api = tokio::spawn(async move {
        loop {
            tokio::spawn(answer(listener.accept().await.unwrap().0));
        }
    });
    let limit = LIMIT;
    let upstream = Upstream::for_tests(proxy::Settings {
        name: "payments".into(),
        endpoints: vec![Endpoint { host: "127.0.0.1".into(), port }],
        balance: Balance::RoundRobin,
        connect_timeout: limit,
        request_timeout: limit,
        idle_timeout: limit,
        stream_timeout: limit,
        max_answer_head: 1024,
        max_idle: 10,
        tls: None,
        keyed_connections: KeyedConnections::Reuse,
        not_sent_header: None,
        health: None,
    });
    let scope_rule = CallerRule::of_headers([]);
    let scope = scope_rule.scope_of(&HeaderMap::new()).unwrap();
    let settings =
        Protection { probe: Some(Arc::new(rule)), ..Protection::for_tests("charges", scope_rule) };
    let keys = (0..count).map(|number| {
        let value = HeaderValue::from_str(&format!("order-{number}")).unwrap();
        let line = HeaderMap::from_iter([(settings.header.clone(), value.clone())]);
        let key = IdempotencyKey::read(&line, &settings.header, settings.key).unwrap().unwrap();
        (KeyId::new(None, &settings.namespace, &scope, &key), value)
    });
    let (all, decided) = (Barrier::new(count), Semaphore::new(0));
    let slow = Arc::new(Slow { keys: keys.collect(), all, decided });
    let prober = Prober::new(Arc::clone(&slow) as _, None, Clock::system());
    prober.set_matched_routes([(None, &settings, &Arc::new(upstream.unwrap()))]);
    (prober, slow, api)
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_decision_that_takes_long_holds_up_no_question() {
    let (prober, slow, api) = start(KEYS, Rule { caller: None, ..rule() }).await;
    let probing = tokio::spawn(prober.run());

    let decided = slow.decided.acquire_many(u32::try_from(KEYS).unwrap());

    drop(timeout(LIMIT, decided).await.expect("the questions wait for decisions").unwrap());
    probing.abort();
    api.abort();
}

/// Without the credentials of the caller, there is no answer for an operator.
#[tokio::test]
async fn a_retry_is_answered_although_an_operator_asks_at_the_same_time() {
    let name = HeaderName::from_static("x-api-key");
    let headers = vec![(name.clone(), Template::parse("{scope.X-Api-Key}").unwrap())];
    let (prober, slow, api) = start(1, Rule { caller: None, headers, ..rule() }).await;
    let (key, _) = slow.keys[0];
    let caller = HeaderMap::from_iter([(name, HeaderValue::from_static("alice"))]);

    let (operator, retry) =
        tokio::join!(prober.ask_now(key), async { prober.inquire(key, &caller).await });

    assert_eq!((operator, retry), (Inquired::Never, Inquired::Settled));
    api.abort();
}
