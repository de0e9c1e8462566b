//! Callers with JWTs and OAuth tokens.

mod issuer_outage;
mod issuers;
pub(crate) mod jwt;
mod oauth;
