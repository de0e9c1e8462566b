//! Where requests go after errors: the single rules. `traffic` has their effect on whole shops.

use http::StatusCode;
use oncegate_ledger::CallerTag;

use super::{super::InFlight, *};

const SHOP: Option<CallerTag> = Some(CallerTag(1));
const OTHER: Option<CallerTag> = Some(CallerTag(2));

/// An upstream with two addresses.
struct Two {
    endpoints: Endpoints,
    addresses: [Arc<Address>; 2],
}

impl Two {
    fn new() -> Self {
        let endpoints = endpoints(2);
        // Request number 0 would ignore all errors.
        endpoints.pick(&[], true, None).unwrap();
        let addresses = [0, 1].map(|index| Arc::clone(&endpoints.known.read().all[index]));
        Self { endpoints, addresses }
    }

    fn respond(&self, server: usize, payer: Option<CallerTag>, status: u16, times: u32) {
        for _ in 0..times {
            let status = StatusCode::from_u16(status).unwrap();
            let address = &self.addresses[server];
            self.endpoints.responded(address, address.streak(payer), status);
        }
    }

    /// How many of this many requests would go to the first address.
    fn share(&self, payer: Option<CallerTag>, requests: u32) -> usize {
        let is_first = |_: &u32| {
            Arc::ptr_eq(&self.endpoints.pick(&[], true, payer).unwrap(), &self.addresses[0])
        };
        (0..requests).filter(is_first).count()
    }
}

#[tokio::test(start_paused = true)]
async fn the_errors_of_one_caller_move_no_other_request() {
    let two = Two::new();
    two.respond(0, SHOP, 500, 100);
    assert_eq!([SHOP, OTHER, None].map(|it| two.share(it, 2)), [0, 1, 1]);
    for caller in 3..9 {
        assert_eq!(two.share(OTHER, 2), 1);
        two.respond(0, Some(CallerTag(caller)), 500, 1);
    }
    two.respond(0, Some(CallerTag(9)), 500, 1);
    assert_eq!([SHOP, OTHER, None].map(|it| two.share(it, 2)), [0, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn the_errors_of_other_requests_move_no_payment() {
    let two = Two::new();
    two.respond(0, None, 500, 100);
    two.respond(0, SHOP, 201, 1);
    assert_eq!([SHOP, None].map(|it| two.share(it, 10)), [5, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_success_ends_the_errors_and_neither_time_nor_a_decline_does() {
    let two = Two::new();
    two.respond(0, SHOP, 500, 4);
    advance(Duration::from_hours(24)).await;
    two.respond(0, SHOP, 402, 1);
    two.respond(0, None, 200, 1);
    assert_eq!(two.share(SHOP, 10), 0);
    two.respond(0, OTHER, 201, 1);
    assert_eq!(two.share(SHOP, 10), 5);
}

#[tokio::test(start_paused = true)]
async fn the_more_errors_an_address_has_the_fewer_requests_try_it() {
    // A request that ignores the errors still chooses the other address half of the time.
    for (errors, one_in) in [(1, 2), (2, 22), (3, 74), (4, 202), (100_000, 202)] {
        let two = Two::new();
        two.respond(0, SHOP, 500, errors);
        assert_eq!(two.share(SHOP, 10 * one_in), 10, "{errors}");
    }
}

#[tokio::test(start_paused = true)]
async fn statuses_that_anybody_can_cause_weigh_at_most_four_requests() {
    for payer in [SHOP, None] {
        for (status, weight) in [(401, 4), (403, 4), (404, 4), (429, 4), (400, 0), (500, 81)] {
            let two = Two::new();
            two.respond(0, payer, status, 10);
            let begin = |_| InFlight::new(&two.addresses[1], true);
            let _running: Vec<_> = (0..weight).map(begin).collect();
            assert_eq!(two.share(payer, 10), 5, "{status}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_success_after_four_errors_ends_those_of_all_addresses() {
    for payer in [SHOP, None] {
        for (errors, share) in [(3, 0), (4, 5)] {
            let two = Two::new();
            two.respond(0, payer, 500, 20);
            two.respond(1, payer, 500, errors);
            two.respond(1, payer, 200, 1);
            assert_eq!(two.share(payer, 10), share, "{errors}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn if_all_fail_fewer_errors_come_first_and_a_refused_connection_last() {
    let two = Two::new();
    two.respond(0, SHOP, 500, 5);
    two.respond(1, SHOP, 500, 2);
    assert_eq!(two.share(SHOP, 10), 0);
    two.addresses[1].refused();
    assert_eq!(two.share(SHOP, 10), 10);
}

#[tokio::test(start_paused = true)]
async fn requests_that_fail_together_are_one_error_and_bursts_in_a_row_add_up() {
    for payer in [SHOP, None] {
        for (bursts, one_in) in [(1, 2), (2, 22), (3, 74)] {
            let two = Two::new();
            let address = &two.addresses[0];
            for _ in 0..bursts {
                for streak in [address.streak(payer); 6] {
                    two.endpoints.responded(address, streak, StatusCode::BAD_GATEWAY);
                }
            }
            assert_eq!(two.share(payer, 10 * one_in), 10, "{bursts}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_success_ends_errors_that_came_while_its_request_ran() {
    let two = Two::new();
    let streak = two.addresses[0].streak(SHOP);
    two.respond(0, SHOP, 500, 3);
    two.endpoints.responded(&two.addresses[0], streak, StatusCode::CREATED);
    assert_eq!(two.share(SHOP, 10), 5);
}
