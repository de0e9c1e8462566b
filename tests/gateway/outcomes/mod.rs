//! What a response or a failure of the API means for a key, and what retries then get.

mod endings;
mod expect_continue;
mod expect_lenient;
mod forbidden;
mod own_responses;
mod redirects;
mod replay;
mod response_rules;
mod responses;
mod upstream;

use oncegate_testing::{Script, answer};

pub(crate) fn moved(location: &str) -> Script {
    answer("307 Temporary Redirect", &format!("Location: {location}\r\n"), "")
}
