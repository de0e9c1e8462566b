//! The note in a stored redirect that says which request may follow it under the same key.

mod target;

use std::time::Duration;

use http::{HeaderMap, Method, StatusCode, header::LOCATION};

use super::KeyId;

/// Links a stored redirect to the request that follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextHop {
    /// The fingerprint of that request with a normalized target, by the recipe of the record.
    pub digest: [u8; 32],
    /// How long the redirect is stored. The next hop can only be found through it.
    pub retention: Duration,
}

/// Stands for `never` in calculations.
const FOREVER: Duration = Duration::from_hours(1000 * 365 * 24);

// === impl NextHop ===

impl NextHop {
    /// The `Location` of a redirect that clients follow with the same method and body (RFC 9110
    /// section 15.4).
    pub fn location<'a>(
        method: &Method,
        status: StatusCode,
        headers: &'a HeaderMap,
    ) -> Option<&'a str> {
        let keeps_method = match status.as_u16() {
            307 | 308 => true,
            301 | 302 => method != Method::POST,
            _ => false,
        };
        if keeps_method { str::from_utf8(headers.get(LOCATION)?.as_bytes()).ok() } else { None }
    }

    /// How long the key of a hop can be stored, given the `longest` retention of its route.
    pub fn max_life(longest: Option<Duration>) -> Duration {
        longest.map_or(FOREVER, |longest| longest.min(FOREVER))
    }

    pub(crate) fn read(note: &str) -> Option<Self> {
        let (digest, millis) = note.split_once(' ')?;
        let digest = *digest.parse::<KeyId>().ok()?.as_bytes();
        Some(Self { digest, retention: Duration::from_millis(millis.parse().ok()?) })
    }

    pub(crate) fn text(self) -> String {
        // Redirects that never expire all end on the last day, so they share a partition of the
        // record store.
        let millis =
            if self.retention < FOREVER { self.retention.as_millis() } else { u64::MAX.into() };
        format!("{} {millis}", KeyId::from_bytes(self.digest))
    }
}
