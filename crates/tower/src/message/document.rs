//! The bodies of errors, in the formats that clients' SDKs understand.

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use oncegate_core::domain::Code;
use serde::Serialize;

/// The format of the gateway's own errors on a route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ErrorFormat {
    /// A problem document (RFC 9457), with the members in which SDKs look for an error.
    #[default]
    Problem,
    /// The same, with the statuses and codes that Stripe's SDKs expect.
    Stripe,
    /// The three members of the Agentic Commerce Protocol.
    Acp,
}

/// What is known of the operation behind a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum KnownOutcome {
    /// This request was not forwarded. An earlier one with the same key may have been.
    NotSent,
    InProgress,
    Unknown,
    Completed,
}

/// The members of a problem document, in the order in which a person reads them.
#[derive(Serialize)]
struct Document<'a> {
    r#type: String,
    title: &'static str,
    status: u16,
    detail: &'a str,
    code: &'static str,
    #[serde(flatten)]
    key: Option<KeyMembers>,
    message: &'a str,
    error: SdkError<'a>,
}

/// The members that only a request with a key gets.
#[derive(Serialize)]
pub struct KeyMembers {
    pub(super) outcome: KnownOutcome,
    pub(super) retry_same_key: bool,
    pub(super) new_key_safe: bool,
}

/// Many SDKs recognise an error by this member. Without it, stripe-node takes the document for the
/// created payment, even if its status is an error.
#[derive(Serialize)]
struct SdkError<'a> {
    r#type: &'static str,
    code: &'static str,
    message: &'a str,
    description: &'a str,
}

/// The whole document of the Agentic Commerce Protocol.
#[derive(Serialize)]
struct AcpError<'a> {
    r#type: &'static str,
    code: &'static str,
    message: &'a str,
}

// === impl ErrorFormat ===

impl ErrorFormat {
    pub(crate) fn status(self, code: Code) -> StatusCode {
        match (self, code) {
            // stripe-python raises its idempotency error for this status only.
            (Self::Stripe, Code::KeyReused) => Code::BadRequest.status(),
            (Self::Problem | Self::Stripe | Self::Acp, _) => code.status(),
        }
    }

    pub(super) const fn content_type(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Problem | Self::Stripe => "application/problem+json",
            Self::Acp => "application/json",
        })
    }

    pub fn body(
        self,
        code: Code,
        status: StatusCode,
        message: &str,
        key: Option<KeyMembers>,
    ) -> Bytes {
        let (error_type, acp_type) = types(code);
        let sdk_code = self.code(code);
        let body = match self {
            Self::Problem | Self::Stripe => serde_json::to_vec(&Document {
                r#type: format!("urn:oncegate:problem:{}", code.as_str()),
                title: code.title(),
                status: status.as_u16(),
                detail: message,
                code: code.as_str(),
                key,
                message,
                error: SdkError {
                    r#type: error_type,
                    code: sdk_code,
                    message,
                    description: message,
                },
            }),
            Self::Acp => {
                serde_json::to_vec(&AcpError { r#type: acp_type, code: sdk_code, message })
            }
        };
        let mut body = body.expect("strings, numbers and booleans are always JSON");
        // People read errors in terminals.
        body.push(b'\n');
        body.into()
    }

    /// The code that SDKs see.
    fn code(self, code: Code) -> &'static str {
        match (self, code) {
            (Self::Stripe, Code::InProgress) => "idempotency_key_in_use",
            (Self::Acp, Code::KeyMissing) => "idempotency_key_required",
            (Self::Acp, Code::KeyReused) => "idempotency_conflict",
            (Self::Acp, Code::InProgress) => "idempotency_in_flight",
            (Self::Acp, _) => code.label(),
            (Self::Problem | Self::Stripe, _) => code.as_str(),
        }
    }
}

