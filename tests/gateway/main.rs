//! Tests of the real binary over real sockets. They count what the upstream executed.
#![expect(clippy::panic, clippy::unwrap_used, reason = "a test may panic")]

mod addresses;
mod agreement;
mod answers;
mod balancer;
mod body_keys;
mod callers;
#[path = "../certificates.rs"]
mod certificates;
mod chaos;
mod cli;
mod client_certificates;
mod concurrency;
mod console;
mod crash;
mod drain;
mod fingerprint;
mod forward;
mod framing;
mod health;
mod hosts;
mod http2;
mod https;
mod ignored_keys;
mod keys;
mod ledger;
mod ledger_file;
mod limits;
mod many_keys;
mod observe;
mod probe;
mod proxy_header;
mod redirects;
mod release;
mod reload;
mod replay;
mod responses;
mod restart;
mod scripts;
mod streaming;
mod support;
mod tracing;
mod upstream;
mod upstream_connections;
mod upstream_tls;
mod watch;
