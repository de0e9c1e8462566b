//! Compares fingerprints, key ids and references with those of release 0.7.0, for generated requests.
//!
//! The expected digests were recorded with the code of that release. Stored keys depend on these results, so
//! a digest may change only together with the generator.

use sha2::{Digest, Sha256};

use super::{
    generated::{Random, recipes, reference_rules, requests},
    *,
};
use crate::domain::{
    AcceptedKeys, ClaimValues, IdempotencyKey, KeyCarrier, KeyId, PathValues, Scope,
};

/// Sums up many results, as 64 hex digits.
fn summary(results: impl Iterator<Item = Vec<u8>>) -> String {
    let mut digest = Sha256::new();
    for result in results {
        digest.update((result.len() as u64).to_be_bytes());
        digest.update(result);
    }
    KeyId::from_bytes(digest.finalize().into()).to_string()
}

fn carrier<'a>(request: &'a Subject, path: &'a PathValues) -> KeyCarrier<'a> {
    KeyCarrier { path, query: "", headers: &request.headers, body: &request.body }
}

#[test]
fn fingerprints_are_those_of_release_0_7() {
    let recipes = recipes();
    let results = requests().zip(recipes.iter().cycle()).map(|(request, recipe)| {
        let recipe = recipe.for_bom(&request.body).unwrap_or_else(|| Arc::clone(recipe));
        let (fingerprint, is_by_bytes) = request.fingerprint_or_bytes(&recipe);
        let outline = request.outline(&recipe);
        [&fingerprint.digest[..], outline.as_bytes(), &[u8::from(is_by_bytes)]].concat()
    });
    assert_eq!(
        summary(results),
        "d1fc65c5689defcf06922f5c335ee0288b01e46e13ea33e46cacbea037cac333"
    );
}

#[test]
fn key_ids_are_those_of_release_0_7() {
    let (mut random, raw, scope) = (Random::new(), recipe(BodyMode::Raw), Scope::anonymous());
    let results = requests().take(500).map(|request| {
        let secret = request.secret.as_deref();
        let key =
            IdempotencyKey::from_content(&"k".repeat(1 + random.below(255)), AcceptedKeys::ANY);
        let keyed = KeyId::new(secret, "charges", &scope, &key.unwrap());
        let keyless = KeyId::keyless(secret, "charges", &scope, None, &request.fingerprint(&raw));
        [keyed, keyless, KeyId::sample(secret)].map(|id| *id.as_bytes()).concat()
    });
    assert_eq!(
        summary(results),
        "b8ca7484d5cb724fc892aa52bf3925fe87a48f853f5b35c996317d1180cdd99f"
    );
}

#[test]
fn references_are_those_of_release_0_7() {
    let (rules, path, claims) = (reference_rules(), PathValues::default(), ClaimValues::default());
    let results = requests().map(|request| rules.read(carrier(&request, &path), &claims).0);
    assert_eq!(
        summary(results),
        "2d8248107cc9a2d39f5d9ee089e6c3955968584b6d7f2f644b5fd53779f05fb2"
    );
}

#[test]
fn references_are_the_same_after_a_fingerprint_has_checked_the_json() {
    let (rules, path, claims) = (reference_rules(), PathValues::default(), ClaimValues::default());
    let (recipes, mut shortcuts) = (recipes(), 0);
    for (request, recipe) in requests().zip(recipes.iter().cycle()) {
        let recipe = recipe.for_bom(&request.body).unwrap_or_else(|| Arc::clone(recipe));
        if recipe.reads_only_json() && !request.fingerprint_or_bytes(&recipe).1 {
            let carrier = carrier(&request, &path);
            let quick = rules.read_knowing(carrier, &claims, true);
            assert_eq!(quick.0, rules.read(carrier, &claims).0, "{:?}", request.body);
            shortcuts += 1;
        }
    }
    assert!(shortcuts > 200, "{shortcuts}");
}

/// Equal digests would prove little if nearly all bodies were broken, or none.
#[test]
fn the_requests_have_valid_and_broken_json_and_references() {
    let (rules, path, claims) = (reference_rules(), PathValues::default(), ClaimValues::default());
    let json = recipe(BodyMode::Json);
    let (mut broken, mut without_references, mut with_references) = (0, 0, 0);
    for request in requests() {
        if request.fingerprint_or_bytes(&json).1 {
            broken += 1;
        } else if rules.read(carrier(&request, &path), &claims).0.is_empty() {
            without_references += 1;
        } else {
            with_references += 1;
        }
    }
    let counts = [broken, without_references, with_references];
    assert!(counts.iter().all(|count| *count > 200), "{counts:?}");
}
