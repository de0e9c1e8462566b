//! Collects the pieces of a body in memory that is counted.

use std::sync::Arc;

use bytes::Bytes;

use crate::arbiter::{Full, Share};

/// A body that is being read.
///
/// Pieces are copied, since they are slices of a connection's read buffer: a slice of one byte
/// would keep all of that buffer in memory, and `share` would count one byte.
#[derive(Debug)]
pub struct BodyBuffer {
    bytes: Vec<u8>,
    max: usize,
    share: Arc<Share>,
}

/// Why a piece is not in the buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    /// The body is longer than the buffer's bound.
    TooLarge,
    OutOfMemory(Full),
}

/// Bytes with the share that counts them.
struct Counted {
    bytes: Bytes,
    _share: Arc<Share>,
}

// === impl BodyBuffer ===

impl BodyBuffer {
    /// Holds up to `max` bytes. `share` grows with the buffer, unless it is large enough already.
    pub fn new(max: u64, share: Arc<Share>) -> Self {
        Self { bytes: Vec::new(), max: usize::try_from(max).unwrap_or(usize::MAX), share }
    }

    /// On an error the buffer stays as it is.
    pub fn push(&mut self, piece: &[u8]) -> Result<(), Overflow> {
        let length = self.bytes.len().saturating_add(piece.len());
        if length > self.max {
            return Err(Overflow::TooLarge);
        }
        if length > self.bytes.capacity() {
            // Twice as much each time, so that few pieces touch the share or move the buffer.
            let mut capacity = length.max(self.bytes.capacity().saturating_mul(2)).min(self.max);
            if self.share.grow_to(capacity as u64).is_err() {
                capacity = length;
                self.share.grow_to(capacity as u64).map_err(Overflow::OutOfMemory)?;
            }
            self.bytes.reserve_exact(capacity - self.bytes.len());
        }
        self.bytes.extend_from_slice(piece);
        Ok(())
    }

    pub fn into_bytes(mut self) -> Bytes {
        self.bytes.shrink_to_fit();
        self.bytes.into()
    }
}

// === impl Counted ===

/// Ties `share` to `bytes`: it is given back when the last clone of them is dropped.
pub(crate) fn counted(bytes: Bytes, share: Arc<Share>) -> Bytes {
    share.shrink_to(bytes.len() as u64);
    if bytes.is_empty() { bytes } else { Bytes::from_owner(Counted { bytes, _share: share }) }
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arbiter::Quota;

    fn buffer(quota: &Quota, max: u64) -> (BodyBuffer, Arc<Share>) {
        let share = Arc::new(quota.share(None));
        (BodyBuffer::new(max, Arc::clone(&share)), share)
    }

    #[test]
    fn pieces_come_out_in_order() {
        for pieces in [&[][..], &["a"], &["", "a"], &["a", "", "b"], &["a", "b", "c"]] {
            let (mut buffer, _share) = buffer(&Quota::new(100, 0), 100);
            for piece in pieces {
                buffer.push(piece.as_bytes()).unwrap();
            }
            assert_eq!(buffer.into_bytes(), pieces.concat());
        }
    }

    #[test]
    fn memory_is_counted_from_the_first_byte_until_the_last_clone_is_gone() {
        let quota = Quota::new(1000, 0);
        let (mut buffer, share) = buffer(&quota, 600);
        assert_eq!(quota.held(), 0);
        for _ in 0..5 {
            buffer.push(&[0; 100]).unwrap();
            assert_eq!(quota.held(), buffer.bytes.capacity() as u64);
        }
        assert_eq!(buffer.push(&[0; 101]), Err(Overflow::TooLarge));
        let body = counted(buffer.into_bytes(), share);
        assert_eq!(quota.held(), 500);
        let slice = body.slice(7..8);
        drop(body);
        assert_eq!(quota.held(), 500);
        drop(slice);
        assert_eq!(quota.held(), 0);
    }

    #[test]
    fn a_full_quota_refuses_the_piece_that_needs_more() {
        let quota = Quota::new(10, 0);
        let (mut buffer, _share) = buffer(&quota, 100);
        buffer.push(&[0; 6]).unwrap();
        // Not for twice as much, but for this.
        buffer.push(&[0; 4]).unwrap();
        assert_eq!(buffer.push(&[0]), Err(Overflow::OutOfMemory(Full::Total)));
        drop(buffer);
    }
}
