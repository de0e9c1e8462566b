//! Opens TCP connections to the last known addresses of a name, if its lookup is slow.

use std::{
    net::SocketAddr,
    task::{Context, Poll},
    vec,
};

use http::Uri;
use hyper_util::client::legacy::connect::{HttpConnector, dns::Name};
use oncegate_ledger::{
    BoxFuture,
    names::{self, LookupError},
};
use tower::Service;

pub(super) type Tcp = HttpConnector<Resolver>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Resolver;

pub(super) fn tcp() -> Tcp {
    let mut tcp = HttpConnector::new_with_resolver(Resolver);
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp
}

/// The host of `url` as a server for [`names`]. The connector replaces the port.
pub(crate) fn server_of(url: &Uri) -> String {
    format!("{}:0", url.host().unwrap_or_default())
}

impl Service<Name> for Resolver {
    type Response = vec::IntoIter<SocketAddr>;
    type Error = LookupError;
    type Future = BoxFuture<'static, Result<Self::Response, LookupError>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), LookupError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        Box::pin(async move { Ok(names::addresses(&format!("{name}:0")).await?.into_iter()) })
    }
}
