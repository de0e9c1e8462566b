//! A key runs once while its scope or `key_secret` changes.

use std::{assert_matches, sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, KeyId, Timestamp};

use super::{
    Harness,
    requests::{
        COMPLETED, MARGIN, answer, completed, other, owner, patient, request, takeover, unknown,
    },
};
use crate::{Begin, Begun, Candidates, Conflict, Generation, KeyRules, Ledger, RuleNames, Side};

/// Rules that want the ids named by one letter. Their text is the active letter, then `!` between the steps
/// of a switch, or `+` after an attempt under an inactive id.
#[derive(Debug)]
struct Wants(u8);

#[derive(Debug)]
struct Active(u8);

const OLD: u8 = b'a';
const NEW: u8 = b'b';

/// The new id of a key is this much above its old one.
const DISTANCE: u8 = 100;

pub async fn keys_of_both_ids_are_found_after_a_switch_and_after_going_back<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    switch(&ledger, OLD).await;
    assert_eq!(pay(&ledger, 1).await, Side::Previous);
    switch(&ledger, NEW).await;
    assert_eq!(pay(&ledger, 2).await, Side::Current);

    for wanted in [NEW, OLD] {
        switch(&ledger, wanted).await;
        for (key, expected) in [(1, Side::Previous), (2, Side::Current)] {
            let (side, begun) = ledger.begin_either(both(request(key))).await.unwrap();
            assert_eq!((side, &completed(begun).response), (expected, &answer("receipt")));
            let (_, begun) = ledger.begin_either(both(other(key))).await.unwrap();
            assert!(matches!(begun, Begun::FingerprintMismatch(..)), "{begun:?}");
        }
    }
}

pub async fn a_request_without_the_active_id_creates_no_key<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    switch(&ledger, OLD).await;
    let only_new = Candidates { previous: None, ..both(request(1)) };
    ledger.begin_either(only_new.clone()).await.unwrap_err();
    switch(&ledger, NEW).await;

    ledger.begin_either(only_old(request(1))).await.unwrap_err();
    owner(ledger.begin_either(only_new).await.unwrap().1);
}

pub async fn a_waiter_from_before_a_switch_never_creates_the_old_key<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    switch(&ledger, OLD).await;
    for (key, knows_both) in [(1, true), (2, false)] {
        switch(&ledger, OLD).await;
        let hold = owner(ledger.begin_either(both(request(key))).await.unwrap().1);
        let ids = if knows_both { both(patient(key)) } else { only_old(patient(key)) };
        let (waited, ()) = tokio::join!(biased; ledger.begin_either(ids), async {
            switch(&ledger, NEW).await;
            let (side, begun) = ledger.begin_either(both(request(key))).await.unwrap();
            assert_matches!((side, begun), (Side::Previous, Begun::InProgress));
            drop(hold);
        });
        let owned = waited.ok().map(|(side, begun)| (side, owner(begun).attempt()));
        assert_eq!(owned, knows_both.then_some((Side::Current, 1)));
    }
}

pub async fn an_unknown_key_is_taken_over_under_its_old_id<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    switch(&ledger, OLD).await;
    let hold = owner(ledger.begin_either(both(request(1))).await.unwrap().1);
    hold.gate().open().unwrap();
    hold.abandon(Cause::TimedOut).await.unwrap();
    switch(&ledger, NEW).await;

    unknown(ledger.begin_either(both(request(1))).await.unwrap().1);
    ledger.begin_either(only_old(takeover(1, 2))).await.unwrap_err();
    let (side, begun) = ledger.begin_either(both(takeover(1, 2))).await.unwrap();
    assert_eq!((side, owner(begun).attempt()), (Side::Previous, 2));
    let refused = ledger.change_rules(Arc::new(Wants(b'c'))).await.unwrap_err();
    assert!(refused.to_string().contains("stored: b+"), "{refused}");
}

pub async fn an_expired_old_key_begins_again_under_the_new_id<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    switch(&ledger, OLD).await;
    pay(&ledger, 1).await;
    switch(&ledger, NEW).await;
    harness.advance(COMPLETED + MARGIN).await;

    assert_eq!(pay(&ledger, 1).await, Side::Current);
}

pub async fn equal_ids_are_one_key<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    switch(&ledger, OLD).await;
    let ids = Candidates { current: request(1), ..both(request(1)) };
    let _hold = owner(ledger.begin_either(ids.clone()).await.unwrap().1);
    switch(&ledger, NEW).await;

    assert_matches!(ledger.begin_either(ids).await, Ok((Side::Current, Begun::InProgress)));
}

/// Returns once new keys get the `wanted` id.
async fn switch(ledger: &Arc<dyn Ledger>, wanted: u8) {
    ledger.change_rules(Arc::new(Wants(wanted))).await.unwrap();
    let ids = Candidates {
        current: patient(0),
        previous: None,
        rule_names: Some(rule_names(wanted, None)),
    };
    while ledger.begin_either(ids.clone()).await.is_err() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn pay(ledger: &Arc<dyn Ledger>, key: u8) -> Side {
    let (side, begun) = ledger.begin_either(both(request(key))).await.unwrap();
    let hold = owner(begun);
    hold.gate().open().unwrap();
    hold.commit(answer("receipt")).await.unwrap();
    side
}

fn both(old: Begin) -> Candidates {
    let key = KeyId::from_bytes([old.key.as_bytes()[0] + DISTANCE; 32]);
    let current = Begin { key, ..old.clone() };
    Candidates { current, previous: Some(old), rule_names: Some(rule_names(NEW, Some(OLD))) }
}

fn only_old(current: Begin) -> Candidates {
    Candidates { current, previous: None, rule_names: Some(rule_names(OLD, None)) }
}

fn rule_names(current: u8, previous: Option<u8>) -> Arc<RuleNames> {
    let name = |letter| char::from(letter).to_string();
    Arc::new(RuleNames {
        route: "charges".into(),
        current: name(current),
        previous: previous.map(name),
    })
}

// === impl Wants ===

impl KeyRules for Wants {
    fn text(&self) -> Vec<u8> {
        vec![self.0]
    }

    fn replace(&self, stored: &[u8], _: Timestamp, _: Timestamp) -> Result<Vec<u8>, Vec<Conflict>> {
        match self.0 {
            OLD | NEW => Ok(stored.to_vec()),
            _ => Err(vec![Conflict::other(format!("stored: {}", String::from_utf8_lossy(stored)))]),
        }
    }

    fn announcement(&self) -> Vec<u8> {
        self.text()
    }

    fn switch(&self, stored: &[u8], _now: Timestamp) -> Option<Vec<u8>> {
        let next = if stored.ends_with(b"!") { self.text() } else { vec![stored[0], b'!'] };
        (stored[0] != self.0).then_some(next)
    }

    fn generation(&self, stored: &[u8]) -> Option<Arc<dyn Generation>> {
        Some(Arc::new(Active(stored[0])))
    }

    fn prolong(&self, stored: &[u8], _rule_names: &RuleNames, _now: Timestamp) -> Option<Vec<u8>> {
        (!stored.ends_with(b"+")).then(|| vec![stored[0], b'+'])
    }
}

// === impl Active ===

impl Generation for Active {
    fn active(&self, rule_names: Option<&RuleNames>) -> Option<Side> {
        if rule_names?.current.as_bytes() == [self.0] {
            return Some(Side::Current);
        }
        (rule_names?.previous.as_ref()?.as_bytes() == [self.0]).then_some(Side::Previous)
    }
}
