//! Sends the transactions of new keys to ZooKeeper without a gateway, to measure what a gateway adds.
//!
//! `cargo bench --bench bare -- SERVERS IN_FLIGHT SECONDS [read]`
//!
//! `cargo bench --bench bare -- SERVERS RATE SECONDS paced`
//!
//! With `paced` it begins RATE keys a second, and a key's latency counts from the time at which it was due.
//! With `read` it also reads each record first, as a gateway does. It prints one line:
//! `figures KEYS MICROSECONDS ERRORS P50 P99`.
#![expect(clippy::print_stdout, clippy::unwrap_used, reason = "a measurement talks and may panic")]

use std::{sync::Arc, time::Duration};

use tokio::{task::JoinHandle, time::Instant};
use uuid::Uuid;
use zookeeper_client::{Acls, Client, CreateMode};

/// The same allocator as in the gateway.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The gateway's default.
const SESSIONS: usize = 2;

/// The sizes of a lock node, an intent and a record in bytes.
const LOCK: [u8; 150] = [b'x'; 150];
const INTENT: [u8; 360] = [b'x'; 360];
const RECORD: [u8; 560] = [b'x'; 560];

/// A task that returns the latency of each of its keys.
type Worker = JoinHandle<Vec<Duration>>;

fn main() {
    let arguments: Vec<String> = std::env::args().filter(|a| a != "--bench").collect();
    let [_, servers, number, seconds, rest @ ..] = &arguments[..] else {
        println!("bare SERVERS IN_FLIGHT SECONDS [read], or bare SERVERS RATE SECONDS paced");
        return;
    };
    let duration = Duration::from_secs(seconds.parse().unwrap());
    let has = |option: &str| rest.iter().any(|word| word == option);
    // Sessions have their own thread, as in a gateway.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
    let (clients, root) = runtime.block_on(prepare(servers));
    let _entered = runtime.enter();
    let started = Instant::now();
    let workers = if has("paced") {
        // At such a rate, a gateway uses only its first session.
        paced(&clients[0], &root, number.parse().unwrap(), duration)
    } else {
        in_flight(&clients, &root, number.parse().unwrap(), duration, has("read"))
    };
    let mut times = Vec::new();
    for worker in workers {
        times.append(&mut runtime.block_on(worker).unwrap());
    }
    let took = started.elapsed().as_micros();
    times.sort_unstable();
    let at = |share: usize| times[(times.len() - 1) * share / 100].as_micros();
    println!("figures {} {took} 0 {} {}", times.len(), at(50), at(99));
}

/// Opens the sessions, and creates a root with its shards.
async fn prepare(servers: &str) -> (Vec<Client>, Arc<str>) {
    let mut clients = Vec::new();
    for _ in 0..SESSIONS {
        let connector = Client::connector().with_session_timeout(Duration::from_secs(12));
        clients.push(connector.connect(servers).await.unwrap());
    }
    let root: Arc<str> = format!("/bare-{}", Uuid::new_v4().simple()).into();
    let persistent = CreateMode::Persistent.with_acls(Acls::anyone_all());
    clients[0].create(&root, b"", &persistent).await.unwrap();
    for shard in 0..=u8::MAX {
        clients[0].create(&format!("{root}/{shard:02x}"), b"", &persistent).await.unwrap();
    }
    (clients, root)
}

/// Starts a task for each key, at its time.
#[expect(clippy::disallowed_methods, reason = "it sleeps on the main thread, which runs no task")]
fn paced(client: &Client, root: &Arc<str>, rate: u32, duration: Duration) -> Vec<Worker> {
    let started = Instant::now();
    let offsets = (0..).map(|number| Duration::from_secs(number) / rate);
    offsets
        .take_while(|offset| *offset < duration)
        .map(|offset| {
            // The runtime's timer would be up to a millisecond late.
            std::thread::sleep(offset.saturating_sub(started.elapsed()));
            let (client, root) = (client.clone(), Arc::clone(root));
            tokio::spawn(async move {
                one(&client, &root, false).await;
                vec![(started + offset).elapsed()]
            })
        })
        .collect()
}

/// Starts `count` tasks, each of which sends one key after another.
fn in_flight(
    clients: &[Client],
    root: &Arc<str>,
    count: usize,
    duration: Duration,
    looks: bool,
) -> Vec<Worker> {
    let started = Instant::now();
    (0..count)
        .map(|number| {
            let (client, root) = (clients[number % SESSIONS].clone(), Arc::clone(root));
            tokio::spawn(async move {
                let mut times = Vec::new();
                while started.elapsed() < duration {
                    let begun = Instant::now();
                    one(&client, &root, looks).await;
                    times.push(begun.elapsed());
                }
                times
            })
        })
        .collect()
}

/// Begins and completes one key.
async fn one(client: &Client, root: &str, looks: bool) {
    let key = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    let node = format!("{root}/{}/{key}", &key[..2]);
    let (record, acls) = (format!("{node}/record"), Acls::anyone_all());
    if looks {
        client.get_data(&record).await.unwrap_err();
    }
    let lock = format!("{node}/_c_{}-lock-", Uuid::new_v4());
    let mut begin = client.new_multi_writer();
    begin.add_create(&node, b"", &CreateMode::Container.with_acls(acls)).unwrap();
    begin.add_create(&lock, &LOCK, &CreateMode::EphemeralSequential.with_acls(acls)).unwrap();
    begin.add_create(&record, &INTENT, &CreateMode::Persistent.with_acls(acls)).unwrap();
    begin.commit().await.unwrap();
    let mut commit = client.new_multi_writer();
    // The first node in a new container.
    commit.add_delete(&format!("{lock}0000000000"), Some(0)).unwrap();
    commit.add_set_data(&record, &RECORD, Some(0)).unwrap();
    commit.commit().await.unwrap();
}
