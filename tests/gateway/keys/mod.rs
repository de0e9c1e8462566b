//! Where a key comes from, and when two requests are the same.

mod body_keys;
mod charsets;
mod concurrency;
mod fingerprint;
mod forms;
mod guards;
mod hosts;
mod ignored_keys;
mod key_sources;
mod keyless;
mod other_headers;
mod paths;
mod spellings;
