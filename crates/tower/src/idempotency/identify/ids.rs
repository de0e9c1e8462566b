//! Computes key ids. No other file does, for any mode, for the operator's lookups or for the probe.
//!
//! Stored keys depend on each of these ids, so none of them ever changes.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Uri, header};
use oncegate_core::{
    domain::{
        AcceptedKeys, CallerRule, ClaimValues, Fingerprint, IdempotencyKey, KeyError, KeyId,
        KeySources, Scope, Secret, Subject,
    },
    header_value,
};

use super::{
    caller::{Payer, without_repeats},
    key::Key,
    kind::KeyKind,
};
use crate::idempotency::{
    FairSemaphore, Keyless, Protection, Shared,
    compared::own_recipe,
    fingerprint::{fingerprint, fingerprint_or_bytes, rewrite},
};

/// All ids of a request.
pub struct Identity {
    /// The request as it came, which is how it is forwarded.
    pub sent: Spelling,
    /// Set if the request is oddly spelled, and its plain spelling has another id. That is its alias.
    pub plain: Option<Box<Spelling>>,
    /// Whether its content identifies it, but can't be read in any spelling. Each other byte then makes it a
    /// new request.
    pub is_by_bytes: bool,
    /// Whether the recipe of its fingerprint could read the body as it came.
    pub(in crate::idempotency) is_read: bool,
}

/// The ids of one spelling of a request.
pub struct Spelling {
    pub current: Id,
    /// Set while the scope, `key_secret` or the place of the key changes.
    pub(in crate::idempotency) previous: Option<Box<Id>>,
}

/// An id, with what it was made from and what a retry must repeat.
pub struct Id {
    pub id: KeyId,
    pub key: IdempotencyKey,
    /// Has the secret of this id.
    pub subject: Arc<Subject>,
    pub fingerprint: Fingerprint,
}

/// What makes the ids of a route's keys, now or before a change.
#[derive(Clone, Copy, Debug)]
pub struct IdRules<'a> {
    pub namespace: &'a str,
    pub scope: &'a CallerRule,
    pub secret: Option<&'a Secret>,
}

/// What all ids of one request are made from.
#[derive(Clone, Copy)]
struct Sources<'a> {
    payer: &'a Payer,
    namespace: &'a str,
    settings: &'a Protection,
    threads: &'a FairSemaphore,
}

// === impl IdRules ===

impl IdRules<'_> {
    /// The id of a key, an order or an event.
    pub fn id(&self, scope: &Scope, key: &IdempotencyKey) -> KeyId {
        KeyId::new(self.secret, self.namespace, scope, key)
    }

    /// The id of a request without a key.
    fn id_of_content(
        &self,
        scope: &Scope,
        claims: &ClaimValues,
        subject: &Subject,
        content: &Fingerprint,
    ) -> KeyId {
        let has_claim = match self.scope.alternative_claim() {
            Some(_) => self.scope.is_claim_chosen(claims),
            None => self.scope.claims().next().is_some(),
        };
        // Only a verified claim shows that two tokens belong to one payer.
        let credentials = (!has_claim).then_some(&subject.headers);
        KeyId::keyless(self.secret, self.namespace, scope, credentials, content)
    }
}

// === impl Protection ===

impl Protection {
    /// `secret` is the gateway's `key_secret`.
    pub fn current_ids<'a>(&'a self, secret: Option<&'a Secret>) -> IdRules<'a> {
        IdRules { namespace: &self.namespace, scope: &self.scope, secret }
    }

    /// The current rules, and then any previous ones.
    pub fn all_ids<'a>(&'a self, secret: Option<&'a Secret>) -> impl Iterator<Item = IdRules<'a>> {
        let current = self.current_ids(secret);
        let previous = self.previous.as_ref().map(|rules| IdRules {
            scope: &rules.scope,
            secret: rules.secret.as_deref(),
            ..current
        });
        [current].into_iter().chain(previous)
    }

    /// Reads a key as an operator writes it: with or without quotes, as in the header.
    pub fn written_key(&self, text: &str) -> Result<IdempotencyKey, KeyError> {
        let line = header_value(text).map_err(|_| KeyError::Malformed { at: 0 })?;
        // The route's rules are for each part of a joined key.
        let is_joined = self.key_from.as_ref().is_some_and(KeySources::is_joined);
        let may_be_earlier = self.previous.is_some() && self.has_order_keys();
        let is_any = is_joined || may_be_earlier || self.is_unverified();
        let accepted = if is_any { AcceptedKeys::ANY } else { self.key };
        if self.key_from.is_some() {
            return IdempotencyKey::from_written(text.as_bytes(), accepted);
        }
        let headers = HeaderMap::from_iter([(self.header.clone(), line)]);
        IdempotencyKey::read(&headers, &self.header, accepted)?.ok_or(KeyError::Empty)
    }

