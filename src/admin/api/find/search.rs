//! Runs one search: first through the running and the unknown keys, then through all keys.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, KeyState, LedgerError, ListError, Page, Query};
use tokio::{
    join,
    task::{JoinError, JoinSet, spawn_blocking},
};

use super::{
    super::{Api, view},
    Lines, MAX_MATCHES, MAX_SCANS, Searches,
    criteria::{Criteria, Hit, Verdict},
    groups::Matches,
    matched::{Matched, Rank},
    unseen::Unseen,
};
use crate::admin::{
    types::{Key, Likeness, Near, SearchEnd, SearchLine, SearchSummary},
    verdict,
};

#[expect(clippy::struct_excessive_bools, reason = "the flags don't depend on each other")]
pub(super) struct Search<'a> {
    api: &'a Api,
    searches: &'a Searches,
    criteria: Arc<Criteria>,
    /// Whether the lines get a summary.
    explain: bool,
    lines: &'a Lines,
    seen: &'a AtomicU64,
    /// The keys that were sent.
    matches: Matches,
    /// Whether it has left out matches that have the text in another reference than the order.
    has_more_matches: bool,
    /// The near matches, which the end lists.
    near: Vec<(Likeness, Entry)>,
    has_more_near: bool,
    /// The keys that have the text only as their amount or their caller. The end lists them, too.
    apart: Vec<(Matched, Entry)>,
    has_more_apart: bool,
    /// The keys that this gateway executed at the start, and that no page has had.
    executing: HashSet<KeyId>,
    /// These two count one pass through the keys, so that no key counts twice.
    read: u64,
    unseen: Unseen,
}

/// The keys of a page that the search lists.
type Hits = Vec<(Hit, Entry)>;

