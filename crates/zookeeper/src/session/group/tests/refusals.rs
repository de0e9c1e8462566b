//! A refusal tells each step which of its own operations has failed.

use std::assert_matches;

use super::{Op, Operation, RequestError, Session, error_of};

/// A new key and a takeover check the key rules at different places, and recognize a change by the index.
#[tokio::test(start_paused = true)]
async fn steps_that_have_a_failed_check_at_different_places_each_get_their_own_index() {
    let session = Session::with_taken(&["moved"]);
    let check = Op::CheckVersion { path: "/moved".to_owned(), version: 7 };
    let record = Op::Create { path: "/b/record".to_owned(), data: Vec::new() };

    let checks_first = session.begin_unmoved("a");
    let checks_last = session.apply(Operation::MultiBegin, vec![record, check]);

    assert_matches!(error_of(checks_first).await, RequestError::Refused { index: 0, .. });
    assert_matches!(error_of(checks_last).await, RequestError::Refused { index: 1, .. });
    assert_eq!(session.sent().len(), 1, "they share a transaction");
}
