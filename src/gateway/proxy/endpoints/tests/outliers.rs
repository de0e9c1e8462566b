//! When failed protected calls take an address out.

use http::{HeaderMap, HeaderName};
use oncegate_core::domain::{Scope, ScopeRule};

use super::*;

fn two() -> (Endpoints, Arc<Address>, Arc<Address>) {
    let endpoints = endpoints(2);
    let [bad, good] = [0, 1].map(|at| Arc::clone(&endpoints.known.read().all[at]));
    (endpoints, bad, good)
}

fn fail(endpoints: &Endpoints, address: &Arc<Address>, callers: &[u32]) {
    let name = HeaderName::from_static("x-api-key");
    for &caller in callers {
        let headers = HeaderMap::from_iter([(name.clone(), caller.into())]);
        let scope = Scope::read(&headers, &ScopeRule::headers([name.clone()])).unwrap();
        endpoints.server(address).count_failure(Some(scope));
    }
}

#[tokio::test(start_paused = true)]
async fn five_failures_take_an_address_out_for_longer_each_time_while_another_succeeds() {
    let (endpoints, bad, good) = two();
    fail(&endpoints, &bad, &[1, 1, 1]);
    for pause in [10, 20, 40] {
        good.succeeded();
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
    fail(&endpoints, &bad, &[1]);
    good.succeeded();
    fail(&endpoints, &bad, &[2, 3, 4]);
    assert_eq!(in_use(&endpoints, true), 2);
    fail(&endpoints, &bad, &[5]);
    assert_eq!(in_use(&endpoints, true), 1);
    advance(Duration::from_secs(10)).await;
    assert_eq!(in_use(&endpoints, true), 2);
}

#[tokio::test(start_paused = true)]
async fn one_callers_failures_take_no_address_out() {
    let (endpoints, bad, good) = two();
    let flood = || {
        for _ in 0..50 {
            good.succeeded();
            fail(&endpoints, &bad, &[1]);
        }
    };
    flood();
    assert_eq!(in_use(&endpoints, true), 2);
    fail(&endpoints, &bad, &[2]);
    assert_eq!(in_use(&endpoints, true), 1);
    advance(Duration::from_secs(10)).await;
    flood();
    assert_eq!(in_use(&endpoints, true), 2);
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_all_addresses_takes_none_out() {
    let (endpoints, one, other) = two();
    other.succeeded();
    fail(&endpoints, &one, &[1, 2, 3, 4, 5, 6]);
    // This call was running when the outage began.
    other.succeeded();
    fail(&endpoints, &other, &[1, 2, 3, 4, 5, 6]);
    fail(&endpoints, &one, &[1, 2, 3, 4, 5, 6]);
    assert_eq!(in_use(&endpoints, true), 2);
}
