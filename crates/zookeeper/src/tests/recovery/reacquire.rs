//! An attempt that was sent takes its key back, so that its response is stored.

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::{Cause, Sighting};
use oncegate_ledger::{
    Amendment, EndError, Ended, KeyState,
    suite::requests::{answer, begin, completed, executing, request},
};

use super::{ACCIDENTS, BUSY, Gateways, soon};
use crate::{
    memory::{
        Servers,
        tests::dial,
        traps::{Mishap, Verb},
    },
    tests::rig::paths,
};

#[tokio::test(start_paused = true)]
async fn a_response_outlives_its_session_whichever_request_of_the_next_one_fails() {
    let gateways = Gateways::start().await;
    let mut key = 0;
    for accident in ACCIDENTS {
        for spared in 0.. {
            key += 1;
            let hold = executing(&gateways.first, request(key)).await;
            gateways.expire(&hold).await;
            let trap = gateways.trap_after(spared, &accident, vec![paths(key).node]);

            let ended = gateways.suffer(&accident, &trap, hold.commit(answer("paid"))).await;

            let case = format!("{accident:?} after {spared} requests");
            assert!(matches!(ended, Ok(Ended::Completed(_))), "{case}: {ended:?}");
            let (_, node) = gateways.servers.node(&paths(key).node).unwrap();
            assert_eq!(node.num_children, 1, "{case}: a lock is left");
            let is_last = trap.caught() == 0;
            drop(trap);
            let replay = completed(begin(&gateways.second, request(key)).await);
            assert_eq!(replay.response, answer("paid"), "{case}");
            if is_last {
                assert!(spared > 0, "the trap catches nothing");
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_a_stored_response_although_its_gateway_has_lost_its_last_session() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.first, request(1)).await;
    gateways.expire(&hold).await;
    let reply = gateways.servers.trap(0, Mishap::HoldReply, |request| {
        request.has(Verb::Delete, "lock-") && request.has(Verb::Set, "/record")
    });
    let committing = tokio::spawn(hold.commit(answer("paid")));
    soon(reply.sprung()).await;
    let _no_session =
        gateways.servers.trap_each(0, BUSY, |request| request.has(Verb::Create, "/gateways/"));
    gateways.give_up();

    drop(reply);
    let ended = committing.await.unwrap();

    assert!(matches!(ended, Ok(Ended::Completed(_))), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_taken_back_is_in_progress_under_its_former_token() {
    for has_session_survived in [true, false] {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _local = metrics::set_default_local_recorder(&recorder);
        let gateways = Gateways::start().await;
        let hold = executing(&gateways.first, request(1)).await;
        let token = hold.token();
        if has_session_survived {
            gateways.interrupt_lease().await;
        } else {
            gateways.expire(&hold).await;
        }

        let hold = soon(hold.reacquire()).await.unwrap();

        let entry = gateways.show(1).await.unwrap();
        assert_eq!((entry.state, entry.token), (KeyState::InProgress, token));
        let metrics = recorder.handle().render();
        assert!(metrics.contains("\nzk_ephemeral_nodes_total{route=\"charges\"} 1\n"), "{metrics}");
        hold.commit(answer("paid")).await.unwrap();
        assert_eq!(completed(begin(&gateways.second, request(1)).await).token, token);
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_taken_back_has_a_lease_although_one_ended_during_the_wait() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.first, request(1)).await;
    gateways.expire(&hold).await;
    let node = paths(1).node;
    let wait = gateways.servers.trap_each(0, BUSY, move |request| request.has(Verb::List, &node));
    let reacquiring = tokio::spawn(hold.reacquire());
    soon(wait.sprung()).await;
    gateways.interrupt_lease().await;

    drop(wait);
    let hold = soon(reacquiring).await.unwrap().unwrap();

    assert!(hold.gate().is_leased());
}

/// Without the sighting, the probe could free a key whose payment it has seen.
#[tokio::test(start_paused = true)]
async fn a_key_that_is_taken_back_keeps_what_the_probe_has_seen_meanwhile() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.first, request(1)).await;
    gateways.expire(&hold).await;
    gateways.operator.amend(request(1).key, hold.token(), Amendment::Sighted).await.unwrap();

    let hold = soon(hold.reacquire()).await.unwrap();
    hold.abandon(Cause::TimedOut).await.unwrap();

    assert_eq!(gateways.show(1).await.unwrap().annex().sighting, Some(Sighting::Seen));
}

/// Each further try would put a lock into the key's node, so the servers might never delete that node.
#[tokio::test(start_paused = true)]
async fn a_key_whose_record_is_gone_is_given_up_at_once() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.first, request(1)).await;
    gateways.expire(&hold).await;
    let stranger = dial(&Servers::addresses(2)[0]).await;
    stranger.delete(&paths(1).record).await.unwrap();

    let reacquired = soon(hold.reacquire()).await;

    assert_eq!(reacquired.err(), Some(EndError::LockLost));
}