    /// `None` unless the keys are orders, and this one has white space around it.
    pub fn trimmed_order(&self, key: &IdempotencyKey) -> Option<IdempotencyKey> {
        self.key_from.as_ref().filter(|_| self.has_order_keys())?.trim_key(key)
    }
}

// === impl Identity ===

impl Identity {
    /// Large bodies take their turn on `threads`. Cancel safe.
    pub async fn of(
        key: Key,
        payer: &Payer,
        subject: Arc<Subject>,
        namespace: &str,
        settings: &Protection,
        threads: &FairSemaphore,
    ) -> Self {
        let sources = Sources { payer, namespace, settings, threads };
        // All but the usual case are boxed, so that the futures of other requests stay small.
        if let Some(plain) = &payer.plain {
            return Box::pin(sources.of_repeated(key, subject, plain)).await;
        }
        if let (KeyKind::Content, Some(keyless)) = (key.kind, &settings.keyless) {
            return Box::pin(sources.of_content(keyless, subject)).await;
        }
        let from =
            settings.key_from.as_ref().filter(|_| key.is_in_sources && key.kind == KeyKind::Order);
        let plain = match from.and_then(|from| from.trim_key(&key.text)) {
            Some(order) => Box::pin(sources.of_trimmed(order, &subject)).await,
            None => None,
        };
        let (current, is_unread) = sources.key_id(key.text, subject).await;
        Self {
            sent: sources.spelling(current).await,
            plain,
            is_by_bytes: false,
            is_read: !is_unread,
        }
    }
}

// === impl Sources ===

