//! Runs batches, reads and scans as scripts on the primary.

use std::{str, sync::LazyLock, time::Duration};

use bytes::Bytes;
use oncegate_ledger::BoxFuture;
use redis::{FromRedisValue, Script, ScriptInvocation, cmd};

use super::{Durability, Settings, link::Link};
use crate::{
    drivers::{
        dial::{Servers, malformed},
        index,
        standby::{PEER_TIMEOUT, Peer, judge, replaced},
        targets::{Turns, ask_all},
    },
    store::{
        ALONE, Applied, Batch, ChangeResult, Expect, MAX_CHANGES, MAX_GROWN_CHANGES, MAX_PAGE,
        Mark, Range, Row, Scan, Standby, Status, Store, StoreError,
    },
};

#[derive(Debug)]
pub(super) struct Connection {
    settings: Settings,
    servers: Servers<Link>,
}

/// The reply of `apply.lua`.
type Reply = (u64, String, Vec<Option<Vec<u8>>>);

/// How long replicas may take to confirm a batch.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(1);

const VERSION_DIGITS: usize = 16;

/// A full server refuses a script without this flag before it starts. No script has `no-writes`, so
/// a primary that became a replica refuses them all.
const ALLOW_OOM: &str = "flags=allow-oom";

static APPLY_NEW_KEYS: LazyLock<Script> = LazyLock::new(|| script("", include_str!("apply.lua")));
static APPLY: LazyLock<Script> = LazyLock::new(|| script(ALLOW_OOM, include_str!("apply.lua")));
static SCAN: LazyLock<Script> = LazyLock::new(|| script(ALLOW_OOM, include_str!("scan.lua")));
static REPAIR: LazyLock<Script> = LazyLock::new(|| script(ALLOW_OOM, include_str!("repair.lua")));
static RAISE: LazyLock<Script> = LazyLock::new(|| script(ALLOW_OOM, include_str!("raise.lua")));
static READ: LazyLock<Script> =
    LazyLock::new(|| script(ALLOW_OOM, "return redis.call('HMGET', rows, unpack(ARGV))"));

fn script(flags: &str, body: &str) -> Script {
    let shebang = format!("#!lua {flags}");
    Script::new(&[shebang.trim_end(), include_str!("layout.lua"), body].join("\n"))
}

fn row(host: &str, stored: &[u8]) -> Result<Row, StoreError> {
    let parsed = stored.split_at_checked(VERSION_DIGITS).and_then(|(version, rest)| {
        let version = str::from_utf8(version).ok()?.parse().ok()?;
        let (rank, value) = index::split(rest)?;
        Some(Row { version, rank, value: Bytes::copy_from_slice(value) })
    });
    parsed.ok_or_else(|| malformed(host))
}

fn optional_row(host: &str, stored: Option<&[u8]>) -> Result<Option<Row>, StoreError> {
    stored.map(|stored| row(host, stored)).transpose()
}

fn applied(host: &str, (version, server, rows): Reply) -> Result<Applied, StoreError> {
    let rows = rows.iter().map(Option::as_deref);
    if version == 0 {
        let values = rows.map(|stored| optional_row(host, stored).map(|row| Some(row?.value)));
        return Ok(Applied::Refused { server, guards: values.collect::<Result<_, _>>()? });
    }
    let outcomes = rows.map(|stored| match stored {
        Some(b"1") => Ok(ChangeResult::Done(version)),
        found => optional_row(host, found).map(ChangeResult::Found),
    });
    outcomes.collect::<Result<_, _>>().map(Applied::Yes)
}

/// Waits until enough replicas have everything that this connection has written.
async fn replicate(link: &mut Link, min_replicas: usize) -> Result<(), StoreError> {
    let mut wait = cmd("WAIT");
    wait.arg(min_replicas).arg(REPLICA_TIMEOUT.as_millis().to_string());
    let replicas: usize = link.run(&wait).await?;
    if replicas >= min_replicas {
        return Ok(());
    }
    Err(StoreError::Unavailable(format!(
        "{}: {replicas} of {min_replicas} replicas confirmed a write within {REPLICA_TIMEOUT:?}; \
         start the replicas, or lower ledger.redis.min_replicas",
        link.host
    )))
}

