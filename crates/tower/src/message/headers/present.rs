//! Finds headers by comparing names.
//!
//! A lookup in a [`HeaderMap`] hashes the name byte by byte. That takes longer than comparing all
//! names of a usual message with a few others, so these functions replace lookups of headers that
//! most messages lack.

use http::{HeaderMap, HeaderName};

/// Whether there is a header with one of these names.
pub fn has_any(headers: &HeaderMap, names: &[HeaderName]) -> bool {
    headers.keys().any(|name| names.contains(name))
}

/// Removes the headers whose names match. Allocates nothing if there are none.
pub(super) fn remove_where(headers: &mut HeaderMap, is_unwanted: impl Fn(&HeaderName) -> bool) {
    let unwanted: Vec<_> = headers.keys().filter(|name| is_unwanted(name)).cloned().collect();
    for name in unwanted {
        headers.remove(name);
    }
}
