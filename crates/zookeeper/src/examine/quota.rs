//! Reads the quotas that cover the ledger, and their use.
//!
//! A test write can't show a full quota: it is one empty node, and a payment needs more.

use oncegate_ledger::Severity;

use super::{Client, Examination, RequestError, Silent};
use crate::heap::{Size, capacity, cost};

const SUBJECT: &str = "quota";

/// Below this node, the path of each quota has the two nodes that follow.
const QUOTAS: &str = "/zookeeper/quota";
const LIMITS: &str = "zookeeper_limits";
const USE: &str = "zookeeper_stats";

/// The most paths that are searched for a quota.
const MAX_PATHS: usize = 100;

/// In percent.
const NEARLY_FULL: u64 = 80;

const REMEDY: &str = "raise it with `setquota` in zkCli, or remove it with `delquota`";

const REACHED_FIRST: &str = "the ledger can reach this hard limit before the gateways refuse new keys, \
                             and servers with enforceQuota then refuse the responses of running payments";

/// Something that a quota limits.
struct Resource {
    unit: &'static str,
    /// The name of its use, and of its soft limit.
    name: &'static str,
    hard_limit: &'static str,
    /// With less room than this, a few requests at once reach the limit.
    min_room: u64,
    /// The most of it that keys can use while they take this many bytes of the heap.
    most_used_by: fn(u64) -> u64,
}

const RESOURCES: [Resource; 2] = [
    Resource {
        unit: "nodes",
        name: "count",
        hard_limit: "countHardLimit",
        min_room: 20,
        most_used_by: most_nodes,
    },
    Resource {
        unit: "bytes",
        name: "bytes",
        hard_limit: "byteHardLimit",
        min_room: 16 << 10,
        most_used_by: most_bytes,
    },
];

/// The texts of a quota's two nodes.
struct Quota {
    path: String,
    limits: String,
    used: String,
}

/// Where `ledger.zookeeper.heap` stops the ledger, in bytes of the heap.
#[derive(Clone, Copy)]
struct Ceiling {
    capacity: u64,
    /// What the ledger can still gain.
    left: u64,
}

/// Each key has two nodes, and the most keys fit if their records are tiny.
fn most_nodes(heap_bytes: u64) -> u64 {
    2 * (heap_bytes / cost(0))
}

/// With large records, nearly all of the heap's bytes count for a quota.
fn most_bytes(heap_bytes: u64) -> u64 {
    heap_bytes
}

// === impl Examination ===

impl Examination<'_> {
    /// `size` is that of the ledger, if it could be read.
    pub(super) async fn quota(
        &mut self,
        client: &Client,
        size: Option<Size>,
    ) -> Result<(), Silent> {
        let root = self.layout.root().to_owned();
        let found = find(client, &root).await;
        let Ok((quotas, is_complete)) = self.answered(SUBJECT, found)? else {
            let detail = format!("not checked, because these credentials may not read {QUOTAS}");
            self.push(Severity::Warn, SUBJECT, detail);
            return Ok(());
        };
        let ceiling = self.settings.key_rules.heap().map(|heap| Ceiling {
            capacity: capacity(heap),
            left: capacity(heap).saturating_sub(size.map_or(0, Size::total)),
        });
        let mut judged = Vec::new();
        for quota in &quotas {
            judged.extend(RESOURCES.iter().filter_map(|resource| quota.judge(resource, ceiling)));
        }
        if !is_complete {
            let detail = format!("only {MAX_PATHS} paths in {QUOTAS} were checked");
            self.push(Severity::Warn, SUBJECT, detail);
        } else if judged.is_empty() {
            self.push(Severity::Ok, SUBJECT, format!("{QUOTAS} has no limit for {root}"));
        }
        for (severity, detail) in judged {
            self.push(severity, SUBJECT, detail);
        }
        Ok(())
    }
}

/// Finds the quotas above, on and below `root`. Also returns whether it has searched all paths.
async fn find(client: &Client, root: &str) -> Result<(Vec<Quota>, bool), RequestError> {
    let above = root.match_indices('/').skip(1).map(|(at, _)| root[..at].to_owned());
    let mut paths: Vec<_> = above.chain([root.to_owned()]).collect();
    let mut quotas = Vec::new();
    for index in 0..MAX_PATHS {
        let Some(path) = paths.get(index).cloned() else { break };
        let names = client.children(&format!("{QUOTAS}{path}")).await?.unwrap_or_default();
        if names.iter().any(|name| name == LIMITS) {
            let limits = text(client, &path, LIMITS).await?;
            let used = text(client, &path, USE).await?;
            quotas.push(Quota { path: path.clone(), limits, used });
        }
        if path.len() >= root.len() {
            let below = names.iter().filter(|name| ![LIMITS, USE].contains(&name.as_str()));
            paths.extend(below.map(|name| format!("{path}/{name}")));
        }
    }
    Ok((quotas, paths.len() <= MAX_PATHS))
}

async fn text(client: &Client, path: &str, name: &str) -> Result<String, RequestError> {
    let node = client.get(&format!("{QUOTAS}{path}/{name}")).await?;
    Ok(node.map_or_default(|node| String::from_utf8_lossy(&node.data).into_owned()))
}

