//! The headers, bodies and errors of HTTP messages.

mod body;
mod buffer;
pub mod content;
pub mod decided;
mod document;
pub mod headers;
pub mod page;
pub mod problem;
mod refusal;
mod request_id;
mod wording;

pub(crate) use self::buffer::counted;
pub use self::{
    body::{Passed, ResponseBody, Tap},
    buffer::{BodyBuffer, Overflow},
    content::Unreadable,
    document::ErrorFormat,
    request_id::RequestId,
};
