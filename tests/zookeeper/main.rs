//! Tests real gateways with a real ensemble of three servers. The upstream counts executions.
#![expect(clippy::panic, clippy::unwrap_used, reason = "a test may panic")]

mod support;

mod agreement;
mod balancer;
mod clocks;
mod costs;
mod crash;
mod deployed;
mod doctor;
mod duplicates;
mod elections;
mod groups;
mod layer;
mod ledger_id;
mod limits;
mod logins;
mod loss;
mod lost_replies;
mod modes;
mod moving;
mod oauth;
mod observed;
mod one_name;
mod orders;
mod outage;
mod partition;
mod peers;
mod probe;
mod queried;
mod queue;
mod record_store;
mod records;
mod secrets;
mod security;
mod servers;
mod session;
mod settle;
mod shutdown;
mod start;
mod strays;
mod switch;
mod tls;
mod tooling;
mod watch;
mod windows;
