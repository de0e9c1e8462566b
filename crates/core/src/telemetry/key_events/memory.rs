//! Keeps the events of the last keys, within a limit.

use std::mem;

use foldhash::HashMap;

use super::{KeyEvent, Noted};
use crate::domain::{KeyId, Timestamp};

/// Events by key.
#[derive(Debug)]
pub(super) struct Memory {
    /// Keys whose requests ran as usual. With many requests, these are soon forgotten.
    usual: Generations,
    notable: Generations,
}

/// Forgets the older half when the younger one is full. So there is no order to maintain.
#[derive(Debug)]
struct Generations {
    young: HashMap<KeyId, Vec<Noted>>,
    young_since: Timestamp,
    old: HashMap<KeyId, Vec<Noted>>,
    old_since: Timestamp,
    /// The size of a generation.
    max_keys: usize,
}

/// In each of the memories, and twice as many with their older half. An event takes about 80 bytes.
const MAX_USUAL: usize = 256;
const MAX_NOTABLE: usize = 128;

/// For one key. A retry can begin a new attempt as often as it likes.
const MAX_EVENTS: usize = 50;

// === impl Memory ===

impl Memory {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            usual: Generations::new(now, MAX_USUAL),
            notable: Generations::new(now, MAX_NOTABLE),
        }
    }

    pub(super) fn add(&mut self, key: KeyId, noted: Noted) {
        let events = if noted.is_notable() || self.notable.has(&key) {
            let earlier = self.usual.take(&key);
            let events = self.notable.events(key, noted.at());
            events.extend(earlier.into_iter().flatten());
            events
        } else {
            self.usual.events(key, noted.at())
        };
        if let (Some(Noted::Event(last)), Noted::Event(event)) = (events.last_mut(), &noted)
            && last.what == event.what
            && last.what.is_repeated()
        {
            *last = KeyEvent { times: last.times.saturating_add(1), ..event.clone() };
            return;
        }
        if events.len() == MAX_EVENTS {
            events.remove(0);
        }
        events.push(noted);
    }

    /// Events before the returned time may be missing.
    pub(super) fn recall(&self, key: &KeyId) -> (Timestamp, Vec<Noted>) {
        let events = self.notable.get(key).or_else(|| self.usual.get(key));
        (self.usual.old_since, events.cloned().unwrap_or_default())
    }
}

// === impl Generations ===

impl Generations {
    fn new(now: Timestamp, max_keys: usize) -> Self {
        let (young, old) = Default::default();
        Self { young, young_since: now, old, old_since: now, max_keys }
    }

    fn has(&self, key: &KeyId) -> bool {
        self.get(key).is_some()
    }

    fn get(&self, key: &KeyId) -> Option<&Vec<Noted>> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    fn take(&mut self, key: &KeyId) -> Option<Vec<Noted>> {
        self.young.remove(key).or_else(|| self.old.remove(key))
    }

    /// The events of a key, which is young again from now on.
    fn events(&mut self, key: KeyId, now: Timestamp) -> &mut Vec<Noted> {
        if self.young.len() == self.max_keys && !self.young.contains_key(&key) {
            mem::swap(&mut self.young, &mut self.old);
            // Keeps its room for the next keys.
            self.young.clear();
            self.old_since = mem::replace(&mut self.young_since, now);
        }
        let old = &mut self.old;
        self.young.entry(key).or_insert_with(|| old.remove(&key).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        domain::Cause,
        telemetry::key_events::Happened::{self, Begun, Refused, Sent, Unknown},
    };

    fn key(number: usize) -> KeyId {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        KeyId::from_bytes(bytes)
    }

    fn event(at: u64, what: Happened) -> Noted {
        Noted::Event(KeyEvent { at: Timestamp::from_millis(at), ..KeyEvent::now(what) })
    }

    fn whats((_, noted): &(Timestamp, Vec<Noted>)) -> Vec<Happened> {
        let what = |noted: &Noted| {
            let Noted::Event(event) = noted else { panic!("{noted:?}") };
            event.what.clone()
        };
        noted.iter().map(what).collect()
    }

    #[test]
    fn many_usual_keys_push_out_each_other_but_not_the_notable_ones() {
        let mut memory = Memory::new(Timestamp::from_millis(0));
        let lost = Unknown(Cause::TimedOut);
        for (at, what) in [(1, Begun), (2, Sent), (3, lost.clone())] {
            memory.add(key(0), event(at, what));
        }
        for number in 1..=3 * MAX_USUAL {
            memory.add(key(number), event(10 + number as u64, Begun));
        }
        assert_eq!(whats(&memory.recall(&key(0))), [Begun, Sent, lost]);
        assert_eq!(whats(&memory.recall(&key(3 * MAX_USUAL))), [Begun]);
        assert_eq!(whats(&memory.recall(&key(MAX_USUAL))), []);
        let since = memory.recall(&key(0)).0.as_millis();
        assert_eq!(since, 10 + MAX_USUAL as u64 + 1);
        assert_eq!(whats(&memory.recall(&key(MAX_USUAL + 1))), [Begun]);
    }

    #[test]
    fn retries_of_one_key_take_a_limited_room() {
        let mut memory = Memory::new(Timestamp::from_millis(0));
        for at in 0..1000 {
            memory.add(key(1), event(at, Refused));
        }
        let [Noted::Event(refused)] = &memory.recall(&key(1)).1[..] else { panic!("{memory:?}") };
        assert_eq!((refused.times, refused.at), (1000, Timestamp::from_millis(999)));
        for at in 0..1000 {
            memory.add(key(1), event(at, if at % 2 == 0 { Begun } else { Sent }));
        }
        assert_eq!(memory.recall(&key(1)).1.len(), MAX_EVENTS);
    }
}
