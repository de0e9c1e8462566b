//! Checks whether certificates of `ledger.zookeeper.tls` expire soon.

use oncegate_core::{domain::Timestamp, tls::EXPIRES_SOON};
use oncegate_ledger::Severity;

use super::Examination;
use crate::tls::Tls;

// === impl Examination ===

impl Examination<'_> {
    pub(super) fn certificates(&mut self, tls: &Tls) {
        let now = self.settings.clock.wall();
        for (file, expiry) in tls.expiries() {
            let (severity, detail) = judge(expiry, now);
            self.push(severity, format!("certificate {file}"), detail);
        }
    }
}

/// An expired certificate is only a warning, too. What it breaks is reported for each server.
fn judge(expiry: Option<Timestamp>, now: Timestamp) -> (Severity, String) {
    let Some(expiry) = expiry else {
        let detail = "its expiry cannot be read; check it with `openssl x509 -enddate`".to_owned();
        return (Severity::Warn, detail);
    };
    if expiry >= now.after(EXPIRES_SOON) {
        return (Severity::Ok, format!("expires {expiry}"));
    }
    let word = if expiry > now { "expires" } else { "expired" };
    let detail = format!("{word} {expiry}; replace the file, which needs no restart");
    (Severity::Warn, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_that_expires_within_two_weeks_is_a_warning() {
        let now = Timestamp::from_millis(1_800_000_000_000);
        let last = now.after(EXPIRES_SOON);
        let just_before = Timestamp::from_millis(last.as_millis() - 1);
        let cases = [
            (Some(last), Severity::Ok, "expires Fri, 29 Jan"),
            (Some(just_before), Severity::Warn, "expires Fri, 29 Jan"),
            (Some(now), Severity::Warn, "expired Fri, 15 Jan"),
            (None, Severity::Warn, "cannot be read"),
        ];
        for (expiry, grade, words) in cases {
            let (judged, detail) = judge(expiry, now);
            assert_eq!(judged, grade, "{detail}");
            assert!(detail.contains(words), "{detail}");
        }
    }
}