async fn status(
    link: &mut Link,
    durability: Durability,
    min_replicas: usize,
) -> Result<Status, StoreError> {
    let info = link.info().await?;
    info.check_primary(&link.host)?;
    let unsafe_settings = link.unsafe_settings(durability).await?;
    // Only a server that syncs, and that no replica can replace, keeps all writes in a restart.
    let is_alone = durability == Durability::Fsync
        && unsafe_settings.is_empty()
        && info.field("repl_backlog_active") == Some("0");
    Ok(Status {
        server: info.server(),
        lineage: Some(if is_alone { ALONE.to_owned() } else { info.server() }),
        address: link.host.clone(),
        release: info.release().to_owned(),
        clock: info.clock(),
        size: info.size(),
        capacity: info.capacity(),
        promoted_from: info.promoted_from(),
        lacks_replicas: info.replicas() < min_replicas,
        risk: info.eviction(&link.host).filter(|_| unsafe_settings.is_empty()),
        max_changes: MAX_GROWN_CHANGES,
        max_deletes: Some(MAX_CHANGES),
        unsafe_settings,
        ..Status::default()
    })
}

/// Needs only `INFO`. `WAIT` would count only the writes of its own connection.
async fn standby(
    link: &mut Link,
    settings: &Settings,
    mark: &mut Mark,
) -> Result<Standby, StoreError> {
    let info = link.info().await?;
    if !info.is_primary() || info.server() != mark.server {
        return Err(replaced(&link.host));
    }
    mark.position = mark.position.or(info.offset());
    let ask = |target| {
        let (settings, server) = (settings.clone(), mark.server.clone());
        async move {
            let info = Link::open(&settings, target).await?.info().await?;
            Ok(match (info.is_primary(), info.server() == server) {
                (true, true) => Peer::Same,
                (true, false) => Peer::Primary,
                (false, _) => Peer::Standby(None),
            })
        }
    };
    let peers = ask_all(&settings.hosts, PEER_TIMEOUT, ask).await;
    Ok(judge(mark.position, &info.followers(), &peers))
}

// === impl Connection ===

impl Connection {
    pub(super) fn new(settings: &Settings) -> Self {
        Self { settings: settings.clone(), servers: Servers::new(Turns::new(&settings.hosts)) }
    }

    /// Works in pages, so that the server keeps answering. If it is cancelled, the store stays damaged.
    pub(super) async fn repair(&mut self) -> Result<(), StoreError> {
        let mut cursor = "0".to_owned();
        loop {
            let mut call = self.call(&REPAIR);
            call.arg(&cursor).arg(MAX_PAGE);
            cursor = self.invoke(&call, |_, cursor: String| Ok(cursor)).await?;
            if cursor == "0" {
                return Ok(());
            }
        }
    }

    fn call(&self, script: &'static Script) -> ScriptInvocation<'static> {
        let mut call = script.prepare_invoke();
        for key in ["rows", "names", "ranks"] {
            call.key(format!("{}:{key}", self.settings.prefix));
        }
        call
    }

    async fn link(&mut self) -> Result<&mut Link, StoreError> {
        let settings = &self.settings;
        self.servers.link(|target| Link::open_primary(settings, target)).await
    }

    async fn invoke<R: FromRedisValue, T>(
        &mut self,
        call: &ScriptInvocation<'_>,
        parse: impl FnOnce(&str, R) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let link = self.link().await?;
        let result = link.invoke(call).await.and_then(|reply| parse(&link.host, reply));
        self.servers.after(result)
    }
}

impl Store for Connection {
    fn apply<'a>(&'a mut self, batch: &'a Batch) -> BoxFuture<'a, Result<Applied, StoreError>> {
        let mut call = self.call(if batch.has_new_keys { &APPLY_NEW_KEYS } else { &APPLY });
        call.arg(&batch.server).arg(batch.guards.len());
        for (name, value) in &batch.guards {
            call.arg(&name[..]).arg(value.as_deref().unwrap_or_default());
        }
        for change in &batch.changes {
            call.arg(&change.name[..]);
            match change.expect {
                Expect::Absent => call.arg("absent"),
                Expect::Version { version, .. } => call.arg(format!("{version:0VERSION_DIGITS$}")),
                Expect::Any { .. } => call.arg("any"),
                Expect::Nothing => call.arg("nothing"),
            };
            let put = change.put.as_ref().map(|(rank, value)| index::entry(*rank, value));
            call.arg(put.unwrap_or_default());
        }
        Box::pin(async move {
            let min_replicas = self.settings.min_replicas;
            let link = self.link().await?;
            let mut result = link.invoke(&call).await.and_then(|reply| applied(&link.host, reply));
            if min_replicas > 0 && matches!(result, Ok(Applied::Yes(_))) {
                result = replicate(link, min_replicas).await.and(result);
            }
            self.servers.after(result)
        })
    }

