//! Checks every server of the store, for `oncegate doctor`.

use oncegate_ledger::{Finding, postgres::Address};
use tokio::time::{Instant, timeout};

use super::{WRITE_TIMEOUT, connection::Expected, server::ask, settings::Access};
use crate::record_store::{Question, StoreError};

pub(super) async fn examine(
    settings: &Access,
    expected: Expected,
    question: Question,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut primaries = Vec::new();
    let mut has_answer = false;
    for host in &settings.login.hosts {
        let subject = format!("record store {host}");
        let started = Instant::now();
        let ask = |address| ask(settings, host, address, question.mark);
        let answer = Address::ask_best(ask, |server| server.takes_writes);
        let answer = timeout(WRITE_TIMEOUT, answer).await;
        let answer = answer.unwrap_or_else(|_elapsed| {
            Err(StoreError::Unavailable(format!("{host} does not respond")))
        });
        match answer {
            Ok(server) => {
                has_answer = true;
                if server.takes_writes {
                    primaries.push(host.as_str());
                }
                let took = started.elapsed();
                let state = if server.takes_writes { "primary" } else { "standby" };
                let about = format!("{} ({state}), responded in {took:.0?}", server.release);
                findings.push(match server.trouble(settings, expected, question) {
                    Some(trouble) if trouble.is_fatal => {
                        Finding::fail(subject, format!("{about}: {}", trouble.text))
                    }
                    Some(trouble) => Finding::warn(subject, format!("{about}: {}", trouble.text)),
                    None => Finding::ok(subject, about),
                });
            }
            Err(error) => findings.push(Finding::warn(subject, error.to_string())),
        }
    }
    let subject = "record store";
    match primaries.as_slice() {
        _ if !has_answer => {
            let detail = "no server can be used; keys that ZooKeeper does not know get 503";
            findings.push(Finding::fail(subject, detail));
        }
        [] => findings.push(Finding::warn(
            subject,
            "no server takes writes, so completed records stay in ZooKeeper until one does",
        )),
        [_] => {}
        several => findings.push(Finding::fail(
            subject,
            format!("{} all take writes; stop those that have been replaced", several.join(", ")),
        )),
    }
    findings
}
