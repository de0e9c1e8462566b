//! Shows a key and its alias to operators and to the probe as one key.
//!
//! Each decision changes the key first. If it is dropped before the alias has followed, the alias still
//! stops requests: an unknown one until the next look at it, and a completed one until it is decided again.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{FencingToken, KeyId, Link, Probed, Record, StoredResponse};

use crate::{
    Amendment, BoxFuture, Counts, DecideError, Entry, EraseError, KeyState, Ledger, LedgerError,
    LedgerStatus, ListError, Operator, Page, Query, Sealing, UnknownIds,
};

/// Wraps the operator's side of a ledger. `show` and `list` also let each unknown alias follow its key.
#[derive(Debug)]
pub struct Aliases {
    /// It encrypts responses.
    inner: Arc<dyn Operator>,
    ledger: Arc<dyn Ledger>,
    sealing: Sealing,
}

// === impl Aliases ===

impl Aliases {
    pub fn new(inner: Arc<dyn Operator>, ledger: Arc<dyn Ledger>, sealing: Sealing) -> Self {
        Self { inner, ledger, sealing }
    }

    async fn read(&self, id: KeyId) -> Result<Option<(Entry, Option<Link>)>, LedgerError> {
        Ok(self.inner.show(id).await?.map(|mut entry| {
            let link = entry.origin.link.take().map(Arc::unwrap_or_clone);
            (entry, link)
        }))
    }

