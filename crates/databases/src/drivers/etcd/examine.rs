//! Checks each member of etcd for `oncegate doctor`.

use oncegate_ledger::Finding;

use super::{
    Settings,
    clusters::ADVICE,
    layout::Layout,
    link::{Link, NO_SPACE_REMEDY},
    lookout::ensure_one_cluster,
    messages::{Get, ListMembers, StatusReply},
};
use crate::{drivers::dial::promptly, store::StoreError};

/// The use of the room for new keys that gets a warning.
const NEARLY_FULL_PERCENT: u64 = 80;

/// A younger cluster may not have reached its first compaction.
const MIN_REVISIONS_TO_COMPACT: u64 = 10_000;

pub(super) async fn examine(settings: &Settings) -> Vec<Finding> {
    let (mut findings, mut members) = (Vec::new(), Vec::new());
    for host in &settings.hosts {
        let subject = format!("member {host}");
        match promptly(host, Link::open(settings, host.clone())).await {
            Ok((link, status)) => {
                findings.push(member(subject, &status));
                members.push((link, status));
            }
            Err(error) => findings.push(error.into_finding(subject)),
        }
    }
    let agreement = ensure_one_cluster(settings).await;
    if let Err(error) = &agreement {
        findings.push(Finding::fail("cluster", error.to_string()));
    }
    let fullest = members.iter().map(|(_, status)| status).max_by_key(|status| status.size_in_use);
    findings.extend(fullest.map(|status| space(settings, status)));

    let voter = members.iter_mut().find(|(_, status)| status.leader != 0 && !status.is_learner);
    let Some((link, status)) = voter else {
        let detail = "no member in ledger.etcd.hosts has a leader; start a majority of the members";
        findings.push(Finding::fail("quorum", detail));
        return findings;
    };
    findings.push(alarms(status));
    let host = link.host.clone();
    let failed = |subject, error: StoreError| Finding::fail(subject, error.to_string());
    let quorum = promptly(&host, quorum(link, agreement.is_err())).await;
    findings.push(quorum.unwrap_or_else(|error| failed("quorum", error)));
    let compaction = promptly(&host, compaction(settings, link)).await;
    findings.push(compaction.unwrap_or_else(|error| failed("compaction", error)));
    findings
}

fn member(subject: String, status: &StatusReply) -> Finding {
    let role = match status.leader {
        0 => return Finding::warn(subject, "has no leader; check its links to the other members"),
        _ if status.is_learner => "learner",
        leader if leader == status.header.member_id => "leader",
        _ => "follower",
    };
    Finding::ok(subject, format!("{role}, version {}", status.version))
}

fn space(settings: &Settings, status: &StatusReply) -> Finding {
    let (size, capacity) = (status.size_in_use, settings.capacity(status.quota));
    let used = format!("{} of {} MiB for keys used", size >> 20, capacity >> 20);
    let remedy = "raise --quota-backend-bytes and then ledger.etcd.quota, or compact more often";
    if size >= capacity {
        Finding::fail("space", format!("{used}, so new keys are refused; {remedy}"))
    } else if size >= capacity / 100 * NEARLY_FULL_PERCENT {
        Finding::warn("space", format!("{used}; {remedy}"))
    } else if status.file_size >= capacity {
        let file = status.file_size >> 20;
        Finding::warn("space", format!("{used}, but the file has {file} MiB; run `etcdctl defrag`"))
    } else {
        Finding::ok("space", used)
    }
}

fn alarms(status: &StatusReply) -> Finding {
    let raised = status.errors.iter().map(|error| error.trim()).collect::<Vec<_>>().join(", ");
    if raised.is_empty() {
        Finding::ok("alarms", "none")
    } else if status.has_no_space() {
        Finding::fail("alarms", format!("{raised}; {NO_SPACE_REMEDY}"))
    } else {
        Finding::fail("alarms", format!("{raised}; read the log of that member"))
    }
}

async fn quorum(link: &mut Link, is_split: bool) -> Result<Finding, StoreError> {
    let members = link.call(&ListMembers {}).await?.members;
    let voters = members.iter().filter(|member| !member.is_learner).count();
    let found =
        format!("cluster {} has a leader, and needs {} of {voters}", link.server(), voters / 2 + 1);
    Ok(if is_split && voters == 1 {
        let cause = format!(
            "that is {} alone, which has probably left its cluster, unless only it has a ledger",
            link.host
        );
        Finding::warn("quorum", format!("{found}; {cause}; {ADVICE}"))
    } else if voters < 3 {
        Finding::warn("quorum", format!("{found}; it stops if one member fails, so run three"))
    } else {
        Finding::ok("quorum", found)
    })
}

/// etcd does not show its settings, so this asks for the first revision.
async fn compaction(settings: &Settings, link: &mut Link) -> Result<Finding, StoreError> {
    let key = Layout::new(&settings.prefix).row_key(&[]);
    let subject = "compaction";
    match link.try_call(&Get { key, revision: 1, ..Get::default() }).await? {
        Err(refusal) if refusal.says("compacted") => {
            Ok(Finding::ok(subject, "old revisions have been removed"))
        }
        Err(refusal) => Err(refusal.explained(&link.host)),
        Ok(reply) if reply.header.revision < MIN_REVISIONS_TO_COMPACT => {
            let detail = "none yet; check that --auto-compaction-retention is set";
            Ok(Finding::ok(subject, detail).with_unseen_settings(1))
        }
        Ok(reply) => Ok(Finding::warn(
            subject,
            format!(
                "etcd still has all {} revisions, and will fill up; start each member with \
                 --auto-compaction-retention=5m",
                reply.header.revision
            ),
        )),
    }
}
