//! Remembers what this gateway has read about each unknown key, and chooses the keys to read again.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use oncegate_core::{
    domain::{Clock, KeyId, Timestamp},
    telemetry::{Census, noted},
};
use oncegate_ledger::{Entry, KeyState, LedgerError};

use crate::admin::{Directory, types::Undecided, verdict};

/// Further keys are not read, and count as needing a person.
pub(super) const MAX_KEYS: usize = 100_000;

/// Up to this many known keys are all read again in each look. With ZooKeeper, a key takes four requests, and an
/// alias eight.
const FEW: usize = 16;

/// Of more keys, a look reads this many that await a retry and have the latest attempts. Their clients are probably
/// still retrying, and can use up the attempts.
const LATEST: usize = 3;

/// It also reads this many others that await a retry, in turn. If such a key has changed, the count is too low.
const AWAITING: usize = 6;

/// And this many of all keys, in turn.
const ANY: usize = 3;

/// While clients use up their attempts, it reads this many more that await a retry.
const CATCH_UP: usize = 1000;

/// An event of this gateway can come shortly before the write that it leads to, or during a read.
const EVENT_MARGIN: Duration = Duration::from_secs(1);

/// What [`Operator::show`](oncegate_ledger::Operator::show) has returned for an id.
pub(super) type Read = Result<Option<Entry>, LedgerError>;

#[derive(Debug, Default)]
pub(crate) struct KnownKeys {
    keys: HashMap<KeyId, Known>,
    /// Counts the reads, which gives them an order.
    reads: u64,
    /// The last read that has shown a further one of a limited number of attempts. Clients are retrying then, also
    /// at other gateways, so each earlier read may be outdated.
    last_change: u64,
    /// Whether the last look has left new keys for the next one.
    pub(super) has_unread: bool,
}

#[derive(Debug)]
struct Known {
    /// The number of its last read.
    read: u64,
    read_at: Timestamp,
    kind: Kind,
    /// The time of its last attempt, if it awaited a retry at the last count.
    awaits_since: Option<Timestamp>,
}

#[derive(Debug)]
enum Kind {
    Alias,
    /// It awaits no resend, whatever the route says. `None` if it can't be read.
    Undecided(Option<Brief>),
    /// Each count asks its route, because the time, a reload or a suspension can end its resends.
    Marked(Box<Entry>),
}

/// What decides what the retries of an undecided key get, and until when.
#[derive(Clone, Debug)]
struct Brief {
    route: Arc<str>,
    attempt: u32,
    is_keyless: bool,
    expires_at: Option<Timestamp>,
}

// === impl KnownKeys ===

impl KnownKeys {
    /// Forgets the keys that are not `listed` anymore. Returns the new ones.
    pub(super) fn follow(&mut self, listed: &[KeyId]) -> Vec<KeyId> {
        let listed = &listed[..listed.len().min(MAX_KEYS)];
        let new: Vec<_> = listed.iter().copied().filter(|id| !self.keys.contains_key(id)).collect();
        if self.keys.len() + new.len() > listed.len() {
            let listed: HashSet<_> = listed.iter().collect();
            self.keys.retain(|id, _| listed.contains(id));
        }
        new
    }

    /// Chooses the keys to read again.
    pub(super) fn slice(&self) -> Vec<KeyId> {
        if self.keys.len() <= FEW {
            return self.keys.keys().copied().collect();
        }
        let is_outdated = |id: &KeyId, known: &Known| {
            let has_news = || {
                noted(id)
                    .1
                    .last()
                    .is_some_and(|event| event.at().after(EVENT_MARGIN) >= known.read_at)
            };
            known.awaits_since.is_some() && (known.read < self.last_change || has_news())
        };
        let mut outdated: Vec<_> = self.keys.iter().filter(|it| is_outdated(it.0, it.1)).collect();
        outdated.sort_unstable_by_key(|(_, known)| known.read);
        let mut slice: Vec<_> = outdated.iter().take(CATCH_UP).map(|(id, _)| **id).collect();
        self.add(&mut slice, LATEST, |known| known.awaits_since.map(Reverse));
        self.add(&mut slice, AWAITING, |known| known.awaits_since.map(|_| known.read));
        self.add(&mut slice, ANY, |known| Some(known.read));
        slice
    }

    /// Adds the `count` keys with the lowest `rank` that are not in `slice` yet.
    fn add<R: Ord>(&self, slice: &mut Vec<KeyId>, count: usize, rank: fn(&Known) -> Option<R>) {
        let ranked = self.keys.iter().filter_map(|(id, known)| Some((rank(known)?, *id)));
        let chosen: HashSet<_> = slice.iter().collect();
        let mut ranked: Vec<_> = ranked.filter(|(_, id)| !chosen.contains(id)).collect();
        if ranked.len() > count {
            ranked.select_nth_unstable(count);
        }
        slice.extend(ranked.into_iter().take(count).map(|(_, id)| id));
    }

