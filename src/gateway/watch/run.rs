//! Compares a request that has ended with earlier ones, and counts it.

use std::{net::IpAddr, sync::Arc, time::Duration};

use http::request::Parts;
use oncegate_core::{
    domain::{Code, Fingerprint, IdempotencyKey, KeyId, Origin, Part, Scope, Subject},
    telemetry::Chain,
};
use oncegate_ledger::{Observed, WatchedRequest};
use oncegate_tower::{
    idempotency::{Plain, caller_of, check_signature, claims_of, fingerprint, in_request},
    message::RequestId,
    watch::Asked,
};
use tracing::field::display;

use super::{TARGET, Watched, copy::BodyCopy};

/// A request that was forwarded.
pub(super) struct Run {
    pub(super) watched: Arc<Watched>,
    /// At first only the key in its header.
    pub(super) key: Option<IdempotencyKey>,
    /// `None` if it names no caller.
    pub(super) scope: Option<Scope>,
    /// For the verifier, which then names the caller. No client waits for it.
    pub(super) unverified: Option<Box<Parts>>,
    pub(super) counted: Counted,
    /// Whether it counts as refused for its path.
    pub(super) is_refused: bool,
    pub(super) ending: Ending,
    /// At first without its body.
    pub(super) subject: Arc<Subject>,
    pub(super) body: BodyCopy,
    pub(super) request_id: RequestId,
    pub(super) client: Option<IpAddr>,
}

/// How a request has been counted so far.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Counted {
    /// Protection would let it pass, unless it turns out to have a key.
    Not,
    Request,
    /// As a request that lacks its key.
    WithoutKey,
}

/// What protection would have done with the key of a request that it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Stored,
    /// Stored without the body of the response.
    TooLarge,
    Unknown,
    Released,
}

/// Protection would not have run the request, so its response would have cost nothing.
struct Stopped;

// === impl Run ===

impl Run {
    /// If the future is dropped, counts are missing.
    pub(super) async fn count(mut self) {
        if self.compare().await.is_err() || self.is_refused || self.counted == Counted::Not {
            return;
        }
        let cost = match self.ending {
            Ending::Unknown => Observed::WouldBeUnknown,
            Ending::TooLarge => Observed::NotReplayable,
            Ending::Stored | Ending::Released => return,
        };
        self.watched.tally.note(&self.watched.settings.route, cost);
    }

    async fn compare(&mut self) -> Result<(), Stopped> {
        let watched = Arc::clone(&self.watched);
        let Watched { tally, shared, settings, namespace, by_bytes } = &*watched;
        if self.body.length() > settings.max_request_body {
            if !self.is_refused && settings.expects_key(&self.subject.headers) {
                watched.would_refuse("max_request_body", &self.request_id);
            }
            return Err(Stopped);
        }
        let (Some(body), Some(_lookup)) = (self.body.take(), tally.lookup()) else { return Ok(()) };
        Arc::make_mut(&mut self.subject).body = body;
        self.read_key().await?;
        let Some(scope) = self.caller().await?.filter(|_| self.ending != Ending::Released) else {
            return Ok(());
        };
        // Nothing is stopped here, so the plain spelling alone will do.
        if let Some(key) = &self.key
            && let Some(plain) =
                Plain::of_order((&self.subject, key), (namespace, scope), settings, &shared.hashing)
                    .await
        {
            (self.subject, self.key) = (plain.subject, Some(plain.key));
        }
        if let (None, Some(keyless)) = (&self.key, &settings.keyless) {
            let payer = (&settings.scope, scope);
            let found =
                keyless.identify_all(&self.subject, namespace, payer, &shared.hashing).await;
            if found.is_by_bytes {
                by_bytes.count(&settings.route, self.request_id.as_str(), Some(tally));
            }
            let (mut id, mut own) = (found.id, found.fingerprint);
            if let Some(plain) = found.plain {
                (id, own, self.subject) = (plain.id, plain.fingerprint, plain.subject);
            }
            let retention = keyless.policy.retention;
            let unknown = retention.unknown.filter(|_| self.ending == Ending::Unknown);
            self.remember(id, &own, unknown.unwrap_or(retention.completed)).await?;
        }
        let (subject, key) = (&self.subject, self.key.as_ref());
        let fingerprint = &fingerprint(subject, &settings.recipe, None, &shared.hashing).await;
        if let Some(key) = key {
            let id = KeyId::new(shared.secret.as_deref(), namespace, &scope, key);
            self.remember(id, fingerprint, settings.policy.retention.completed).await?;
            tally.ran(&settings.route, tally.digest((namespace, key, fingerprint), scope, id));
        }
        if tally.is_repeated(Asked { namespace, scope: Some(scope), key, subject, fingerprint }) {
            let kind = key.map_or(Observed::EqualWithoutKey, |_| Observed::EqualWithOtherKey);
            tally.note(&settings.route, kind);
            tracing::info!(
                target: TARGET,
                route = &*settings.route,
                request_id = self.request_id.as_str(),
                client = self.client.map(display),
                kind = kind.member(),
                "an equal request of this caller ran in the minute before"
            );
        }
        Ok(())
    }

