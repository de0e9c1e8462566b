//! One gRPC connection to a member of etcd, and the meaning of its errors.

use std::{error::Error, fmt, net::SocketAddr};

use bytes::{Buf, BufMut, Bytes};
use http::{HeaderMap, HeaderValue, Request, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use oncegate_core::domain::Secret;
use oncegate_ledger::{Attempts, Password};
use percent_encoding::percent_decode;
use prost::Message;
use tokio::task::AbortHandle;
use tokio_util::task::AbortOnDropHandle;

use super::messages::{AnyReply, Call, Login, MemberStatus, StatusReply};
use crate::{
    drivers::{
        dial::{self, Transport, malformed},
        targets::resolve,
    },
    store::{MAX_BATCH_BYTES, MAX_PAGE, StoreError},
};

/// Closes when it is dropped.
pub(super) struct Link {
    pub(super) host: String,
    /// The id in the first reply. Each later reply must have the same.
    cluster: Option<u64>,
    scheme: &'static str,
    sender: SendRequest<Full<Bytes>>,
    task: AbortHandle,
    /// A twin has none.
    _owner: Option<AbortOnDropHandle<hyper::Result<()>>>,
    /// What to check if the connection breaks before the first answer.
    hint: Option<String>,
    credentials: Option<(String, Option<Password>)>,
    token: Option<HeaderValue>,
    /// Makes a member without a leader refuse calls at once, instead of waiting for one.
    needs_leader: bool,
}

/// How to connect to a member, and to log in there.
pub(super) struct Access<'a> {
    pub(super) transport: Transport<'a>,
    pub(super) credentials: Option<(String, Option<Password>)>,
}

/// Why etcd refused a call. Its errors share few status codes, so clients compare the text.
#[derive(Debug)]
pub(super) struct Refusal(String);

pub(super) const NO_SPACE_REMEDY: &str = "run `etcdctl compact`, `etcdctl defrag --cluster` and \
    `etcdctl alarm disarm`, and keep ledger.etcd.quota at or below --quota-backend-bytes";

/// No permission on keys helps.
const STATUS_NEEDS_ROOT: &str = "this release of etcd shows a member's status only to the role root; \
    upgrade it to 3.5.32, 3.6.12 or later, or run `etcdctl user grant-role USER root` for ledger.etcd.user";

/// The first release that reports how much of its file is in use.
const OLDEST_RELEASE: (u32, u32) = (3, 4);

/// A full page of the largest rows.
const MAX_REPLY_BYTES: usize = MAX_PAGE * MAX_BATCH_BYTES;

/// A flag for compression, and the length of the message.
const FRAME_HEAD_BYTES: usize = 5;

// === impl Link ===

impl Link {
    /// Connects to a member in any state, and logs in.
    pub(super) async fn open(
        access: impl Into<Access<'_>>,
        host: String,
    ) -> Result<(Self, StatusReply), StoreError> {
        let addresses: Vec<_> = resolve(&host).await?.iter().map(|it| it.address).collect();
        let mut link = Self::reach(access, host, &addresses).await?;
        let status = link.enter().await?;
        Ok((link, status))
    }

    /// Connects to a member, and waits for a first answer. A refusal counts as one.
    pub(super) async fn reach(
        access: impl Into<Access<'_>>,
        host: String,
        addresses: &[SocketAddr],
    ) -> Result<Self, StoreError> {
        let Access { transport, credentials } = access.into();
        let stream = TokioIo::new(transport.open_at(&host, addresses).await?);
        let hint = Some(transport.hint());
        let opened = handshake(TokioExecutor::new(), stream).await;
        let (sender, task) =
            opened.map_err(|error| dial::broken(&host, &error, hint.as_deref()))?;
        let task = tokio::spawn(task);
        let mut link = Self {
            host,
            cluster: None,
            scheme: if transport.tls.is_some() { "https" } else { "http" },
            sender,
            task: task.abort_handle(),
            _owner: Some(AbortOnDropHandle::new(task)),
            hint,
            credentials,
            token: None,
            needs_leader: false,
        };
        drop(link.exchange(&MemberStatus {}).await?);
        Ok(link)
    }

