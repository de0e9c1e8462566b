//! The signatures here are from `openssl dgst -sha256 -hmac secret`.

use super::*;

/// Of `1000.{}`.
const STRIPE: &str = "026360fb6284f077f1148b1ae7c62679730497810a6a0321574de01e8b009e7a";
/// Of `a.1000.{}`.
const STANDARD: &str = "yiwWPTaSdaUTj+dmmeMscBoPhFU0kVfZIAhvB8uKmn8=";

fn verify(scheme: Scheme, lines: &[(&str, &str)], seconds: u64) -> Result<(), SignatureError> {
    let keys = vec![Secret::new(*b"other"), Secret::new(*b"secret")];
    let headers = lines.iter().map(|(name, it)| (name.parse().unwrap(), it.parse().unwrap()));
    let now = Timestamp::from_millis(seconds * 1000);
    Webhook { scheme, keys }.verify(&headers.collect(), b"{}", now)
}

fn stripe(header: &str, seconds: u64) -> Result<(), SignatureError> {
    verify(Scheme::Stripe, &[("stripe-signature", header)], seconds)
}

#[test]
fn a_signed_time_may_be_five_minutes_off_in_both_directions() {
    let at = |seconds| stripe(&format!("t=1000,v1={STRIPE}"), seconds).err();
    let stale = Some(SignatureError::Stale);
    assert_eq!([699, 700, 1300, 1301].map(at), [stale.clone(), None, None, stale]);
}

#[test]
fn any_secret_may_match_any_signature() {
    assert_eq!(stripe(&format!("t=1000,v1=00,v1=zz,v1={STRIPE},v0=00"), 1000), Ok(()));
}

#[test]
fn only_a_whole_signature_of_one_time_counts() {
    for header in [
        "t=1000".to_owned(),
        "t=1000,v1=".to_owned(),
        format!("t=1000,v1={}", &STRIPE[..62]),
        format!("t=1000,v1={STRIPE}0"),
        format!("t=1000,v0={STRIPE}"),
        format!("t=1001,v1={STRIPE}"),
        format!("t=1000,t=1001,v1={STRIPE}"),
        format!("t={},v1={STRIPE}", u64::MAX),
        format!("v1={STRIPE}"),
    ] {
        assert!(stripe(&header, 1000).is_err(), "{header}");
    }
}

#[test]
fn a_standard_signature_holds_for_one_id() {
    let signatures = format!("v1a,AAAA v1,AAAA v1,{STANDARD}");
    let with = |ids: &[&str]| {
        let mut lines = vec![("webhook-signature", &*signatures), ("webhook-timestamp", "1000")];
        lines.extend(ids.iter().map(|id| ("webhook-id", *id)));
        verify(Scheme::Standard, &lines, 1000)
    };
    assert_eq!(with(&["a"]), Ok(()));
    assert_eq!(with(&["b"]), Err(SignatureError::Mismatch));
    assert_eq!(with(&["a", "b"]), Err(SignatureError::Malformed("webhook-id".into())));
    assert_eq!(with(&[]), Err(SignatureError::Missing("webhook-id".into())));
}
