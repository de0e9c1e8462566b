//! How requests and responses travel between clients and the API.

mod addresses;
mod balancer;
mod connection_limit;
mod cors;
mod failing_server;
mod forward;
mod framing;
mod fresh_connections;
mod fronts;
mod health;
mod http2;
pub(crate) mod https;
mod limits;
mod lookups;
mod outbound;
mod proxy_header;
pub(crate) mod streaming;
mod transparent;
mod upstream_connections;
pub(crate) mod upstream_tls;
