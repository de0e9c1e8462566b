//! Each trap must do to its request what its name says, and leave the others alone.

use std::{pin::pin, time::Duration};

use tokio::time::timeout;
use zookeeper_client::{CreateMode, Error};

use super::{create, dial, start};
use crate::memory::{
    Servers,
    traps::{Mishap, Verb},
};

/// Longer than a request takes, and shorter than a client bears silence.
const A_WHILE: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_write_that_fails_is_applied_only_if_its_reply_was_lost() {
    for (mishap, error, is_applied) in [
        (Mishap::LoseRequest, Error::ConnectionLoss, false),
        (Mishap::LoseReply, Error::ConnectionLoss, true),
        (Mishap::Refuse(Error::NoAuth), Error::NoAuth, false),
    ] {
        let servers = start();
        let wire = dial(&Servers::addresses(0)[0]).await;
        let trap = servers.trap(0, mishap, |request| request.has(Verb::Create, "/caught"));

        create(&*wire, "/other", CreateMode::Persistent).await.unwrap();
        let caught = create(&*wire, "/caught", CreateMode::Persistent).await;

        assert_eq!(caught.unwrap_err(), error);
        assert_eq!(servers.node("/caught").is_some(), is_applied);
        assert_eq!(trap.caught(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_write_and_the_read_behind_it_go_on_in_their_order() {
    for (mishap, is_applied) in [(Mishap::HoldRequest, false), (Mishap::HoldReply, true)] {
        let servers = start();
        let wire = dial(&Servers::addresses(0)[0]).await;
        let trap = servers.trap(0, mishap, |request| request.touch("/held"));
        let mut write = pin!(create(&*wire, "/held", CreateMode::Persistent));
        timeout(A_WHILE, &mut write).await.unwrap_err();
        trap.sprung().await;
        let mut read = wire.check_stat("/held");
        timeout(A_WHILE, &mut read).await.unwrap_err();
        assert_eq!(servers.node("/held").is_some(), is_applied);

        drop(trap);

        write.await.unwrap();
        assert!(read.await.unwrap().is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn reads_of_one_host_are_refused_until_the_trap_is_dropped() {
    let servers = start();
    let (wire, other) =
        (dial(&Servers::addresses(0)[0]).await, dial(&Servers::addresses(1)[0]).await);
    let refusal = Mishap::Refuse(Error::NoAuth);
    let trap = servers.trap_each(0, refusal, |request| request.has(Verb::List, "/"));

    for _ in 0..2 {
        assert_eq!(wire.get_children("/").await.unwrap_err(), Error::NoAuth);
    }
    other.get_children("/").await.unwrap();

    drop(trap);
    wire.get_children("/").await.unwrap();
}
