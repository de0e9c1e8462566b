//! When keys are read, and how long keys and tokens work. `tests/gateway/tokens/jwt.rs` has the other rules.

use std::{fs, sync::Arc, time::Duration};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use http::Request;
use oncegate_core::domain::{Clock, Json, Timestamp};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::time::{Instant, sleep};

use super::{
    Tokens,
    key::parse_set,
    seen::{self, Verified},
    token::Unverified,
};
use crate::verifier::{
    Claims, Jwks, Jwt, Kind, Method, Refusal, Require, Settings, Signer, Verifier, bearer::Binding,
    service::Service,
};

const DAY: u64 = 24 * 3600;

/// A verifier whose keys are in a file. Its clock starts at the epoch.
struct Setup {
    verifier: Verifier,
    file: NamedTempFile,
}

fn pair(key: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[key; 32]).unwrap()
}

fn jwk(key: u8) -> Value {
    let point = BASE64.encode(pair(key).public_key());
    json!({ "kty": "OKP", "crv": "Ed25519", "kid": key.to_string(), "x": point })
}

fn signed(key: u8, claims: Value) -> String {
    signed_with(json!({ "alg": "EdDSA", "kid": key.to_string() }), key, claims)
}

fn signed_with(header: Value, key: u8, mut claims: Value) -> String {
    claims["iss"] = "issuer".into();
    let message = [header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{message}.{}", BASE64.encode(pair(key).sign(message.as_bytes())))
}

fn token(key: u8) -> String {
    signed(key, json!({ "exp": 9 * DAY }))
}

async fn pass(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

impl Setup {
    /// Returns after the key 1 has been read, and its token has been seen.
    async fn new() -> Self {
        let file = NamedTempFile::new().unwrap();
        let (signer, issuers) =
            (Signer::Keys(Jwks::File(file.path().into())), vec!["issuer".into()]);
        let settings = Settings {
            name: "shops".into(),
            kind: Kind::Jwt(Jwt { issuers, audiences: Vec::new(), signer, header: None }),
            require: Require::default(),
            timeout: Duration::from_secs(2),
            tls: None,
        };
        let clock = Clock::following_tokio(Timestamp::from_millis(0));
        let setup = Self { verifier: Verifier::new(&settings, clock, &[]).unwrap(), file };
        setup.publish(&[jwk(1)]);
        assert_eq!(setup.status(&token(1)).await, 200);
        setup
    }

    fn publish(&self, keys: &[Value]) {
        fs::write(&self.file, json!({ "keys": keys }).to_string()).unwrap();
    }

    async fn verify(&self, token: &str) -> Result<Arc<Claims>, Refusal> {
        let request = Request::post("/").header("authorization", format!("Bearer {token}"));
        self.verifier.verify(&request.body(()).unwrap().into_parts().0, &[]).await
    }

    async fn status(&self, token: &str) -> u16 {
        match self.verify(token).await {
            Ok(_) => 200,
            Err(Refusal::Unavailable) => 503,
            Err(_) => 401,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_a_read_every_ten_seconds_and_only_a_read_refuses_them() {
    let setup = Setup::new().await;
    assert_eq!(setup.status(&token(2)).await, 401);
    setup.publish(&[jwk(1), jwk(2)]);
    pass(9).await;
    assert_eq!(setup.status(&token(2)).await, 503);
    pass(1).await;
    let new = token(2);
    assert_eq!(tokio::join!(setup.status(&new), setup.status(&new)), (200, 200));
}

#[tokio::test(start_paused = true)]
async fn a_token_without_a_key_id_works_right_after_a_rotation() {
    let setup = Setup::new().await;
    let token = |key| signed_with(json!({ "alg": "EdDSA" }), key, json!({ "exp": DAY }));
    setup.publish(&[jwk(1), jwk(2)]);
    assert_eq!(setup.status(&token(2)).await, 200);
    assert_eq!(setup.status(&token(3)).await, 503);
    pass(10).await;
    assert_eq!(setup.status(&token(3)).await, 401);
}

#[tokio::test(start_paused = true)]
async fn a_read_continues_after_its_client_hangs_up() {
    let setup = Setup::new().await;
    setup.publish(&[jwk(2)]);
    assert!(tokio_test::task::spawn(setup.status(&token(2))).poll().is_pending());
    assert_eq!(setup.status(&token(2)).await, 200);
}

#[tokio::test(start_paused = true)]
async fn a_seen_token_ends_within_five_minutes_after_its_key_is_withdrawn_or_replaced() {
    let mut namesake = jwk(2);
    namesake["kid"] = "1".into();
    for keys in [vec![], vec![jwk(2)], vec![namesake]] {
        let setup = Setup::new().await;
        setup.publish(&keys);
        pass(299).await;
        assert_eq!(setup.status(&token(1)).await, 200);
        pass(2).await;
        assert_eq!(setup.status(&token(1)).await, 401);
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_is_verified_once_while_its_key_stays() {
    let setup = Setup::new().await;
    let first = setup.verify(&token(1)).await.unwrap();
    setup.publish(&[jwk(2), jwk(1)]);
    pass(301).await;
    assert!(Arc::ptr_eq(&first, &setup.verify(&token(1)).await.unwrap()));
}

#[tokio::test(start_paused = true)]
async fn times_have_a_minute_of_leeway_also_for_a_seen_token() {
    let setup = Setup::new().await;
    let token = signed(1, json!({ "nbf": 100, "exp": 199.5 }));
    for (seconds, status) in [(39, 401), (1, 200), (219, 200), (1, 401)] {
        pass(seconds).await;
        assert_eq!(setup.status(&token).await, status);
    }
}

#[tokio::test(start_paused = true)]
async fn in_an_outage_the_last_keys_work_for_a_day_and_it_ends_within_ten_seconds() {
    let setup = Setup::new().await;
    fs::write(&setup.file, "<html>").unwrap();
    assert_eq!(setup.status(&token(2)).await, 503);
    tokio::time::advance(Duration::from_secs(DAY - 1)).await;
    assert_eq!(setup.status(&token(1)).await, 200);
    assert_eq!(setup.status(&signed(1, json!({ "exp": 2 * DAY }))).await, 200);
    pass(2).await;
    setup.publish(&[jwk(1)]);
    assert_eq!(setup.status(&token(1)).await, 503);
    pass(9).await;
    assert_eq!(setup.status(&token(1)).await, 200);
}

#[tokio::test(start_paused = true)]
async fn keys_that_are_passed_on_get_no_younger_and_a_wait_for_new_ones_names_the_cause() {
    let (mut setup, limit) = (Setup::new().await, Duration::from_secs(30));
    fs::write(&setup.file, "<html>").unwrap();
    tokio::time::advance(Duration::from_secs(DAY - 1)).await;
    let (settings, former) = (setup.verifier.settings(), setup.verifier.tokens().unwrap());
    let service = Service::new(settings, former.clock.clone()).unwrap();
    let tokens = Tokens::new(&former.rules, service, former.clock.clone(), Some(former));
    setup.verifier.method = Method::Jwt(tokens);
    assert_eq!(setup.status(&token(1)).await, 200);

    pass(2).await;
    assert!(setup.verifier.lacks_keys());
    let start = Instant::now();
    let cause = setup.verifier.wait_for_keys(limit).await.unwrap_err();
    assert_eq!((&*cause, start.elapsed()), ("expected a JWKS: JSON with the array `keys`", limit));

    setup.publish(&[jwk(1)]);
    assert_eq!(setup.verifier.wait_for_keys(limit).await, Ok(()));
    assert_eq!(setup.status(&token(1)).await, 200);
}

#[tokio::test(start_paused = true)]
async fn seen_tokens_stay_within_their_memory() {
    let setup = Setup::new().await;
    let Method::Jwt(tokens) = &setup.verifier.method else { panic!() };
    let super::Keys::Public { set, .. } = &tokens.keys else { panic!("it has a file of keys") };
    let key = set.find(None, &[]).await.unwrap().remove(0);
    // Small objects need the most memory for their text.
    let token = signed(1, json!({ "exp": DAY, "roles": vec![json!({ "a": 1 }); 100] }));
    let memory = allocation_counter::measure(|| {
        for number in 0..800 {
            let read = Unverified::read(token.as_bytes(), &tokens.rules).unwrap();
            tokens.seen.insert(Arc::new(Verified {
                token: format!("{token}{number}").into_bytes().into(),
                binding: Binding::of(&read.claims).unwrap(),
                claims: Arc::new(Claims::Json(read.claims)),
                key: Some(Arc::clone(&key)),
                lifetime: read.lifetime,
            }));
        }
    });
    assert!((seen::MAX_BYTES / 4..seen::MAX_BYTES).contains(&memory.bytes_max), "{memory:?}");
}

#[test]
fn keys_that_are_broken_weak_or_for_encryption_are_skipped() {
    let weak = json!({ "kty": "RSA", "n": BASE64.encode([255; 128]), "e": "AQAB" });
    let mut keys = vec![json!(7), weak, jwk(1)];
    for (field, value) in [
        ("use", json!("enc")),
        ("key_ops", json!(["encrypt"])),
        ("alg", json!("RS256")),
        ("crv", json!("X25519")),
        ("x", json!("?")),
    ] {
        let mut key = jwk(2);
        key[field] = value;
        keys.push(key);
    }
    let keys = parse_set(json!({ "keys": keys }).to_string().as_bytes()).unwrap();
    assert_eq!(keys.into_iter().map(|key| key.jwk).collect::<Vec<_>>(), [Json::from(jwk(1))]);
}
