//! Recognises an answer that says that an earlier copy of the request still runs.
//!
//! Some APIs deduplicate requests themselves. If a mesh in between sends a request twice, the second
//! copy gets this answer while the first may be charging. It must not be stored in place of the real
//! answer.

use http::{HeaderMap, StatusCode};

use crate::message::{Unreadable, content};

/// The most bytes that are read, before and after decoding. The answers that are recognised here are
/// short.
pub(super) const MAX_BODY: u64 = 64 * 1024;

/// The members of JSON documents that say so, each with its value.
const SIGNS: [(&str, &str); 8] = [
    // Stripe.
    ("/error/code", "idempotency_key_in_use"),
    // The Agentic Commerce Protocol.
    ("/code", "idempotency_in_flight"),
    // The example of draft-ietf-httpapi-idempotency-key-header, which many APIs copy.
    ("/title", "A request is outstanding for this Idempotency-Key"),
    // PayPal.
    ("/details/0/issue", "PREVIOUS_REQUEST_IN_PROGRESS"),
    // Adyen: "request already processed or in progress".
    ("/errorCode", "704"),
    // Another oncegate behind this one. An operator there can still state an unknown outcome.
    ("/type", "urn:oncegate:problem:in-progress"),
    ("/type", "urn:oncegate:problem:outcome-unknown"),
    ("/code", "outcome_unknown"),
];

/// Whether an answer with this `status` can say that an earlier copy still runs.
pub(super) fn can_say_in_use(status: StatusCode) -> bool {
    matches!(status.as_u16(), 409 | 422)
}

/// Whether an answer with this whole body says that an earlier copy still runs, or may say so.
pub(super) fn says_in_use(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> bool {
    if body.trim_ascii().is_empty() {
        // The draft's second form has only a link to the API's documentation.
        return status.as_u16() == 409 && content::has_link(headers, "describedby");
    }
    match content::json(headers, body, MAX_BODY) {
        Ok(document) => SIGNS
            .iter()
            .any(|(member, value)| document.pointer(member).is_some_and(|it| it == *value)),
        Err(Unreadable::Coding) => true,
        Err(Unreadable::TooLarge | Unreadable::NotJson) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::{Compression, write::GzEncoder};
    use http::{HeaderValue, header::CONTENT_ENCODING};
    use oncegate_core::domain::Code;

    use super::*;
    use crate::message::{
        ErrorFormat,
        problem::{KnownOutcome, Problem},
    };

    const STRIPE: &str =
        r#"{"error":{"code":"idempotency_key_in_use","type":"idempotency_error"}}"#;
    const ACP: &str = r#"{"type":"invalid_request","code":"idempotency_in_flight"}"#;

    fn plain(body: &str) -> bool {
        says_in_use(StatusCode::CONFLICT, &HeaderMap::new(), body.as_bytes())
    }

    fn zipped(coding: &'static str, body: &[u8]) -> bool {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(body).unwrap();
        let headers = HeaderMap::from_iter([(CONTENT_ENCODING, HeaderValue::from_static(coding))]);
        says_in_use(StatusCode::CONFLICT, &headers, &encoder.finish().unwrap())
    }

    #[test]
    fn only_known_codes_in_their_places_say_that_a_key_is_in_use() {
        for known in [
            STRIPE,
            ACP,
            r#"{"type":"https://a.test/keys","title":"A request is outstanding for this Idempotency-Key"}"#,
            r#"{"name":"RESOURCE_CONFLICT","details":[{"issue":"PREVIOUS_REQUEST_IN_PROGRESS"}]}"#,
            r#"{"status":422,"errorCode":"704","errorType":"validation"}"#,
        ] {
            assert!(plain(known), "{known}");
        }
        for other in [
            "",
            "idempotency_key_in_use",
            r#"{"code":"idempotency_key_in_use"}"#,
            r#"{"error":{"code":"idempotency_in_flight"}}"#,
            r#"{"error":{"code":"lock_timeout"}}"#,
            r#"{"error":"idempotency_key_in_use"}"#,
            r#"["idempotency_in_flight"]"#,
            r#"{"code":409}"#,
            &STRIPE[..STRIPE.len() - 1],
        ] {
            assert!(!plain(other), "{other}");
        }
    }

    #[test]
    fn another_gateway_says_so_in_each_format() {
        for format in [ErrorFormat::Problem, ErrorFormat::Stripe, ErrorFormat::Acp] {
            for code in Code::ALL {
                let answer = Problem::new(code, KnownOutcome::Unknown, "").to_response(format);
                let is_final = !matches!(code, Code::InProgress | Code::OutcomeUnknown);
                assert_eq!(
                    says_in_use(answer.status(), answer.headers(), answer.body()),
                    !is_final,
                    "{code:?}"
                );
            }
        }
    }

    #[test]
    fn a_compressed_answer_is_read_up_to_the_bound_and_no_further() {
        assert!(zipped("gzip", STRIPE.as_bytes()) && zipped("GZIP", ACP.as_bytes()));
        // JSON may end in any amount of white space.
        let mut padded = STRIPE.as_bytes().to_vec();
        padded.resize(usize::try_from(MAX_BODY).unwrap(), b' ');
        assert!(zipped("gzip", &padded));
        padded.push(b' ');
        assert!(!zipped("gzip", &padded));
    }
}
