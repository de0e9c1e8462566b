//! May this key have paid, and what does its release risk?

use oncegate_core::domain::{Annex, ProbeReply, ProbeResult, Probed, Sighting, Timestamp};

use super::{completed, order, resent, unknown};
use crate::admin::{
    types::{HoldReason, Key, KeyResponse, Paid, Releasable, State, Watched},
    verdict::{hold, paid, releasable},
};

#[test]
fn each_state_and_status_has_its_answer_on_each_kind_of_route() {
    use Paid::{Accepted, Maybe, No, Redirected, Yes};
    // The status, and the answer after the first attempt and after a resend.
    let table = [
        (None, Maybe, Maybe),
        (Some(200), Yes, Yes),
        (Some(201), Yes, Yes),
        (Some(202), Accepted, Accepted),
        (Some(204), Yes, Yes),
        (Some(302), Redirected, Redirected),
        (Some(303), Redirected, Redirected),
        (Some(307), No, Maybe),
        (Some(400), No, Maybe),
        (Some(402), No, Maybe),
        (Some(409), No, Maybe),
        (Some(500), Maybe, Maybe),
    ];
    for (status, first, after_resend) in table {
        let stored = |key: fn(&str, u16) -> Key| status.map_or(unknown("a"), |it| key("a", it));
        let mut keyless = stored(completed);
        keyless.request.keyless = true;
        let running = status.is_none().then(|| Key { state: State::InProgress, ..unknown("a") });
        for key in [stored(completed), stored(order), keyless].into_iter().chain(running) {
            assert_eq!(paid(&Key { event: true, ..key.clone() }), No, "{key:?}");
            assert_eq!((paid(&key), paid(&resent(key))), (first, after_resend), "{status:?}");
        }
        let watched = Some(Watched { returned: status.map(|it| format!("{it} /thanks")) });
        let key = Key { state: State::Completed, watched, ..unknown("a") };
        assert_eq!(paid(&key), first, "{status:?} in shadow mode");
    }
}

#[test]
fn a_redirect_that_the_client_follows_with_its_key_has_not_paid() {
    let key = completed("a", 302);
    let response = key.response.map(|it| KeyResponse { next_hop: true, ..it });
    assert_eq!(paid(&Key { response, ..key }), Paid::No);
}

#[test]
fn each_release_has_its_kind() {
    for (key, expected) in [
        (unknown("a"), Some(Releasable::Unknown)),
        (Key { event: true, ..unknown("a") }, Some(Releasable::UnknownEvent)),
        (Key { state: State::InProgress, ..unknown("a") }, None),
        (completed("a", 201), None),
        (completed("a", 402), Some(Releasable::Refusal)),
        (completed("a", 500), Some(Releasable::Failure)),
        (order("a", 500), Some(Releasable::Failure)),
        (order("a", 402), Some(Releasable::DeclinedOrder)),
        (order("a", 303), Some(Releasable::RedirectedOrder)),
        (order("a", 202), Some(Releasable::AcceptedOrder)),
        (order("a", 201), Some(Releasable::PaidOrder)),
    ] {
        assert_eq!(releasable(&key), expected, "{key:?}");
    }
}

#[test]
fn no_later_question_erases_a_finding() {
    use HoldReason::{Failed, Found};
    use ProbeResult::{NoAnswerFits, NotFound, Other, OtherCaller, Several, TooOld, Unusable};
    let reason = |replies: &[ProbeReply], has_probe| {
        let after =
            |note, reply: &ProbeReply| Some(Probed::after(note, *reply, Timestamp::from_millis(5)));
        hold(replies.iter().fold(None, after), &Annex::default(), || has_probe).map(|it| it.reason)
    };
    let [failed, not_found] = [ProbeResult::Failed, NotFound].map(ProbeReply::from);
    let paged = ProbeReply { shows_operation: true, ..Unusable.into() };
    for found in
        [Several, OtherCaller, TooOld, NoAnswerFits].map(Into::into).into_iter().chain([paged])
    {
        for later in [&[][..], &[failed], &[not_found], &[failed, not_found, not_found]] {
            let replies = [&[not_found, found], later].concat();
            assert_eq!(
                [true, false].map(|it| reason(&replies, it)),
                [Some(Found); 2],
                "{replies:?}"
            );
        }
    }
    for last in [failed, Unusable.into(), Other.into()] {
        assert_eq!([true, false].map(|it| reason(&[not_found, last], it)), [Some(Failed), None]);
        assert_eq!(reason(&[last, not_found], true), None);
    }
    assert_eq!(reason(&[], true), None);
    let seen = Annex { sighting: Some(Sighting::Seen), ..Annex::default() };
    assert_eq!(hold(None, &seen, || true).map(|it| it.reason), Some(Found));
}
