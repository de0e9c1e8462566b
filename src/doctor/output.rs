//! Formats the findings of `oncegate doctor`, and of `receipts verify`.

use std::{collections::BTreeSet, path::Path};

use oncegate_core::settings::Warning;
use oncegate_ledger::{Finding, Severity};

use crate::config::{Report, Setup};

/// One line for each finding: the grade, the subject and the details.
pub(crate) fn report(findings: &[Finding]) -> Report {
    let width = findings.iter().map(|finding| finding.subject.chars().count()).max();
    let width = width.unwrap_or_default();
    let line = |Finding { severity, subject, detail, .. }: &Finding| {
        // Text from a server can contain line breaks and colours.
        let detail: String = detail.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
        format!("{severity:4}  {subject:width$}  {detail}\n")
    };
    let passes = findings.iter().all(|finding| finding.severity != Severity::Fail);
    Report { text: findings.iter().map(line).collect(), passes }
}

/// The finding about a valid configuration file.
pub(crate) fn configuration(file: &Path, setup: &Setup) -> Finding {
    let Setup { warnings, dangers, .. } = setup;
    let file = file.display();
    if !dangers.is_empty() {
        // It is no failure, because older gateways may be running with this file.
        let mut detail = format!("a start or a reload refuses {file}: see `oncegate check`");
        let names: BTreeSet<_> = dangers.iter().map(|danger| &danger.usual().line).collect();
        detail.extend(names.into_iter().flat_map(|name| [" [", name, "]"]));
        return Finding::new(Severity::Warn, "configuration", detail);
    }
    match warnings.len() {
        0 => Finding::ok("configuration", format!("{file} passes, no warnings")),
        number => {
            let s = if number == 1 { "" } else { "s" };
            let mut detail = format!("{file} passes, {number} warning{s}: see `oncegate check`");
            let names: BTreeSet<_> = warnings.iter().filter_map(Warning::name).collect();
            detail.extend(names.into_iter().flat_map(|name| [" [", name, "]"]));
            Finding::new(Severity::Warn, "configuration", detail)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_aligned_and_one_for_each_finding() {
        let findings = [
            Finding::ok("root /dedup", "can be written to"),
            Finding::warn("clock", "30s\nbehind\u{1b}[1m"),
            Finding::fail("session", "none"),
        ];
        let expected = "ok    root /dedup  can be written to\n\
                        warn  clock        30s behind [1m\n\
                        FAIL  session      none\n";
        assert_eq!(report(&findings).text, expected);
    }
}
