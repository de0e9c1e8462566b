//! When failed protected calls take an address out.

use http::{HeaderMap, HeaderName};
use oncegate_core::domain::CallerRule;
use oncegate_tower::call::FailedCall;

use super::*;

/// Two addresses, and the first of them.
fn two() -> (Endpoints, Arc<Address>) {
    let endpoints = endpoints(2);
    let first = Arc::clone(&endpoints.known.read().all[0]);
    (endpoints, first)
}

/// A payment that fails right after one that has succeeded.
fn payment_of(caller: u32) -> FailedCall {
    let name = HeaderName::from_static("x-api-key");
    let headers = HeaderMap::from_iter([(name.clone(), caller.into())]);
    let caller = Some(CallerRule::of_headers([name]).scope_of(&headers).unwrap());
    FailedCall { caller, operation: "POST /pay".into(), is_first_in_a_row: true }
}

fn fail(endpoints: &Endpoints, address: &Arc<Address>, callers: &[u32]) {
    for &caller in callers {
        endpoints.server(address).count_failure(&payment_of(caller));
    }
}

#[tokio::test(start_paused = true)]
async fn five_failures_take_an_address_out_for_longer_each_time_while_another_succeeds() {
    let (endpoints, bad) = two();
    fail(&endpoints, &bad, &[1, 1, 1]);
    for pause in [10, 20, 40] {
        // A server that breaks a connection and then answers a GET still fails its payments.
        endpoints.unanswered(&bad);
        bad.answered();
        fail(&endpoints, &bad, &[1]);
        assert_eq!(in_use(&endpoints, true), 2);
        fail(&endpoints, &bad, &[2, 3, 4]);
        advance(Duration::from_millis(pause * 1000 - 1)).await;
        assert_eq!((in_use(&endpoints, true), in_use(&endpoints, false)), (1, 1), "{pause} s");
        advance(Duration::from_millis(1)).await;
        assert_eq!(in_use(&endpoints, true), 2, "{pause} s");
    }
    bad.succeeded();
    fail(&endpoints, &bad, &[1, 2, 3, 4]);
    assert_eq!(in_use(&endpoints, true), 2);
    fail(&endpoints, &bad, &[5]);
    assert_eq!(in_use(&endpoints, true), 1);
    advance(Duration::from_secs(10)).await;
    assert_eq!(in_use(&endpoints, true), 2);
}

#[tokio::test(start_paused = true)]
async fn one_callers_failures_take_no_address_out() {
    let (endpoints, bad) = two();
    fail(&endpoints, &bad, &[1; 50]);
    assert_eq!(in_use(&endpoints, true), 2);
    fail(&endpoints, &bad, &[2]);
    assert_eq!(in_use(&endpoints, true), 1);
    advance(Duration::from_secs(10)).await;
    fail(&endpoints, &bad, &[1; 50]);
    assert_eq!(in_use(&endpoints, true), 2);
}

#[tokio::test(start_paused = true)]
async fn operations_that_succeed_nowhere_take_no_address_out() {
    let (endpoints, address) = two();
    for caller in 0..50 {
        let odd_path = format!("POST /{caller}").into();
        let server = endpoints.server(&address);
        server.count_failure(&FailedCall { is_first_in_a_row: caller == 0, ..payment_of(caller) });
        server.count_failure(&FailedCall { operation: odd_path, ..payment_of(caller) });
    }
    assert_eq!(in_use(&endpoints, true), 2);
}
