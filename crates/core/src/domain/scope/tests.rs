//! Which requests have the same scope.

use super::*;

const KEY: HeaderName = HeaderName::from_static("x-api-key");
const TENANT: HeaderName = HeaderName::from_static("x-tenant");

fn scope(lines: &[(HeaderName, &'static str)], rule: &CallerRule) -> Result<Scope, Unidentified> {
    let lines = lines.iter().map(|(name, line)| (name.clone(), HeaderValue::from_static(line)));
    let mut headers = HeaderMap::new();
    for (name, line) in lines {
        headers.append(name, line);
    }
    rule.scope_of(&headers)
}

fn by(names: &[HeaderName], anonymous: bool) -> CallerRule {
    let mut rule = CallerRule::of_headers(names.to_vec());
    rule.anonymous = anonymous;
    rule
}

/// Elsewhere, callers without a scope got each other's answers (paveg/hono-idempotency#126).
#[test]
fn callers_with_different_values_have_different_scopes() {
    let rule = by(&[KEY, TENANT], false);
    let splits = [
        vec![(KEY, "a"), (TENANT, "b")],
        vec![(KEY, "b"), (TENANT, "a")],
        vec![(KEY, "ab"), (TENANT, "b")],
        vec![(KEY, "a"), (TENANT, "bb")],
        vec![(KEY, "a"), (KEY, "b"), (TENANT, "b")],
        vec![(KEY, "b"), (KEY, "a"), (TENANT, "b")],
        vec![(KEY, "a,b"), (TENANT, "b")],
        vec![(KEY, "a"), (TENANT, "b"), (TENANT, "")],
        vec![(KEY, "A"), (TENANT, "b")],
    ];
    for (at, split) in splits.iter().enumerate() {
        for other in &splits[..at] {
            assert_ne!(scope(split, &rule), scope(other, &rule), "{split:?} {other:?}");
        }
        assert_eq!(scope(split, &rule), scope(split, &rule));
    }
}

#[test]
fn a_request_without_the_header_is_refused() {
    let rule = by(&[KEY, TENANT], false);
    assert_eq!(scope(&[(KEY, "a")], &rule), Err(Unidentified::HeaderAbsent(TENANT)));
    assert_eq!(scope(&[(KEY, ""), (TENANT, "a")], &rule), Err(Unidentified::HeaderAbsent(KEY)));
}

#[test]
fn anonymous_requests_share_a_scope_that_no_caller_has() {
    let rule = by(&[KEY], true);
    let anonymous = scope(&[], &rule).unwrap();
    assert_eq!(scope(&[(KEY, "")], &rule), Ok(anonymous));
    for value in ["anonymous", "none", "0", "1"] {
        assert_ne!(scope(&[(KEY, value)], &rule), Ok(anonymous));
    }
    let nobody = by(&[], true);
    assert_ne!(scope(&[], &nobody), Ok(anonymous));
}

/// Key ids depend on these bytes.
#[test]
fn certificates_and_absent_parts_keep_their_encoding() {
    use sha2::{Digest, Sha256};

    let field = |text: &str| [&(text.len() as u64).to_be_bytes(), text.as_bytes()].concat();
    let kind = |tag: u8, count: u64| [&[tag][..], &count.to_be_bytes()].concat();
    let mut names = CertificateNames::default();
    names.add(CertificateName::Dns, "shop");
    let caller = Caller { headers: &HeaderMap::new(), certificate: Some(&names) };
    let dns = ScopePart {
        identity: Identity::Certificate(CertificateName::Dns),
        presence: Presence::Required,
    };
    let absent = ScopePart {
        identity: Identity::Header(http::header::AUTHORIZATION),
        presence: Presence::Optional,
    };
    for (parts, headers) in
        [(vec![dns.clone()], kind(2, 0)), (vec![absent, dns], [kind(2, 1), field("")].concat())]
    {
        let bytes = [
            field("oncegate scope 1"),
            kind(3, 1),
            field("certificate:dns"),
            field("shop"),
            headers,
        ];
        let scope =
            CallerRule::new(parts, false).identify(caller, &ClaimValues::default()).unwrap();
        assert_eq!(scope.as_bytes()[..], Sha256::digest(bytes.concat())[..]);
    }
}

/// Key ids depend on these bytes.
#[test]
fn claims_keep_their_encoding() {
    use sha2::{Digest, Sha256};

    let part = |name: &str| ScopePart {
        identity: Identity::Claim(name.into()),
        presence: Presence::Optional,
    };
    let rule =
        CallerRule::new(vec![part("claim:sub"), part("claim:org")], false).verified_by("shops");
    let mut claims = ClaimValues::default();
    claims.add("sub", Some("42"));
    let scope = rule.identify((&HeaderMap::new()).into(), &claims).unwrap();
    let field = |text: &str| [&(text.len() as u64).to_be_bytes(), text.as_bytes()].concat();
    let count = |count: u64| count.to_be_bytes().to_vec();
    let head = [field("oncegate scope 1"), vec![4], field("shops"), count(2)].concat();
    let bytes = [head, field("claim:sub"), field("42"), field(""), vec![2], count(0)].concat();
    assert_eq!(scope.as_bytes()[..], Sha256::digest(bytes)[..]);
}
