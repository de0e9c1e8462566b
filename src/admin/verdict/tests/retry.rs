//! What must a person know beside the result of the next retry?

use super::{completed, order, unknown};
use crate::admin::{
    types::{Key, Route, SwitchedOff},
    verdict::{Moment, retry},
};

fn text(key: &Key, mode: Option<SwitchedOff>, moment: Moment) -> String {
    let (protected, blind_attempts) = (mode.is_none(), Some(1));
    let route = Route { protected, mode, blind_attempts, ..Route::default() };
    retry(key, Some(&route), moment).text
}

#[test]
fn a_block_that_ends_by_itself_names_its_end() {
    let key = Key { expires_at: Some("2027-01-08T13:00:00.000Z".into()), ..unknown("a") };
    let end = "The key expires at 2027-01-08 13:00 UTC. After that, a retry runs.";

    assert!(text(&key, None, Moment::Now).ends_with(end));
    assert!(!text(&key, Some(SwitchedOff::Bypass), Moment::Now).contains("expires"));
    assert!(!text(&unknown("a"), None, Moment::Now).contains("expires"));
}

#[test]
fn only_an_order_that_blocks_speaks_of_another_card() {
    let lost = Key { order: true, ..unknown("a") };
    for (key, mode, moment, blocks) in [
        (&lost, None, Moment::Now, true),
        (&lost, None, Moment::Resolved, true),
        (&order("a", 402), None, Moment::Now, true),
        (&lost, None, Moment::Released, false),
        (&lost, Some(SwitchedOff::Bypass), Moment::Now, false),
        (&completed("a", 402), None, Moment::Now, false),
    ] {
        let text = text(key, mode, moment);
        assert_eq!(text.contains("another card"), blocks, "{text}");
    }
}

#[test]
fn a_resolve_during_a_bypass_says_when_it_takes_effect() {
    let said = |moment| text(&unknown("a"), Some(SwitchedOff::Bypass), moment);

    assert!(said(Moment::Resolved).ends_with("is replayed once the bypass has ended."));
    assert!(said(Moment::Released).ends_with("because protection is bypassed."));
}
