//! After a reload without a lease, a session takes no key until the ledger has accepted the new key rules.

use std::sync::Arc;

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{
    Conflict, CurrentRules, KeyRules, Ledger,
    suite::requests::{answer, begin, completed, owner, request},
};
use tokio::time::{sleep, timeout};
use zookeeper_client::Error;

use super::{SECOND, TICK, TIMEOUT, gateway, lapse, pausing_call, rig_with, settings, within};
use crate::{
    Settings,
    memory::{
        Fault,
        traps::{Mishap, Operations, Verb},
    },
    paths::Layout,
    tests::rig::{ROOT, Rig},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rules {
    /// Another gateway has stored these.
    Stored,
    Fitting,
    /// These conflict only with the stored rules, so a gateway can't know that without the servers.
    Conflicting,
}

impl KeyRules for Rules {
    fn text(&self) -> Vec<u8> {
        format!("{self:?}").into_bytes()
    }

    fn replace(
        &self,
        stored: &[u8],
        _past: Timestamp,
        _now: Timestamp,
    ) -> Result<Vec<u8>, Vec<Conflict>> {
        if *self == Self::Conflicting && stored == Self::Stored.text() {
            return Err(vec![Conflict::other("a retry would get another key")]);
        }
        Ok(stored.to_vec())
    }
}

/// The servers, a gateway on host 0, and the gateway that has stored its rules before.
async fn start() -> (Rig, Arc<dyn Ledger>, Arc<dyn Ledger>) {
    let rig = rig_with(TICK);
    let with = |host, rules: Rules| Settings {
        key_rules: CurrentRules::new(Arc::new(rules)),
        ..settings(&rig, host)
    };
    let (other, _) = gateway(with(1, Rules::Stored)).await;
    let (ledger, _) = gateway(with(0, Rules::Fitting)).await;
    (rig, ledger, other)
}

fn reads_the_rules(operations: &Operations<'_>) -> bool {
    operations.has(Verb::Get, ROOT) && !operations.touch(&format!("{ROOT}/"))
}

#[tokio::test(start_paused = true)]
async fn a_paused_call_survives_a_reload_although_the_check_of_the_rules_takes_long() {
    let (rig, ledger, other) = start().await;
    let hold = pausing_call(&ledger, 1).await;
    let refusal = lapse(&rig, 0, &ledger).await;
    let no_check = rig.servers.trap_each(0, Mishap::Refuse(Error::Throttled), reads_the_rules);

    ledger.change_rules(Arc::new(Rules::Fitting)).await.unwrap();
    drop(refusal);
    assert!(!within(TIMEOUT * 3 / 2, || ledger.health().is_ok()).await, "an unchecked lease");
    drop(no_check);

    assert!(timeout(TIMEOUT, hold.lost()).await.is_err(), "the call was aborted");
    owner(begin(&ledger, request(2)).await);
    hold.commit(answer("paid")).await.unwrap();
    assert_eq!(completed(begin(&other, request(1)).await).response, answer("paid"));
}

#[tokio::test(start_paused = true)]
async fn no_key_begins_under_conflicting_rules_and_their_session_is_given_up() {
    let (rig, ledger, _other) = start().await;
    let hold = pausing_call(&ledger, 1).await;
    let refusal = lapse(&rig, 0, &ledger).await;

    ledger.change_rules(Arc::new(Rules::Conflicting)).await.unwrap();
    drop(refusal);

    ledger.begin(request(2)).await.unwrap_err();
    timeout(2 * TIMEOUT, hold.lost()).await.expect("the session is given up");
    ledger.begin(request(2)).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn the_check_of_an_earlier_reload_lets_no_key_begin_under_the_rules_of_a_later_one() {
    let (rig, ledger, _other) = start().await;
    let _hold = pausing_call(&ledger, 1).await;
    let refusal = lapse(&rig, 0, &ledger).await;
    let check = rig.servers.trap(0, Mishap::HoldReply, reads_the_rules);
    ledger.change_rules(Arc::new(Rules::Fitting)).await.unwrap();
    timeout(TIMEOUT, check.sprung()).await.expect("the rules are checked");

    ledger.change_rules(Arc::new(Rules::Conflicting)).await.unwrap();
    drop((check, refusal));
    sleep(SECOND).await;

    ledger.begin(request(2)).await.unwrap_err();
}

/// The idle session is replaced at once, so the second reload has a session that can check its rules.
#[tokio::test(start_paused = true)]
async fn a_paused_call_survives_two_reloads_in_a_row() {
    // Paused sessions are checked once a second. With one of these delays, both reloads come before that.
    for delay in [SECOND / 2, SECOND] {
        let rig = rig_with(TICK);
        let key_rules = CurrentRules::new(Arc::new(Rules::Fitting));
        let mut settings = Settings { key_rules, ..settings(&rig, 0) };
        settings.ensemble.sessions = 2;
        let (ledger, _) = gateway(settings).await;
        let hold = pausing_call(&ledger, 1).await;
        let refusal = lapse(&rig, 0, &ledger).await;
        sleep(delay).await;

        ledger.change_rules(Arc::new(Rules::Fitting)).await.unwrap();
        drop(refusal);
        assert!(within(TIMEOUT, || ledger.health().is_ok()).await, "a session has a lease");
        ledger.change_rules(Arc::new(Rules::Fitting)).await.unwrap();

        assert!(timeout(3 * TIMEOUT, hold.lost()).await.is_err(), "the call was aborted");
        hold.commit(answer("paid")).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_that_opens_during_a_reload_takes_keys_only_if_the_new_rules_fit() {
    for rules in [Rules::Conflicting, Rules::Fitting] {
        let (rig, ledger, _other) = start().await;
        rig.servers.cause(Fault::CutOff { host: 0 });
        sleep(4 * TIMEOUT).await;
        // A new session checks the rules, joins the election, and then reads the rules as its last step.
        let (election, mut has_joined) = (Layout::new(ROOT).election(), false);
        let opening = rig.servers.trap(0, Mishap::HoldReply, move |operations| {
            has_joined |= operations.has(Verb::Create, &election);
            has_joined && reads_the_rules(operations)
        });
        rig.servers.heal(Fault::CutOff { host: 0 });
        timeout(2 * TIMEOUT, opening.sprung()).await.expect("a session opens");

        ledger.change_rules(Arc::new(rules)).await.unwrap();
        drop(opening);

        let begun = ledger.begin(request(2)).await;
        assert_eq!(begun.is_ok(), rules == Rules::Fitting, "{rules:?}: {begun:?}");
    }
}