    /// Notes what a read of `id` has shown. Returns false if the ledger has counted a key that isn't unknown.
    pub(super) fn learn(&mut self, id: KeyId, read: Read) -> bool {
        let earlier = self.keys.remove(&id);
        self.reads += 1;
        if let (Some(earlier), Ok(Some(entry))) = (&earlier, &read)
            && earlier.awaits_since.is_some()
            && earlier.kind.has_used_attempt(entry)
        {
            self.last_change = self.reads;
        }
        let kind = match read {
            Ok(Some(entry)) if entry.key != id => Kind::Alias,
            Ok(Some(entry)) if entry.state == KeyState::Unknown => Kind::of(entry),
            // A retry can leave it unknown again, so the next look must take it for a new key.
            Ok(Some(_) | None) => return false,
            Err(LedgerError::RecordUnreadable { .. }) => Kind::Undecided(None),
            Err(_) => match earlier {
                Some(earlier) => earlier.kind,
                None => return true,
            },
        };
        let (read, read_at) = (self.reads, Clock::system().wall());
        self.keys.insert(id, Known { read, read_at, kind, awaits_since: None });
        true
    }

    /// Divides the ledger's `total`. Reads nothing.
    pub(super) fn census(&mut self, total: u64, directory: &dyn Directory) -> Census {
        let (mut census, mut aliases, now) = (Census::default(), 0, Clock::system().wall());
        for known in self.keys.values_mut() {
            known.awaits_since = None;
            match &known.kind {
                Kind::Alias => aliases += 1,
                Kind::Undecided(_) => {}
                Kind::Marked(entry) if has_ended(entry, now) => {
                    known.kind = Kind::Undecided(Some(Brief::of(entry)));
                }
                Kind::Marked(entry) => {
                    let Some(Ok(_)) = directory.resent_until(entry) else { continue };
                    // Retries that keep failing must not hide an old key.
                    let first = entry.annex().resend.as_ref().map_or(entry.since, |it| it.since);
                    census.longest_wait = census.longest_wait.max(now.since(first));
                    census.awaiting_retry += 1;
                    known.awaits_since = Some(entry.since);
                }
            }
        }
        Census { unknown: total.saturating_sub(aliases + census.awaiting_retry), ..census }
    }

    /// Groups the keys that awaited no resend at the last count by their route, and by what their retries get.
    pub(in crate::admin::api) fn undecided(&self, directory: &dyn Directory) -> Vec<Undecided> {
        let briefs = self.keys.values().filter_map(|known| match &known.kind {
            Kind::Undecided(brief) => brief.clone(),
            Kind::Marked(entry) if known.awaits_since.is_none() => Some(Brief::of(entry)),
            Kind::Alias | Kind::Marked(_) => None,
        });
        let (mut routes, mut groups) = (HashMap::new(), BTreeMap::new());
        for Brief { route: name, attempt, is_keyless, expires_at } in briefs {
            let route = routes.entry(Arc::clone(&name)).or_insert_with(|| directory.route(&name));
            let retry = verdict::retry_of_undecided(route.as_ref(), attempt, is_keyless);
            let (count, first_expiry) = groups.entry((name, retry)).or_insert((0, None));
            *count += 1;
            *first_expiry = expires_at.into_iter().chain(*first_expiry).min();
        }
        let groups = groups.into_iter().map(|((route, retry), (count, expiry))| Undecided {
            route: route.to_string(),
            retry,
            count,
            expires_at: expiry.map(Timestamp::to_rfc3339),
        });
        groups.collect()
    }

    /// Whether a status would be wrong or slow without further looks in the background.
    pub(super) fn needs_look(&self) -> bool {
        self.has_unread || self.keys.values().any(|known| known.awaits_since.is_some())
    }
}

// === impl Kind ===

impl Kind {
    fn of(entry: Entry) -> Self {
        if has_ended(&entry, Clock::system().wall()) {
            return Self::Undecided(Some(Brief::of(&entry)));
        }
        Self::Marked(Box::new(Entry { request: None, ..entry }))
    }

    /// Whether the key is `now` closer to the end of its attempts.
    fn has_used_attempt(&self, now: &Entry) -> bool {
        let Self::Marked(earlier) = self else { return false };
        let limit = now.annex().resend.as_ref().and_then(|mark| mark.limit);
        now.attempt != earlier.attempt && limit.is_some_and(|limit| limit.max != u32::MAX)
    }
}

// === impl Brief ===

impl Brief {
    fn of(entry: &Entry) -> Self {
        Self {
            route: Arc::clone(&entry.origin.route),
            attempt: entry.attempt,
            is_keyless: entry.key.is_keyless(),
            expires_at: entry.expires_at,
        }
    }
}

/// Whether the key has no resends that a route could allow. No setting extends the time of a stored mark.
fn has_ended(entry: &Entry, now: Timestamp) -> bool {
    entry.annex().resend.as_ref().is_none_or(|mark| mark.end() <= now)
}