/// Why a search ended early.
#[derive(Debug, thiserror::Error)]
enum Stopped {
    #[error(
        "This gateway runs {MAX_SCANS} other searches, so this one saw no completed keys, and may have \
         missed running and unknown ones. Try again later."
    )]
    Busy,
    #[error(
        "The search stopped after {MAX_MATCHES} matches, so it can miss a second payment. If many callers \
         have this order, `oncegate keys paid-twice` compares all of them. Otherwise search for a rarer text."
    )]
    TooMany,
    #[error("The search stopped, because the ledger failed ({0}).")]
    Ledger(#[from] ListError),
    #[error("The search stopped, because its task has ended.")]
    Task(#[from] JoinError),
}

/// The keys of a page.
const PAGE: usize = 512;

/// The pages of each state that a search reads without a place among the scans.
const MAX_QUICK_PAGES: usize = 20;

/// How many of this gateway's running keys are read one by one. The scan finds the others.
const MAX_EXECUTING: usize = 128;

/// The near matches of each likeness that a search lists.
const MAX_NEAR: usize = 20;

/// The keys that a search lists apart. A text like `500` can equal the amount of very many.
const MAX_APART: usize = 20;

// === impl Search ===

impl<'a> Search<'a> {
    pub(super) fn new(
        api: &'a Api,
        searches: &'a Searches,
        criteria: Criteria,
        explain: bool,
        lines: &'a Lines,
        seen: &'a AtomicU64,
    ) -> Self {
        let executing = api.directory.executing().into_iter().take(MAX_EXECUTING).collect();
        let matches = Matches::new(criteria.text());
        let (criteria, unseen) = (Arc::new(criteria), Unseen::default());
        Self {
            api,
            searches,
            criteria,
            explain,
            lines,
            seen,
            matches,
            has_more_matches: false,
            near: Vec::new(),
            has_more_near: false,
            apart: Vec::new(),
            has_more_apart: false,
            executing,
            read: 0,
            unseen,
        }
    }

    /// Sends the matches, and returns the end. Cancel safe.
    pub(super) async fn run(mut self) -> SearchLine {
        let stopped = self.read_all().await.err().map(|stopped| stopped.to_string());
        let left_out = self.has_more_matches.then(|| {
            format!(
                "Over {MAX_MATCHES} keys have the text in another reference than `order`, or in a part of \
                 their key, and the search has left some of those out."
            )
        });
        let unseen = stopped.into_iter().chain(left_out).chain(self.criteria.blind_spot());
        let unseen: Vec<_> = unseen.chain(self.unseen.sentences(&*self.api.directory)).collect();
        let near = self
            .near
            .iter()
            .map(|(by, entry)| Near { by: *by, key: view::explained(entry, &*self.api.directory) });
        let apart = self.apart.iter().map(|(matched, entry)| self.view(matched, entry));
        let mut end = SearchEnd {
            complete: unseen.is_empty(),
            seen: self.seen.load(Ordering::Relaxed),
            unseen,
            was_unprotected: self.api.directory.was_unprotected(),
            near: near.collect(),
            more_near: self.has_more_near,
            apart: apart.collect(),
            more_apart: self.has_more_apart,
            ..SearchEnd::default()
        };
        self.matches.add_to(&mut end);
        let summary = self.summary(Some(&end));
        SearchLine { end: Some(end), summary, ..SearchLine::default() }
    }

    fn summary(&self, end: Option<&SearchEnd>) -> Option<SearchSummary> {
        self.explain.then(|| verdict::of_search(self.criteria.text(), &self.matches.keys(), end))
    }

    fn view(&self, matched: &Matched, entry: &Entry) -> Key {
        Key { matched: Some(matched.values()), ..view::explained(entry, &*self.api.directory) }
    }

    async fn read_all(&mut self) -> Result<(), Stopped> {
        let place = self.searches.scans.try_acquire();
        let max_pages = if place.is_ok() { usize::MAX } else { MAX_QUICK_PAGES };
        self.read_pages(Some(KeyState::InProgress), max_pages).await?;
        self.read_pages(Some(KeyState::Unknown), max_pages).await?;
        self.read_executing().await?;
        let _place = place.map_err(|_| Stopped::Busy)?;
        (self.read, self.unseen) = (0, Unseen::default());
        self.read_pages(None, usize::MAX).await
    }

    /// Compares each page while the ledger reads the next.
    async fn read_pages(
        &mut self,
        state: Option<KeyState>,
        max_pages: usize,
    ) -> Result<(), Stopped> {
        let (api, searches) = (self.api, self.searches);
        let read =
            |after| api.operator.scan(Query { state, limit: PAGE, after, ..Query::default() });
        let mut page = read(None).await?;
        for _ in 1..max_pages {
            let Some(after) = page.next.take() else { break };
            let both = async { join!(read(Some(after)), self.compare(page)) };
            let (next, compared) = searches.pace.turn(&*api.directory, both).await;
            self.send(compared?).await?;
            page = next?;
        }
        let matches = self.compare(page).await?;
        self.send(matches).await
    }

    /// ZooKeeper has no list of running keys, but a gateway knows its own.
    async fn read_executing(&mut self) -> Result<(), Stopped> {
        let mut reads = JoinSet::new();
        for key in self.executing.drain() {
            let operator = Arc::clone(&self.api.operator);
            reads.spawn(async move { operator.show(key).await });
        }
        // The scan reads these keys again, and reports errors.
        let entries = reads.join_all().await.into_iter().flatten().flatten().collect();
        let matches = self.compare(Page { entries, ..Page::default() }).await?;
        self.send(matches).await
    }

    /// Returns the matches of a page. Decrypts on another thread, because this runtime also sends the
    /// ledger's heartbeats. A page that repeats keys doesn't count.
    async fn compare(&mut self, page: Page) -> Result<Hits, JoinError> {
        let Page { entries, unreadable, is_repeated, .. } = page;
        if !self.executing.is_empty() {
            for entry in &entries {
                self.executing.remove(&entry.key);
            }
        }
        let (criteria, mut unseen) = (Arc::clone(&self.criteria), std::mem::take(&mut self.unseen));
        if !is_repeated {
            self.read += (entries.len() + unreadable.len()) as u64;
        }
        // Otherwise a key that only such a page has could not make the search incomplete.
        let counts = !is_repeated || unseen.is_empty();
        unseen.count_unreadable(if counts { unreadable.len() } else { 0 });
        let comparing = spawn_blocking(move || {
            let mut matches = Vec::new();
            for entry in entries {
                let (verdict, hit) = criteria.judge(&entry);
                if counts && verdict != Verdict::Clear {
                    unseen.count(verdict, &entry);
                }
                if let Some(hit) = hit {
                    matches.push((hit, entry));
                }
            }
            (matches, unseen)
        });
        let (matches, unseen) = comparing.await?;
        self.unseen = unseen;
        self.seen.fetch_max(self.read, Ordering::Relaxed);
        Ok(matches)
    }

    async fn send(&mut self, hits: Hits) -> Result<(), Stopped> {
        for (hit, entry) in hits {
            match hit {
                Hit::Near(likeness) => self.keep_near(likeness, entry).await,
                Hit::Exact(matched) if matched.rank == Rank::Apart => {
                    self.keep_apart(matched, entry).await;
                }
                Hit::Exact(matched) => self.send_match(matched, entry).await?,
            }
        }
        Ok(())
    }

    async fn send_match(&mut self, matched: Matched, entry: Entry) -> Result<(), Stopped> {
        if self.matches.update(&entry, &*self.api.directory) || !self.has_room(matched.rank)? {
            return Ok(());
        }
        // A page lacks the probe's notes, and can have an old copy of a key that was erased.
        let (matched, entry, failed): (_, _, Option<LedgerError>) =
            match self.api.operator.show(entry.key).await {
                Ok(Some(now)) if now.key != entry.key => (matched, entry, None),
                Ok(Some(now)) => match self.criteria.judge(&now).1 {
                    Some(Hit::Exact(it)) if it.rank != Rank::Apart && self.has_room(it.rank)? => {
                        (it, now, None)
                    }
                    Some(Hit::Exact(_) | Hit::Near(_)) | None => return Ok(()),
                },
                Ok(None) => return Ok(()),
                Err(error) => (matched, entry, Some(error)),
            };
        let key = self.view(&matched, &entry);
        self.matches.add(&entry, key.clone(), &matched, &*self.api.directory);
        let (found, summary) = (Some(key), self.summary(None));
        self.lines.send(&SearchLine { found, summary, ..SearchLine::default() });
        failed.map_or(Ok(()), |error| Err(ListError::from(error).into()))
    }

    /// Only the hits on the order stop a search. After too many others, it goes on to look for the order.
    fn has_room(&mut self, rank: Rank) -> Result<bool, Stopped> {
        if self.matches.count(rank) < MAX_MATCHES {
            return Ok(true);
        }
        if rank == Rank::Order {
            return Err(Stopped::TooMany);
        }
        self.has_more_matches = true;
        Ok(false)
    }

    /// Reads the key again, like a near match.
    async fn keep_apart(&mut self, matched: Matched, entry: Entry) {
        if self.apart.iter().any(|(_, known)| known.key == entry.key) {
            return;
        }
        if self.apart.len() == MAX_APART {
            self.has_more_apart = true;
            return;
        }
        match self.api.operator.show(entry.key).await {
            Ok(Some(now)) if now.key == entry.key => {
                if self.criteria.judge(&now).1 == Some(Hit::Exact(matched.clone())) {
                    self.apart.push((matched, now));
                }
            }
            Ok(Some(_)) | Err(_) => self.apart.push((matched, entry)),
            Ok(None) => {}
        }
    }

    /// Reads the key again, like a match. If that fails, the search goes on with the page's copy.
    async fn keep_near(&mut self, likeness: Likeness, entry: Entry) {
        if self.near.iter().any(|(_, known)| known.key == entry.key) {
            return;
        }
        if self.near.iter().filter(|(own, _)| *own == likeness).count() == MAX_NEAR {
            self.has_more_near = true;
            return;
        }
        match self.api.operator.show(entry.key).await {
            Ok(Some(now)) if now.key == entry.key => {
                if let Some(Hit::Near(likeness)) = self.criteria.judge(&now).1 {
                    self.near.push((likeness, now));
                }
            }
            Ok(Some(_)) | Err(_) => self.near.push((likeness, entry)),
            Ok(None) => {}
        }
    }
}
