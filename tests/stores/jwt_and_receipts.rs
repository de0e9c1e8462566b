//! Sets up JWT callers and receipts with `init`, and kills a gateway during a payment.

use oncegate_testing::page;

use crate::support::{DATABASE, Kind, Store};

const SCRIPT: &str = include_str!("jwt_and_receipts.sh");

const OUTPUT: &[&str] = &[
    "HTTP/1.1 201 Created",
    "idempotent-replayed: true",
    r#"{"amount":1999,"currency":"eur","id":"tr_1"}"#,
    r#"{"amount":500,"currency":"eur","id":"tr_2"}"#,
    "amount 1999: committed tr_1 with its receipt",
    "amount 500: committed tr_2 with its receipt",
];

/// One after the other, because the script has fixed ports.
#[tokio::test]
async fn a_retry_with_a_new_token_after_a_kill_charges_once() {
    for kind in [Kind::Postgres, Kind::ZooKeeper] {
        let store = Store::single(kind).await;
        let address = match (kind, store.servers()[0]) {
            (Kind::Postgres, host) => format!("postgres://oncegate@{host}/{DATABASE}"),
            (_, host) => host.to_string(),
        };
        let choice = format!("LEDGER={} STORE={address}", kind.word());
        let printed = page::run(&format!("{choice}; echo $LEDGER\n{SCRIPT}")).await;

        assert!(printed.contains("passes, no warnings"), "{printed}");
        assert_eq!(printed.matches(": committed ").count(), 2, "{printed}");
        page::assert_shows(&printed, OUTPUT);
    }
}
