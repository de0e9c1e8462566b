//! The conditions of `release_after`, and the controls that show that a search works.
//!
//! A control is a later request of the same kind and caller that has succeeded. If the search finds it,
//! then it would also find the operation of an unknown key, if there were one.
//!
//! With `probe.release_after`, the first intent is marked *not seen*. The probe never releases a key without that
//! mark. A retry that takes the key over keeps the mark that it finds.
//!
//! When any probe sees an operation for a marked key, it rewrites the mark as *seen*, under the attempt's unchanged
//! token. A gateway that lost its lock either can't return to that intent, or keeps its mark. The gateway also
//! remembers the sighting in memory, in case the write fails.
//!
//! Once the conditions hold, the ledger takes the key's lock. It deletes the intent if the token is the same, the
//! mark is still *not seen*, and `release_after` has also passed by the ledger's time.

use std::{collections::VecDeque, fmt, sync::Arc, time::Duration};

use http::HeaderValue;
use oncegate_core::domain::{Annex, Cause, KeyId, Scope, Sighting, Timestamp};
use oncegate_ledger::Entry;
use parking_lot::Mutex;
use quick_cache::sync::Cache;

use super::{Places, Searched, Shape};
use crate::routing::{path, pattern::PathPattern};

/// A route's `release_after`, with its controls. A reload starts without any. Only settings are compared.
pub struct Release {
    pub after: Duration,
    searched: Searched,
    /// The longest time from the start of an attempt to the end of its call.
    longest_attempt: Duration,
    paths: Arc<[PathPattern]>,
    /// The oldest first.
    controls: Cache<Arc<Group>, Arc<Mutex<VecDeque<Control>>>>,
}

/// A kind and a caller. A control only replaces those of its own group.
type Group = (Kind, Option<Scope>);

/// What a control and an unknown key must have in common.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Kind {
    method: Box<str>,
    /// The template, or under a prefix the path itself.
    path: Box<str>,
    shape: Shape,
    places: Places,
}

/// A request that has completed with a 2xx.
#[derive(Clone)]
pub struct Control {
    pub id: KeyId,
    /// The value of its header.
    pub key: HeaderValue,
    /// Set if the probe searches by one.
    pub reference: Option<Box<str>>,
    pub begun_at: Timestamp,
}

/// The first condition that keeps the probe from freeing a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    /// Sightings may not have been stored, or the API may not have got the value to search by.
    Untracked,
    Sighting,
    /// With the time at which `release_after` has passed.
    Time(Timestamp),
    Value,
    Control,
    NotFound,
}

/// The groups for which one route keeps controls.
const MAX_GROUPS: usize = 4096;

/// The controls of one group. They are spread over `release_after`, because the newest ones can be
/// missing from an index that lags.
const MAX_CONTROLS: u32 = 8;

// === impl Release ===

impl Release {
    pub(crate) fn new(
        after: Duration,
        searched: Searched,
        longest_attempt: Duration,
        paths: Arc<[PathPattern]>,
    ) -> Self {
        Self { after, searched, longest_attempt, paths, controls: Cache::new(MAX_GROUPS) }
    }

    /// What the intent of a new key stores. See [`Searched::places`].
    pub(crate) fn unseen(
        &self,
        value: &[u8],
        header: Option<&[u8]>,
        is_elsewhere: bool,
    ) -> Option<Sighting> {
        self.searched.places(value, header, is_elsewhere)
    }

    /// Where the API got the value to search by. `None` if the key can't be freed.
    pub fn places(&self, annex: &Annex) -> Option<Places> {
        match annex.sighting.as_ref()? {
            Sighting::Unseen(stored) => self.searched.read(stored),
            Sighting::Seen => None,
        }
    }

    pub fn kind(&self, method: &str, path: &str, shape: Shape, places: Places) -> Kind {
        let path = path::decoded(path);
        let template = self.paths.iter().find(|it| it.matches(&path)).filter(|it| !it.is_prefix());
        Kind {
            method: method.into(),
            path: template.map_or(&*path, PathPattern::text).into(),
            shape,
            places,
        }
    }

