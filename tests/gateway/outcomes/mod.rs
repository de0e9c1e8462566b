//! What a response or a failure of the API means for a key, and what retries then get.

mod endings;
mod expect_continue;
mod expect_lenient;
mod forbidden;
mod own_responses;
pub(crate) mod redirects;
mod replay;
mod response_rules;
mod responses;
mod upstream;
