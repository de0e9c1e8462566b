//! Remembers verified tokens, because checking a signature takes longer than a whole replay.

use std::{hash::BuildHasher, sync::Arc};

use foldhash::quality::RandomState;
use oncegate_core::domain::Json;
use quick_cache::{Weighter, sync::Cache};

use super::key_set::Published;
use crate::verifier::{
    bearer::{Binding, Lifetime},
    claims::Claims,
};

pub(super) struct Seen {
    /// By a hash with a secret seed. Bytes are only compared if all 64 bits match, so the time of
    /// a lookup tells nothing about other callers' tokens.
    tokens: Cache<u64, Arc<Verified>, InBytes>,
    hasher: RandomState,
}

/// A token with a good signature, and what must still be checked for each request.
pub(super) struct Verified {
    pub(super) token: Box<[u8]>,
    pub(super) claims: Arc<Claims>,
    /// `None` for a secret, which lasts as long as its verifier.
    pub(super) key: Option<Arc<Published>>,
    pub(super) lifetime: Lifetime,
    pub(super) binding: Binding,
}

#[derive(Clone)]
struct InBytes;

/// The memory of one verifier's tokens and their claims.
pub(super) const MAX_BYTES: u64 = 32 << 20;

const TYPICAL_TOKENS: usize = 10_000;

/// What the table and the structs need for one token.
const ENTRY_BYTES: usize = 512;

/// A JSON object is a tree. Each node has up to this size, and all but one have 5 members or more.
const NODE_BYTES: usize = 768;

// === impl Seen ===

impl Seen {
    pub(super) fn new() -> Self {
        let tokens = Cache::with_weighter(TYPICAL_TOKENS, MAX_BYTES, InBytes);
        Self { tokens, hasher: RandomState::default() }
    }

    pub(super) fn get(&self, token: &[u8]) -> Option<Arc<Verified>> {
        self.tokens.get(&self.hasher.hash_one(token)).filter(|it| *it.token == *token)
    }

    pub(super) fn insert(&self, verified: Arc<Verified>) {
        self.tokens.insert(self.hasher.hash_one(&*verified.token), verified);
    }
}

impl Weighter<u64, Arc<Verified>> for InBytes {
    fn weight(&self, _: &u64, verified: &Arc<Verified>) -> u64 {
        let claims = if let Claims::Json(it) = &*verified.claims { heap_bytes(it) } else { 0 };
        (ENTRY_BYTES + verified.token.len() + claims) as u64
    }
}

/// The parser has limited the depth to 128.
fn heap_bytes(value: &Json) -> usize {
    let text = |text: &str| text.len().next_multiple_of(16);
    match value {
        Json::Null | Json::Bool(_) => 0,
        Json::Number(number) => text(number),
        Json::String(string) => text(string),
        Json::Array(items) => {
            items.capacity() * size_of::<Json>() + items.iter().map(heap_bytes).sum::<usize>()
        }
        Json::Object(members) => {
            let contents = members.iter().map(|(name, value)| text(name) + heap_bytes(value));
            members.len().div_ceil(5) * NODE_BYTES + contents.sum::<usize>()
        }
    }
}
