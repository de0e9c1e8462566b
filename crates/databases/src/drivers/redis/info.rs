//! Reads the reply to `INFO`.

use oncegate_core::domain::Timestamp;

use crate::{
    drivers::{dial, standby::Followers},
    store::StoreError,
};

/// Lines like `role:master`.
#[derive(Debug)]
pub(super) struct Info(String);

/// The first release with flags in scripts. Valkey reports 7.2.
const OLDEST_RELEASE: (u32, u32) = (7, 0);

// === impl Info ===

impl Info {
    pub(super) fn new(text: String) -> Self {
        Self(text)
    }

    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    /// The same id as `apply.lua` computes.
    pub(super) fn server(&self) -> String {
        ["run_id", "master_replid"].map(|name| self.field(name).unwrap_or_default()).join("/")
    }

    /// The replication id of the primary that it has followed since its start.
    pub(super) fn promoted_from(&self) -> Option<String> {
        // A primary that restarts from a snapshot shows its own former id in the same field. Unlike a promoted
        // replica, it has received nothing.
        if self.number("total_net_repl_input_bytes") == Some(0) {
            return None;
        }
        self.field("master_replid2")
            .filter(|id| id.contains(|digit| digit != '0'))
            .map(str::to_owned)
    }

    pub(super) fn mode(&self) -> Option<&str> {
        self.field("redis_mode").or_else(|| self.field("server_mode"))
    }

    /// Describes a policy that can evict the ledger. Servers that forbid `CONFIG` still show it.
    pub(super) fn eviction(&self, host: &str) -> Option<String> {
        let policy =
            self.field("maxmemory_policy").filter(|policy| policy.starts_with("allkeys-"))?;
        Some(format!(
            "{host} has `maxmemory-policy {policy}`, so it can evict the ledger; set `noeviction`"
        ))
    }

    pub(super) fn release(&self) -> &str {
        self.field("valkey_version").or_else(|| self.field("redis_version")).unwrap_or_default()
    }

    pub(super) fn clock(&self) -> Option<Timestamp> {
        self.number("server_time_usec").map(|micros| Timestamp::from_millis(micros / 1000))
    }

    /// The bytes that count against [`capacity`](Self::capacity).
    pub(super) fn size(&self) -> u64 {
        let buffers = self.number("mem_not_counted_for_evict").unwrap_or(0);
        self.number("used_memory").unwrap_or(0).saturating_sub(buffers)
    }

    pub(super) fn capacity(&self) -> Option<u64> {
        self.number("maxmemory").filter(|bytes| *bytes > 0)
    }

    pub(super) fn is_primary(&self) -> bool {
        self.field("role") == Some("master")
    }

    /// How many replicas have all data and follow the changes.
    pub(super) fn replicas(&self) -> usize {
        let is_online = |line: &&str| line.starts_with("slave") && line.contains("state=online");
        self.0.lines().filter(is_online).count()
    }

    /// The end of the replication stream.
    pub(super) fn offset(&self) -> Option<u64> {
        self.number("master_repl_offset")
    }

    /// Reads lines like `slave0:ip=10.0.0.2,port=6379,state=online,offset=42,lag=0`.
    pub(super) fn followers(&self) -> Followers {
        let lines =
            self.0.lines().filter(|line| line.starts_with("slave") && line.contains("state="));
        let confirmed = |line: &str| {
            let offset = line.split(',').find_map(|it| it.strip_prefix("offset=")?.parse().ok());
            Some(offset.filter(|_| line.contains("state=online")).unwrap_or(0))
        };
        Followers {
            positions: lines.map(confirmed).collect(),
            is_synchronous: false,
            expects_one: self.field("repl_backlog_active") == Some("1"),
        }
    }

    pub(super) fn check_supported(&self, host: &str) -> Result<(), StoreError> {
        let release = self.field("redis_version").unwrap_or_default();
        let wrong = match self.mode() {
            Some("sentinel") => {
                "is a Sentinel; write the primary and its replicas in ledger.redis.hosts".to_owned()
            }
            _ if dial::is_older(release, OLDEST_RELEASE) => {
                format!("runs Redis {release}; upgrade it to Redis 7 or later, or to Valkey")
            }
            _ => return Ok(()),
        };
        Err(StoreError::Unusable(format!("{host} {wrong}")))
    }

    pub(super) fn check_primary(&self, host: &str) -> Result<(), StoreError> {
        if !self.is_primary() {
            Err(StoreError::Unavailable(format!("{host} is a replica")))
        } else if self.field("loading") == Some("1") {
            Err(StoreError::Unavailable(format!("{host} is loading its data")))
        } else {
            Ok(())
        }
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }
}
