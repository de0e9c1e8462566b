//! A keyed request as the arbiter sees it.
//!
//! A request usually has one key id. While its key rules change, it also has a *previous* id, which the old rules
//! give it. It can also have an *alias*, which `alias.rs` explains. Each id has its own `KeyedCall`.

use std::{
    array,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use http::{HeaderName, HeaderValue};
use oncegate_core::{
    domain::{Annex, Fingerprint, IdempotencyKey, KeyId, Link, Origin, Subject},
    telemetry::{KeyNaming, RouteMetrics, trace::Trace},
};
use oncegate_ledger::{Hold, KeyState, RuleNames, Takeover};
use tokio::time::Instant;

use super::{Inquiry, Policy, Refusal, Share};

/// A keyed request whose body has been read.
#[derive(Clone, Debug)]
pub(crate) struct KeyedCall {
    pub(crate) key: KeyId,
    pub(crate) subject: Arc<Subject>,
    /// Computed by the route's current `Recipe`, which says which parts of a request are compared.
    pub(crate) fingerprint: Fingerprint,
    /// The key as the client sent it. The arbiter needs it only for the log.
    pub(crate) idempotency_key: IdempotencyKey,
    /// The header with the token for the route's verifier, if that is not `Authorization`.
    pub(crate) token_header: Option<HeaderName>,

    pub(crate) origin: Origin,
    /// The key as a header, if it is to be stored with the intent.
    pub(crate) stored_key: Option<HeaderValue>,
    /// The extra data for the intent. Its references are still in clear text, because their encryption depends on
    /// the key id. `begin.rs` encrypts them for each id.
    pub(crate) annex: Option<Arc<Annex>>,

    pub(crate) policy: Arc<Policy>,
    /// Names the key rules that made the ids, so that the ledger can refuse ids from outdated rules.
    pub(crate) rule_names: Option<Arc<RuleNames>>,
    /// How long to wait for another request with this key. `None` refuses this one at once.
    pub(crate) wait_until: Option<Instant>,
    /// When the request arrived. Only set for a request without a key. Such a request is a duplicate if the record
    /// of an equal request had not expired at this time, even if the record expires while the request waits.
    pub(crate) arrived_at: Option<Instant>,
    /// Set with `on_session_loss: pause`, which lets the call go on after its lease has lapsed. The value is the
    /// longest time that the call can take.
    pub(crate) pauses_within: Option<Duration>,
    /// For how long after its intent a key may still get a response from a gateway that has lost the ledger.
    pub(crate) heals_within: Option<Duration>,
    /// When the key's outcome is unknown, this asks the upstream how the attempt has ended.
    pub(crate) inquiry: Option<Arc<dyn Inquiry>>,
    /// The request's share of the limit on requests in flight. It is held as long as the attempt runs, even if the
    /// client leaves.
    pub(crate) permit: Arc<Share>,
    pub(crate) client: Client,

    /// The same request under the previous key rules. Set while the scope or `key_secret` changes, or while the
    /// route moves from the key header to `key.from`.
    pub(crate) previous: Option<PreviousCall>,
    /// The same request in its plain spelling, for example without white space around its order number. Only set if
    /// that spelling has another id, which is the request's alias.
    pub(crate) alias: Option<Arc<Alias>>,

    pub(crate) key_naming: KeyNaming,
    pub(crate) metrics: RouteMetrics,
    pub(crate) trace: Trace,
}

/// The same request under its previous id.
#[derive(Clone, Debug)]
pub(crate) struct PreviousCall {
    call: Arc<KeyedCall>,
    /// Whether the ledger stores the key under the previous id. Clones share this flag.
    is_used: Arc<AtomicBool>,
}

/// The same request in its plain spelling.
#[derive(Debug)]
pub(crate) struct Alias {
    pub(super) call: Arc<KeyedCall>,
    /// Whether the request got its verdict from the alias. The ledger then has nothing under its own ids. The
    /// hops of the request share this flag.
    has_decided: Arc<AtomicBool>,
}

/// Whether the client of a call has left before its verdict. A clone doesn't share the flag, and starts as `false`.
#[derive(Debug, Default)]
pub(crate) struct Client(AtomicBool);

/// Marks the client as gone when dropped.
pub(crate) struct Waiting<'a>(Option<&'a Client>);

// === impl Client ===

impl Client {
    pub(crate) fn wait(&self) -> Waiting<'_> {
        Waiting(Some(self))
    }

    pub(crate) fn has_left(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Clone for Client {
    fn clone(&self) -> Self {
        Self::default()
    }
}

// === impl Waiting ===

impl Waiting<'_> {
    /// Drops this guard without marking the client as gone, because the client has got its verdict.
    pub(crate) fn end(mut self) {
        self.0 = None;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if let Some(Client(has_left)) = self.0 {
            has_left.store(true, Ordering::Relaxed);
        }
    }
}

// === impl PreviousCall ===

impl PreviousCall {
    pub(crate) fn new(call: KeyedCall) -> Self {
        Self { call: Arc::new(call), is_used: Arc::default() }
    }
}

// === impl KeyedCall ===

impl KeyedCall {
    /// Makes `plain`, the plain spelling of this request, its alias.
    pub(crate) fn set_alias(&mut self, mut plain: Self) {
        // Each resend extends the life of an unknown key, but not that of its alias. If the alias expired first,
        // another spelling of the request could run. So on a route with resends, an unknown alias never expires. It
        // stays until the key is completed or gone, and is then completed or freed, too.
        if self.policy.takeover != Takeover::Never || self.has_resend_mark() {
            plain.change_both(|call| Arc::make_mut(&mut call.policy).retention.unknown = None);
        }
        self.link(plain, Arc::default());
    }

