//! The proxy over real sockets, with a scripted upstream.

mod balance;
mod closing;
mod exchange;
mod failure;
mod first_byte;
mod keep_alive;
mod race;
mod rewrite;
mod rig;
mod sending_on;
mod socket;
mod streaming;
mod support;
mod upgrade;