    /// The one of `keys` that exists.
    async fn key_of(&self, alias: &Entry, keys: &[KeyId]) -> Result<Option<Entry>, LedgerError> {
        for key in keys.iter().filter(|key| **key != alias.key) {
            if let Some((entry, _)) = self.read(*key).await? {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// What an operator sees in place of an alias: its key, or else the alias for as long as it exists.
    ///
    /// The alias must be read before its key. Then its token shows that no attempt has begun since.
    async fn follow(&self, alias: Entry, keys: &[KeyId]) -> Result<Option<Entry>, LedgerError> {
        let key = self.key_of(&alias, keys).await?;
        if alias.state != KeyState::Unknown {
            return Ok(Some(key.unwrap_or(alias)));
        }
        let Some(key) = key else {
            return Ok(self.inner.release(alias.key, alias.token).await.err().map(|_| alias));
        };
        if key.state == KeyState::Completed
            && let Some(record) = self.ledger.completed(key.key).await?
        {
            let record = self.sealing.open(&key.key, record)?;
            // After a failure, the next look tries again.
            drop(self.inner.resolve(alias.key, alias.token, record.response.for_alias()).await);
        }
        Ok(Some(key))
    }

    /// Keeps only the unknown aliases that have no key to follow.
    async fn without_aliases(&self, mut page: Page) -> Page {
        for mut entry in std::mem::take(&mut page.entries) {
            let is_listed = match entry.origin.link.take().map(Arc::unwrap_or_clone) {
                Some(Link::AliasOf(keys)) if entry.state == KeyState::Unknown => {
                    let shown = self.follow(entry.clone(), &keys).await;
                    shown.map_or(true, |it| it.is_some_and(|it| it.key == entry.key))
                }
                Some(Link::AliasOf(_)) => false,
                Some(Link::Alias(_)) | None => true,
            };
            page.entries.extend(is_listed.then_some(entry));
        }
        page
    }

    /// The key that a decision about `id` applies to, and its alias.
    async fn pair(&self, id: KeyId) -> Result<(KeyId, Option<Entry>), LedgerError> {
        let read = match self.read(id).await {
            Err(LedgerError::RecordUnreadable { .. }) => None,
            read => read?,
        };
        Ok(match read {
            Some((alias, Some(Link::AliasOf(keys)))) => match self.key_of(&alias, &keys).await? {
                Some(key) => (key.key, Some(alias)),
                None => (id, None),
            },
            // Another request may have that id by now.
            Some((_, Some(Link::Alias(alias)))) if alias != id => match self.read(alias).await? {
                Some((alias, Some(Link::AliasOf(keys)))) if keys.contains(&id) => (id, Some(alias)),
                _ => (id, None),
            },
            _ => (id, None),
        })
    }

    /// Lets the alias of a key that was just decided follow it. After a failure, the next look does that.
    async fn catch_up(&self, alias: Option<Entry>) {
        if let Some(alias) = alias {
            drop(self.show(alias.key).await);
        }
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide the ledger's own method")]
impl Operator for Aliases {
    fn list(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        Box::pin(async move { Ok(self.without_aliases(self.inner.list(query).await?).await) })
    }

    fn scan(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        Box::pin(async move { Ok(self.without_aliases(self.inner.scan(query).await?).await) })
    }

    fn show(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Entry>, LedgerError>> {
        Box::pin(async move {
            match self.read(key).await? {
                Some((alias, Some(Link::AliasOf(keys)))) => self.follow(alias, &keys).await,
                read => Ok(read.map(|(entry, _)| entry)),
            }
        })
    }

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        Box::pin(async move {
            let (key, alias) = self.pair(key).await?;
            let record = self.inner.resolve(key, attempt, answer.clone()).await?;
            if let Some(alias) = alias {
                // Unlike a record that is read, this has even a large body.
                drop(self.inner.resolve(alias.key, alias.token, answer).await);
            }
            Ok(record)
        })
    }

    fn release(&self, key: KeyId, attempt: FencingToken) -> BoxFuture<'_, Result<(), DecideError>> {
        Box::pin(async move {
            let (key, alias) = self.pair(key).await?;
            self.inner.release(key, attempt).await?;
            self.catch_up(alias).await;
            Ok(())
        })
    }

    fn force(
        &self,
        key: KeyId,
        attempt: Option<FencingToken>,
        longest_call: Duration,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        Box::pin(async move {
            let (key, alias) = self.pair(key).await?;
            let forced = self.inner.force(key, attempt, longest_call).await;
            match alias.filter(|alias| alias.state == KeyState::InProgress) {
                // The holder can be stuck after it has ended the key.
                Some(alias)
                    if matches!(
                        forced,
                        Ok(()) | Err(DecideError::NotHeld | DecideError::Completed)
                    ) =>
                {
                    self.inner.force(alias.key, Some(alias.token), longest_call).await
                }
                _ => forced,
            }
        })
    }

    fn erase(&self, key: KeyId) -> BoxFuture<'_, Result<Entry, EraseError>> {
        Box::pin(async move {
            let (key, alias) = self.pair(key).await?;
            let entry = self.inner.erase(key).await?;
            if let Some(alias) = alias.filter(|alias| alias.state != KeyState::Unknown) {
                self.inner.erase(alias.key).await?;
            }
            Ok(entry)
        })
    }

    fn amend(
        &self,
        key: KeyId,
        attempt: FencingToken,
        amendment: Amendment,
    ) -> BoxFuture<'_, Result<(), EraseError>> {
        Box::pin(async move {
            let (key, alias) = self.pair(key).await?;
            let amended = self.inner.amend(key, attempt, amendment).await;
            if matches!(amended, Ok(()) | Err(EraseError::NotAnnounced(_))) {
                match (alias, amendment) {
                    (Some(alias), Amendment::ReleaseCompleted { .. })
                        if alias.state != KeyState::Unknown =>
                    {
                        self.inner.amend(alias.key, alias.token, amendment).await?;
                    }
                    (alias, _) => self.catch_up(alias).await,
                }
            }
            amended
        })
    }

    fn between(&self, first: KeyId, last: KeyId) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        self.inner.between(first, last)
    }

    fn note(
        &self,
        key: KeyId,
        attempt: FencingToken,
        probed: Probed,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        self.inner.note(key, attempt, probed)
    }

    fn unsettled(&self) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        self.inner.unsettled()
    }

    fn is_on_duty(&self) -> BoxFuture<'_, Result<bool, LedgerError>> {
        self.inner.is_on_duty()
    }

    fn unknown_ids(&self) -> BoxFuture<'_, Result<UnknownIds, LedgerError>> {
        self.inner.unknown_ids()
    }

    fn is_duty_in_doubt(&self) -> bool {
        self.inner.is_duty_in_doubt()
    }

    fn znode_path(&self, key: &KeyId) -> Option<String> {
        self.inner.znode_path(key)
    }

    fn watched(&self, days: u32) -> BoxFuture<'_, Result<Vec<Counts>, LedgerError>> {
        self.inner.watched(days)
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        self.inner.describe()
    }
}
