//! Many callers share connections that break. Each gets its own answers, and always the same ones.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::atomic::{AtomicUsize, Ordering},
};

use oncegate_testing::{
    Answer, Client, Config, Dice, Gateway, Received, Request, Step, Upstream, answer, get, post,
    soon,
};
use tokio::{io::AsyncWriteExt, task::JoinSet};

const CONNECTIONS: usize = 8;
const ROUNDS: usize = 60;
const CALLERS: usize = 6;
/// All callers use the same keys.
const KEYS: usize = 60;

/// What a request asks for. Its answer names it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Order {
    caller: String,
    /// `None` for a request that isn't keyed.
    key: Option<String>,
    target: String,
}

// === impl Order ===

impl Order {
    fn keyed(caller: usize, key: usize) -> Self {
        let target = "/v1/charges".into();
        Self { caller: format!("caller-{caller}"), key: Some(format!("key-{key}")), target }
    }

    fn any(dice: &mut Dice) -> Self {
        let keyed = Self::keyed(dice.roll(CALLERS), dice.roll(KEYS));
        if dice.roll(4) > 0 {
            return keyed;
        }
        Self { key: None, target: format!("/elsewhere/{}", dice.roll(usize::MAX)), ..keyed }
    }

    fn of(received: &Received) -> Self {
        Self {
            caller: received.header("x-api-key").unwrap().into(),
            key: received.header("idempotency-key").map(Into::into),
            target: received.target.clone(),
        }
    }

    fn request(&self) -> Request {
        match &self.key {
            Some(key) => post(key).caller(&self.caller),
            None => get(&self.target).caller(&self.caller),
        }
    }
}

/// Numbers its answers, and breaks off one in eight.
fn upstream(mut dice: Dice) -> Upstream {
    let lengths: Vec<_> = (0..1000).map(|_| (dice.roll(8) == 0).then(|| dice.roll(150))).collect();
    let executions = AtomicUsize::new(0);
    Upstream::scripted(move |received| {
        let number = executions.fetch_add(1, Ordering::Relaxed);
        let script = answer("201 Created", "", format!("{number}: {:?}", Order::of(received)));
        match (&script[..], lengths[number % lengths.len()]) {
            ([Step::Write(whole)], Some(length)) => {
                vec![Step::Write(whole[..length.min(whole.len())].to_vec()), Step::Close]
            }
            _ => script,
        }
    })
}

/// Sends several requests at once, again and again, as a load balancer does for its clients. Half of
/// the connections break while requests or answers are on their way.
async fn share(address: SocketAddr, mut dice: Dice) -> Vec<(Order, Answer)> {
    let mut heard = Vec::new();
    let mut client = Client::connect(address).await;
    for _ in 0..ROUNDS {
        let orders: Vec<_> = (0..=dice.roll(4)).map(|_| Order::any(&mut dice)).collect();
        let bytes: Vec<_> = orders.iter().flat_map(|order| order.request().bytes()).collect();
        let (sent, answers) = match dice.roll(4) {
            0 => (dice.roll(bytes.len()), 0),
            1 => (bytes.len(), dice.roll(orders.len())),
            _ => (bytes.len(), orders.len()),
        };
        // The gateway may have closed the connection after its last answer.
        client.stream.write_all(&bytes[..sent]).await.ok();
        let mut is_whole = answers == orders.len();
        for order in orders.into_iter().take(answers) {
            let Some(answer) = client.try_answer_to(&order.request()).await else {
                is_whole = false;
                break;
            };
            heard.push((order, answer));
        }
        if !is_whole {
            client = Client::connect(address).await;
        }
    }
    heard
}

#[tokio::test]
async fn callers_that_share_breaking_connections_get_their_own_answers() {
    let mut dice = Dice::new();
    let upstream = upstream(dice.split());
    let config = Config::to(upstream.address).upstream("keyed_connections: reuse");
    let (gateway, _home) = Gateway::start(&config.rules("circuit_breaker: false")).await;
    let connections: JoinSet<_> =
        (0..CONNECTIONS).map(|_| share(gateway.address, dice.split())).collect();
    let mut heard = soon("all answers", connections.join_all()).await.concat();

    // Once more for every key, whether its answer arrived or not.
    for (caller, key) in (0..CALLERS).flat_map(|caller| (0..KEYS).map(move |key| (caller, key))) {
        let order = Order::keyed(caller, key);
        let answer = gateway.ask(&order.request()).await;
        heard.push((order, answer));
    }

    let mut first = HashMap::new();
    for (order, answer) in &heard {
        if answer.status != 201 {
            let code = answer.code();
            assert!(matches!(&*code, "upstream-interrupted" | "outcome-unknown"), "{answer:?}");
            continue;
        }
        let text = String::from_utf8_lossy(&answer.body);
        assert!(text.ends_with(&format!(": {order:?}")), "{order:?} got {text}");
        let first = first.entry(order).or_insert(answer);
        assert_eq!(answer.lasting(), first.lasting(), "{order:?}");
    }
    assert!(first.len() > CALLERS * KEYS, "only {} requests were answered", first.len());
    let mut executions = HashMap::new();
    for received in upstream.all() {
        *executions.entry(Order::of(&received)).or_insert(0) += 1;
    }
    executions.retain(|_, count| *count > 1);
    assert!(executions.is_empty(), "{executions:?}");
}
