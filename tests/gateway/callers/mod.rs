//! Who a caller is, and that nobody gets the response of another one.

mod authorization;
mod client_certificates;
mod connections;
mod either;
mod possible_duplicates;
mod refused_credentials;
mod repeated_lines;
mod shared_api_key;
pub(crate) mod verified_callers;
mod verifier_calls;
