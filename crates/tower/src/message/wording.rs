//! The words for the arbiter's refusals, which depend on what identifies the operation.

use std::borrow::Cow;

use oncegate_core::domain::Part;

use crate::arbiter::{NotSent, Refusal, Unanswered};

/// What identifies the operation. Advice about new keys applies only if the client chooses them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    Key,
    Order,
    EqualRequest,
}

/// What happened, for the `detail` of a problem.
pub(super) fn detail(refusal: Refusal, topic: Topic) -> Cow<'static, str> {
    let either = |with_key, without| if topic == Topic::EqualRequest { without } else { with_key };
    let earlier = either("An earlier attempt with this key", "An equal request");
    let lock = either("this key's lock", "this request's lock");
    match refusal {
        Refusal::KeyReused(_, differs) => key_reused(differs, topic).into(),
        Refusal::InProgress => {
            let request = either("A request with this key", "An equal request");
            format!("{request} is being executed.").into()
        }
        Refusal::OutcomeUnknown => format!(
            "{earlier} may have been executed; how it ended is not known. Look the operation up at \
             the API, or ask its operator."
        )
        .into(),
        Refusal::AskingUpstream => {
            format!("{earlier} may have been executed. The gateway asks the API how it ended.")
                .into()
        }
        Refusal::TooManyWaiters => {
            let running = either("the one with this key", "an equal one");
            format!("Too many requests wait for {running} that is being executed.").into()
        }
        Refusal::NotSent { reason, may_have_run: false, .. } => not_sent(reason, lock),
        Refusal::NotSent { reason, may_have_run: true, .. } => {
            not_sent(reason, lock) + " An earlier attempt may have been executed."
        }
        Refusal::Unanswered { reason, .. } => {
            unanswered(reason, lock) + " The operation may have been executed."
        }
        Refusal::LedgerOverloaded => {
            "The ledger is at a limit, so this request was not forwarded.".into()
        }
        Refusal::RecordUnreadable => {
            let owner = either("this key", "an equal request");
            format!("There is a record of {owner} that this gateway cannot read.").into()
        }
        Refusal::SessionLostWaiting => {
            let runs = either("holds this key", "runs an equal request");
            format!("The gateway lost its session while it waited for the one that {runs}.").into()
        }
        Refusal::AnswerNotStored => {
            "The API responded, but the response could not be stored yet.".into()
        }
    }
}

fn key_reused(differs: Option<Part>, topic: Topic) -> String {
    let request = match differs {
        None => "different request".to_owned(),
        Some(Part::Headers) => "request with other headers".to_owned(),
        Some(Part::HeadersWithAuthorization) => {
            "request with other headers, such as another Authorization, token or account".to_owned()
        }
        Some(part) => format!("request with another {}", part.as_str()),
    };
    let advice = match topic {
        Topic::Order => "",
        // The token of the original request may have expired.
        Topic::Key | Topic::EqualRequest if differs == Some(Part::HeadersWithAuthorization) => {
            " If this is a retry with a renewed token, look the payment up at the API."
        }
        Topic::Key | Topic::EqualRequest => {
            " Send the original request again, or use a new key for a new operation."
        }
    };
    format!("This key was first used for a {request}.{advice}")
}

fn unanswered(reason: Unanswered, lock: &str) -> Cow<'static, str> {
    match reason {
        Unanswered::SessionLost => format!("The gateway lost {lock} while the API worked.").into(),
        Unanswered::Stopped => "The gateway stopped while the API worked.".into(),
        Unanswered::Interrupted => "The connection broke or the response was not whole.".into(),
        Unanswered::TimedOut => "The API did not respond in time.".into(),
    }
}

fn not_sent(reason: NotSent, lock: &str) -> Cow<'static, str> {
    match reason {
        NotSent::LedgerUnavailable => {
            "The ledger cannot be written, so this request was not forwarded.".into()
        }
        NotSent::SessionLost => {
            format!("The gateway lost {lock}, or stopped, before it sent this request.").into()
        }
        NotSent::UpstreamUnreachable => {
            "No connection to the API could be used, so this request was not sent.".into()
        }
    }
}
