//! Checks each Redis server for `oncegate doctor`.

use oncegate_ledger::Finding;

use super::{Durability, Settings, info::Info, link::Link};
use crate::{
    drivers::{
        dial::CONNECT_TIMEOUT,
        targets::{Target, ask_all},
    },
    store::StoreError,
    trouble::TWO_PRIMARIES_WARNING,
};

/// The use of `maxmemory` that gets a warning.
const NEARLY_FULL_PERCENT: u64 = 80;

pub(super) async fn examine(settings: &Settings) -> Vec<Finding> {
    let (mut findings, mut primaries) = (Vec::new(), Vec::new());
    for answer in ask_all(&settings.hosts, CONNECT_TIMEOUT, |it| ask(settings.clone(), it)).await {
        let subject = format!("server {}", answer.name());
        match answer.result {
            Ok((info, _)) if info.is_primary() => {
                findings.push(Finding::ok(subject, format!("primary, version {}", info.release())));
                primaries.push(info);
            }
            Ok((info, unsafe_settings)) => findings.push(replica(subject, &info, &unsafe_settings)),
            Err(error) => findings.push(error.into_finding(subject)),
        }
    }
    match primaries.as_slice() {
        [] => findings.push(Finding::fail(
            "primary",
            "no server in ledger.redis.hosts takes writes; start the primary, or promote a replica",
        )),
        [primary, others @ ..] if others.iter().all(|other| other.server() == primary.server()) => {
            findings.extend([replicas(settings.min_replicas, primary), memory(primary)]);
            findings.extend(cluster(primary));
        }
        _ => findings.push(Finding::fail(
            "primary",
            format!(
                "several servers take writes, so a key can run on each; stop the one that was \
                 replaced or has come back empty, or make it a replica; {TWO_PRIMARIES_WARNING}"
            ),
        )),
    }
    if settings.durability == Durability::Unchecked {
        let detail = "ledger.redis.durability is `unchecked`, so a crash can lose keys; check that the \
                      servers sync each write and evict nothing";
        findings.push(Finding::warn("durability", detail).with_unseen_settings(1));
    }
    findings
}

async fn ask(settings: Settings, target: Target) -> Result<(Info, Vec<String>), StoreError> {
    let mut link = Link::open(&settings, target).await?;
    let info = link.info().await?;
    link.check_cluster(&info, &settings.prefix).await?;
    Ok((info, link.unsafe_settings(settings.durability).await?))
}

fn replica(subject: String, info: &Info, unsafe_settings: &[String]) -> Finding {
    if info.field("master_link_status") != Some("up") {
        Finding::warn(subject, "this replica does not follow a primary; read its log")
    } else if unsafe_settings.is_empty() {
        Finding::ok(subject, format!("replica, version {}", info.release()))
    } else {
        let reasons = unsafe_settings.join("; ");
        Finding::warn(subject, format!("gateways would refuse it after a failover: {reasons}"))
    }
}

fn replicas(min_replicas: usize, primary: &Info) -> Finding {
    let online = primary.replicas();
    let found = format!("{online} online, and ledger.redis.min_replicas is {min_replicas}");
    if online < min_replicas {
        let remedy = "start the replicas, or lower it, but a failover can then lose keys";
        Finding::fail("replicas", format!("{found}; {remedy}"))
    } else if online > 0 && min_replicas == 0 {
        Finding::warn(
            "replicas",
            format!(
                "{found}; a failover can lose the keys of a gateway that dies with it, so raise it"
            ),
        )
    } else if online > 0 && online == min_replicas {
        Finding::warn("replicas", format!("{found}; the ledger stops if one fails, so add one"))
    } else {
        Finding::ok("replicas", found)
    }
}

/// A majority of the other primaries elects a new one, and a cluster with one shard has none.
fn cluster(primary: &Info) -> Option<Finding> {
    let detail = "a Redis Cluster with one shard never fails over by itself; unless a managed \
                  service promotes its replicas, use a primary with Sentinel instead";
    (primary.mode() == Some("cluster")).then(|| Finding::warn("failover", detail))
}

fn memory(primary: &Info) -> Finding {
    let size = primary.size();
    let Some(capacity) = primary.capacity() else {
        let remedy = "set it, so that a full server refuses new keys instead of being killed";
        let detail = format!("{} MiB used, without `maxmemory`; {remedy}", size >> 20);
        return Finding::warn("memory", detail);
    };
    let used = format!("{} of {} MiB used", size >> 20, capacity >> 20);
    let remedy =
        "raise `maxmemory`; never delete or evict keys, because their retries would run again";
    if size >= capacity {
        Finding::fail("memory", format!("{used}, so new keys are refused; {remedy}"))
    } else if size >= capacity / 100 * NEARLY_FULL_PERCENT {
        Finding::warn("memory", format!("{used}; {remedy}"))
    } else {
        Finding::ok("memory", used)
    }
}
