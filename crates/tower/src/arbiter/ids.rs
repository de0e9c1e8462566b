//! What a call has no field for: its annex, its pause, its alias, and its second id while a scope or
//! `key_secret` changes.

use std::{
    array,
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use oncegate_core::domain::{Annex, KeyId};
use oncegate_ledger::{Basis, Link, Takeover};

use super::Call;

/// What a [`Call`] doesn't say about its request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ids {
    pub(crate) basis: Option<Arc<Basis>>,
    pub(crate) previous: Option<PreviousCall>,
    /// Its references are not encrypted yet, because that depends on the id.
    pub(crate) annex: Option<Arc<Annex>>,
    /// Whether the previous id is made from the client's key, and the current one from an order.
    pub(crate) leaves_header: bool,
    /// Set if the call goes on while its session is suspended. It takes at most this long.
    pub(crate) pauses_within: Option<Duration>,
    /// Set if the request has a plain spelling with another id.
    pub(crate) alias: Option<Arc<Alias>>,
    /// What its intent stores about its alias, or about the key whose alias it is.
    pub(crate) link: Option<Arc<Link>>,
}

/// The same request by the previous scope and secret.
#[derive(Clone, Debug)]
pub(crate) struct PreviousCall {
    pub(crate) call: Arc<Call>,
    /// Whether its id stores the key. Clones share it.
    is_used: Arc<AtomicBool>,
}

/// The same request in its plain spelling.
#[derive(Debug)]
pub(crate) struct Alias {
    pub(super) call: Arc<Call>,
    pub(super) ids: Ids,
}

// === impl Alias ===

impl Alias {
    /// `call` and `ids` are those of the plain spelling of `key`, a request with the ids `of_key`.
    pub(crate) fn new((mut call, mut ids): (Call, Ids), (key, of_key): (&Call, &Ids)) -> Arc<Self> {
        // Each resend makes the key last longer. So its unknown alias stays until it can follow the key.
        if key.policy.takeover != Takeover::Never
            || of_key.annex.as_ref().is_some_and(|annex| annex.resend.is_some())
        {
            let previous = ids.previous.as_mut().map(|it| Arc::make_mut(&mut it.call));
            for call in previous.into_iter().chain([&mut call]) {
                Arc::make_mut(&mut call.policy).retention.unknown = None;
            }
        }
        let mut keys = vec![of_key.first(key), key.key];
        keys.dedup();
        let link = Some(Arc::new(Link::AliasOf(keys)));
        let ids = Ids { link, pauses_within: of_key.pauses_within, ..ids };
        Arc::new(Self { call: Arc::new(call), ids })
    }
}

// === impl PreviousCall ===

impl PreviousCall {
    pub(crate) fn new(call: Call) -> Self {
        Self { call: Arc::new(call), is_used: Arc::default() }
    }

    /// The call, if the arbiter has found or created the key under its id.
    pub(crate) fn used(&self) -> Option<&Call> {
        self.is_used.load(Ordering::SeqCst).then_some(&self.call)
    }
}

// === impl Ids ===

impl Ids {
    pub(crate) fn is_client_key(&self) -> bool {
        self.annex.as_ref().is_some_and(|annex| annex.is_client_key)
    }

    /// The annex to store under the id of `own`. What it says about the key of the `current` call
    /// doesn't hold for another key.
    pub(super) fn annex_of(&self, own: &Call, current: &Call) -> Option<Cow<'_, Annex>> {
        let annex = self.annex.as_deref();
        if own.idempotency_key == current.idempotency_key {
            return annex.map(Cow::Borrowed);
        }
        let (is_client_key, rest) = (self.leaves_header, annex.cloned().unwrap_or_default());
        Some(Cow::Owned(Annex { sighting: None, is_client_key, ..rest }))
    }

    /// The id whose key counts if both exist. Only the ledger knows that it is absent, so the cache
    /// can't answer for the other one.
    pub(super) fn first(&self, call: &Call) -> KeyId {
        self.previous.as_ref().map_or(call.key, |previous| previous.call.key)
    }

    /// Names the flight. Requests that have only one id in common can have different keys, so they meet
    /// in the ledger.
    pub(super) fn flight(&self, call: &Call) -> KeyId {
        let first = self.first(call);
        if first == call.key {
            return first;
        }
        let halves = [call.key.as_bytes(), first.as_bytes()];
        KeyId::from_bytes(array::from_fn(|at| halves[at % 2][at]))
    }

    /// Notes that the key is `stored` under this id. Returns the previous call if that is its id.
    pub(super) fn select(&self, stored: KeyId) -> Option<&Arc<Call>> {
        let PreviousCall { call, is_used } = self.previous.as_ref()?;
        let of_alias = self.alias.as_ref().and_then(|it| it.ids.previous.as_ref());
        let is_of_alias = of_alias.is_some_and(|it| it.call.key == stored);
        is_used.store(call.key == stored || is_of_alias, Ordering::SeqCst);
        (call.key == stored).then_some(call)
    }
}
