//! A fake gateway for the tests of the admin listener.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use http::header;
use oncegate_core::domain::{KeyId, NotResent, Probed, StoredKey, Timestamp, Unidentified};
use oncegate_ledger::{BoxFuture, Counts, Entry};
use oncegate_tower::{arbiter::Inquired, counts::Observations};

use crate::admin::{
    Directory, KeyName, NameError, Reloaded, Unready,
    types::{ByRoute, Obstacles, Route, Unprotected},
};

/// Knows key number 1, and records every name that it is asked for.
#[derive(Debug, Default)]
pub(in crate::admin) struct Numbered(pub(super) Arc<Mutex<Vec<KeyName>>>);

impl Directory for Numbered {
    fn key_id(&self, name: &KeyName) -> Result<KeyId, NameError> {
        self.0.lock().unwrap().push(name.clone());
        match &*name.route {
            "charges" if name.scope.contains_key("x-api-key") => Ok(KeyId::from_bytes([1; 32])),
            "charges" => {
                Err(Unidentified::HeaderAbsent(header::HeaderName::from_static("x-api-key")).into())
            }
            "plain" => Err(NameError::NotKeyed),
            _ => Err(NameError::NoRoute),
        }
    }

    fn client_key(&self, id: &KeyId, stored: &StoredKey) -> Option<String> {
        stored.open(id, None).map(|key| String::from_utf8(key).unwrap())
    }

    fn waiters(&self, _key: &KeyId) -> usize {
        3
    }

    fn executing(&self) -> Vec<KeyId> {
        [3, 2, 1].map(|key| KeyId::from_bytes([key; 32])).into()
    }

    fn replays(&self, key: &KeyId) -> Option<(u32, Duration)> {
        (*key == KeyId::from_bytes([1; 32])).then_some((4, Duration::ZERO))
    }

    fn ask_upstream(&self, _key: KeyId) -> BoxFuture<'_, Inquired> {
        Box::pin(std::future::ready(Inquired::Never))
    }

    fn max_call(&self, _route: &str) -> Duration {
        Duration::from_secs(30)
    }

    fn config(&self) -> Arc<str> {
        r#"{"admin":{"token":"<hidden>"}}"#.into()
    }

    fn gateway(&self) -> Arc<str> {
        "gateway-1".into()
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route {
            name: "charges".into(),
            protected: true,
            scope: vec!["x-api-key".into()],
            blind_attempts: Some(1),
            ..Route::default()
        }]
    }

    fn route(&self, name: &str) -> Option<Route> {
        self.routes().into_iter().find(|route| route.name == name)
    }

    fn upstreams(&self) -> Vec<Arc<str>> {
        vec!["payments".into()]
    }

    fn previous_key_id(&self, _name: &KeyName) -> Option<KeyId> {
        None
    }

    fn plain_name(&self, _name: &KeyName) -> Option<KeyName> {
        None
    }

    fn references(&self, _entry: &Entry) -> Vec<(String, String)> {
        Vec::new()
    }

    fn lacks_order_reference(&self, _entry: &Entry, _references: &[(String, String)]) -> bool {
        false
    }

    fn expects_order(&self, _entry: &Entry) -> bool {
        false
    }

    fn has_joined_key(&self, _entry: &Entry) -> bool {
        false
    }

    fn unsearchable_routes(&self) -> Vec<(String, &'static str)> {
        Vec::new()
    }

    fn is_event(&self, _entry: &Entry) -> bool {
        false
    }

    fn is_order(&self, _entry: &Entry) -> bool {
        false
    }

    fn needs_census(&self) -> bool {
        false
    }

    fn resent_until(&self, entry: &Entry) -> Option<Result<Timestamp, NotResent>> {
        let mark = entry.annex().resend.as_ref()?;
        Some(
            mark.has_attempts_after(entry.attempt)
                .then(|| mark.end())
                .ok_or(NotResent::TooManyAttempts),
        )
    }

    fn release_condition(&self, _entry: &Entry) -> Option<(&'static str, String)> {
        None
    }

    fn probe_note(&self, entry: &Entry) -> Option<Probed> {
        entry.probed
    }

    fn can_ask(&self, _entry: &Entry) -> bool {
        true
    }

    fn was_unprotected(&self) -> Vec<Unprotected> {
        Vec::new()
    }

    fn watched_routes(&self) -> Vec<String> {
        Vec::new()
    }

    fn watched_since(&self, _route: &str) -> Option<Timestamp> {
        None
    }

    fn good_requests(&self, _route: &str, _seen: &Observations) -> u64 {
        0
    }

    fn obstacles(&self, _recent: &[Counts]) -> ByRoute<Obstacles> {
        ByRoute::new()
    }

    fn would_refuse_retry(&self, _route: &str, _first: &str) -> bool {
        false
    }

    fn keyless_routes(&self) -> Vec<String> {
        Vec::new()
    }

    fn client_key_routes(&self) -> Vec<String> {
        Vec::new()
    }

    fn newest(&self, _route: Option<&str>) -> Vec<KeyId> {
        Vec::new()
    }

    fn reload(&self, _unready: Unready) -> BoxFuture<'_, Result<Reloaded, Vec<String>>> {
        Box::pin(async { Err(vec!["this program has no file to reload".to_owned()]) })
    }

    fn store_counts(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}