    pub fn add(&self, kind: Kind, caller: Option<Scope>, control: Control) {
        let group = Arc::new((kind, caller));
        let controls = self.controls.get_or_insert_with(&group, || Ok::<_, ()>(Arc::default()));
        let Ok(controls) = controls else { return };
        let mut controls = controls.lock();
        let mut newest = controls.iter().rev().map(|it| it.begun_at);
        if let (Some(last), Some(before)) = (newest.next(), newest.next()) {
            if control.begun_at < last {
                return;
            }
            if last.since(before) < self.after / MAX_CONTROLS {
                controls.pop_back();
            }
        }
        if controls.len() >= MAX_CONTROLS as usize {
            controls.pop_front();
        }
        controls.push_back(control);
    }

    /// The oldest and the newest control that began at `since` or later, and can vouch for a `kind`.
    ///
    /// The ledger doesn't store the caller of a key, so `is_caller` has to try each one.
    pub fn controls(
        &self,
        kind: &Kind,
        is_caller: impl Fn(Option<Scope>) -> bool,
        since: Timestamp,
    ) -> Vec<Control> {
        let mut later = Vec::new();
        for (group, controls) in self.controls.iter() {
            let (own, caller) = &*group;
            let fits = (&own.method, &own.path, &own.places)
                == (&kind.method, &kind.path, &kind.places)
                && own.shape.covers(kind.shape)
                && controls.lock().iter().any(|it| it.begun_at >= since);
            if fits && is_caller(*caller) {
                later.extend(controls.lock().iter().filter(|it| it.begun_at >= since).cloned());
            }
        }
        later.sort_by_key(|it| it.begun_at);
        let mut later = later.into_iter();
        [later.next(), later.next_back()].into_iter().flatten().collect()
    }

    /// Checks what the ledger shows of an unknown key. Returns when `release_after` passed for it.
    pub fn due_since(&self, entry: &Entry, now: Timestamp) -> Result<Timestamp, Missing> {
        match &entry.annex().sighting {
            Some(Sighting::Seen) => return Err(Missing::Sighting),
            Some(Sighting::Unseen(stored)) if self.searched.read(stored).is_some() => {}
            Some(Sighting::Unseen(_)) | None => return Err(Missing::Untracked),
        }
        let mut ended_at = entry.begun_at.map_or(entry.since, |begun| begun.max(entry.since));
        // Nothing records when the call of a vanished gateway has ended.
        if entry.cause == Some(Cause::HolderGone) {
            ended_at = ended_at.after(self.longest_attempt);
        }
        let due = ended_at.after(self.after);
        if now < due { Err(Missing::Time(due)) } else { Ok(due) }
    }
}

impl PartialEq for Release {
    fn eq(&self, other: &Self) -> bool {
        (self.after, &self.searched) == (other.after, &other.searched)
    }
}

impl Eq for Release {}

impl fmt::Debug for Release {
    /// Hides the keys and references of the controls.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Release").field("after", &self.after).finish_non_exhaustive()
    }
}

// === impl Missing ===

impl Missing {
    /// Its name in the API.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Untracked => "untracked",
            Self::Sighting => "sighting",
            Self::Time(_) => "time",
            Self::Value => "value",
            Self::Control => "control",
            Self::NotFound => "not-found",
        }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Untracked => {
                "never, because the key is older than this `release_after` and its search, or the \
                 API may not have got the value to search by"
            }
            Self::Sighting => "never, because the API has shown an operation for the key",
            Self::Time(due) => return write!(f, "not before {}", due.to_rfc3339()),
            Self::Value => "never, because the value to search by is missing or unsafe",
            Self::Control => {
                "once the search finds a control: a later request of this kind and caller that succeeded"
            }
            Self::NotFound => "once the search works, and finds nothing for the key",
        })
    }
}
