//! The rule of one route, with everything that it needs to judge a key.

use std::{sync::Arc, time::Duration};

use http::{HeaderMap, HeaderValue};
use oncegate_core::{
    BoxError,
    domain::{
        AcceptedKeys, Caller, CallerRule, CertificateNames, ClaimValues, IdempotencyKey, Identity,
        KeyId, ProbeResult, References, Scope, Secret, Timestamp,
    },
    header_value,
    telemetry::Chain,
};
use oncegate_ledger::Entry;
use oncegate_tower::{
    idempotency::Protection,
    probe::{Kind, Missing, Places, Release, Rule, Shape},
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    KnownKey,
    absence::{Doubt, is_blank},
    ask::Asker,
    filter,
    judge::{Condition, Judgement, Wanted, judge, shows_operation},
    pace::Pace,
    reply::Reply,
};
use crate::gateway::proxy::Upstream;

/// A route whose unknown outcomes can be looked up at its upstream.
#[derive(Debug)]
pub(super) struct ProbedRoute {
    settings: Protection,
    rule: Arc<Rule>,
    upstream: Arc<Upstream>,
    pub(super) pace: Arc<Pace>,
    /// When it was last seen that the upstream finds nothing for a key that doesn't exist.
    filtered_at: Mutex<Option<Instant>>,
}

/// What a search has found.
pub(super) struct Examined {
    pub(super) judgement: Judgement,
    /// Whether the upstream has shown an operation, even one that proves nothing.
    pub(super) is_sighted: bool,
    /// Why `release_after` doesn't trust an empty result.
    pub(super) doubt: Option<Doubt>,
    /// The status of a response that is an error.
    pub(super) error_status: Option<u16>,
}

/// The condition that keeps the probe from freeing a key, and its text for operators.
pub(super) type Held = (Missing, String);

/// How long the upstream isn't asked again for a key that doesn't exist.
const FILTER_TRUST: Duration = Duration::from_mins(1);

// === impl Examined ===

impl Examined {
    /// Whether the upstream has said that it has no such operation.
    pub(super) fn is_absence(&self) -> bool {
        !self.is_sighted && self.judgement.result == Err(ProbeResult::NotFound)
    }
}

// === impl ProbedRoute ===

impl ProbedRoute {
    /// `None` if the route has no rule.
    pub(super) fn new(
        settings: &Protection,
        upstream: &Arc<Upstream>,
        pace: &Arc<Pace>,
    ) -> Option<Self> {
        Some(Self {
            settings: settings.clone(),
            rule: settings.probe.clone()?,
            upstream: Arc::clone(upstream),
            pace: Arc::clone(pace),
            filtered_at: Mutex::new(None),
        })
    }

    pub(super) fn rule(&self) -> &Rule {
        &self.rule
    }

    /// How long the upstream may still be working on an attempt that has ended.
    pub(super) fn request_timeout(&self) -> Duration {
        self.upstream.settings().request_timeout
    }

    /// Whether this route gives the key of `entry` its id. `None` if its scope is not known.
    pub(super) fn owns(
        &self,
        entry: &Entry,
        caller: Option<&HeaderMap>,
        secret: Option<&Secret>,
    ) -> Option<bool> {
        let key = Self::key(&HeaderValue::from_bytes(&self.stored_key(entry, secret)?).ok()?)?;
        let no_headers = HeaderMap::new();
        if self.gives(entry.key, &key, (None, caller.unwrap_or(&no_headers)), secret) {
            return Some(true);
        }
        let is_known = |rule: &CallerRule| {
            rule.is_none() || (caller.is_some() && rule.headers().count() == rule.parts().len())
        };
        self.settings.all_ids(secret).all(|rules| is_known(rules.scope)).then_some(false)
    }

    /// The key of `entry` as its client sent it.
    pub(super) fn stored_key(&self, entry: &Entry, secret: Option<&Secret>) -> Option<Vec<u8>> {
        let stored = &entry.request.as_ref()?.key;
        self.settings.all_ids(secret).find_map(|rules| stored.open(&entry.key, rules.secret))
    }

    /// The reference of `entry` that the rule searches by. `None` if it searches by the key, or if the
    /// request lacked the reference.
    pub(super) fn reference(&self, entry: &Entry, secret: Option<&Secret>) -> Option<String> {
        let (name, stored) = (self.rule.target.reference()?, entry.annex().references.as_ref()?);
        let bytes = self
            .settings
            .all_ids(secret)
            .find_map(|rules| stored.open(&entry.key, rules.secret))?;
        // Older gateways stored this character in place of bytes that are not UTF-8.
        let is_intact = |value: &&str| !value.contains(char::REPLACEMENT_CHARACTER);
        References(bytes).get(name).filter(is_intact).map(str::to_owned)
    }

