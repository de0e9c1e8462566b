//! Checks a shared ledger for `oncegate doctor`, as a start would. Changes nothing.

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{
    connection::{Connection, Contact},
    roster::{Roster, can_end},
    rules,
    settings::Settings,
    store::Status,
    time::{MAX_SPREAD, Reading, Time},
    trouble::Trouble,
};
use crate::ledger::{
    Finding,
    key_rules::{RULES_SUBJECT, rule_findings},
};

/// Long enough for each running gateway to write.
const WATCH: Duration = Duration::from_millis(1500);

/// A store is nearly full above this share of its capacity, in percent.
const NEARLY_FULL: u64 = 80;

const LEDGER: &str = "ledger";

/// Returns what was found before `stop`.
pub(in crate::ledger) async fn examine(
    settings: &Settings,
    stop: &CancellationToken,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    stop.run_until_cancelled(async {
        findings.extend(settings.driver.examine().await);
        match ledger(settings, &mut findings).await {
            Ok(()) => {}
            Err(trouble @ Trouble::NoLedger) => match settings.key_rules.id.check(None) {
                Ok(()) => findings.push(Finding::warn(LEDGER, trouble.to_string())),
                Err(_) => findings.push(settings.key_rules.id.finding(None)),
            },
            Err(trouble) => findings.push(Finding::fail(LEDGER, trouble.to_string())),
        }
    })
    .await;
    findings
}

async fn ledger(settings: &Settings, findings: &mut Vec<Finding>) -> Result<(), Trouble> {
    let mut connection = Connection::new(&*settings.driver, settings.timeout);
    let status = connection.status().await?;
    let store = status.clock.map(|shown| Reading { shown, at: settings.clock.boot() });
    findings.extend(status.unsafe_settings.iter().map(|it| Finding::fail("durability", it)));
    findings.push(size(&status));
    let (contact, stored) = rules::read(&mut connection).await?;
    findings.push(settings.key_rules.id.finding(Some(contact.head.id)));
    findings.extend(contact.head.standing().finding());
    contact.head.ensure_whole()?;
    let accepted = contact.head.accepted_loss.as_ref();
    findings.extend(accepted.map(|it| Finding::ok("lost data", format!("last accepted at {it}"))));

    let mut roster = Roster::default();
    roster.scan(&mut connection, settings).await?;
    if !roster.0.is_empty() {
        sleep(WATCH).await;
        roster.scan(&mut connection, settings).await?;
    }
    findings.push(sessions(settings, &roster, &contact, &status));
    let time = Time::new(settings.clock.clone());
    let active = roster.0.values().filter(|member| member.is_active);
    time.compare(&active.map(|member| member.clock).chain(store).collect::<Vec<_>>());
    if time.spread() > MAX_SPREAD {
        let detail = format!(
            "those of this machine, the gateways and the store differ by {:.0?}, so no key expires; \
             correct them",
            time.spread()
        );
        findings.push(Finding::warn("clocks", detail));
    }
    if let Some(own) = settings.key_rules.get().filter(|_| !stored.is_empty()) {
        match rules::renewal(&*own, &stored, &time) {
            Ok(text) => findings.extend(rule_findings(&*own, &text, time.earliest())),
            Err(trouble) => findings.push(Finding::fail(RULES_SUBJECT, trouble.to_string())),
        }
    }
    Ok(())
}

fn size(status: &Status) -> Finding {
    let used = format!("{} MiB", status.size >> 20);
    match status.capacity.filter(|capacity| *capacity > 0) {
        Some(capacity) if status.size / (capacity / 100).max(1) >= NEARLY_FULL => Finding::warn(
            "size",
            format!(
                "{used}, and new keys get 503 at {} MiB; give the store more room, or shorten the retention",
                capacity >> 20
            ),
        ),
        Some(capacity) => Finding::ok("size", format!("{used} of {} MiB", capacity >> 20)),
        None => Finding::ok("size", used),
    }
}

fn sessions(settings: &Settings, roster: &Roster, contact: &Contact, status: &Status) -> Finding {
    const SUBJECT: &str = "sessions";
    let is_blocking = !can_end(settings, contact, status);
    if let Some(absent) = roster.absent_from(&contact.server).filter(|_| is_blocking) {
        return Finding::fail(SUBJECT, Trouble::Silent(absent).to_string());
    }
    let active = roster.0.values().filter(|member| member.is_active).count();
    Finding::ok(SUBJECT, format!("{active} active, {} silent", roster.0.len() - active))
}
