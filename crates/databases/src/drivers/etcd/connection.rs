//! Runs batches, reads and scans on a member that has a leader.

use std::time::Duration;

use bytes::Bytes;
use oncegate_ledger::BoxFuture;
use tokio::{time::Instant, try_join};

use super::{
    Settings,
    layout::{self, Layout},
    link::Link,
    logins::Logins,
    messages::{MemberStatus, Txn},
    pager::{Pager, Span},
};
use crate::{
    drivers::{
        dial::{Servers, malformed},
        targets::Turns,
    },
    store::{Applied, Batch, MAX_PAGE, Range, Row, Scan, Status, Store, StoreError},
};

#[derive(Debug)]
pub(super) struct Connection {
    servers: Servers<Link>,
    logins: Logins,
    keys: Keys,
}

/// The part of a connection that outlives its links.
#[derive(Debug)]
struct Keys {
    settings: Settings,
    layout: Layout,
    pager: Pager,
    /// Whether the store was full at the last status, and when that was.
    was_full: Option<(bool, Instant)>,
}

/// How long a size is used to decide whether there is room for new keys.
const MAX_SIZE_AGE: Duration = Duration::from_secs(1);

/// By default, etcd allows 128 operations. They include the three within one change, and two more changes.
const MAX_TXN_CHANGES: usize = 120;

async fn read(link: &mut Link, reads: &Txn) -> Result<Vec<Option<Row>>, StoreError> {
    let reply = link.call(reads).await?;
    layout::rows(&reply.replies).ok_or_else(|| malformed(&link.host))
}

fn refused(server: String, guards: Vec<Option<Row>>) -> Applied {
    Applied::Refused { server, guards: guards.into_iter().map(|row| Some(row?.value)).collect() }
}

// === impl Connection ===

impl Connection {
    pub(super) fn new(settings: &Settings) -> Self {
        let keys = Keys {
            settings: settings.clone(),
            layout: Layout::new(&settings.prefix),
            pager: Pager::default(),
            was_full: None,
        };
        Self { servers: Servers::new(Turns::new(&settings.hosts)), logins: Logins::default(), keys }
    }

    async fn link(&mut self) -> Result<(&mut Link, &mut Keys), StoreError> {
        let settings = &self.keys.settings;
        let link = self.servers.link(|target| self.logins.open(settings, target)).await?;
        Ok((link, &mut self.keys))
    }
}

impl Store for Connection {
    fn apply<'a>(&'a mut self, batch: &'a Batch) -> BoxFuture<'a, Result<Applied, StoreError>> {
        Box::pin(async move {
            let (link, keys) = self.link().await?;
            let result = keys.apply(link, batch).await;
            self.servers.after(result)
        })
    }

    fn read<'a>(
        &'a mut self,
        names: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Vec<Option<Row>>, StoreError>> {
        Box::pin(async move {
            let (link, keys) = self.link().await?;
            let result = keys.read(link, names).await;
            self.servers.after(result)
        })
    }

    fn scan<'a>(
        &'a mut self,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Vec<(Bytes, Row)>, StoreError>> {
        Box::pin(async move {
            let (link, keys) = self.link().await?;
            let result = keys.scan(link, scan).await;
            self.servers.after(result)
        })
    }

    fn status(&mut self) -> BoxFuture<'_, Result<Status, StoreError>> {
        Box::pin(async move {
            let (link, keys) = self.link().await?;
            let result = keys.status(link).await;
            self.servers.after(result)
        })
    }

    fn successor(&self) -> Option<Box<dyn Store>> {
        let turns = self.servers.turns.successor()?;
        Some(Box::new(Self { servers: Servers::new(turns), ..Self::new(&self.keys.settings) }))
    }

    fn addresses(&self) -> usize {
        self.servers.turns.addresses()
    }

    fn leave(&mut self) {
        self.servers.leave();
    }
}

// === impl Keys ===

impl Keys {
    async fn apply(&mut self, link: &mut Link, batch: &Batch) -> Result<Applied, StoreError> {
        // A transaction can't compare the id of its cluster, but a link keeps its id.
        if batch.server != link.server() {
            let guards = read(link, &self.layout.read_guards(batch)).await?;
            return Ok(refused(link.server(), guards));
        }
        if batch.has_new_keys {
            if self.was_full.is_none_or(|(_, seen)| seen.elapsed() >= MAX_SIZE_AGE) {
                self.status(link).await?;
            }
            if self.was_full.is_some_and(|(is_full, _)| is_full) {
                return Err(StoreError::Full);
            }
        }
        let reply = link.call(&self.layout.batch(batch)).await?;
        let applied = if reply.succeeded {
            layout::outcomes(&reply).map(Applied::Yes)
        } else {
            layout::rows(&reply.replies).map(|guards| refused(link.server(), guards))
        };
        applied.ok_or_else(|| malformed(&link.host))
    }

    /// A transaction has at most a page of reads, and etcd runs it on one core. So two run at once.
    async fn read(&self, link: &mut Link, names: &[Bytes]) -> Result<Vec<Option<Row>>, StoreError> {
        let (first, second) = names.split_at(names.len().min(MAX_PAGE));
        let first = self.layout.read(first.iter(), 0);
        if second.is_empty() {
            return read(link, &first).await;
        }
        let (mut twin, second) = (link.twin(), self.layout.read(second.iter(), 0));
        let (mut rows, more) = try_join!(read(link, &first), read(&mut twin, &second))?;
        rows.extend(more);
        Ok(rows)
    }

    async fn scan(
        &mut self,
        link: &mut Link,
        scan: &Scan,
    ) -> Result<Vec<(Bytes, Row)>, StoreError> {
        let layout = &self.layout;
        let (from, to, is_descending) = match &scan.range {
            Range::Names { from, to } => (layout.row_key(from), layout.row_key(to), false),
            Range::Ranks { from, to, descending } => {
                (layout.rank_key(from.0, &from.1), layout.rank_key(to.0, &to.1), *descending)
            }
        };
        let bounds = Span { from, to, is_descending };
        let (found, revision) = self.pager.page(link, bounds, scan.limit).await?;
        let page: Option<Vec<_>> = found.into_iter().map(|it| layout.named_row(&it)).collect();
        let mut page = page.ok_or_else(|| malformed(&link.host))?;
        if scan.with_values && matches!(scan.range, Range::Ranks { .. }) && !page.is_empty() {
            let reads = layout.read(page.iter().map(|(name, _)| name), revision);
            for ((_, indexed), row) in page.iter_mut().zip(read(link, &reads).await?) {
                // Only a delete from outside leaves an entry without its row. The empty value
                // makes the row unreadable, and keeps the page full.
                indexed.value = row.map_or_default(|row| row.value);
            }
        }
        Ok(page)
    }

    async fn status(&mut self, link: &mut Link) -> Result<Status, StoreError> {
        let member = link.call(&MemberStatus {}).await?;
        // The file never shrinks by itself, but etcd fills its free pages before it grows.
        let (size, capacity) = (member.size_in_use, self.settings.capacity(member.quota));
        // Older releases don't count nested puts against the quota, and newer ones then refuse every write.
        self.was_full = Some((size >= capacity || member.has_no_space(), Instant::now()));
        Ok(Status {
            server: link.server(),
            address: link.host.clone(),
            release: member.version,
            size,
            capacity: Some(capacity),
            file: Some((member.file_size, self.settings.quota(member.quota))),
            max_changes: MAX_TXN_CHANGES,
            ..Status::default()
        })
    }
}