    pub(super) fn release(&self) -> Option<&Release> {
        self.settings.probe_options.release.as_deref()
    }

    /// When `release_after` has passed for an unknown key, with the shape of its value, or why no search
    /// can free it now. `None` without the setting.
    pub(super) fn due_since(
        &self,
        entry: &Entry,
        now: Timestamp,
        secret: Option<&Secret>,
    ) -> Option<Result<(Timestamp, Shape), Held>> {
        let due = self.release()?.due_since(entry, now);
        let shape = match self.rule.target.reference() {
            Some(_) => self.reference(entry, secret).map(|it| Shape::of_reference(&it)),
            None => self.stored_key(entry, secret).map(|it| Shape::of_key(&it)),
        };
        Some(match (shape, due) {
            (None, _) => Err((Missing::Value, Missing::Value.to_string())),
            (Some(Err(why)), Ok(_) | Err(Missing::Time(_))) => {
                let text =
                    format!("never, because the API may rewrite the value to search by: {why}");
                Err((Missing::Value, text))
            }
            (Some(_), Err(missing)) => Err((missing, missing.to_string())),
            (Some(Ok(shape)), Ok(due)) => Ok((due, shape)),
        })
    }

    /// The kind of request that `entry` is, if its value has this `shape`.
    pub(super) fn kind(&self, entry: &Entry, shape: Shape) -> Option<Kind> {
        let request = entry.request.as_ref()?;
        Some(self.release()?.kind(&request.method, &request.path, shape, self.places(entry)?))
    }

    pub(super) fn places(&self, entry: &Entry) -> Option<Places> {
        self.release()?.places(entry.annex())
    }

    /// Returns a test of whether a control's scope is that of the key's caller.
    pub(super) fn same_caller(
        &self,
        known: &KnownKey<'_>,
        secret: Option<&Secret>,
    ) -> impl Fn(Option<Scope>) -> bool {
        let (account, key, id) = (self.account(known.caller), Self::key(known.value), known.id);
        let anonymous = Self::scope(&self.settings.scope, None, &HeaderMap::new());
        move |scope| match (scope.or(anonymous), account, key.as_ref().zip(id)) {
            (Some(scope), Some(account), _) => scope == account,
            (Some(scope), None, Some((key, id))) => {
                self.settings.all_ids(secret).any(|rules| rules.id(&scope, key).leads_to(id))
            }
            _ => false,
        }
    }

    fn more(&self) -> Option<&str> {
        self.settings.probe_options.more.as_deref()
    }

    /// The caller, if the rule asks with the caller's own credentials.
    fn account(&self, caller: &HeaderMap) -> Option<Scope> {
        let asks_as_caller = !self.rule.scope_headers().is_empty();
        Self::scope(&self.settings.scope, None, caller).filter(|_| asks_as_caller)
    }

    /// Whether `key` has this `id` for a caller. See [`Self::scope`].
    fn gives(
        &self,
        id: KeyId,
        key: &IdempotencyKey,
        (value, request): (Option<&str>, &HeaderMap),
        secret: Option<&Secret>,
    ) -> bool {
        self.settings.all_ids(secret).any(|rules| {
            let scope = Self::scope(rules.scope, value, request);
            scope.is_some_and(|scope| rules.id(&scope, key).leads_to(id))
        })
    }

    fn key(value: &HeaderValue) -> Option<IdempotencyKey> {
        // The rules for new keys may be stricter by now.
        IdempotencyKey::from_written(value.as_bytes(), AcceptedKeys::ANY).ok()
    }

    /// Asks the upstream about a key, or about its `reference`, and judges the answer.
    pub(super) async fn examine(
        &self,
        known: &KnownKey<'_>,
        reference: Option<&str>,
        secret: Option<&Secret>,
    ) -> Examined {
        let asker = Asker {
            upstream: &self.upstream,
            rule: &self.rule,
            pace: &self.pace,
            account: self.account(known.caller),
            caller: known.caller,
            scope: &self.settings.scope,
        };
        let Some(key) = Self::key(known.value) else {
            return unasked("the stored key is malformed");
        };
        // The upstream may have stored the header as it is, or without its quotes.
        let both = [known.value.as_bytes(), key.as_str().as_bytes()];
        let spellings = match (self.rule.target.reference(), reference) {
            (Some(_), Some(reference)) => &[reference.as_bytes()][..],
            (Some(_), None) => return unasked("the request lacks the reference to search by"),
            (None, _) if both[0] == both[1] => &both[..1],
            (None, _) => &both[..],
        };
        // A server would read these as another path.
        if spellings.iter().any(|it| matches!(*it, b"." | b"..") && !self.rule.target.carries(it)) {
            return unasked("the value to search by is a dot segment");
        }
        let mut replies = Vec::new();
        let answered = asker.ask(spellings, &mut replies).await;
        let doubt =
            self.release().and_then(|_| replies.iter().find_map(|it| Doubt::of(&self.rule, it)));
        replies.retain(|reply| !is_blank(&self.rule, self.more(), reply));
        let mut judgement = match answered {
            Ok(()) => {
                let judgement = self.judge(known, (&key, spellings), secret, &replies);
                self.verify(&asker, judgement, spellings[spellings.len() - 1]).await
            }
            Err(error) => unanswered(&error),
        };
        let is_sighted = replies.iter().any(|reply| shows_operation(&self.rule, reply, spellings));
        let doubt = doubt.filter(|_| judgement.result == Err(ProbeResult::NotFound));
        if let Some(doubt) = &doubt {
            judgement = failed(ProbeResult::Unusable, doubt.to_string());
        }
        let mut statuses = replies.iter().map(|reply| reply.status.as_u16());
        let error_status = statuses.find(|status| !matches!(status, 200 | 404));
        Examined { judgement, is_sighted, doubt, error_status }
    }

