//! The rules for lost responses and stored failures keep their promises, and each of them is needed.

mod support;

use oncegate_model::{
    outcomes::{receipts, release_after, stored_failure},
    shared::Harm::*,
};
use support::{holds_without, is_limit};

fn with_receipts() -> receipts::Setup {
    receipts::Setup { routes: &[receipts::Route::Receipts], ..receipts::Setup::default() }
}

fn with_expect_continue() -> receipts::Setup {
    receipts::Setup { routes: &[receipts::Route::Plain], expects_continue: true, ..with_receipts() }
}

fn two_probes() -> release_after::Setup {
    release_after::Setup { gateways: 2, attempts: 2, ..release_after::Setup::default() }
}

#[test]
fn a_request_whose_body_never_left_can_be_sent_again() {
    use receipts::Mistake::*;
    holds_without(
        &[
            (GateOpensAfterBody, AnswerIsFalse),
            (ResendsWithoutReceipt, AnswerIsFalse),
            (IgnoresUnaskedBody, RunsTwice),
        ],
        with_expect_continue(),
    );
}

#[test]
fn a_handler_that_ignores_the_body_runs_once_if_its_server_sends_the_100_first() {
    use receipts::{Acts, Mistake::*, Setup};
    holds_without(
        &[(GateOpensAfterHead, AnswerIsFalse), (IgnoresContinue, AnswerIsFalse)],
        Setup { handler_acts: Acts::AfterContinue, ..with_expect_continue() },
    );
}

#[test]
fn expect_continue_is_unsafe_if_a_handler_acts_before_the_100() {
    use receipts::{Acts, Setup};
    is_limit(AnswerIsFalse, Setup { handler_acts: Acts::AfterHead, ..with_expect_continue() });
}

#[test]
fn a_payment_with_receipts_has_one_row_and_a_true_response() {
    use receipts::{Mistake::*, Setup};
    for expects_continue in [false, true] {
        holds_without(
            &[
                (FreesTakeover, AnswerIsFalse),
                (FreesAfterResend, AnswerIsFalse),
                (StoresTakeoverWithoutEcho, AnswerIsFalse),
                (StoresResendWithoutEcho, AnswerIsFalse),
                (StoresServerError, AnswerIsFalse),
                (ReceiptFollowsSettings, RunsTwice),
            ],
            Setup { expects_continue, changes_settings: true, ..with_receipts() },
        );
    }
}

#[test]
fn a_key_is_retried_only_if_all_its_attempts_carried_a_receipt() {
    use receipts::{Mistake::*, Route::*, Setup};
    holds_without(
        &[(TakesOverWithoutMark, RunsTwice), (PlainAttemptKeepsMark, RunsTwice)],
        Setup { routes: &[Receipts, Plain, Retrying], ..Setup::default() },
    );
}

#[test]
fn a_key_is_retried_only_while_the_api_has_its_receipt() {
    use receipts::{Clock, Mistake::*, Setup};
    holds_without(
        &[
            (RenewsFirstTime, RunsTwice),
            (IgnoresStoredRetention, RunsTwice),
            (IgnoresCurrentRetention, RunsTwice),
        ],
        Setup { clock: Clock::RunsBetweenRequests, retention_changes: 1, ..with_receipts() },
    );
}

#[test]
fn receipts_must_outlive_late_requests_and_the_longest_retention() {
    use receipts::{Clock, Setup};
    is_limit(RunsTwice, Setup { clock: Clock::Runs, ..with_receipts() });
    let clock = Clock::RunsBetweenRequests;
    is_limit(RunsTwice, Setup { clock, retention_changes: 2, ..with_receipts() });
}

#[test]
fn a_route_that_misses_an_echo_sends_nothing_twice() {
    use receipts::{Mistake::*, Rollback, Setup};
    holds_without(
        &[
            (MarksAfterMissingEcho, RunsTwice),
            (TakesOverAfterMissingEcho, RunsTwice),
            (ResendsAfterMissingEcho, RunsTwice),
        ],
        Setup { rollback: Some(Rollback::Noticed), ..with_receipts() },
    );
}

#[test]
fn a_missing_echo_can_come_too_late() {
    use receipts::{Rollback, Setup};
    is_limit(RunsTwice, Setup { rollback: Some(Rollback::Unnoticed), ..with_receipts() });
}

#[test]
fn a_proxy_that_repeats_a_request_can_get_a_false_failure_stored() {
    is_limit(AnswerIsFalse, receipts::Setup { proxy_repeats: true, ..with_receipts() });
}

#[test]
fn a_search_that_lags_frees_no_key_that_ran() {
    use release_after::Mistake::*;
    holds_without(
        &[
            (SkipsControl, RunsTwice),
            (TakesEarlyControl, RunsTwice),
            (TakesOldOperation, RunsTwice),
            (SearchesKeyFirst, RunsTwice),
            (ReleasesWithoutToken, RunsTwice),
        ],
        two_probes(),
    );
}

#[test]
fn a_key_whose_operation_was_seen_is_never_freed() {
    use release_after::{Hiding::*, Mistake::*, Setup};
    holds_without(
        &[
            (ReleasesWithoutMark, RunsTwice),
            (ChecksMarkBeforeLock, RunsTwice),
            (HolderResetsMark, RunsTwice),
            (TakeoverResetsMark, RunsTwice),
        ],
        Setup { hides: Some(AfterStoredSighting), takes_over: true, ..two_probes() },
    );
    holds_without(
        &[(ForgetsFailedWrite, RunsTwice)],
        Setup { gateways: 1, hides: Some(AfterSighting), ..two_probes() },
    );
}

#[test]
fn release_after_is_unsafe_if_the_search_skips_or_hides_operations() {
    use release_after::{Hiding, Setup};
    is_limit(RunsTwice, Setup { is_out_of_order: true, ..two_probes() });
    is_limit(RunsTwice, Setup { hides: Some(Hiding::AfterSighting), ..two_probes() });
}

#[test]
fn an_operator_frees_only_the_named_failure_and_no_cache_keeps_it() {
    use stored_failure::{Mistake::*, Setup};
    holds_without(
        &[
            (ReleasesAnyStatus, RunsTwice),
            (ReleasesWithoutToken, RunsTwice),
            (SkipsAnnouncement, AnswerChanges),
            (AnnouncesFirst, AnswerChanges),
            (CachesEarlierRead, AnswerChanges),
        ],
        Setup { attempts: 3, loses_announcement: false },
    );
}

#[test]
fn a_cache_keeps_a_failure_whose_release_was_not_announced() {
    is_limit(AnswerChanges, stored_failure::Setup { attempts: 1, loses_announcement: true });
}
