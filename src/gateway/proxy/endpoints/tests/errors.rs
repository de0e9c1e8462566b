//! Where payments go after a 5xx.

use http::StatusCode;
use oncegate_ledger::CallerTag;

use super::{super::InFlight, *};

const SHOP: CallerTag = CallerTag(1);
const OTHER: CallerTag = CallerTag(2);

fn two(balance: Balance) -> (Endpoints, [Arc<Address>; 2]) {
    let endpoints = Endpoints { balance, ..endpoints(2) };
    let addresses = [0, 1].map(|index| Arc::clone(&endpoints.known.read().all[index]));
    (endpoints, addresses)
}

fn fail(address: &Address, caller: CallerTag, times: u32) {
    for _ in 0..times {
        address.responded_to(caller, StatusCode::INTERNAL_SERVER_ERROR);
    }
}

/// How many of ten requests would go to `address`.
fn share(endpoints: &Endpoints, address: &Arc<Address>, caller: Option<CallerTag>) -> usize {
    let is_chosen = |_: &u32| Arc::ptr_eq(&endpoints.pick(&[], true, caller).unwrap(), address);
    (0..10).filter(is_chosen).count()
}

/// Sends 1,000 payments, ten a second, and counts those that meet the server that always fails. At the other
/// one, a payment takes a second, and one in `fails_every` fails.
async fn met_the_bad_server(balance: Balance, callers: u64, fails_every: u64) -> u32 {
    let (endpoints, [bad, _]) = two(balance);
    let (mut met, mut running) = (0, VecDeque::new());
    for number in 1..=1000 {
        let caller = CallerTag(number % callers);
        let address = endpoints.pick(&[], true, Some(caller)).unwrap();
        if Arc::ptr_eq(&address, &bad) {
            met += 1;
            fail(&bad, caller, 1);
        } else {
            running.push_back((number, caller, InFlight::new(&address, true)));
        }
        advance(Duration::from_millis(100)).await;
        if let Some((begun, caller, call)) = running.pop_front_if(|(it, ..)| *it + 10 <= number) {
            let status = if begun % fails_every == 0 { 500 } else { 201 };
            call.address().responded_to(caller, StatusCode::from_u16(status).unwrap());
        }
    }
    met
}

#[tokio::test(start_paused = true)]
async fn few_payments_meet_a_server_that_fails_fast_also_while_some_fail_everywhere() {
    for balance in [Balance::LeastRequests, Balance::RoundRobin] {
        for (callers, fails_every) in [(1, u64::MAX), (1, 20), (3, 20), (1000, 20)] {
            let met = met_the_bad_server(balance, callers, fails_every).await;
            assert!((1..=50).contains(&met), "{balance:?}, {callers}, {fails_every}: {met}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stray_errors_send_few_payments_to_a_server_that_hangs() {
    let (endpoints, [hanging, working]) = two(Balance::LeastRequests);
    let mut stuck = Vec::new();
    for number in 0..1000 {
        let address = endpoints.pick(&[], true, Some(SHOP)).unwrap();
        if Arc::ptr_eq(&address, &hanging) {
            stuck.push(InFlight::new(&hanging, true));
        } else if number % 20 < 2 {
            fail(&working, SHOP, 1);
        } else {
            working.responded_to(SHOP, StatusCode::CREATED);
        }
        advance(Duration::from_millis(100)).await;
    }
    assert!(stuck.len() <= 5, "{}", stuck.len());
}

#[tokio::test(start_paused = true)]
async fn the_errors_of_one_caller_move_no_other_request() {
    let (endpoints, [first, _]) = two(Balance::LeastRequests);
    fail(&first, SHOP, 100);
    let shares = || [Some(SHOP), Some(OTHER), None].map(|it| share(&endpoints, &first, it));
    assert_eq!(shares(), [0, 5, 5]);
    for caller in 3..9 {
        assert_eq!(share(&endpoints, &first, Some(OTHER)), 5);
        fail(&first, CallerTag(caller), 1);
    }
    assert_eq!(shares(), [0, 0, 5]);
}

#[tokio::test(start_paused = true)]
async fn an_address_comes_last_for_a_second_for_each_error_up_to_ten_or_until_a_success() {
    let (endpoints, [first, _]) = two(Balance::LeastRequests);
    for (errors, seconds) in [(1, 1), (2, 3), (50, 10)] {
        fail(&first, SHOP, errors);
        advance(Duration::from_millis(seconds * 1000 - 1)).await;
        assert_eq!(share(&endpoints, &first, Some(SHOP)), 0);
        advance(Duration::from_millis(1)).await;
        assert_eq!(share(&endpoints, &first, Some(SHOP)), 5);
    }
    fail(&first, SHOP, 1);
    first.responded_to(SHOP, StatusCode::PAYMENT_REQUIRED);
    assert_eq!(share(&endpoints, &first, Some(SHOP)), 0);
    first.responded_to(OTHER, StatusCode::CREATED);
    assert_eq!(share(&endpoints, &first, Some(SHOP)), 5);
}

#[tokio::test(start_paused = true)]
async fn if_all_fail_fewer_errors_come_first_and_a_refused_connection_last() {
    let (endpoints, [first, second]) = two(Balance::LeastRequests);
    fail(&first, SHOP, 5);
    fail(&second, SHOP, 1);
    assert_eq!(share(&endpoints, &second, Some(SHOP)), 10);
    second.refused();
    assert_eq!(share(&endpoints, &first, Some(SHOP)), 10);
}