impl Sources<'_> {
    fn rules<'a>(&'a self, scope: &'a CallerRule, subject: &'a Subject) -> IdRules<'a> {
        IdRules { namespace: self.namespace, scope, secret: subject.secret.as_deref() }
    }

    /// Also returns whether the body was compared as bytes.
    async fn key_id(&self, key: IdempotencyKey, subject: Arc<Subject>) -> (Id, bool) {
        let Self { payer, settings, threads, .. } = *self;
        let id = self.rules(&settings.scope, &subject).id(&payer.scope, &key);
        let caller = settings.limited(payer.scope);
        let own = own_recipe(&subject, &payer.claims, settings, &settings.scope);
        let recipe = own.as_ref().unwrap_or(&settings.recipe);
        // No receipt depends on the headers that name a user, so each of their values counts once.
        let of_user = own.as_ref().filter(|_| settings.receipts.is_none());
        let plain = of_user.and_then(|own| subject.without_repeats(&own.headers));
        let once = plain.or_else(|| subject.with_one_authorization(recipe)).map(Arc::new);
        let (fingerprint, is_by_bytes) =
            fingerprint_or_bytes(once.as_ref().unwrap_or(&subject), recipe, caller, threads).await;
        (Id { id, key, subject, fingerprint }, is_by_bytes)
    }

    /// The caller is `scope` by `rule`. Also returns whether the body was compared as bytes.
    async fn content_id(
        &self,
        keyless: &Keyless,
        subject: Arc<Subject>,
        rule: &CallerRule,
        scope: Scope,
    ) -> (Id, bool) {
        let recipe = keyless.recipe(&subject.headers);
        let (fingerprint, is_by_bytes) =
            fingerprint_or_bytes(&subject, recipe, Some(scope), self.threads).await;
        let id = self.rules(rule, &subject).id_of_content(
            &scope,
            &self.payer.claims,
            &subject,
            &fingerprint,
        );
        (Id { id, key: IdempotencyKey::absent(), subject, fingerprint }, is_by_bytes)
    }

    /// For a request that repeats the value of its caller's header. `plain` is the caller with only one.
    async fn of_repeated(&self, key: Key, subject: Arc<Subject>, plain: &Payer) -> Identity {
        let Self { payer, namespace, settings, threads } = *self;
        let mut plain_subject = Arc::clone(&subject);
        if let Some(headers) = without_repeats(&subject.headers, settings) {
            Arc::make_mut(&mut plain_subject).headers = headers;
        }
        if let Some(once) = plain_subject.without_repeats(&[header::AUTHORIZATION]) {
            plain_subject = Arc::new(once);
        }
        let as_sent = Payer { plain: None, ..payer.clone() };
        let sent = Identity::of(key.clone(), &as_sent, subject, namespace, settings, threads).await;
        let once = Identity::of(key, plain, plain_subject, namespace, settings, threads).await;
        // A request has only one alias. If its order or its content is oddly spelled, too, that is the id
        // of the spelling that is plain in both ways.
        let plain = once.plain.unwrap_or_else(|| Box::new(once.sent));
        Identity { plain: Some(plain), ..sent }
    }

    async fn of_content(&self, keyless: &Keyless, subject: Arc<Subject>) -> Identity {
        let (rule, scope) = (&self.settings.scope, self.payer.scope);
        let (sent, mut is_by_bytes) = self.content_id(keyless, subject, rule, scope).await;
        let is_read = !is_by_bytes;
        let mut rewritten = None;
        if is_by_bytes || sent.subject.is_encoded() {
            let recipe = Arc::clone(&sent.fingerprint.recipe);
            let spell = move |subject: &Subject| subject.plain(&recipe);
            rewritten = rewrite(&sent.subject, scope, self.threads, spell).await;
        }
        // Such an id can contain `Authorization`, even if the scope doesn't.
        let once =
            rewritten.as_ref().unwrap_or(&sent.subject).without_repeats(&[header::AUTHORIZATION]);
        let mut plain = None;
        if let Some(subject) = once.map(Arc::new).or(rewritten) {
            let id;
            (id, is_by_bytes) = self.content_id(keyless, subject, rule, scope).await;
            if id.id != sent.id {
                plain = Some(Box::new(self.spelling(id).await));
            }
        }
        Identity { sent: self.spelling(sent).await, plain, is_by_bytes, is_read }
    }

    /// The plain spelling of a request whose order has white space around it.
    async fn of_trimmed(
        &self,
        order: IdempotencyKey,
        subject: &Arc<Subject>,
    ) -> Option<Box<Spelling>> {
        let sources = self.settings.key_from.clone()?;
        let trim = move |subject: &Subject| Some(sources.trim_request(subject));
        let subject = rewrite(subject, self.payer.scope, self.threads, trim).await?;
        let (current, _) = self.key_id(order, subject).await;
        Some(Box::new(self.spelling(current).await))
    }

    /// Adds the previous id, if there is one.
    async fn spelling(&self, current: Id) -> Spelling {
        let previous = match self.payer.previous {
            Some(scope) => Box::pin(self.previous_id(&current, scope)).await.map(Box::new),
            None => None,
        };
        Spelling { current, previous }
    }

    /// `scope` is the caller by the previous rules.
    async fn previous_id(&self, current: &Id, scope: Scope) -> Option<Id> {
        let Self { payer, settings, threads, .. } = *self;
        let (rules, leaves_header) = (settings.previous.as_ref()?, settings.order.leaves_header);
        let has_other_secret = rules.secret != current.subject.secret;
        let mut subject = Arc::clone(&current.subject);
        if has_other_secret {
            Arc::make_mut(&mut subject).secret.clone_from(&rules.secret);
        }
        let had_no_key = current.id.is_keyless()
            || leaves_header && !subject.headers.contains_key(&settings.header);
        if let Some(keyless) = settings.keyless.as_ref().filter(|_| had_no_key) {
            let (id, _) = self.content_id(keyless, subject, &rules.scope, scope).await;
            return Some(Id { key: current.key.clone(), ..id });
        }
        let key = if leaves_header {
            IdempotencyKey::read(&subject.headers, &settings.header, AcceptedKeys::ANY).ok()??
        } else {
            current.key.clone()
        };
        let id = self.rules(&rules.scope, &subject).id(&scope, &key);
        let fingerprint = if has_other_secret {
            let own = own_recipe(&subject, &payer.claims, settings, &rules.scope);
            let recipe = own.as_ref().unwrap_or(&settings.recipe);
            fingerprint(&subject, recipe, settings.limited(payer.scope), threads).await
        } else {
            current.fingerprint.clone()
        };
        Some(Id { id, key, subject, fingerprint })
    }
}

/// The id of the request that follows a key's redirect with this number. Number 0 is the key itself.
pub(in crate::idempotency) fn hop_id(key: KeyId, number: usize) -> KeyId {
    key.hops().take(number).last().unwrap_or(key)
}

/// The parts of a request that can be compared.
pub fn subject(
    method: &Method,
    target: &Uri,
    headers: HeaderMap,
    body: Bytes,
    shared: &Shared,
) -> Subject {
    let authority = match target.authority() {
        Some(authority) => authority.as_str().as_bytes(),
        None => headers.get(header::HOST).map_or_default(HeaderValue::as_bytes),
    };
    let authority = String::from_utf8_lossy_owned(authority.to_ascii_lowercase());
    Subject {
        method: method.clone(),
        authority: authority.into(),
        path: target.path().into(),
        query: target.query().map(Into::into),
        headers,
        body,
        secret: shared.secret.clone(),
    }
}
