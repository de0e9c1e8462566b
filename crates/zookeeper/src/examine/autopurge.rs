//! Looks for signs that the servers never delete their old snapshots and transaction logs.
//!
//! No command shows `autopurge.purgeInterval`, but `conf` shows the sizes of the folders.

use oncegate_ledger::Finding;

use super::reports::{Reports, Seen, Word};
use crate::session::ask::{number, value};

const SUBJECT: &str = "autopurge";

/// A purge leaves three snapshots, and the logs since the oldest of them.
const MAX_TIMES_THE_NODES: u64 = 10;

/// A smaller folder is no sign, because the logs don't depend on the size of the ledger.
const USUAL_BYTES: u64 = 1 << 30;

/// The same for a folder that has only logs. Such a server often has a high `snapCount`, and so long logs.
const USUAL_LOG_BYTES: u64 = 8 << 30;

/// One of a server's folders.
struct Folder {
    setting: &'static str,
    bytes: u64,
    usual_bytes: u64,
}

/// Takes what all nodes take in memory, as far as that is known.
pub(super) fn finding(reports: &Reports, node_bytes: u64) -> Finding {
    let Seen { values, gap } = reports.read(Word::Conf, folders);
    let all: Vec<Folder> = values.into_iter().flatten().collect();
    let is_too_large = |folder: &Folder| {
        folder.bytes > folder.usual_bytes.max(node_bytes.saturating_mul(MAX_TIMES_THE_NODES))
    };
    // A folder that is too large comes first, even if another kind of folder has more bytes.
    let worst = all.iter().max_by_key(|folder| (is_too_large(folder), folder.bytes));
    let size = |folder: &Folder| {
        format!("a server's {} has {} MiB", folder.setting, folder.bytes.div_ceil(1 << 20))
    };
    let advice = "check that each server has autopurge.purgeInterval=1, which doctor can't see; \
                  without it, the disk fills up";
    let finding = match (worst, gap) {
        (Some(worst), _) if is_too_large(worst) => {
            let nodes = node_bytes.div_ceil(1 << 20);
            let reason = format!("which is many times the {nodes} MiB of its nodes");
            Finding::warn(SUBJECT, format!("{}, {reason}; {advice}", size(worst)))
        }
        (Some(worst), None) => Finding::ok(SUBJECT, format!("{}; {advice}", size(worst))),
        (_, gap) => {
            let gap = gap.unwrap_or_else(|| "no server reports them".to_owned());
            Finding::warn(SUBJECT, format!("the folders were not seen, because {gap}; {advice}"))
        }
    };
    finding.with_unseen_settings(1)
}

/// Without `dataLogDir`, a server reports the same folder twice.
fn folders(configuration: &str) -> Option<Vec<Folder>> {
    let folder = |setting: &'static str, size_line: &str, usual_bytes: u64| {
        let bytes = number(value(configuration, size_line)?)?;
        Some(Folder { setting, bytes, usual_bytes })
    };
    let mut found = vec![folder("dataDir", "dataDirSize=", USUAL_BYTES)?];
    if value(configuration, "dataLogDir=") != value(configuration, "dataDir=") {
        found.push(folder("dataLogDir", "dataLogSize=", USUAL_LOG_BYTES)?);
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use oncegate_ledger::Severity;

    use super::*;

    fn configuration(log_folder: &str, data_mib: u64, log_mib: u64) -> String {
        let (data_bytes, log_bytes) = (data_mib << 20, log_mib << 20);
        format!(
            "dataDir=/data\ndataDirSize={data_bytes}\ndataLogDir={log_folder}\ndataLogSize={log_bytes}\n"
        )
    }

    #[test]
    fn folders_of_many_times_the_nodes_are_a_warning() {
        for (text, node_mib, severity) in [
            (configuration("/data", 900, 900), 1, Severity::Ok),
            (configuration("/data", 2000, 2000), 100, Severity::Warn),
            (configuration("/data", 2000, 2000), 300, Severity::Ok),
            (configuration("/log", 300, 5000), 100, Severity::Ok),
            (configuration("/log", 300, 9000), 100, Severity::Warn),
            (configuration("/log", 2000, 5000), 100, Severity::Warn),
            ("conf is not executed because it is not in the whitelist.".into(), 1, Severity::Warn),
        ] {
            let found = finding(&Reports::of(&[(1, Word::Conf, &text)]), node_mib << 20);
            assert_eq!(found.severity, severity, "{found:?}");
            assert!(found.detail.contains("autopurge.purgeInterval"), "{found:?}");
        }
    }
}
