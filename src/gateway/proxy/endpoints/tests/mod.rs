//! Which address a request tries next, and how lookups change the choice.

mod errors;
mod outliers;
mod traffic;

use std::{
    cell::RefCell, collections::VecDeque, future::pending, io, net::SocketAddr, sync::Arc,
    time::Duration,
};

use oncegate_tower::call::UpstreamError;
use tokio::time::{Instant, advance, timeout};

use super::{
    Address, Endpoints,
    health::Checks,
    is_silence,
    known::KnownAddresses,
    lookup::{repeat, with_route},
};
use crate::gateway::proxy::{
    Balance, Endpoint, KeyedConnections, Settings, connect::Connector, link::Failure,
};

fn settings(hosts: &[&str]) -> Settings {
    let endpoint = |host: &&str| Endpoint { host: (*host).to_owned(), port: 1 };
    Settings {
        name: "test".into(),
        endpoints: hosts.iter().map(endpoint).collect(),
        balance: Balance::LeastRequests,
        connect_timeout: Duration::from_secs(5),
        request_timeout: Duration::from_mins(1),
        idle_timeout: Duration::from_secs(10),
        stream_timeout: Duration::from_secs(10),
        max_answer_head: 16 * 1024,
        max_idle: 16,
        tls: None,
        keyed_connections: KeyedConnections::Reuse,
        not_sent_header: None,
        health: None,
    }
}

fn connector(settings: &Settings) -> Arc<Connector> {
    Arc::new(Connector::new(settings).unwrap())
}

/// An upstream with this many addresses.
fn endpoints(count: u8) -> Endpoints {
    let hosts: Vec<_> = (1..=count).map(|last| format!("10.0.0.{last}")).collect();
    let settings = settings(&hosts.iter().map(String::as_str).collect::<Vec<_>>());
    Endpoints::new(&settings, &connector(&settings))
}

fn sockets(last: &[u8]) -> Vec<SocketAddr> {
    last.iter().map(|&last| SocketAddr::from(([10, 0, 0, last], 1))).collect()
}

/// The last bytes of the known addresses.
fn known_to(known: &KnownAddresses) -> Vec<u8> {
    let last = |address: &Arc<Address>| match address.socket {
        SocketAddr::V4(socket) => socket.ip().octets()[3],
        SocketAddr::V6(_) => unreachable!(),
    };
    let mut all: Vec<_> = known.read().all.iter().map(last).collect();
    all.sort_unstable();
    all
}

