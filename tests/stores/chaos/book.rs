//! Checks each execution and each answer against what happened to its key before.

use std::collections::HashMap;

use tokio::time::Instant;

/// All keys of a run.
#[derive(Debug, Default)]
pub(super) struct Book {
    keys: HashMap<String, Key>,
    /// The promises that were broken.
    pub(super) broken: Vec<String>,
}

#[derive(Debug, Default)]
struct Key {
    /// The response and the fencing token of each execution.
    runs: Vec<(Vec<u8>, u64)>,
    /// So many of the first runs may be gone from the ledger, in a loss that was accepted.
    forgiven: usize,
    /// So many runs there were up to the latest one whose response a client has got.
    answered: usize,
    /// The time of the last execution, or of the first answer for it.
    written_at: Option<Instant>,
    /// Whether a loss has taken a response that a client had got.
    has_lost_answer: bool,
}

/// What happened to the keys.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) keys: usize,
    pub(super) unknown: usize,
    /// They ran again, or lost their response, after `accept-loss`.
    pub(super) lost: usize,
}

impl Book {
    /// Notes an execution, and returns its response.
    pub(super) fn execute(&mut self, name: &str, token: u64) -> Vec<u8> {
        let key = self.keys.entry(name.to_owned()).or_default();
        if key.runs.len() > key.forgiven {
            self.broken.push(format!("{name} ran twice"));
        }
        if key.runs.last().is_some_and(|(_, before)| *before >= token) {
            self.broken.push(format!("{name} ran again without a higher token"));
        }
        let response = format!("execution {} of {name}", key.runs.len() + 1).into_bytes();
        key.runs.push((response.clone(), token));
        key.written_at = Some(Instant::now());
        response
    }

    /// Returns what a request that starts now must not fall behind.
    pub(super) fn ask(&mut self, name: &str) -> usize {
        self.keys.entry(name.to_owned()).or_default().answered
    }

    /// Notes the response that a client got, or `None` for `outcome-unknown`. `known` is the result of
    /// [`ask`](Self::ask).
    pub(super) fn answer(&mut self, name: &str, known: usize, response: Option<&[u8]>) {
        let key = self.keys.get_mut(name).unwrap();
        let Some(response) = response else {
            if known > key.forgiven {
                self.broken.push(format!("{name} lost its response"));
            }
            key.has_lost_answer |= known > 0;
            return;
        };
        let run = key.runs.iter().position(|(own, _)| own == response).map_or(0, |at| at + 1);
        if run < known.max(1) {
            self.broken.push(format!("{name} got {}", String::from_utf8_lossy(response)));
        } else if run > key.answered {
            (key.answered, key.written_at) = (run, Some(Instant::now()));
        }
    }

    /// Lets the keys run once more that were written after the replica last had everything.
    pub(super) fn forgive(&mut self, replicated_at: Instant) {
        for key in self.keys.values_mut().filter(|key| key.written_at >= Some(replicated_at)) {
            key.forgiven = key.runs.len();
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.keys.keys().cloned().collect()
    }

    pub(super) fn counts(&self) -> Counts {
        let count = |is_meant: fn(&&Key) -> bool| self.keys.values().filter(is_meant).count();
        Counts {
            keys: self.keys.len(),
            unknown: count(|key| key.answered == 0),
            lost: count(|key| key.runs.len() > 1 || key.has_lost_answer),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_book_forgives_only_the_keys_of_an_accepted_loss_and_only_once() {
    let mut book = Book::default();
    let pay = |book: &mut Book, name, token| {
        let (known, response) = (book.ask(name), book.execute(name, token));
        book.answer(name, known, Some(&response));
    };
    pay(&mut book, "kept", 1);
    tokio::time::advance(std::time::Duration::from_secs(1)).await;
    let replicated_at = Instant::now();
    pay(&mut book, "lost", 2);
    book.forgive(replicated_at);
    book.answer("lost", 1, None);
    pay(&mut book, "lost", 3);
    assert_eq!((book.broken.len(), book.counts()), (0, Counts { keys: 2, unknown: 0, lost: 1 }));

    book.answer("kept", 1, None);
    book.answer("lost", 2, Some(b"execution 1 of lost"));
    pay(&mut book, "kept", 4);
    pay(&mut book, "lost", 3);
    let broken = [
        "kept lost its response",
        "lost got execution 1 of lost",
        "kept ran twice",
        "lost ran twice",
        "lost ran again without a higher token",
    ];
    assert_eq!(book.broken, broken);
}
