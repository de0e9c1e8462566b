//! A hold frees its key only if its gate shows that the API has got nothing.

use std::{
    future::{pending, ready},
    sync::{Arc, Weak},
};

use oncegate_core::domain::{Annex, ReplacedKey};
use parking_lot::Mutex;

use super::*;
use crate::{
    BoxFuture, EndError, Ended, Gate, Held, Hold, Lapsed, Lease, suite::requests::annexed,
};

/// Ends its attempt in a [`Key`].
struct Lock(Arc<Mutex<Key>>);

impl Held for Lock {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        let mut key = self.0.lock();
        key.end(end);
        Box::pin(ready(Ok(if key.stored.is_some() { Ended::Unknown } else { Ended::Released })))
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }

    fn rule_out_earlier_attempts(&mut self) {
        if let Some(Stored::Intent { intent, .. }) = &mut self.0.lock().stored {
            intent.may_have_run = false;
        }
    }
}

#[derive(Debug)]
struct Over;

impl Lease for Over {
    fn is_running(&self) -> bool {
        false
    }
}

/// A running lease that drops the hold while it is checked, as another thread could.
#[derive(Debug)]
struct Dropping(Weak<Mutex<Option<Hold>>>);

impl Lease for Dropping {
    fn is_running(&self) -> bool {
        drop(self.0.upgrade().unwrap().lock().take());
        true
    }
}

fn hold_of(key: Key) -> (Hold, Arc<Mutex<Key>>) {
    let intent = key.intent();
    let key = Arc::new(Mutex::new(key));
    (Hold::new(&intent, Gate::new(None), Box::new(Lock(Arc::clone(&key)))), key)
}

#[test]
fn a_dropped_hold_frees_its_key_unless_a_byte_may_have_been_written() {
    type Sender = fn(&Gate);
    let senders: [(&str, Sender, &str); 6] = [
        ("does nothing", |_| {}, "absent"),
        ("opens the gate", |gate| gate.open().unwrap(), "unknown"),
        ("passes the gate without opening it", Gate::pass, "unknown"),
        (
            "finds the lease over",
            |gate| assert_eq!(gate.clone().with_lease(Arc::new(Over)).open(), Err(Lapsed)),
            "absent",
        ),
        (
            "opens the gate, but writes nothing",
            |gate| {
                gate.open().unwrap();
                gate.nothing_written();
            },
            "absent",
        ),
        (
            "writes, and then writes nothing of a resend",
            |gate| {
                gate.open().unwrap();
                gate.another().nothing_written();
            },
            "unknown",
        ),
    ];
    for (what, send, state) in senders {
        let (hold, key) = hold_of(Key::after(&[Request]));
        send(hold.gate());

        drop(hold);

        assert_eq!(key.lock().state_name(), state, "the sender {what}");
    }
}

#[test]
fn a_hold_that_is_dropped_while_its_gate_opens_leaves_the_key_unknown() {
    let (hold, key) = hold_of(Key::after(&[Request]));
    let gate = hold.gate().clone();
    let hold = Arc::new(Mutex::new(Some(hold)));
    let gate = gate.with_lease(Arc::new(Dropping(Arc::downgrade(&hold))));

    let opened = gate.open();

    assert_eq!((opened, key.lock().state_name()), (Ok(()), "unknown"));
}

#[test]
fn a_resend_needs_the_lease_of_its_attempt_and_stops_with_it() {
    let lapsed = Gate::new(Some(Arc::new(Over)));
    assert_eq!(lapsed.another().open(), Err(Lapsed));

    let first = Gate::new(None);
    let second_resend = first.another().another();
    assert!(second_resend.may_write());

    let is_obeyed = first.shut();

    assert!(is_obeyed);
    assert!(!second_resend.may_write());
}

/// With `forward_key: replace`, the retry of a freed key gets a new UUID, which the API doesn't recognise.
#[tokio::test]
async fn a_later_attempt_frees_its_key_only_if_the_api_has_declined_the_uuid() {
    for (is_declined, state) in [(false, "unknown"), (true, "absent")] {
        let annex = Annex { replaced: Some(ReplacedKey::random()), ..Annex::default() };
        let request = Begin { takeover: Takeover::UpTo(2), ..annexed(1, &annex) };
        let mut key = Key::default();
        key.begin(request.clone()).unwrap();
        key.apply(Abandon).unwrap();
        key.begin(request).unwrap();
        let (hold, key) = hold_of(key);
        if is_declined {
            hold.replacement().unwrap().decline();
        }

        hold.release().await.unwrap();

        assert_eq!(key.lock().state_name(), state);
    }
}
