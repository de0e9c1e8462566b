//! Step 1 of a request's path: finds its caller, its key and the kind of that key.
//!
//! Nothing here takes a lock or changes a key, so a request can be dropped at each `await`. What a request
//! lacks is only noted. The route's mode decides what follows from it.

mod caller;
mod found;
mod ids;
mod key;
mod kind;
mod lack;
mod read;
mod receive;
mod signature;

pub use self::{
    caller::{Payer, without_repeats},
    found::{Found, Head},
    ids::{Id, IdRules, Identity, Spelling, subject},
    key::{Key, Received, in_header, misspelled},
    kind::KeyKind,
    lack::{Lack, Reason},
};
pub(super) use self::{
    found::Named,
    ids::hop_id,
    key::KeyHeader,
    read::{Content, Identified, ReadAhead, read},
    receive::{out_of_memory, overloaded},
};