    /// Logs in, and checks the member's release.
    async fn enter(&mut self) -> Result<StatusReply, StoreError> {
        self.log_in().await?;
        let status = self.call(&MemberStatus {}).await?;
        if dial::is_older(&status.version, OLDEST_RELEASE) {
            let (host, release) = (&self.host, &status.version);
            let text = format!("{host} runs etcd {release}; upgrade it to 3.4 or later");
            return Err(StoreError::Unusable(text));
        }
        Ok(status)
    }

    /// Logs in, and fails unless the member takes writes.
    pub(super) async fn into_voter(mut self) -> Result<Self, StoreError> {
        // Otherwise a member without a leader holds the login for seconds.
        self.needs_leader = true;
        let status = self.enter().await?;
        if status.leader == 0 || status.is_learner {
            let state = if status.is_learner { "is a learner" } else { "has no leader" };
            return Err(StoreError::Unavailable(format!("{} {state}", self.host)));
        }
        Ok(self)
    }

    /// Another link on the same connection, which doesn't keep it open.
    pub(super) fn twin(&self) -> Self {
        Self {
            host: self.host.clone(),
            sender: self.sender.clone(),
            task: self.task.clone(),
            _owner: None,
            hint: None,
            credentials: self.credentials.clone(),
            token: self.token.clone(),
            ..*self
        }
    }

    /// Closes the connection, also for its twins. Later calls fail.
    pub(super) fn abort(&self) {
        self.task.abort();
    }

    /// The id of the cluster, as `etcdctl` shows it.
    pub(super) fn server(&self) -> String {
        format!("{:x}", self.cluster.unwrap_or_default())
    }

    pub(super) async fn call<C: Call>(&mut self, request: &C) -> Result<C::Reply, StoreError> {
        self.try_call(request).await?.map_err(|refusal| refusal.of_call::<C>(&self.host))
    }

    /// Logs in again if the token has expired. A call with such a token changes nothing.
    pub(super) async fn try_call<C: Call>(
        &mut self,
        request: &C,
    ) -> Result<Result<C::Reply, Refusal>, StoreError> {
        match self.exchange(request).await? {
            Err(refusal) if refusal.wants_login() && self.credentials.is_some() => {
                self.log_in().await?;
                self.exchange(request).await
            }
            reply => Ok(reply),
        }
    }

    async fn log_in(&mut self) -> Result<(), StoreError> {
        let Some((user, password)) = &self.credentials else { return Ok(()) };
        let (user, mut attempts) = (user.clone(), Attempts::new(password.as_ref()));
        self.token = None;
        let reply = loop {
            let password = attempts.secret().map_or(&[][..], Secret::expose).to_vec();
            let reply = self.exchange(&Login { user: user.clone(), password }).await?;
            let is_refused = reply.as_ref().is_err_and(|it| it.says("authentication failed"));
            if !(is_refused && attempts.fall_back(&self.host)) {
                break reply;
            }
        };
        match reply {
            Ok(reply) => {
                let token = HeaderValue::try_from(reply.token);
                let token = self.token.insert(token.map_err(|_| malformed(&self.host))?);
                token.set_sensitive(true);
                Ok(())
            }
            // So gateways can get their password before the cluster requires it.
            Err(refusal) if refusal.says("authentication is not enabled") => Ok(()),
            Err(refusal) => Err(refusal.explained(&self.host)),
        }
    }

