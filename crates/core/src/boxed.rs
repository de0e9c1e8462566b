//! Puts a future on the heap without copying it.

use std::pin::Pin;

/// Like `Box::pin(make())`, which builds a future on the stack and then copies all its kilobytes.
///
/// Also use it for a task on a request's path. Otherwise tokio copies it at its start and its end.
#[inline]
pub fn boxed<F: Future>(make: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), make()))
}