/// Reads a text like `count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=50`, in which -1 is none.
fn number(text: &str, name: &str) -> Option<u64> {
    let mut pairs = text.split([',', ';']).filter_map(|pair| pair.split_once('='));
    pairs.find(|(own, _)| *own == name)?.1.trim_end_matches('=').parse().ok()
}

// === impl Quota ===

impl Quota {
    /// `None` if it doesn't limit this resource. `ceiling` is `None` without `ledger.zookeeper.heap`.
    fn judge(&self, resource: &Resource, ceiling: Option<Ceiling>) -> Option<(Severity, String)> {
        let (path, unit) = (&self.path, resource.unit);
        let hard = number(&self.limits, resource.hard_limit);
        let limit = hard.or_else(|| number(&self.limits, resource.name))?;
        let Some(used) = number(&self.used, resource.name) else {
            let detail = format!("{path} may have {limit} {unit}, but its use can't be read");
            return Some((Severity::Warn, detail));
        };
        let found = format!("{path} uses {used} of {limit} {unit}");
        let effect = "servers with enforceQuota refuse payments at this hard limit";
        Some(if hard.is_none() {
            (Severity::Ok, format!("{found}; above this soft limit, the servers only log"))
        } else if limit.saturating_sub(used) < resource.min_room {
            (Severity::Fail, format!("{found}, so too few are left; {effect}: {REMEDY}"))
        } else if used.saturating_mul(100) / limit >= NEARLY_FULL {
            (Severity::Warn, format!("{found}; {effect}: {REMEDY}"))
        } else if let Some(remedy) = resource.remedy_if_reached_first(limit, used, ceiling) {
            (Severity::Warn, format!("{found}; {REACHED_FIRST}: {remedy}"))
        } else {
            (Severity::Ok, found)
        })
    }
}

// === impl Resource ===

impl Resource {
    /// What to do if the ledger can reach this hard `limit` before the gateways refuse new keys.
    fn remedy_if_reached_first(
        &self,
        limit: u64,
        used: u64,
        ceiling: Option<Ceiling>,
    ) -> Option<String> {
        let Some(ceiling) = ceiling else {
            return Some(
                "write `ledger.zookeeper.heap`, or remove the quota with `delquota`".into(),
            );
        };
        // Other users below the quota's path can have a part of `used`.
        let with_todays_use = used.saturating_add((self.most_used_by)(ceiling.left));
        let needed = with_todays_use.max((self.most_used_by)(ceiling.capacity));
        // A tenth more, so that the advice still holds after a few more nodes.
        let advised = needed.saturating_add(needed / 10);
        let unit = self.unit;
        (limit < needed).then(|| {
            format!(
                "raise it to {advised} {unit} with `setquota`, or lower `ledger.zookeeper.heap`"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn severities(quota: &Quota, ceiling: Option<Ceiling>) -> Vec<Severity> {
        RESOURCES.iter().filter_map(|resource| Some(quota.judge(resource, ceiling)?.0)).collect()
    }

    #[test]
    fn only_a_hard_limit_with_little_room_is_reported() {
        let nodes = "count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=1000";
        let bytes = "count=-1,bytes=-1=;byteHardLimit=90000;countHardLimit=-1";
        for (limits, used, severity) in [
            (nodes, "count=799,bytes=89000", Severity::Ok),
            (nodes, "count=800,bytes=0", Severity::Warn),
            (nodes, "count=998,bytes=0", Severity::Fail),
            (nodes, "", Severity::Warn),
            (bytes, "count=1,bytes=89000", Severity::Fail),
            ("count=5,bytes=-1", "count=9,bytes=0", Severity::Ok),
        ] {
            let quota = Quota { path: "/a".into(), limits: limits.into(), used: used.into() };
            let tiny = Some(Ceiling { capacity: 1000, left: 1000 });
            assert_eq!(severities(&quota, tiny), [severity], "{limits} {used}");
        }
    }

    #[test]
    fn a_hard_limit_that_comes_before_that_of_the_heap_is_reported() {
        let empty = Some(Ceiling { capacity: 40_000_000, left: 40_000_000 });
        let half_full = Some(Ceiling { capacity: 40_000_000, left: 20_000_000 });
        for (limits, used, ceiling, severity) in [
            ("byteHardLimit=30000000", "bytes=0", empty, Severity::Warn),
            ("byteHardLimit=50000000", "bytes=0", empty, Severity::Ok),
            ("byteHardLimit=50000000", "bytes=0", None, Severity::Warn),
            ("byteHardLimit=50000000", "bytes=20000000", half_full, Severity::Ok),
            // A neighbour uses these bytes.
            ("byteHardLimit=50000000", "bytes=20000000", empty, Severity::Warn),
            ("countHardLimit=80000", "count=0", empty, Severity::Warn),
            ("countHardLimit=90000", "count=0", empty, Severity::Ok),
            ("bytes=5", "bytes=0", empty, Severity::Ok),
        ] {
            let quota = Quota { path: "/a".into(), limits: limits.into(), used: used.into() };
            assert_eq!(severities(&quota, ceiling), [severity], "{limits} {used}");
        }
    }
}
