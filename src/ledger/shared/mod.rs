//! The ledger of any number of gateways in PostgreSQL, Redis or etcd.

pub(crate) mod drivers;
mod settings;
mod store;

pub(crate) use self::{
    settings::{AfterRestart, MAX_STORED_BODY, MIN_SESSION_TIMEOUT, Options, ROLL_CALL, Settings},
    store::Driver,
};
