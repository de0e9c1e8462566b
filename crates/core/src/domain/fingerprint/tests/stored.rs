//! Fingerprints from an earlier configuration or version.

use super::*;
use crate::domain::{Fingerprint, KeyId};

#[test]
fn a_retry_is_compared_by_the_recipe_of_the_first_request() {
    let stored = subject(r#"{"a":1,"b":2}"#).fingerprint(&recipe(BodyMode::Json));
    assert!(subject(r#"{"b":2,"a":1}"#).matches(&stored));
    let stored = subject("a").fingerprint(&recipe(BodyMode::Raw));
    assert!(subject("a").matches(&stored) && !subject("b").matches(&stored));
}

#[test]
fn comparing_two_fingerprints_gives_the_same_result_as_hashing_again() {
    let recipes = [recipe(BodyMode::Raw), recipe(BodyMode::Json)];
    let bodies = ["[1]", "[ 1]", "[2]"];
    for (now, then) in recipes.iter().flat_map(|now| recipes.iter().map(move |then| (now, then))) {
        for (first, retry) in bodies.iter().flat_map(|a| bodies.iter().map(move |b| (*a, *b))) {
            let (stored, retry) = (subject(first).fingerprint(then), subject(retry));
            let at_hand = retry.fingerprint(now);
            assert_eq!(at_hand.is_retry_of(&stored, &retry), retry.matches(&stored));
        }
    }
}

#[test]
fn a_recipe_of_an_unknown_version_matches_nothing() {
    let newer = Recipe { version: 6, ..(*recipe(BodyMode::Raw)).clone() };
    let stored = subject("a").fingerprint(&Arc::new(newer));
    assert!(!subject("a").matches(&stored));
    assert!(!stored.is_retry_of(&stored, &subject("a")));
}

#[test]
fn the_digest_of_a_request_is_the_same_in_every_release() {
    let named = vec![HeaderName::from_static("x-account")];
    let recipe = Recipe { headers: named, ..(*recipe(BodyMode::Raw)).clone() };
    let subject = with(Subject { query: Some("q".into()), ..subject("body") }, "x-account", "a");
    let digest = subject.fingerprint(&Arc::new(recipe)).digest;
    let hex = KeyId::from_bytes(digest).to_string();
    // Computed independently of this code, from the encoding that `fingerprint` writes.
    assert_eq!(hex, "fe492c92c9a27ac3bb05abcc900c5dfd93a6f9b33ac29739c2ee1331048af09a");
}

/// A retry of a body that is compared raw today, but was not when its record was stored.
#[test]
fn records_of_earlier_versions_stay_replayable() {
    let form = with(subject("to[0]=a&to[]=b"), "content-type", "application/x-www-form-urlencoded");
    let body = "pre\r\n--b\r\nA: 1\r\n\r\nx\r\n--b--\r\npost";
    let multipart = with(subject(body), "content-type", "multipart/form-data; boundary=b");
    // Computed independently of this code, from the encoding that version 1 wrote.
    let stored = [
        (BodyMode::Form, form, "3db1b2c6e464e4b74579e7a0af36f138654139ed52b38cd9620b5ace4afa3346"),
        (
            BodyMode::Multipart,
            multipart,
            "50fe8b5cef81cac6694e34d781401fff5599302b8c4931ce635dc336016cea1a",
        ),
    ];
    for (mode, retry, digest) in stored {
        let now = recipe(mode);
        let then = Arc::new(Recipe { version: 1, ..(*now).clone() });
        let digest = *digest.parse::<KeyId>().unwrap().as_bytes();
        let stored = Fingerprint { recipe: then, digest, outline: None };
        assert!(retry.fingerprint(&now).is_retry_of(&stored, &retry));
        assert_ne!(retry.fingerprint(&now).digest, digest);
    }
}

#[test]
fn json_with_a_bom_that_was_stored_byte_for_byte_is_still_compared_that_way() {
    let then = recipe(BodyMode::Json);
    let stored = subject("\u{feff}[1]").fingerprint(&then);
    assert_eq!(stored.digest, subject("\u{feff}[1]").fingerprint(&recipe(BodyMode::Raw)).digest);
    for (body, is_retry) in [("\u{feff}[1]", true), ("\u{feff}[ 1]", false)] {
        let now = subject(body).fingerprint(&then.for_bom(body.as_bytes()).unwrap());
        assert_eq!(now.is_retry_of(&stored, &subject(body)), is_retry, "{body}");
    }
    assert_eq!(then.for_bom(b"[1]"), None);
}
