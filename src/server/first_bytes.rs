//! Finds out which protocol a client speaks, by its first bytes.

use std::{
    io,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use oncegate_core::domain::Peer;
use tokio::{
    io::AsyncReadExt,
    time::{Instant, sleep_until, timeout_at},
};

use super::connection::{Protocol, Transport};

/// What every client of HTTP/2 sends first (RFC 9113 section 3.4).
pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// How a TLS handshake begins (RFC 8446 section 5.1).
const HANDSHAKE: &[u8] = &[22, 3];

/// Most heads fit, so that they are read at once.
const MAX_READ: usize = 4096;

/// How long a new connection may take for its first byte, even if the drain begins meanwhile. Its client
/// has connected in order to send, and doesn't retry as it would on an idle connection.
pub(super) const GRACE: Duration = Duration::from_millis(250);

/// Resolves when a new connection that has sent nothing must close: after both `drain` and [`GRACE`].
pub(super) async fn after_grace(drain: impl Future<Output = ()>) {
    let end_of_grace = Instant::now() + GRACE;
    drain.await;
    sleep_until(end_of_grace).await;
}

/// Reads until the bytes differ from the preface of HTTP/2, or contain it. Returns the bytes too.
///
/// Returns `None` if the client sends nothing within `time_limit` or before both the drain and the end of [`GRACE`].
pub(super) async fn recognize<T: Transport>(
    stream: &mut T,
    time_limit: Duration,
    drain: impl Future<Output = ()>,
) -> io::Result<Option<(Protocol, Bytes)>> {
    let mut bytes = BytesMut::with_capacity(MAX_READ);
    let deadline = Instant::now() + time_limit;
    let has_ended = tokio::select! {
        // First, so that a request that arrived before the drain is still served.
        biased;
        read = timeout_at(deadline, stream.read_buf(&mut bytes)) => read.unwrap_or(Ok(0))? == 0,
        () = after_grace(drain) => !stream.has_unread(),
    };
    if has_ended {
        return Ok(None);
    }
    let reading = async {
        while !bytes.starts_with(PREFACE) {
            if !PREFACE.starts_with(&bytes) || stream.read_buf(&mut bytes).await? == 0 {
                return Ok(Protocol::Http1);
            }
        }
        Ok::<_, io::Error>(Protocol::Http2)
    };
    let protocol = timeout_at(deadline, reading).await.unwrap_or(Ok(Protocol::Http1))?;
    Ok((!bytes.is_empty()).then(|| (protocol, bytes.freeze())))
}

/// Logs a client that speaks TLS, or HTTP/2 although that is `refused`. It gets the status 400.
///
/// Warns only once of each, because anyone can cause this, and load balancers do so every second.
pub(super) fn report(first: &[u8], protocol: Protocol, refused: bool, peer: Peer) {
    static TLS: AtomicBool = AtomicBool::new(false);
    static HTTP2: AtomicBool = AtomicBool::new(false);
    let (is_known, text) = if first.starts_with(HANDSHAKE) {
        (
            &TLS,
            "a client speaks TLS to an address without it; correct the client, or set `listen.tls`",
        )
    } else if refused && protocol == Protocol::Http2 {
        (&HTTP2, "a client speaks HTTP/2 to an address without it; let it use HTTP/1.1")
    } else {
        return;
    };
    if is_known.swap(true, Ordering::Relaxed) {
        tracing::debug!(peer = %peer.0, "{text}");
    } else {
        tracing::warn!(peer = %peer.0, "{text}");
    }
}