    fn link(&mut self, mut plain: Self, has_decided: Arc<AtomicBool>) {
        let mut keys = vec![self.first_id(), self.key];
        keys.dedup();
        plain.origin.link = Some(Arc::new(Link::AliasOf(keys)));
        self.alias = Some(Arc::new(Alias { call: Arc::new(plain), has_decided }));
    }

    /// Changes the call under each of its ids, including those of its alias. `change` may change the ids.
    pub(crate) fn change_all(&mut self, mut change: impl FnMut(&mut Self)) {
        self.change_both(&mut change);
        if let Some(alias) = self.alias.take() {
            let mut plain = Self::clone(&alias.call);
            plain.change_both(change);
            self.link(plain, Arc::clone(&alias.has_decided));
        }
    }

    /// The call under each of its ids, in the order in which they count.
    pub(crate) fn under_each_id(&self) -> impl Iterator<Item = &Self> {
        let spellings = [self].into_iter().chain(self.alias.as_ref().map(|alias| &*alias.call));
        spellings.flat_map(|call| call.previous().map(Arc::as_ref).into_iter().chain([call]))
    }

    /// Changes the call under its previous id, and under its current one.
    fn change_both(&mut self, mut change: impl FnMut(&mut Self)) {
        if let Some(previous) = &mut self.previous {
            change(Arc::make_mut(&mut previous.call));
        }
        change(self);
    }

    /// Whether this call is the alias of another one.
    pub(super) fn is_alias(&self) -> bool {
        self.origin.is_alias()
    }

    pub(crate) fn has_resend_mark(&self) -> bool {
        self.annex.as_ref().is_some_and(|annex| annex.resend.is_some())
    }

    pub(crate) fn previous(&self) -> Option<&Arc<Self>> {
        self.previous.as_ref().map(|previous| &previous.call)
    }

    /// When the request arrived, if either of its ids is made without a key.
    pub(crate) fn arrival(&self) -> Option<Instant> {
        self.arrived_at.or_else(|| self.previous()?.arrived_at)
    }

    /// The previous call, if the arbiter has found or created the key under its id.
    pub(crate) fn used_previous(&self) -> Option<&Self> {
        let PreviousCall { call, is_used } = self.previous.as_ref()?;
        is_used.load(Ordering::SeqCst).then_some(call)
    }

    /// The call under whose id the arbiter has found or created the key, if that is not this one. Operators can
    /// look up only that id.
    pub(crate) fn used_other(&self) -> Option<&Self> {
        match self.alias.as_deref() {
            Some(Alias { call, has_decided }) if has_decided.load(Ordering::SeqCst) => {
                Some(call.used_previous().unwrap_or(call))
            }
            Some(_) | None => self.used_previous(),
        }
    }

    /// Whether `id` is the current or the previous id of this spelling.
    pub(super) fn has_id(&self, id: KeyId) -> bool {
        id == self.key || id == self.first_id()
    }

    /// Returns the previous id if the request has one, and otherwise the current id. If the ledger has a key under
    /// both ids, this id takes precedence. The cache is only asked about this id, because a record under the other
    /// id counts only if this id has no key, and only the ledger knows that.
    pub(super) fn first_id(&self) -> KeyId {
        self.previous().map_or(self.key, |previous| previous.key)
    }

    /// Returns the id of the flight in which equal requests of this process wait for each other. If the request has
    /// two ids, the result mixes the bytes of both. Two requests that share only one of their two ids can have
    /// different keys, so they get separate flights, and the ledger decides about each.
    pub(super) fn flight(&self) -> KeyId {
        let first = self.first_id();
        if first == self.key {
            return first;
        }
        let halves = [self.key.as_bytes(), first.as_bytes()];
        KeyId::from_bytes(array::from_fn(|at| halves[at % 2][at]))
    }

    /// Records that the ledger has the key under the id `stored`, so that `used_previous` and `used_other` can
    /// report it. Returns the previous call if `stored` is the id of that call, and otherwise `self`.
    pub(super) fn select(&self, stored: KeyId) -> &Self {
        if let Some(alias) = &self.alias {
            alias.call.select(stored);
            alias.has_decided.store(!self.has_id(stored), Ordering::SeqCst);
        }
        let Some(PreviousCall { call, is_used }) = &self.previous else { return self };
        let of_alias = self.alias.as_ref().and_then(|alias| alias.call.previous());
        let is_of_alias = of_alias.is_some_and(|previous| previous.key == stored);
        is_used.store(call.key == stored || is_of_alias, Ordering::SeqCst);
        if call.key == stored { call } else { self }
    }

    /// Whether this is a retry of the request that `stored` was computed from.
    pub(super) fn matches(&self, stored: &Fingerprint) -> bool {
        self.fingerprint.is_retry_of(stored, &self.subject)
    }

    /// Whether a retry can get an answer after this attempt left the key unknown: the gateway asks the
    /// upstream, or sends the request again.
    pub(super) fn can_settle(&self, hold: &Hold, is_sent: bool) -> bool {
        let is_resent = match hold.limited_mark() {
            Some(mark) => !is_sent || mark.has_attempts_after(hold.attempt()),
            None => self.policy.takeover.allows_after(hold.attempt()),
        };
        is_resent || self.inquiry.is_some()
    }

    pub(super) fn has_credentials_of(&self, other: &Subject) -> bool {
        self.subject.has_credentials_of(other, self.token_header.as_ref())
    }

    /// The refusal of a request that is no retry of `stored`.
    pub(super) fn reused(&self, state: KeyState, stored: &Fingerprint) -> Refusal {
        Refusal::KeyReused(state, stored.difference(&self.subject))
    }
}
