//! Each row is how a send has ended, what the route can rely on, and what must follow.

use super::*;

const PLAIN: Resends = Resends::WithoutGuarantee;
const KEY: Resends = Resends::WithKey;
const RECEIPT: Resends = Resends::WithReceipt { holds: true };
const SUSPENDED: Resends = Resends::WithReceipt { holds: false };

const STORE: Fate = Fate::Answered(Meaning::Answered(Store));
const RELEASE: Fate = Fate::Answered(Meaning::Answered(Release));
const UNKNOWN: Fate = Fate::Answered(Meaning::Answered(Unknown));
const IN_USE: Fate = Fate::Answered(Meaning::InUse);

/// Reads a status, what the route says about it, and words for all else that is true.
fn send_result(text: &str) -> SendResult {
    let words: Vec<_> = text.split(' ').collect();
    let has = |word| words.contains(&word);
    if has("refused") {
        return SendResult::Refused { is_marked: has("marked"), can_settle: has("settles") };
    }
    let head = HeadFacts {
        status: words[0].parse().unwrap(),
        source: ResponseSource { is_unsent: has("unsent"), is_echoed: has("echoed") },
        is_retry: has("retry"),
        is_resend: has("resend"),
    };
    let by_route = match words[1] {
        "broken" => return SendResult::Broken(head),
        "store" => Meaning::Answered(Store),
        "release" => Meaning::Answered(Release),
        "unknown" => Meaning::Answered(Unknown),
        "in-use" => Meaning::InUse,
        other => panic!("{other}"),
    };
    SendResult::Response { head, by_route, is_decline: has("decline") }
}

#[test]
fn each_ending_has_its_outcome_and_its_advice() {
    for (resends, text, fate, should_retry) in [
        // Without a guarantee, the route's rules decide.
        (PLAIN, "201 store", STORE, None),
        (PLAIN, "500 store retry", STORE, None),
        (PLAIN, "429 release", RELEASE, None),
        (PLAIN, "429 release retry", RELEASE, None),
        (PLAIN, "402 release retry decline", RELEASE, None),
        (PLAIN, "502 unknown", UNKNOWN, None),
        (PLAIN, "409 in-use", IN_USE, None),
        (PLAIN, "503 unknown unsent", RELEASE, None),
        (PLAIN, "503 broken unsent", Fate::NotSent, None),
        (PLAIN, "201 broken", Fate::Lost, None),
        (PLAIN, "refused", Fate::Lost, Some(false)),
        (PLAIN, "refused settles", Fate::Lost, Some(true)),
        // Under `retry.within`, each attempt that reached the API counts. Only a decline frees the key.
        (KEY, "429 release", RELEASE, None),
        (KEY, "503 release", RELEASE, None),
        (KEY, "429 release retry", UNKNOWN, None),
        (KEY, "503 unknown retry unsent", RELEASE, None),
        (KEY, "402 release retry decline", Fate::Declined, None),
        (KEY, "402 release retry decline unsent", RELEASE, None),
        (KEY, "402 store retry decline", STORE, None),
        (KEY, "refused marked", Fate::Lost, Some(false)),
        (KEY, "refused marked settles", Fate::Lost, Some(true)),
        // What the API has kept under the receipt is final, whatever the route says.
        (RECEIPT, "201 store echoed", STORE, None),
        (RECEIPT, "402 release echoed", STORE, None),
        (RECEIPT, "409 in-use echoed retry", STORE, None),
        // A failure that was rolled back, or that comes from outside the middleware, is never final.
        (RECEIPT, "500 store echoed", UNKNOWN, Some(true)),
        (RECEIPT, "404 store retry", UNKNOWN, Some(true)),
        (RECEIPT, "404 store resend", UNKNOWN, Some(true)),
        (RECEIPT, "404 store", STORE, None),
        (RECEIPT, "409 in-use", IN_USE, Some(true)),
        // The ledger doesn't know of a send that broke, so only a first send frees the key.
        (RECEIPT, "429 release", RELEASE, Some(true)),
        (RECEIPT, "429 release resend", UNKNOWN, Some(true)),
        (RECEIPT, "503 unknown resend unsent", UNKNOWN, Some(true)),
        (RECEIPT, "201 broken echoed", Fate::Lost, None),
        (RECEIPT, "502 broken", Fate::Lost, None),
        (RECEIPT, "refused", Fate::Lost, Some(false)),
        // A handler that may have called its provider uses up an attempt.
        (RECEIPT, "503 release echoed", UNKNOWN, Some(true)),
        (RECEIPT, "503 release", RELEASE, Some(true)),
        (RECEIPT, "429 release echoed", RELEASE, Some(true)),
        (RECEIPT, "402 release retry decline", UNKNOWN, Some(true)),
        (RECEIPT, "refused marked", Fate::Lost, Some(false)),
        (RECEIPT, "refused marked settles", Fate::Lost, Some(true)),
        // A server lacks the middleware, so nobody is told to retry.
        (SUSPENDED, "201 store retry", STORE, None),
        (SUSPENDED, "500 store", UNKNOWN, None),
        (SUSPENDED, "201 broken", UNKNOWN, Some(false)),
        (SUSPENDED, "refused marked", Fate::Lost, Some(false)),
        (SUSPENDED, "refused marked settles", Fate::Lost, Some(false)),
        (SUSPENDED, "refused settles", Fate::Lost, Some(true)),
    ] {
        let decided = decide(send_result(text), Terms { resends, has_probe: false });
        assert_eq!(decided, KeyDecision { fate, should_retry }, "{text} with {resends:?}");
        // A probe only helps a retry that is no longer sent. The arbiter knows of the probe, too.
        let probed = send_result(&format!("{text} settles"));
        let should_retry = should_retry.map(|_| true);
        let decided = decide(probed, Terms { resends, has_probe: true });
        assert_eq!(
            decided,
            KeyDecision { fate, should_retry },
            "{text} with {resends:?} and a probe"
        );
    }
}
