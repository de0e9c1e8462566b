//! Sends a check only once if several steps of a transaction have it.
//!
//! Every new key checks the root. No step changes a node that another one checks, so one check gives the
//! result of all.

use zookeeper_client::MultiWriteResult;

use super::{Ops, Reply};
use crate::session::{op::Op, request_error::RequestError};

/// The operations of a transaction.
pub(super) struct Merged<'a> {
    /// Each with its index among those of all steps.
    sent: Vec<(usize, &'a Op)>,
    all: usize,
}

impl<'a> Merged<'a> {
    pub(super) fn new(steps: &'a [Ops]) -> Self {
        let mut sent = Vec::with_capacity(steps.iter().map(|ops| ops.len()).sum());
        let (mut checks, mut all) = (Vec::new(), 0);
        for ops in steps {
            let of_other_steps = checks.len();
            for (index, op) in (all..).zip(ops.iter()) {
                if matches!(op, Op::CheckVersion { .. }) {
                    if checks[..of_other_steps].contains(&op) {
                        continue;
                    }
                    checks.push(op);
                }
                sent.push((index, op));
            }
            all += ops.len();
        }
        Self { sent, all }
    }

    pub(super) fn ops(&self) -> impl Iterator<Item = &Op> {
        self.sent.iter().map(|(_, op)| *op)
    }

    /// Returns the reply that the operations of all steps would have got.
    pub(super) fn spread(&self, reply: Reply) -> Reply {
        match reply {
            Ok(results) if results.len() == self.all => Ok(results),
            Ok(results) => {
                let mut spread: Vec<_> = (0..self.all).map(|_| MultiWriteResult::Check).collect();
                for ((index, _), result) in self.sent.iter().zip(results) {
                    spread[*index] = result;
                }
                Ok(spread)
            }
            Err(RequestError::Refused { index, error }) => {
                let index = self.sent.get(index).map_or(self.all, |(index, _)| *index);
                Err(RequestError::Refused { index, error })
            }
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::session::request_error::ServerError;

    fn step(key: &str, root: i32) -> Ops {
        let check = Op::CheckVersion { path: "/root".to_owned(), version: root };
        Ops::from([check, Op::Delete { path: key.to_owned(), version: None }])
    }

    #[test]
    fn an_equal_check_is_sent_once_and_each_step_gets_its_own_results() {
        use MultiWriteResult::{Check, Delete};
        let steps = [step("/a", 1), step("/b", 1), step("/c", 2)];
        let merged = Merged::new(&steps);
        let paths: Vec<_> = merged.ops().map(Op::path).collect();
        assert_eq!(paths, ["/root", "/a", "/b", "/root", "/c"]);
        let results = merged.spread(Ok(vec![Check, Delete, Delete, Check, Delete])).unwrap();
        assert_eq!(results, [Check, Delete, Check, Delete, Check, Delete]);
    }

    #[test]
    fn a_refusal_names_the_operation_of_the_right_step() {
        let steps = [step("/a", 1), step("/b", 1), step("/c", 2)];
        for (sent, own) in [(0, 0), (1, 1), (2, 3), (3, 4), (4, 5)] {
            let refusal = RequestError::Refused { index: sent, error: ServerError::BadVersion };
            let reply = Merged::new(&steps).spread(Err(refusal));
            assert_matches!(reply, Err(RequestError::Refused { index, .. }) if index == own);
        }
    }
}
