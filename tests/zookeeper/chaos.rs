//! Many keys with duplicates, during one fault after another.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use rustix::process::Signal;
use tokio::{net::TcpStream, sync::watch, task::JoinSet, time::timeout};

use crate::{
    shared::{
        Answer, Client, Dice, Gateway, Upstream, answer, eventually, poll_interval, post, soon,
    },
    support::{Deployment, KazooClient, Link, Which},
};

const GATEWAYS: usize = 3;
const WORKERS: usize = 8;
const FAULTS: usize = 24;

/// How many keys to settle between two faults, and how long to wait for them.
const SETTLED: usize = 24;
const PATIENCE: Duration = Duration::from_secs(7);

/// The final answer for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Fate {
    Answered(Vec<u8>),
    Unknown,
}

/// State that the clients share with the task that causes faults.
struct Shared {
    addresses: Mutex<Vec<SocketAddr>>,
    is_over: AtomicBool,
    asked: AtomicUsize,
    settled: watch::Sender<usize>,
}

/// The answer, if it arrives completely.
async fn try_ask(address: SocketAddr, key: &str) -> Option<Answer> {
    let stream = TcpStream::connect(address).await.ok()?;
    let mut client = Client::over(stream);
    let request = post(key);
    if !client.try_send(&request).await {
        return None;
    }
    client.try_answer_to(&request).await
}

/// Asks one gateway after the other until the answer is final.
async fn settle(shared: &Shared, key: &str, mut gateway: usize) -> Fate {
    loop {
        let address = shared.addresses.lock().unwrap()[gateway % GATEWAYS];
        gateway += 1;
        let Some(answer) = try_ask(address, key).await else { continue };
        match answer.status {
            201 => return Fate::Answered(answer.body),
            409 if answer.code() == "outcome-unknown" => return Fate::Unknown,
            409 => assert_eq!(answer.code(), "in-progress", "{answer:?}"),
            status => assert_eq!(status, 503, "{answer:?}"),
        }
        poll_interval().await;
    }
}

/// Settles one key after the other, each with a duplicate on another gateway.
async fn work(shared: Arc<Shared>) -> HashMap<String, Fate> {
    let mut known = HashMap::new();
    while !shared.is_over.load(Ordering::Relaxed) {
        let number = shared.asked.fetch_add(1, Ordering::Relaxed);
        let key = format!("k-{number}");
        let both =
            tokio::join!(settle(&shared, &key, number), settle(&shared, &key, number / 3 + 1));
        let fate = match both {
            (Fate::Unknown, fate) | (fate, Fate::Unknown) => fate,
            (one, other) => {
                assert_eq!(one, other, "{key}: two answers");
                one
            }
        };
        known.insert(key, fate);
        shared.settled.send_modify(|settled| *settled += 1);
    }
    known
}

#[tokio::test]
async fn whatever_fails_no_key_runs_twice_and_no_answer_changes() {
    let mut dice = Dice::new();
    let executions = AtomicUsize::new(0);
    let upstream = Upstream::scripted(move |received| {
        let number = executions.fetch_add(1, Ordering::Relaxed);
        answer("201 Created", "", format!("execution {number} for {}", received.key()))
    });
    let deployment = Deployment::alone(upstream.address)
        .await
        .sessions(2)
        .session_timeout("6s")
        .ledger("timeout: 1s")
        .rules("in_progress: { wait: 2s }");
    let mut links = Vec::new();
    let mut gateways = Vec::new();
    for _ in 0..GATEWAYS {
        let link = Link::to(&deployment.ensemble).await;
        gateways.push(deployment.gateway_via(&link).await);
        links.push(link);
    }
    let shared = Arc::new(Shared {
        addresses: Mutex::new(gateways.iter().map(|gateway| gateway.address).collect()),
        is_over: AtomicBool::new(false),
        asked: AtomicUsize::new(0),
        settled: watch::Sender::new(0),
    });
    let mut workers = JoinSet::new();
    for _ in 0..WORKERS {
        workers.spawn(work(Arc::clone(&shared)));
    }

    for fault in 0..FAULTS {
        // Every run begins with an election and a follower that falls behind.
        let (kind, target) = if fault < 2
            && let Which::Number(leader) = deployment.ensemble.leader().await
        {
            [(4, leader - 1), (5, leader % GATEWAYS)][fault]
        } else {
            (dice.roll(6), dice.roll(GATEWAYS))
        };
        println!("fault {kind} of {target} after {} keys", *shared.settled.borrow());
        match kind {
            0 => links[target].cut(),
            1 => links[target].stall(),
            2 => gateways[target].signal(Signal::STOP),
            3 => {
                let fresh = deployment.gateway_via(&links[target]).await;
                shared.addresses.lock().unwrap()[target] = fresh.address;
                std::mem::replace(&mut gateways[target], fresh).kill();
            }
            4 => deployment.ensemble.kill(Which::Number(target + 1)).await,
            _ => deployment.ensemble.pause(Which::Number(target + 1)).await,
        }
        let mut settled = shared.settled.subscribe();
        let goal = *settled.borrow() + SETTLED;
        // A fault may stop everything. Then it ends after a fixed time.
        drop(timeout(PATIENCE, settled.wait_for(|now| *now >= goal)).await);
        match kind {
            1 => links[target].flow(),
            2 => gateways[target].signal(Signal::CONT),
            4 | 5 => deployment.ensemble.heal().await,
            _ => {}
        }
    }
    // Elections and lagging followers lose nothing. A stop would have changed this node.
    let history = format!("{}/history", deployment.root);
    let history = KazooClient::of(&deployment.ensemble).get(&history).await.unwrap();
    assert!(history.data.is_empty(), "a gateway has stopped the ledger");
    shared.is_over.store(true, Ordering::Relaxed);
    let known = soon("the last word on every key", workers.join_all()).await;
    let known: HashMap<String, Fate> = known.into_iter().flatten().collect();

    let mut counts = HashMap::<String, usize>::new();
    for received in upstream.all() {
        *counts.entry(received.key().to_owned()).or_default() += 1;
    }
    let twice: Vec<_> = counts.iter().filter(|(_, count)| **count > 1).collect();
    assert!(twice.is_empty(), "{twice:?}");
    judge(&deployment.gateway().await, &known, &counts).await;
    let unknown = known.values().filter(|fate| **fate == Fate::Unknown).count();
    println!("{} keys, {unknown} of them unknown", known.len());
    drop(gateways);
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("no lock to be left", async || deployment.locks(&mut peer).await.is_empty()).await;
}

/// A gateway that was not involved gives the same answer. An outcome that was unknown can have become
/// known, because the gateway with the answer stored it with its next session. Only a key that never
/// ran may be free again: if a client asked before the attempt was undone, it was told that the outcome
/// is unknown.
async fn judge(
    gateway: &Gateway,
    known: &HashMap<String, Fate>,
    executions: &HashMap<String, usize>,
) {
    for (key, fate) in known {
        let answer = gateway.ask(&post(key)).await;
        match fate {
            Fate::Answered(body) => {
                assert!(answer.is_replay(), "{key}: {answer:?}");
                assert_eq!(&answer.body, body, "{key}");
            }
            Fate::Unknown if answer.is_replay() => {
                let body = String::from_utf8_lossy(&answer.body);
                assert!(body.ends_with(&format!("for {key}")), "{key}: {answer:?}");
            }
            Fate::Unknown if executions.contains_key(key) || answer.status != 201 => {
                assert_eq!(answer.status, 409, "{key}: {answer:?}");
                assert_eq!(answer.code(), "outcome-unknown", "{key}");
            }
            Fate::Unknown => {}
        }
    }
}
