//! Which addresses a name has while its lookups are slow or fail.

use std::sync::mpsc;

use super::*;

type Answer = io::Result<Vec<SocketAddr>>;

fn at(last: u8) -> SocketAddr {
    ([127, 0, 0, last], 0).into()
}

/// Starts a lookup that ends when it gets its answer.
fn held(name: &Arc<Name>) -> mpsc::Sender<Answer> {
    let (sender, answer) = mpsc::channel();
    name.begin(Duration::ZERO, move |_| answer.recv().unwrap_or(Ok(Vec::new())));
    sender
}

async fn answer(name: &Name, lookup: &mpsc::Sender<Answer>, answer: Answer) {
    lookup.send(answer).unwrap();
    name.state.subscribe().wait_for(|state| !state.is_pending).await.unwrap();
}

/// For a call that must join the pending lookup.
#[expect(clippy::unnecessary_wraps, reason = "it has the signature of a lookup")]
fn other(_: &str) -> Answer {
    Ok(vec![at(99)])
}

#[tokio::test(start_paused = true)]
async fn the_last_addresses_count_only_until_a_lookup_succeeds() {
    let name = Name::new("db.test");
    answer(&name, &held(&name), Ok(vec![at(1), at(2), at(1)])).await;

    let (lookup, started) = (held(&name), Instant::now());
    for _ in 0..2 {
        assert_eq!(name.addresses(other).await, Ok(vec![at(1), at(2)]));
    }
    assert_eq!(started.elapsed(), PATIENCE, "only a young lookup is worth a wait");

    answer(&name, &lookup, Err(io::Error::other("no server"))).await;
    assert_eq!(name.state.borrow().trouble(), Some(LookupError::Failed("no server".to_owned())));
    let lookup = held(&name);
    assert_eq!(name.addresses(other).await, Ok(vec![at(1), at(2)]));
    assert!(!name.lacks(at(1).ip()));

    answer(&name, &lookup, Ok(vec![at(2)])).await;
    assert!(name.lacks(at(1).ip()) && !name.lacks(at(2).ip()));
    assert_eq!(name.state.borrow().trouble(), None);
}

#[tokio::test(start_paused = true)]
async fn a_name_without_addresses_blames_its_lookup() {
    let name = Name::new("db.test");
    let lookup = held(&name);
    assert_eq!(name.addresses(other).await, Err(LookupError::Pending(FIRST_LOOKUP_TIMEOUT)));

    answer(&name, &lookup, Ok(Vec::new())).await;
    let (_lookup, started) = (held(&name), Instant::now());
    let error = name.addresses(other).await.unwrap_err();
    assert_eq!(error, LookupError::Failed("the name has no address".to_owned()));
    assert_eq!(started.elapsed(), PATIENCE, "a wrong name doesn't delay the other servers");
}

#[tokio::test]
async fn an_ip_address_is_never_looked_up() {
    for server in ["127.0.0.1:1", "[::1]:1"] {
        assert_eq!(addresses(server).await, Ok(vec![server.parse().unwrap()]));
        assert!(Name::of(server).is_none());
    }
}