    /// Checks the conditions that the replies alone don't show.
    async fn verify(&self, asker: &Asker<'_>, judgement: Judgement, value: &[u8]) -> Judgement {
        let body = judgement.result.as_ref().map_or(0, |proven| proven.body().len());
        if body as u64 > self.settings.max_stored_body {
            return failed(
                ProbeResult::Unusable,
                "the operation is over max_stored_body".to_owned(),
            );
        }
        // Without an attempt to compare with, some conditions can't be checked. That is no failure, so
        // that a rule can be tried.
        if judgement.conditions.iter().any(|condition| condition.holds == Some(false)) {
            return judgement;
        }
        self.check_filter(asker, judgement, value).await
    }

    fn judge(
        &self,
        known: &KnownKey<'_>,
        (key, spellings): (&IdempotencyKey, &[&[u8]]),
        secret: Option<&Secret>,
        replies: &[Reply],
    ) -> Judgement {
        let is_caller = |value: Option<&str>| {
            known.id.map(|id| self.gives(id, key, (value, known.caller), secret))
        };
        let wanted = Wanted {
            keys: Some(spellings),
            is_caller: &is_caller,
            begun_at: known.begun_at,
            now: known.now,
            more: self.more(),
        };
        judge(&self.rule, replies, &wanted)
    }

    /// Trusts the judgement only if the upstream finds nothing for a key that doesn't exist.
    async fn check_filter(
        &self,
        asker: &Asker<'_>,
        mut judgement: Judgement,
        value: &[u8],
    ) -> Judgement {
        let filtered_at = || self.filtered_at.lock();
        if filtered_at().is_some_and(|at| at.elapsed() < FILTER_TRUST) {
            return judgement;
        }
        let (holds, detail) = match filter::check(asker, self.more(), value).await {
            Ok(()) => {
                *filtered_at() = Some(Instant::now());
                (true, "the API finds nothing for a key that doesn't exist".to_owned())
            }
            Err((result, detail)) => {
                judgement.result = Err(result);
                (false, detail)
            }
        };
        judgement.conditions.push(Condition { name: "filter", holds: Some(holds), detail });
        judgement
    }

    /// The scope of a caller whose identity the upstream names, or of a request.
    fn scope(rule: &CallerRule, value: Option<&str>, request: &HeaderMap) -> Option<Scope> {
        let (mut headers, mut names) = (HeaderMap::new(), CertificateNames::default());
        let mut claims = ClaimValues::default();
        match (value, rule.parts().first().map(|part| &part.identity)) {
            (None, _) => headers.clone_from(request),
            (Some(value), Some(Identity::Header(name))) => {
                headers.insert(name.clone(), header_value(value).ok()?);
            }
            (Some(value), Some(Identity::Cookie(cookie))) => {
                headers.insert(http::header::COOKIE, cookie.line(value)?);
            }
            (Some(value), Some(Identity::Certificate(kind))) => names.add(*kind, value),
            (Some(_), Some(part @ Identity::Claim(_))) => claims.add(part.claim()?, value),
            (Some(_), None) => {}
        }
        rule.identify(Caller { headers: &headers, certificate: Some(&names) }, &claims).ok()
    }
}

fn unasked(why: &str) -> Examined {
    Examined {
        judgement: failed(ProbeResult::Unusable, why.to_owned()),
        is_sighted: false,
        doubt: None,
        error_status: None,
    }
}

fn unanswered(error: &BoxError) -> Judgement {
    failed(ProbeResult::Failed, format!("the API didn't respond: {}", Chain(&**error)))
}

fn failed(result: ProbeResult, detail: String) -> Judgement {
    let condition = Condition { name: "answer", holds: Some(false), detail };
    Judgement { conditions: vec![condition], result: Err(result) }
}
