//! A request on its way upstream. It can be tried on several connections until it counts as sent.

use std::{fmt, sync::Arc, time::Duration};

use http::{Request, Response};
use hyper::body::Incoming;
use oncegate_core::domain::Receipt;
use oncegate_ledger::Gate;
use oncegate_tower::call::Delivery;
use tokio::time::Instant;

use super::{
    answer::Surplus,
    body::RequestBody,
    expect,
    link::{Failure, Link},
    upgrade::ClientUpgrade,
};

pub(super) struct Call {
    /// `None` while a connection has it.
    pub(super) request: Option<Request<RequestBody>>,
    pub(super) gate: Option<Gate>,
    pub(super) deadline: Instant,
    pub(super) client: Option<ClientUpgrade>,
    pub(super) delivery: Option<Arc<Delivery>>,
    pub(super) surplus: Surplus,
    /// Set when the upstream has refused `Expect`. Its address can then get the request again, without it.
    pub(super) is_repeated: bool,
}

// === impl Call ===

impl Call {
    /// Sends the request over `link`. If it wasn't sent, the call still has it.
    ///
    /// After a failure, or if the future is dropped, drop the connection.
    pub(super) async fn send(
        &mut self,
        link: &mut Link,
        request_timeout: Duration,
    ) -> Result<Response<Incoming>, Failure> {
        let (gate, deadline) = (self.gate.clone(), self.deadline);
        if let Some(delivery) = &self.delivery
            && let Some(guarantee) = delivery.expect_continue()
            && let Some(request) = &self.request
            && let Some(copy) = expect::holding_body(request, link.exchange())
        {
            let receipt = request.headers().get(Receipt::HEADER);
            // Boxed, so that the futures of all other requests have no room for the copy.
            let response =
                Box::pin(async { link.send(&mut Some(copy), gate, deadline, None).await }).await?;
            let response = expect::answered(receipt, response, link.exchange(), guarantee);
            self.is_repeated = response.is_none();
            return response.ok_or_else(|| Failure::Unsent("the upstream answered 417".into()));
        }
        let is_stream = self.request.as_ref().is_some_and(|request| request.body().is_stream());
        // The time for the answer starts after the upload.
        link.send(&mut self.request, gate, deadline, is_stream.then_some(request_timeout)).await
    }
}

impl fmt::Debug for Call {
    /// Hides header values and the query, which can contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let method = self.request.as_ref().map(Request::method);
        f.debug_struct("Call").field("method", &method).finish_non_exhaustive()
    }
}
