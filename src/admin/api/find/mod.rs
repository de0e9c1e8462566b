//! Finds the keys whose name or reference equals a text, and streams them as lines of JSON.
//!
//! The text is a customer's data, so no log line and no error contains it.

mod criteria;
mod groups;
mod matched;
mod near;
mod pace;
mod search;
mod unseen;

use std::{
    convert::Infallible,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use axum::{
    body::Body,
    extract::{Request, State},
    response::IntoResponse,
};
use bytes::Bytes;
use http::{HeaderName, HeaderValue, header};
use http_body::Frame;
use oncegate_core::domain::IdempotencyKey;
use serde::Deserialize;
use serde_json::Value;
use tokio::{
    select,
    sync::{Semaphore, mpsc},
    time::sleep,
};

use self::{criteria::Criteria, pace::Pace, search::Search};
use super::{
    super::{
        problem::{Code, Problem},
        types::{self, Find, Progress, SearchLine},
        verdict::words::trim,
    },
    Answered, Api, NO_STORE, body,
};

/// What the searches of a gateway share.
#[derive(Debug)]
pub(super) struct Searches {
    all: Arc<Semaphore>,
    /// For those that read the whole ledger. The others read only unknown and running keys.
    scans: Semaphore,
    /// Long lists share it.
    pub(super) pace: Pace,
}

/// The lines of one response. It has room for all of them, so a search never waits for its client.
struct Lines(mpsc::Sender<Bytes>);

struct LinesBody(mpsc::Receiver<Bytes>);

const MAX_SEARCHES: usize = 8;
const MAX_SCANS: usize = 2;

/// For each rank of matches. A customer or a shop can have many payments.
const MAX_MATCHES: usize = 200;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

const HEADERS: [(HeaderName, HeaderValue); 3] = [
    (header::CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson")),
    (header::CACHE_CONTROL, NO_STORE),
    // Otherwise an nginx in front of the admin address holds the lines back.
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no")),
];

pub(super) async fn find(
    State((api, searches)): State<(Api, Arc<Searches>)>,
    request: Request,
) -> Answered {
    let (criteria, explain) = parse(&body::read(request.into_body()).await?, &api)?;
    let place = Arc::clone(&searches.all).try_acquire_owned().map_err(|_| {
        let detail = format!("this gateway runs {MAX_SEARCHES} searches already; try again later");
        Problem::new(Code::TooManySearches, detail)
    })?;
    // The three ranks of matches, one line of progress, and the end.
    let (sender, receiver) = mpsc::channel(3 * MAX_MATCHES + 2);
    drop(tokio::spawn(async move {
        let (lines, seen) = (Lines(sender), AtomicU64::new(0));
        let search = Search::new(&api, &searches, criteria, explain, &lines, &seen);
        // A search can be dropped anywhere, like a request for a list.
        let end = select! {
            end = search.run() => end,
            () = lines.report_progress(&seen) => return,
            () = lines.0.closed() => return,
        };
        drop(place);
        lines.send(&end);
    }));
    Ok((HEADERS, Body::new(LinesBody(receiver))).into_response())
}

/// Drops the error of serde, because that quotes the body.
fn parse(body: &Value, api: &Api) -> Result<(Criteria, bool), Problem> {
    const MAX: usize = IdempotencyKey::MAX_LENGTH;
    // serde also reads a struct from an array.
    let Find { text, explain } =
        Find::deserialize(body).ok().filter(|_| body.is_object()).ok_or_else(|| {
            Problem::bad_request(
                "the body must be an object with the string `text`, and at most the flag `explain`",
            )
        })?;
    match trim(&text) {
        "" => Err(Problem::bad_request("the text is empty; write a key or a reference")),
        text if text.len() > MAX => Err(Problem::bad_request(format_args!(
            "the text is too long; no key or reference has more than {MAX} bytes"
        ))),
        text => Ok((Criteria::new(text, Arc::clone(&api.directory)), explain)),
    }
}

// === impl Searches ===

impl Default for Searches {
    fn default() -> Self {
        Self {
            all: Arc::new(Semaphore::new(MAX_SEARCHES)),
            scans: Semaphore::new(MAX_SCANS),
            pace: Pace::default(),
        }
    }
}

// === impl Lines ===

impl Lines {
    fn send(&self, line: &SearchLine) {
        // Fails only if the client has gone.
        drop(self.0.try_send((types::write(line) + "\n").into()));
    }

    /// Runs until it is dropped. Leaves a line out while the client hasn't read the earlier ones.
    async fn report_progress(&self, seen: &AtomicU64) {
        loop {
            sleep(PROGRESS_INTERVAL).await;
            if self.0.capacity() == self.0.max_capacity() {
                let progress = Some(Progress { seen: seen.load(Ordering::Relaxed) });
                self.send(&SearchLine { progress, ..SearchLine::default() });
            }
        }
    }
}

impl http_body::Body for LinesBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(cx).map(|line| line.map(|line| Ok(Frame::data(line))))
    }
}