    /// Checks any signature, and looks for the key in the whole request.
    async fn read_key(&mut self) -> Result<(), Stopped> {
        if self.counted == Counted::WithoutKey {
            return Ok(());
        }
        let Watched { shared, settings, .. } = &*self.watched;
        let (subject, threads) = (&*self.subject, (None, &shared.hashing));
        if check_signature(&subject.headers, &subject.body, settings, threads).await.is_err() {
            self.watched.count(|counts| counts.without_scope += 1);
            return Err(Stopped);
        }
        let received =
            ((&*subject.path, subject.query.as_deref()), &subject.headers, &subject.body);
        let Some(key) = in_request(self.key.take(), received, settings, threads).await.transpose()
        else {
            return Ok(());
        };
        if self.counted == Counted::Not {
            self.watched.count(|counts| counts.requests += 1);
        }
        match key {
            Ok(key) => (self.key, self.counted) = (Some(key), Counted::Request),
            Err(problem) => {
                self.watched.count(|counts| counts.without_key += 1);
                if problem.code != Code::KeyMissing {
                    return Err(Stopped);
                }
                self.counted = Counted::WithoutKey;
            }
        }
        Ok(())
    }

    /// `None` for a request without a key that names no caller.
    async fn caller(&self) -> Result<Option<Scope>, Stopped> {
        let (settings, mut scope) = (&self.watched.settings, self.scope);
        if let Some(head) = &self.unverified {
            let claims = claims_of(head, settings).await.ok();
            let caller = caller_of(&head.headers, &head.extensions);
            scope = claims.and_then(|claims| settings.scope.identify(caller, &claims).ok());
        }
        if scope.is_none() && self.counted == Counted::Request {
            self.watched.count(|counts| counts.without_scope += 1);
            return Err(Stopped);
        }
        Ok(scope)
    }

    /// Stores the request, or compares it with an earlier one that had its key.
    async fn remember(
        &self,
        id: KeyId,
        fingerprint: &Fingerprint,
        retention: Duration,
    ) -> Result<(), Stopped> {
        let Watched { tally, shared, settings, .. } = &*self.watched;
        let (route, request_id) = (&*settings.route, self.request_id.as_str());
        let origin = Origin {
            route: Arc::clone(&settings.route),
            gateway: Arc::clone(&shared.gateway),
            request_id: request_id.into(),
            trace: None,
        };
        let outline = Some(self.subject.outline(&fingerprint.recipe));
        let stored = Fingerprint { outline, ..fingerprint.clone() };
        let request = WatchedRequest { key: id, fingerprint: stored, origin, retention };
        let (key_id, client) = (display(id.logged()), self.client.map(display));
        match tally.remember(request).await {
            Ok(None) => Ok(()),
            Ok(Some(first)) if fingerprint.is_retry_of(&first, &self.subject) => {
                tally.count(route, |counts| counts.duplicates += 1);
                tracing::info!(
                    target: TARGET,
                    route,
                    request_id,
                    key_id,
                    client,
                    "a duplicate ran that protection would have stopped"
                );
                Err(Stopped)
            }
            Ok(Some(first)) => {
                tally.count(route, |counts| counts.mismatches += 1);
                let differs = first.difference(&self.subject).map(Part::as_str);
                tracing::info!(
                    target: TARGET,
                    route,
                    request_id,
                    key_id,
                    client,
                    differs,
                    "a request ran with the key of a different one; protection would have refused it"
                );
                Err(Stopped)
            }
            Err(error) => {
                let error = Chain(&error);
                tracing::debug!(target: TARGET, route, request_id, %error, "could not compare a request");
                Ok(())
            }
        }
    }
}
