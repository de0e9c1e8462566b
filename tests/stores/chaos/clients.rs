//! Clients that send new keys, duplicates and retries to all gateways, and an upstream that takes a while.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use oncegate_testing::{Answer, Client, Dice, Step, Upstream, answer, post};
use tokio::{net::TcpStream, task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

use super::book::Book;
use crate::support::{RETRY_AFTER, token};

/// The time between two new keys.
const INTERVAL: Duration = Duration::from_millis(100);

/// The upstream answers at every third interval, so that each fault hits calls.
const INTERVALS_PER_CALL: usize = 3;

const MAX_OPEN_KEYS: usize = 24;

/// A retry is for one of so many latest keys.
const RETRIED: usize = 48;

pub(super) struct Clients {
    pub(super) upstream: Upstream,
    pub(super) gateways: Mutex<Vec<SocketAddr>>,
    book: Arc<Mutex<Book>>,
    /// The number of the last key that was sent, and the highest one that has got a response.
    progress: Mutex<(usize, usize)>,
}

impl Clients {
    pub(super) fn new() -> Arc<Self> {
        let book = Arc::<Mutex<Book>>::default();
        let executions = Arc::clone(&book);
        let upstream = Upstream::scripted(move |received| {
            let response = executions.lock().unwrap().execute(received.key(), token(received));
            [vec![Step::Wait], answer("201 Created", "", response)].concat()
        });
        Arc::new(Self { upstream, gateways: Mutex::default(), book, progress: Mutex::default() })
    }

    pub(super) fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap()
    }

    /// Returns a check that holds once some keys that are sent from now on have got their responses.
    pub(super) fn go_on(&self) -> impl Fn() -> bool {
        let (sent, _) = *self.progress.lock().unwrap();
        move || self.progress.lock().unwrap().1 > sent + INTERVALS_PER_CALL
    }

    /// Lets the upstream answer. Never returns.
    pub(super) async fn answer_calls(&self) {
        let mut answered = 0;
        loop {
            sleep(INTERVAL * INTERVALS_PER_CALL.try_into().unwrap()).await;
            for _ in std::mem::replace(&mut answered, self.upstream.count())..answered {
                self.upstream.go();
            }
        }
    }

    /// Sends keys until `done`, and then waits for their final answers.
    pub(super) async fn send(self: &Arc<Self>, mut dice: Dice, done: &CancellationToken) {
        let (mut open, mut number) = (JoinSet::new(), 0_usize);
        while !done.is_cancelled() {
            sleep(INTERVAL).await;
            while let Some(ended) = open.try_join_next() {
                ended.unwrap();
            }
            if open.len() >= MAX_OPEN_KEYS {
                continue;
            }
            number += 1;
            self.progress.lock().unwrap().0 = number;
            let earlier = number - dice.roll(RETRIED.min(number));
            let (clients, starts) = (Arc::clone(self), [(); 3].map(|()| dice.roll(1000)));
            open.spawn(async move {
                let (key, earlier) = (format!("k-{number}"), format!("k-{earlier}"));
                let new = async {
                    if clients.settle(&key, starts[0]).await {
                        let mut progress = clients.progress.lock().unwrap();
                        progress.1 = progress.1.max(number);
                    }
                };
                tokio::join!(
                    new,
                    clients.settle(&key, starts[1]),
                    clients.settle(&earlier, starts[2])
                );
            });
        }
        oncegate_testing::soon("the final answers", open.join_all()).await;
    }

    /// Asks one gateway after the other until the answer is final. Returns whether it is a response.
    pub(super) async fn settle(&self, key: &str, first: usize) -> bool {
        let mut turn = first;
        loop {
            let gateways = self.gateways.lock().unwrap().clone();
            let known = self.book().ask(key);
            if let Some(answer) = try_ask(gateways[turn % gateways.len()], key).await
                && answer.status != 503
                && (answer.status != 409 || answer.code() != "in-progress")
            {
                let is_response = answer.status == 201;
                assert!(is_response || answer.code() == "outcome-unknown", "{key}: {answer:?}");
                self.book().answer(key, known, is_response.then_some(&answer.body));
                return is_response;
            }
            turn += 1;
            sleep(RETRY_AFTER * 2).await;
        }
    }
}

/// The answer, if it arrives completely.
async fn try_ask(address: SocketAddr, key: &str) -> Option<Answer> {
    let mut client = Client::over(TcpStream::connect(address).await.ok()?);
    let request = post(key);
    if client.try_send(&request).await { client.try_answer_to(&request).await } else { None }
}
