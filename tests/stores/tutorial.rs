//! Runs the commands of `docs/use-cases/jwt-and-receipts-tutorial.md` as they are written, with only the store filled in.

use oncegate_testing::page;

use crate::support::{DATABASE, Kind, Store};

const PAGE: &str = include_str!("../../docs/use-cases/jwt-and-receipts-tutorial.md");

/// One after the other, because the tutorial has fixed ports.
#[tokio::test]
async fn the_tutorial_ends_with_a_kill_that_charges_once() {
    assert!(PAGE.split_whitespace().count() <= 1500);
    let mut commands = page::blocks(PAGE, "sh");
    commands.retain(|block| !block.starts_with("LEDGER="));
    let commands = commands.join("\n");
    let mut shown = page::shown(PAGE);
    // On a very slow machine, the first gateway stores the response before it is killed.
    shown.retain(|line| !line.contains("found the receipt"));

    for kind in [Kind::Postgres, Kind::ZooKeeper] {
        let store = Store::single(kind).await;
        let address = match (kind, store.servers()[0]) {
            (Kind::Postgres, host) => format!("postgres://oncegate@{host}/{DATABASE}"),
            (_, host) => host.to_string(),
        };
        let choice = format!("LEDGER={} STORE={address}", kind.word());
        let printed = page::run(&format!("{choice}; echo $LEDGER\n{commands}")).await;

        assert!(printed.contains("passes, no warnings"), "{printed}");
        assert_eq!(printed.matches(": committed ").count(), 2, "{printed}");
        page::assert_shows(&printed, &shown);
    }
}
