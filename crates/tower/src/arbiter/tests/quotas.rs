//! What a caller may take of a quota after a refusal, and after a reload has changed the bounds.

use super::*;
use crate::arbiter::{Bounds, Full};

fn caller(name: &'static str) -> Scope {
    let header = HeaderName::from_static("x-api-key");
    let headers = HeaderMap::from_iter([(header.clone(), HeaderValue::from_static(name))]);
    CallerRule::of_headers([header]).scope_of(&headers).unwrap()
}

#[test]
fn a_refused_request_takes_no_room_from_the_next_one_of_its_caller() {
    let quota = Quota::new(100, 10);
    let running = quota.take(Some(caller("a")), 4).unwrap();

    assert_eq!(running.another(7).unwrap_err(), Full::Scope);
    let _next = running.another(6).unwrap();

    assert_eq!(quota.held(), 10);
}

#[test]
fn a_running_request_keeps_its_share_when_the_bounds_are_lowered() {
    let quota = Quota::new(100, 50);
    let running = quota.take(Some(caller("a")), 50).unwrap();

    quota.resize(20, 10);

    assert_eq!(running.grow_to(50), Ok(()));
    assert_eq!(running.grow_to(51), Err(Full::Total));
}

#[test]
fn once_loans_are_switched_off_each_caller_gets_its_own_bound_and_no_more() {
    let quota = Quota::new(0, 0);
    quota.set(Bounds::fixed(100, 10).lending(100, 0));
    let flood = quota.take(Some(caller("a")), 60).unwrap();

    quota.resize(100, 40);

    assert!(quota.take(Some(caller("b")), 40).is_ok());
    assert_eq!(flood.grow_to(61), Err(Full::Scope));
}

#[test]
fn the_last_quarter_stays_reserved_while_a_caller_is_above_a_lowered_bound() {
    let quota = Quota::new(100, 100);
    let large = quota.take(Some(caller("a")), 80).unwrap();

    quota.resize(100, 10);
    large.shrink_to(74);

    assert!(quota.take_spare(1).is_ok());
    assert_eq!(quota.take_spare(2).unwrap_err(), Full::Total);
}

#[test]
fn a_caller_gets_back_the_room_of_a_request_while_another_one_runs() {
    let quota = Quota::new(100, 10);
    let running = quota.take(Some(caller("a")), 4).unwrap();

    drop(running.another(6).unwrap());

    assert!(running.another(6).is_ok());
}

#[test]
fn at_most_half_of_the_capacity_is_kept_from_loans() {
    let quota = Quota::new(0, 0);
    quota.set(Bounds::fixed(100, 20).lending(100, 0));

    let flood = quota.take(Some(caller("a")), 20 + 50).unwrap();

    assert_eq!(flood.grow_to(20 + 51), Err(Full::Scope));
}

#[test]
fn requests_of_low_priority_may_fill_three_quarters_of_what_is_not_lent() {
    let quota = Quota::new(0, 0);
    quota.set(Bounds::fixed(100, 10).lending(100, 0));

    // 20 of these are a loan. Of the other 80, the first 60 are open to all, and this caller has 10 of them.
    let _flood = quota.take(Some(caller("a")), 30).unwrap();

    assert!(quota.take_spare(50).is_ok());
    assert_eq!(quota.take_spare(51).unwrap_err(), Full::Total);
}

#[test]
fn a_caller_gets_its_whole_bound_although_a_flood_has_borrowed_all_spare_memory() {
    let quota = Quota::new(0, 0);
    quota.set(Bounds::fixed(100, 10).lending(40, 0));
    let _flood = quota.take(Some(caller("a")), 40).unwrap();

    let other = quota.take(Some(caller("b")), 10).unwrap();

    assert_eq!(other.grow_to(11), Err(Full::Scope));
}
