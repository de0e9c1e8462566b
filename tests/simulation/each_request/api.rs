//! The API behind the gateways, which follows the script of its story.

use std::{io, sync::Arc, time::Duration};

use http::{Request, Response, StatusCode};
use oncegate_core::BoxError;
use oncegate_ledger::Gate;
use oncegate_tower::{RequestBody, call::UpstreamError};
use tokio::time::sleep;

use super::{saboteur::Loss, stage::Stage};

/// How the API treats one call.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reply {
    /// It pays, and responds with a body of this size.
    Pays(usize),
    /// It returns 429, which releases the key.
    Refuses,
    /// It pays, and then its connection breaks.
    Breaks,
    /// The gateway loses its session while it connects, and sends nothing.
    LosesSessionBeforeSending(Loss),
    /// The gateway loses its session during the call, and then gets the response.
    LosesSessionBeforeResponse(Loss),
    /// The same, but the API takes longer than the gateway can keep its lock.
    LosesSessionAndHangs(Loss),
}

pub(super) const PAYS: Reply = Reply::Pays(20);

/// How long the API takes. A retry comes after half of that time.
pub(super) const CALL: Duration = Duration::from_millis(200);

/// Longer than any gateway keeps a lock without its session.
const HANG: Duration = Duration::from_mins(1);

/// Reports a call as aborted if the gateway drops it before its end.
struct OpenCall<'a>(Option<&'a Stage>);

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        if let Some(stage) = self.0 {
            stage.aborted();
        }
    }
}

// === impl Stage ===

impl Stage {
    pub(super) async fn call(
        self: &Arc<Self>,
        gateway: usize,
        request: Request<RequestBody>,
    ) -> Result<Response<String>, BoxError> {
        let (head, _body) = request.into_parts();
        let (number, reply) = self.book.lock().next_call();
        self.trace(format_args!("g{gateway} begins call {number}: {reply:?}"));
        if let Reply::LosesSessionBeforeSending(loss) = reply {
            sleep(CALL).await;
            self.lose_session(gateway, loss);
            sleep(HANG).await;
        }
        let gate = head.extensions.get::<Gate>().unwrap();
        if !gate.may_write() || gate.open().is_err() {
            return Err(UpstreamError::Lapsed.into());
        }

        let before = self.sent();
        let mut open = OpenCall(Some(self));
        sleep(CALL).await;
        if let Reply::LosesSessionBeforeResponse(loss) | Reply::LosesSessionAndHangs(loss) = reply {
            self.lose_session(gateway, loss);
            sleep(if matches!(reply, Reply::LosesSessionAndHangs(_)) { HANG } else { CALL }).await;
        }
        open.0 = None;

        let size = match reply {
            Reply::Breaks => return Err(io::Error::from(io::ErrorKind::ConnectionReset).into()),
            Reply::Refuses => {
                self.book.lock().due = before;
                let refusal = Response::builder().status(StatusCode::TOO_MANY_REQUESTS);
                return Ok(refusal.body("later".to_owned())?);
            }
            Reply::Pays(size) => size,
            Reply::LosesSessionBeforeSending(_)
            | Reply::LosesSessionBeforeResponse(_)
            | Reply::LosesSessionAndHangs(_) => 0,
        };
        let body = format!("payment {number}{}", " ".repeat(size));
        self.responded(&body);
        Ok(Response::builder().status(StatusCode::CREATED).body(body)?)
    }
}
