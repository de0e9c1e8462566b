//! Clients and their libraries obey `retry_same_key`. So it is true only if a retry can still get an
//! answer.

use oncegate_core::domain::Code;
use oncegate_ledger::Takeover;

use super::*;
use crate::{
    call::UpstreamError,
    message::{
        ErrorFormat,
        problem::{KnownOutcome, Problem},
    },
};

/// How often a payment fails before the upstream works again.
async fn failing(world: &World, error: fn() -> UpstreamError, times: u32) -> bool {
    let mut is_retried = true;
    for _ in 0..times {
        assert!(is_retried, "the payment is given up too early");
        let (_, members) =
            problem(world.send_to(keyed("k", ""), move |_| Err(error().into())).await).await;
        is_retried = members["retry_same_key"].as_bool().unwrap();
    }
    is_retried
}

#[tokio::test(start_paused = true)]
async fn a_failed_payment_asks_for_a_retry_exactly_if_that_gets_an_answer() {
    let errors: [fn() -> UpstreamError; 4] = [
        || UpstreamError::NotSent("refused".into()),
        || UpstreamError::Lapsed,
        || UpstreamError::Interrupted("reset".into()),
        || UpstreamError::TimedOut,
    ];
    for error in errors {
        for (takeover, times) in
            [(Takeover::Never, 1), (Takeover::UpTo(2), 1), (Takeover::UpTo(2), 2)]
        {
            let mut world = World::new();
            let policy = (*world.settings.policy).clone();
            world.settings.policy = Arc::new(crate::arbiter::Policy { takeover, ..policy });

            let is_retried = failing(&world, error, times).await;

            let retry = world.send(keyed("k", "")).await.status();
            assert_eq!(
                is_retried,
                retry == StatusCode::CREATED,
                "{:?}, {takeover:?}, {times}",
                error()
            );
        }
    }
}

#[test]
fn no_error_advises_against_the_retry_that_it_asks_for() {
    for code in Code::ALL {
        for known in [
            KnownOutcome::NotSent,
            KnownOutcome::InProgress,
            KnownOutcome::Unknown,
            KnownOutcome::Completed,
        ] {
            let sent = Problem::new(code, known, "It failed.").to_response(ErrorFormat::Problem);
            let members: Value = serde_json::from_slice(sent.body()).unwrap();
            let text = members["detail"].as_str().unwrap();
            let is_retried = members["retry_same_key"] == true;
            assert_eq!(text.contains("with the same key"), is_retried, "{text}");
            assert_eq!(sent.headers()["stripe-should-retry"] == "true", is_retried);
            assert!(is_retried || !sent.headers().contains_key("retry-after"), "{text}");
            // Only a person can settle it, unless the gateway goes on with it.
            assert!(!is_retried || known != KnownOutcome::Unknown, "{text}");
            // "Nothing was sent" and "it can run twice" together would only confuse.
            let is_warned = text.contains("run the operation twice");
            assert_eq!(is_warned, !(is_retried && known == KnownOutcome::NotSent), "{text}");
        }
    }
}