    fn read<'a>(
        &'a mut self,
        names: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Vec<Option<Row>>, StoreError>> {
        Box::pin(async move {
            if names.is_empty() {
                return Ok(Vec::new());
            }
            let mut call = self.call(&READ);
            for name in names {
                call.arg(&name[..]);
            }
            let parse = |host: &str, rows: Vec<Option<Vec<u8>>>| {
                rows.iter().map(|stored| optional_row(host, stored.as_deref())).collect()
            };
            self.invoke(&call, parse).await
        })
    }

    fn scan<'a>(
        &'a mut self,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Vec<(Bytes, Row)>, StoreError>> {
        let (set, from, to, descending) = match &scan.range {
            Range::Names { from, to } => ("names", from.to_vec(), to.to_vec(), false),
            Range::Ranks { from, to, descending } => {
                ("ranks", index::entry(from.0, &from.1), index::entry(to.0, &to.1), *descending)
            }
        };
        let (from, to) = ([b"[", &from[..]].concat(), [b"(", &to[..]].concat());
        let mut call = self.call(&SCAN);
        call.arg(set).arg(scan.with_values);
        if descending {
            call.arg(to).arg(from).arg("REV");
        } else {
            call.arg(from).arg(to);
        }
        call.arg("BYLEX").arg("LIMIT").arg(0).arg(scan.limit);
        Box::pin(async move {
            let parse = |host: &str, page: Vec<(Vec<u8>, Vec<u8>)>| {
                let rows = page.into_iter();
                rows.map(|(name, stored)| Ok((name.into(), row(host, &stored)?))).collect()
            };
            self.invoke(&call, parse).await
        })
    }

    fn status(&mut self) -> BoxFuture<'_, Result<Status, StoreError>> {
        Box::pin(async move {
            let Settings { durability, min_replicas, .. } = self.settings;
            let result = status(self.link().await?, durability, min_replicas).await;
            let shared_address = self.servers.turns.shared_address();
            self.servers.after(result).map(|status| Status { shared_address, ..status })
        })
    }

    fn raise(&mut self, version: u64) -> BoxFuture<'_, Result<bool, StoreError>> {
        let mut call = self.call(&RAISE);
        call.arg(version);
        Box::pin(async move { self.invoke(&call, |_, is_raised| Ok(is_raised)).await })
    }

    fn standby<'a>(&'a mut self, mark: &'a mut Mark) -> BoxFuture<'a, Result<Standby, StoreError>> {
        Box::pin(async move {
            let settings = self.settings.clone();
            let result = standby(self.link().await?, &settings, mark).await;
            self.servers.after(result)
        })
    }

    fn split(&self) -> BoxFuture<'static, Vec<Box<dyn Store>>> {
        let (settings, turns) = (self.settings.clone(), self.servers.turns.split());
        let only = move |turns| Self { settings: settings.clone(), servers: Servers::new(turns) };
        Box::pin(async move { turns.await.into_iter().map(|it| Box::new(only(it)) as _).collect() })
    }

    fn successor(&self) -> Option<Box<dyn Store>> {
        let turns = self.servers.turns.successor()?;
        Some(Box::new(Self { settings: self.settings.clone(), servers: Servers::new(turns) }))
    }

    fn primary(&self) -> Option<String> {
        self.servers.turns.name()
    }

    fn addresses(&self) -> usize {
        self.servers.turns.addresses()
    }

    fn leave(&mut self) {
        self.servers.leave();
    }
}
