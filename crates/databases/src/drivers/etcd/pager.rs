//! Reads a page of a large range without making etcd visit all of it.
//!
//! etcd counts every key of a range, whatever the limit, and loads them all to sort them in
//! descending order. Writes wait while it counts. So the pager halves crowded ranges, asks only for
//! the nearest part, and remembers the cuts for the next page.

use std::{collections::BTreeSet, ops::Bound::Excluded};

use super::{
    link::Link,
    messages::{DESCENDING, Get, KeyValue},
};
use crate::store::StoreError;

/// Remembers where ranges were cut. Cuts change only the speed of a scan, never its result.
#[derive(Debug, Default)]
pub(super) struct Pager {
    cuts: BTreeSet<Vec<u8>>,
}

/// The keys from `from` to before `to`.
#[derive(Debug)]
pub(super) struct Span {
    pub(super) from: Vec<u8>,
    pub(super) to: Vec<u8>,
    pub(super) is_descending: bool,
}

/// A part with more keys is halved.
const MAX_PART_KEYS: u64 = 1024;

const MAX_CUTS: usize = 1024;

/// Returns the key halfway between two others, read as fractions in base 256, if there is one.
fn halfway(low: &[u8], high: &[u8]) -> Option<Vec<u8>> {
    let digit = |key: &[u8], at: usize| key.get(at).copied().unwrap_or(0);
    let mut middle = vec![0; low.len().max(high.len()) + 1];
    let mut carry = false;
    for (at, sum) in middle.iter_mut().enumerate().rev() {
        (*sum, carry) = digit(low, at).carrying_add(digit(high, at), carry);
    }
    for sum in &mut middle {
        (*sum, carry) = (*sum >> 1 | u8::from(carry) << 7, *sum & 1 == 1);
    }
    while middle.pop_if(|last| *last == 0).is_some() {}
    (low < &middle[..] && &middle[..] < high).then_some(middle)
}

// === impl Pager ===

impl Pager {
    /// Returns the first keys of a span, and the revision at which all of them were read.
    pub(super) async fn page(
        &mut self,
        link: &mut Link,
        mut span: Span,
        limit: usize,
    ) -> Result<(Vec<KeyValue>, u64), StoreError> {
        let (mut page, mut revision) = (Vec::new(), 0);
        // The first key of the last crowded part, and how many of its keys are left.
        let mut crowded: Option<(Vec<u8>, u64)> = None;
        while page.len() < limit && span.from < span.to {
            if let Some((first, _)) = crowded.as_ref().filter(|(_, left)| *left > MAX_PART_KEYS) {
                self.cut(first, &span.to);
            }
            let (key, end) = self.nearest_part(&span);
            let wanted = (limit - page.len()) as u64;
            let mut get = Get { key, end, limit: wanted, revision, sort_order: 0 };
            let mut reply = link.call(&get).await?;
            if revision == 0 {
                revision = reply.header.revision;
            }
            let first = reply.found.first().filter(|_| reply.count > MAX_PART_KEYS);
            if let Some(first) = first
                && self.cut(&first.key, &get.end)
                && span.is_descending
            {
                crowded = Some((first.key.clone(), reply.count));
                continue;
            }
            if span.is_descending && reply.count > wanted {
                (get.revision, get.sort_order) = (revision, DESCENDING);
                reply = link.call(&get).await?;
            } else if span.is_descending {
                reply.found.reverse();
            }
            page.append(&mut reply.found);
            if let Some((_, left)) = &mut crowded {
                *left = left.saturating_sub(reply.count);
            }
            if reply.count <= wanted {
                self.cuts.remove(if span.is_descending { &get.key } else { &get.end });
            }
            if span.is_descending {
                span.to = get.key;
            } else {
                span.from = get.end;
            }
        }
        Ok((page, revision))
    }

    fn nearest_part(&self, span: &Span) -> (Vec<u8>, Vec<u8>) {
        let Span { from, to, is_descending } = span;
        let mut inside = self.cuts.range::<Vec<u8>, _>((Excluded(from), Excluded(to)));
        if *is_descending {
            (inside.next_back().unwrap_or(from).clone(), to.clone())
        } else {
            (from.clone(), inside.next().unwrap_or(to).clone())
        }
    }

    /// Returns whether the keys have room for a cut between them.
    fn cut(&mut self, low: &[u8], high: &[u8]) -> bool {
        let Some(middle) = halfway(low, high) else { return false };
        if self.cuts.len() >= MAX_CUTS {
            self.cuts.clear();
        }
        self.cuts.insert(middle);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::halfway;

    #[test]
    fn a_cut_is_strictly_between_its_bounds() {
        assert_eq!(halfway(b"a", b"c").unwrap(), b"b");
        assert_eq!(halfway(b"a", b"b").unwrap(), b"a\x80");
        assert_eq!(halfway(b"\xfe\xff", b"\xff\x01").unwrap(), b"\xff");
        assert_eq!(halfway(b"a", b"a\0\0"), None);
        assert_eq!(halfway(b"c", b"a"), None);
    }
}
