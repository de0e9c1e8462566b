//! Writes the last line of `oncegate doctor`, which counts what its findings leave to do.

use oncegate_ledger::{Finding, Severity};

/// It only counts, and never says that all is well, because `doctor` can't see everything.
pub(crate) fn summary(findings: &[Finding]) -> String {
    let graded = |severity| findings.iter().filter(|it| it.severity == severity).count();
    let mut line = format!(
        "{}, {}, and {} that you must check yourself",
        counted(graded(Severity::Fail), "failure"),
        counted(graded(Severity::Warn), "warning"),
        counted(findings.iter().map(|it| it.unseen_settings).sum(), "setting"),
    );
    if let Some(subjects) = subjects(findings, |finding| finding.unseen_settings > 0) {
        line.extend([" (see ", &subjects, ")"]);
    }
    if let Some(subjects) = subjects(findings, |finding| finding.is_skipped) {
        line.extend(["; not examined: ", &subjects]);
    }
    line + "\n"
}

/// The subjects of the chosen findings. `None` if there is none.
fn subjects(findings: &[Finding], is_chosen: impl Fn(&Finding) -> bool) -> Option<String> {
    let chosen = findings.iter().filter(|finding| is_chosen(finding));
    let subjects: Vec<&str> = chosen.map(|finding| finding.subject.as_str()).collect();
    (!subjects.is_empty()).then(|| subjects.join(", "))
}

fn counted(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

#[cfg(test)]
mod tests {
    use oncegate_embedded::{Embedded, Settings, examine};
    use oncegate_ledger::Ledger;

    use super::*;

    #[tokio::test]
    async fn the_name_of_the_ledgers_folder_changes_no_count() {
        for name in ["check for a=b c=d", "so not opened"] {
            let folder = tempfile::tempdir().unwrap();
            std::fs::create_dir(folder.path().join(name)).unwrap();
            let settings = Settings::file(folder.path().join(name).join("ledger"));
            Embedded::open(&settings).unwrap().close().await;

            let findings = examine(&settings);

            assert!(findings[0].detail.contains(name), "{findings:?}");
            assert_eq!(
                summary(&findings),
                "0 failures, 0 warnings, and 0 settings that you must check yourself\n"
            );
        }
    }

    #[test]
    fn a_task_in_a_line_of_ok_is_counted() {
        let findings = [
            Finding::ok("root", "can be written to"),
            Finding::ok("election", "check for a, b and c").with_unseen_settings(3),
            Finding::warn("autopurge", "is large; check that d=1").with_unseen_settings(1),
            Finding::fail("server", "sent nonsense; check that only this ledger uses the prefix"),
            Finding::fail("session", "none"),
        ];
        assert_eq!(
            summary(&findings),
            "2 failures, 1 warning, and 4 settings that you must check yourself (see election, autopurge)\n"
        );
    }

    #[test]
    fn a_ledger_that_was_not_opened_is_named() {
        let findings = [Finding::skipped("ledger", "in use by a running process, so not opened")];
        assert_eq!(
            summary(&findings),
            "0 failures, 0 warnings, and 0 settings that you must check yourself; not examined: ledger\n"
        );
    }
}
