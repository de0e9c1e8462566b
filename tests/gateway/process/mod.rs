//! How a gateway stops, crashes and restarts.

mod chaos;
mod crash;
mod deployment;
mod drain;
mod restart;
mod signals;