    /// Dropping the future resets its stream, and leaves the connection usable.
    async fn exchange<C: Call>(
        &mut self,
        request: &C,
    ) -> Result<Result<C::Reply, Refusal>, StoreError> {
        let request = self.framed(request)?;
        let (host, hint) = (&self.host, self.hint.take());
        let broken = |error: &(dyn Error + 'static)| dial::broken(host, error, hint.as_deref());
        let response = self.sender.send_request(request).await.map_err(|error| broken(&error))?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_REPLY_BYTES).collect().await;
        let body = body.map_err(|error| broken(&*error))?;

        // A refusal has its status in the head.
        let end = body.trailers().unwrap_or(&head.headers);
        match end.get("grpc-status") {
            Some(status) if status == "0" => {}
            Some(_) => return Ok(Err(Refusal::of(end))),
            None => {
                let text = format!("{host} responded with HTTP {}, and not as etcd", head.status);
                return Err(StoreError::Unavailable(text));
            }
        }
        let mut message = body.to_bytes();
        message.advance(FRAME_HEAD_BYTES.min(message.len()));
        let header = AnyReply::decode(&message[..]).map_err(|_| malformed(host))?.header;
        if *self.cluster.get_or_insert(header.cluster_id) != header.cluster_id {
            return Err(StoreError::Unavailable(format!("{host} now leads to another cluster")));
        }
        C::Reply::decode(&message[..]).map(Ok).map_err(|_| malformed(host))
    }

    fn framed<C: Call>(&self, message: &C) -> Result<Request<Full<Bytes>>, StoreError> {
        let unusable = |error: &dyn Error| StoreError::Unusable(format!("{}: {error}", self.host));
        let length = message.encoded_len();
        let mut body = Vec::with_capacity(FRAME_HEAD_BYTES + length);
        body.put_u8(0);
        body.put_u32(length.try_into().map_err(|error| unusable(&error))?);
        message.encode(&mut body).map_err(|error| unusable(&error))?;

        let mut request = Request::post(format!("{}://{}{}", self.scheme, self.host, C::PATH))
            .header(header::CONTENT_TYPE, "application/grpc")
            .header(header::TE, "trailers");
        if self.needs_leader {
            request = request.header("hasleader", "true");
        }
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        request.body(body.into()).map_err(|error| unusable(&error))
    }
}

impl dial::Link for Link {
    fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("host", &self.host).finish_non_exhaustive()
    }
}

// === impl Refusal ===

impl Refusal {
    fn of(trailers: &HeaderMap) -> Self {
        let text = trailers.get("grpc-message").map_or(&b"refused"[..], HeaderValue::as_bytes);
        Self(percent_decode(text).decode_utf8_lossy().into_owned())
    }

    pub(super) fn says(&self, words: &str) -> bool {
        self.0.contains(words)
    }

    fn wants_login(&self) -> bool {
        let texts = ["invalid auth token", "revision of auth store is old", "user name is empty"];
        texts.iter().any(|text| self.says(text))
    }

    fn of_call<C: Call>(&self, host: &str) -> StoreError {
        if C::PATH == MemberStatus::PATH && self.says("permission denied") {
            return StoreError::Unusable(format!("{host}: {STATUS_NEEDS_ROOT}"));
        }
        self.explained(host)
    }

    pub(super) fn explained(&self, host: &str) -> StoreError {
        let login = "correct ledger.etcd.user and password";
        let refused = format!("{login}; if the password's file has changed, reload the gateway");
        let limits = "leave --max-txn-ops and --max-request-bytes at their defaults or above";
        let remedies = [
            ("authentication failed", refused.as_str()),
            ("user name is empty", login),
            ("permission denied", "give the user the role that docs/stores/etcd.md describes"),
            // This is not `Full`, because etcd can apply a transaction and still report it.
            ("database space exceeded", NO_SPACE_REMEDY),
            ("too many operations", limits),
            ("request is too large", limits),
            ("larger than max", limits),
        ];
        match remedies.iter().find(|(text, _)| self.says(text)) {
            Some((_, remedy)) => StoreError::Unusable(format!("{host}: {}; {remedy}", self.0)),
            None => StoreError::Unavailable(format!("{host}: {}", self.0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refused_status_gets_the_advice_to_grant_root() {
        let refusal = Refusal("etcdserver: permission denied".to_owned());
        assert!(
            refusal.of_call::<MemberStatus>("a:1").to_string().contains("grant-role USER root")
        );
        assert!(refusal.of_call::<Login>("a:1").to_string().contains("docs/stores/etcd.md"));
    }
}