/// Returns the type of an error for Stripe's SDKs, which choose their exception by it, and the type
/// for the Agentic Commerce Protocol.
///
/// Only a reused key is an `idempotency_error`. Some plugins react to that type with a new key,
/// which would charge again.
const fn types(code: Code) -> (&'static str, &'static str) {
    match code {
        Code::KeyReused => ("idempotency_error", "invalid_request"),
        Code::InProgress => ("api_error", "invalid_request"),
        Code::KeyMissing
        | Code::KeyInvalid
        | Code::ScopeMissing
        | Code::CredentialsInvalid
        | Code::CallerForbidden
        | Code::SignatureInvalid
        | Code::BadRequest
        | Code::RequestTooLarge
        | Code::HeadersTooLarge
        | Code::NoRoute => ("invalid_request_error", "invalid_request"),
        Code::RequestTimeout
        | Code::OutcomeUnknown
        | Code::NotReplayable
        | Code::UpstreamUnreachable
        | Code::UpstreamInterrupted
        | Code::UpstreamTimeout => ("api_error", "processing_error"),
        Code::LedgerUnavailable
        | Code::RecordUnreadable
        | Code::SessionLost
        | Code::AnswerNotStored
        | Code::VerifierUnavailable
        | Code::Overloaded => ("api_error", "service_unavailable"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::message::problem::Problem;

    /// The status and the document that a client gets.
    fn sent(code: Code, format: ErrorFormat) -> (u16, Value) {
        let response = Problem::new(code, KnownOutcome::Unknown, "It failed.").to_response(format);
        (response.status().as_u16(), serde_json::from_slice(response.body()).unwrap())
    }

    /// These statuses mean that the payment failed, so a client would pay again.
    #[test]
    fn no_format_calls_an_operation_that_may_have_run_a_failed_one() {
        let is_executable = |code: &Code| types(*code).0 != "invalid_request_error";
        for code in Code::ALL.into_iter().filter(is_executable) {
            for format in [ErrorFormat::Problem, ErrorFormat::Stripe, ErrorFormat::Acp] {
                let (status, _) = sent(code, format);
                let is_failure = matches!(status, 400 | 402 | 404);
                assert_eq!(is_failure, (code, format) == (Code::KeyReused, ErrorFormat::Stripe));
            }
        }
    }

    #[test]
    fn only_a_reused_key_is_an_idempotency_error() {
        for code in Code::ALL {
            for format in [ErrorFormat::Problem, ErrorFormat::Stripe] {
                let (_, document) = sent(code, format);
                let is_one = document["error"]["type"] == "idempotency_error";
                assert_eq!(is_one, code == Code::KeyReused, "{document}");
            }
        }
    }

    #[test]
    fn stripes_sdks_get_the_status_and_the_code_that_they_know() {
        let (status, document) = sent(Code::KeyReused, ErrorFormat::Stripe);
        assert_eq!((status, &document["status"]), (400, &json!(400)));
        let (status, document) = sent(Code::InProgress, ErrorFormat::Stripe);
        assert_eq!((status, &document["code"]), (409, &json!("in-progress")));
        assert_eq!(document["error"]["code"], "idempotency_key_in_use");
    }

    #[test]
    fn agents_get_exactly_three_members() {
        let message = "It failed. A new key can run the operation twice.";
        for (code, status, r#type, name) in [
            (Code::KeyReused, 422, "invalid_request", "idempotency_conflict"),
            (Code::InProgress, 409, "invalid_request", "idempotency_in_flight"),
            (Code::OutcomeUnknown, 409, "processing_error", "outcome_unknown"),
            (Code::SessionLost, 503, "service_unavailable", "session_lost"),
        ] {
            let wanted = json!({ "type": r#type, "code": name, "message": message });
            assert_eq!(sent(code, ErrorFormat::Acp), (status, wanted));
        }
        let (_, document) = sent(Code::KeyMissing, ErrorFormat::Acp);
        assert_eq!(document["code"], "idempotency_key_required");
    }
}
