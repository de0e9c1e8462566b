//! Clients that send new keys without a pause and record the answers.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use tokio::task::{JoinHandle, JoinSet};

use super::{Answer, Client, poll_interval, post, soon};

/// Every key that was sent, with its answer if a complete one arrived.
pub type KnownAnswers = HashMap<String, Option<Answer>>;

/// Clients that are running.
pub struct Load {
    answered: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
    clients: JoinHandle<KnownAnswers>,
}

const CLIENTS: usize = 8;

impl Load {
    /// Starts clients that use one connection each until it breaks. Their keys begin with `name`.
    pub fn start(address: SocketAddr, name: impl std::fmt::Display) -> Self {
        let answered = Arc::<AtomicUsize>::default();
        let stop = Arc::<AtomicBool>::default();
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            let keys = format!("{name}-{number}");
            clients.spawn(client(address, keys, Arc::clone(&answered), Arc::clone(&stop)));
        }
        let clients =
            tokio::spawn(async move { clients.join_all().await.into_iter().flatten().collect() });
        Self { answered, stop, clients }
    }

    /// Waits until `count` requests have been answered in total.
    pub async fn answered(&self, count: usize) {
        let reached = async {
            while self.answered.load(Ordering::Relaxed) < count {
                poll_interval().await;
            }
        };
        soon("answers under load", reached).await;
    }

    /// Waits until some more requests have been answered.
    pub async fn goes_on(&self) {
        self.answered(self.answered.load(Ordering::Relaxed) + 4 * CLIENTS).await;
    }

    /// Waits until every connection has broken. Returns all answers.
    pub async fn broken(self) -> KnownAnswers {
        soon("the end of the clients", self.clients).await.unwrap()
    }

    /// Stops the clients after their current requests. Returns all answers.
    pub async fn stopped(self) -> KnownAnswers {
        self.stop.store(true, Ordering::Relaxed);
        self.broken().await
    }
}

async fn client(
    address: SocketAddr,
    keys: String,
    answered: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
) -> KnownAnswers {
    let mut known = KnownAnswers::new();
    let mut client = Client::connect(address).await;
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("{keys}-{number}");
        let request = post(&key);
        known.insert(key.clone(), None);
        if !client.try_send(&request).await {
            break;
        }
        let Some(answer) = client.try_answer_to(&request).await else { break };
        let closes = answer.header("connection") == Some("close");
        known.insert(key, Some(answer));
        answered.fetch_add(1, Ordering::Relaxed);
        if closes {
            break;
        }
    }
    known
}
