//! Fails each request to the ledger, one after the other.
//!
//! A test plays a story, fails its first request, and checks the rules. It then plays the story again and fails the
//! second request, until none is left. Each run has two real layers on new servers in memory, and paused time.
//! A failed test prints the requests and the responses of the first run that has broken each rule.
//!
//! By default, a request is left out if an earlier story has failed it in the same situation. With
//! `ONCEGATE_FAULTS=pairs`, none is left out. Each story then also loses its session at each write, before each
//! later request fails.

mod api;
mod ledger;
mod people;
mod rules;
mod saboteur;
mod search;
mod shared;
mod stage;
mod stories;
mod zookeeper;

use std::env;

use self::{
    ledger::NewServers,
    search::Search,
    stories::{STORIES, Story},
};

/// The stories in which a test causes faults.
#[derive(Clone, Copy)]
struct Extent<'a> {
    single: &'a [Story],
    pairs: &'a [Story],
}

/// Without a `default`, it causes single faults in all `stories`.
fn check(servers: NewServers, stories: &[Story], default: Option<Extent<'_>>) {
    let single = Extent { single: stories, pairs: &[] };
    let (mut search, extent) = match env::var("ONCEGATE_FAULTS").as_deref() {
        Err(_) => (Search::without_repetitions(servers), default.unwrap_or(single)),
        Ok("pairs") => (Search::complete(servers), Extent { pairs: stories, ..single }),
        Ok(other) => unreachable!("ONCEGATE_FAULTS is {other:?}, and not `pairs`"),
    };
    for &story in extent.pairs {
        search.pairs_of_faults(story);
    }
    for &story in extent.single {
        search.single_faults(story);
    }
    search.finish();
}

#[test]
fn the_rules_hold_whichever_request_to_a_shared_store_fails() {
    check(shared::start, &STORIES, None);
}

#[test]
fn the_rules_hold_whichever_request_to_zookeeper_fails() {
    let stories: Vec<_> = STORIES.into_iter().filter(|story| !story.loses_session()).collect();
    check(zookeeper::alone, &stories, None);
}

#[test]
fn the_rules_hold_whichever_request_to_zookeeper_fails_around_a_lost_session() {
    let stories: Vec<_> = STORIES.into_iter().filter(|story| story.loses_session()).collect();
    check(zookeeper::alone, &stories, None);
}

/// By default, it only plays the stories that use the record store in a way of their own.
#[test]
fn the_rules_hold_whichever_request_to_zookeeper_or_its_record_store_fails() {
    let default =
        Extent { single: &[Story::Replay, Story::LargeResponse], pairs: &[Story::NewPayment] };
    check(zookeeper::with_record_store, &STORIES, Some(default));
}