#[tokio::test(start_paused = true)]
async fn an_address_that_refused_a_connection_comes_last_for_a_second() {
    for balance in [Balance::RoundRobin, Balance::LeastRequests] {
        let endpoints = Endpoints { balance, ..endpoints(2) };
        let one = endpoints.pick(&[], true, None).unwrap();
        let two = endpoints.pick(&[Arc::clone(&one)], true, None).unwrap();
        let is_next = |tried: &[&Arc<Address>], wanted: &Arc<Address>| {
            let tried: Vec<_> = tried.iter().map(|&it| Arc::clone(it)).collect();
            Arc::ptr_eq(&endpoints.pick(&tried, true, None).unwrap(), wanted)
        };
        one.refused();
        for _ in 0..4 {
            assert!(is_next(&[], &two) && is_next(&[&two], &one));
            assert!(endpoints.pick(&[Arc::clone(&one), Arc::clone(&two)], true, None).is_none());
        }
        advance(Duration::from_secs(1)).await;
        assert_ne!(is_next(&[], &one), is_next(&[], &one));
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_lookup_that_finds_addresses_changes_them() {
    let settings = settings(&["payments.internal"]);
    let known = Arc::new(KnownAddresses::new(&settings, &connector(&settings)));
    let broken = || Err(io::Error::other("the resolver does not answer"));
    let script = [broken(), Ok(sockets(&[1, 2])), broken(), Ok(sockets(&[2, 3])), broken()];
    let script = RefCell::new(VecDeque::from(script));
    let look_up = async |_| {
        let next = script.borrow_mut().pop_front();
        match next {
            Some(answer) => answer,
            None => pending().await,
        }
    };
    let started = Instant::now();
    let mut repeating =
        Box::pin(repeat(Arc::clone(&known), settings.endpoints[0].clone(), look_up));
    // In seconds after the start. A name without any address is looked up every second.
    let mut staying = Vec::new();
    for (at, wanted) in
        [(0, &[][..]), (1, &[1, 2]), (10, &[1, 2]), (11, &[1, 2]), (21, &[2, 3]), (31, &[2, 3])]
    {
        let until = started + Duration::from_secs(at) + Duration::from_millis(1);
        tokio::time::timeout_at(until, &mut repeating).await.unwrap_err();
        assert_eq!(known_to(&known), wanted, "after {at} s");
        let second = |address: &&Arc<Address>| address.socket == sockets(&[2])[0];
        staying.extend(known.read().all.iter().find(second).cloned());
    }
    assert_eq!(staying.len(), 5);
    assert!(staying.array_windows().all(|[one, next]| Arc::ptr_eq(one, next)));
}

#[test]
fn an_address_without_a_route_is_left_out_unless_there_is_no_other() {
    // A UDP socket can't connect to the broadcast address.
    let [usable, useless] = ["127.0.0.1:1", "255.255.255.255:1"].map(|it| it.parse().unwrap());
    assert_eq!(with_route(vec![useless, usable]), [usable]);
    assert_eq!(with_route(vec![useless]), [useless]);
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_for_the_first_lookup_also_beyond_the_connect_timeout() {
    let settings = settings(&["payments.internal"]);
    let (slow, limit) =
        (2 * settings.connect_timeout, oncegate_ledger::names::FIRST_LOOKUP_TIMEOUT);
    let far = Instant::now() + Duration::from_hours(1);

    let found = Endpoints::with_lookup(&settings, &connector(&settings), move |_| async move {
        tokio::time::sleep(slow).await;
        Ok(sockets(&[1]))
    });
    let started = Instant::now();
    assert!(found.next(&[], true, None, far).await.is_some());
    assert_eq!(started.elapsed(), slow);

    let failed = Endpoints::with_lookup(&settings, &connector(&settings), move |_| async move {
        tokio::time::sleep(slow).await;
        Err(io::Error::other("no such name"))
    });
    let started = Instant::now();
    assert!(failed.next(&[], true, None, far).await.is_none());
    assert_eq!(started.elapsed(), slow);

    let hanging = Endpoints::with_lookup(&settings, &connector(&settings), |_| pending());
    for (deadline, wait) in [(far, limit), (Instant::now() + limit + slow, slow)] {
        let started = Instant::now();
        assert!(hanging.next(&[], true, None, deadline).await.is_none());
        assert_eq!(started.elapsed(), wait);
    }
}

#[tokio::test(start_paused = true)]
async fn the_lookups_end_with_the_upstream() {
    let (alive, mut ended) = tokio::sync::mpsc::channel::<()>(1);
    let settings = settings(&["payments.internal"]);
    let endpoints = Endpoints::with_lookup(&settings, &connector(&settings), move |_| {
        let alive = alive.clone();
        async move {
            let _alive = alive;
            Ok(sockets(&[1]))
        }
    });
    assert!(
        endpoints.next(&[], true, None, Instant::now() + Duration::from_secs(1)).await.is_some()
    );
    assert!(timeout(Duration::from_mins(1), ended.recv()).await.is_err());
    drop(endpoints);
    assert_eq!(timeout(Duration::from_secs(1), ended.recv()).await, Ok(None));
}

/// How many different addresses requests get.
fn in_use(endpoints: &Endpoints, is_keyed: bool) -> usize {
    let mut seen: Vec<Arc<Address>> = Vec::new();
    for _ in 0..20 {
        seen.extend(endpoints.pick(&[], is_keyed, None).filter(|address| !address.is_among(&seen)));
    }
    seen.len()
}

fn silence(endpoints: &Endpoints, address: &Address, calls: u32) {
    for _ in 0..calls {
        endpoints.unanswered(address);
    }
}

fn silence_all(endpoints: &Endpoints, addresses: &[Arc<Address>]) {
    for address in addresses {
        silence(endpoints, address, 9);
    }
}

#[tokio::test(start_paused = true)]
async fn five_calls_without_an_answer_take_an_address_out_for_longer_each_time() {
    let endpoints = endpoints(2);
    let address = endpoints.pick(&[], true, None).unwrap();
    silence(&endpoints, &address, 4);
    address.answered();
    silence(&endpoints, &address, 4);
    assert_eq!(in_use(&endpoints, true), 2);
    for pause in [10, 20, 40, 80, 160, 300, 300] {
        // Another call is enough after the first time. Late ones don't make it longer.
        silence(&endpoints, &address, 1);
        silence(&endpoints, &address, 3);
        advance(Duration::from_millis(pause * 1000 - 1)).await;
        assert_eq!((in_use(&endpoints, true), in_use(&endpoints, false)), (1, 1), "{pause} s");
        advance(Duration::from_millis(1)).await;
        assert_eq!((in_use(&endpoints, true), in_use(&endpoints, false)), (2, 2), "{pause} s");
    }
    address.answered();
    silence(&endpoints, &address, 5);
    advance(Duration::from_secs(10)).await;
    assert_eq!(in_use(&endpoints, true), 2);
}

#[tokio::test(start_paused = true)]
async fn at_most_half_of_the_addresses_are_taken_out() {
    for (count, left) in [(1, 1), (2, 1), (3, 2), (4, 2), (5, 3)] {
        let endpoints = endpoints(count);
        let all = endpoints.known.read().all.clone();
        silence_all(&endpoints, &all);
        assert_eq!(in_use(&endpoints, true), left, "of {count}");
    }

    // Two of four are out when the other two leave.
    let settings = settings(&["payments.internal"]);
    let look_up = async |_| Ok(sockets(&[1, 2, 3, 4]));
    let endpoints = Endpoints::with_lookup(&settings, &connector(&settings), look_up);
    endpoints.next(&[], true, None, Instant::now() + Duration::from_secs(1)).await.unwrap();
    let all = endpoints.known.read().all.clone();
    silence_all(&endpoints, &all);
    let now = Instant::now();
    let (out, _): (Vec<_>, Vec<_>) = all.iter().partition(|it| it.health.is_ejected(now));
    let out: Vec<_> = out.into_iter().map(|address| address.socket).collect();
    endpoints.known.replace(&settings.endpoints[0], &out);
    assert_eq!((out.len(), in_use(&endpoints, true)), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn keyed_requests_go_to_healthy_addresses_and_others_to_all_if_most_are_unhealthy() {
    for (count, healthy, keyed, others) in [
        (1, 0, 0, 1),
        (2, 2, 2, 2),
        (2, 1, 1, 1),
        (2, 0, 0, 2),
        (3, 2, 2, 2),
        (3, 1, 1, 3),
        (4, 2, 2, 2),
        (4, 1, 1, 4),
    ] {
        let endpoints = endpoints(count);
        let all = endpoints.known.read().all.clone();
        for address in all.iter().skip(healthy) {
            address.health.checked(false);
        }
        let found = (in_use(&endpoints, true), in_use(&endpoints, false));
        assert_eq!(found, (keyed, others), "{healthy} of {count} are healthy");
    }
}

#[test]
fn three_failed_checks_in_a_row_make_an_address_unhealthy_and_two_passed_ones_healthy() {
    // Each result, and the state after it.
    let results = "+ok -ok -ok +ok -ok -ok -bad -bad +bad -bad +bad +ok -ok -ok -bad";
    let mut checks = Checks::new();
    let mut is_healthy = true;
    for result in results.split(' ') {
        is_healthy = checks.add(result.starts_with('+')).unwrap_or(is_healthy);
        assert_eq!(is_healthy, result.ends_with("ok"), "{result}");
    }
    // One check in ten fails.
    let mut checks = Checks::new();
    assert!((0..1000).all(|number| checks.add(number % 10 != 0).is_none()));
}

#[test]
fn only_a_call_without_any_answer_counts_against_an_address() {
    let error = || "broken".into();
    for (failure, counts, counts_without_key) in [
        (Failure::Unsent(error()), true, true),
        (Failure::Unanswered(error()), true, true),
        (Failure::Final(UpstreamError::NotSent(error())), true, true),
        // A client can stop in the middle of its body, or ask for a slow report.
        (Failure::Final(UpstreamError::TimedOut), true, false),
        // A part of an answer has arrived.
        (Failure::Final(UpstreamError::Interrupted(error())), false, false),
        (Failure::Final(UpstreamError::Lapsed), false, false),
        (Failure::Final(UpstreamError::RequestBody(error())), false, false),
    ] {
        let found = (is_silence(&failure, true), is_silence(&failure, false));
        assert_eq!(found, (counts, counts_without_key));
    }
}

#[tokio::test(start_paused = true)]
async fn an_ejected_address_gets_the_requests_that_no_other_can_take() {
    let endpoints = endpoints(2);
    let all = endpoints.known.read().all.clone();
    silence(&endpoints, &all[0], 5);
    let next =
        |tried: &[Arc<Address>]| endpoints.pick(tried, true, None).map(|address| address.socket);
    assert_eq!(next(&[]), Some(all[1].socket));
    assert_eq!(next(&all[1..]), Some(all[0].socket));
    all[1].health.checked(false);
    assert_eq!(next(&[]), Some(all[0].socket));
    all[0].health.checked(false);
    assert_eq!(next(&[]), None);
}
