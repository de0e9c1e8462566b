//! A gateway makes key ids only by the stored rules, because a retry that gets another id runs again.

use std::sync::Arc;

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{
    Candidates, Conflict, ConflictKind, CurrentRules, Generation, KeyRules, RuleNames, Side,
    suite::requests::request,
};
use parking_lot::Mutex;

use super::harness::{Gateway, SECOND, World, open};
use crate::{Settings, rules, store::connection::Connection};

const BEFORE_SWITCH: &[u8] = b"previous ids";
const AFTER_SWITCH: &[u8] = b"current ids";

/// Rules that know one switch of key ids, and conflict with all others.
#[derive(Debug, Default)]
struct Switching {
    followed: Mutex<Vec<u8>>,
}

#[derive(Debug)]
struct Active(Side);

impl KeyRules for Switching {
    fn text(&self) -> Vec<u8> {
        BEFORE_SWITCH.to_vec()
    }

    fn replace(&self, stored: &[u8], _: Timestamp, _: Timestamp) -> Result<Vec<u8>, Vec<Conflict>> {
        if [BEFORE_SWITCH, AFTER_SWITCH].contains(&stored) {
            return Ok(stored.to_vec());
        }
        Err(vec![Conflict { kind: ConflictKind::Scope, text: "another scope".to_owned() }])
    }

    fn follow(&self, stored: &[u8], _: Timestamp) {
        stored.clone_into(&mut self.followed.lock());
    }

    fn generation(&self, stored: &[u8]) -> Option<Arc<dyn Generation>> {
        Some(Arc::new(Active(if stored == AFTER_SWITCH { Side::Current } else { Side::Previous })))
    }
}

impl Generation for Active {
    fn active(&self, _: Option<&RuleNames>) -> Option<Side> {
        Some(self.0)
    }
}

/// Replaces the stored rules, as another gateway would.
async fn store(world: &World, text: &[u8]) {
    let mut connection = Connection::new(&*world.settings().driver, SECOND);
    let contact = connection.contact().await.unwrap();
    assert!(rules::write(&mut connection, &contact, text.to_vec()).await.unwrap());
}

/// Under which of its two ids a new request begins.
async fn side_of_new_key(gateway: &Gateway, key: u8) -> Side {
    let ids =
        Candidates { current: request(key), previous: Some(request(key + 1)), rule_names: None };
    gateway.ledger.begin_either(ids).await.unwrap().0
}

#[tokio::test(start_paused = true)]
async fn a_gateway_whose_rules_conflict_with_the_stored_ones_does_not_start() {
    let world = World::new().await;
    store(&world, b"other rules").await;
    let key_rules = CurrentRules::new(Arc::new(Switching::default()));

    let refusal = open(Settings { key_rules, ..world.settings() }).await.unwrap_err();

    assert!(refusal.contains("another scope"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn the_first_request_after_a_switch_gets_the_new_id() {
    let (world, own) = (World::new().await, Arc::new(Switching::default()));
    let key_rules = CurrentRules::new(Arc::clone(&own) as _);
    let gateway = world.gateway_with(|settings, _| settings.key_rules = key_rules).await;
    assert_eq!(side_of_new_key(&gateway, 1).await, Side::Previous);

    store(&world, AFTER_SWITCH).await;

    assert_eq!(side_of_new_key(&gateway, 3).await, Side::Current);
    assert_eq!(*own.followed.lock(), AFTER_SWITCH);
}
