//! Checks a shared ledger for `oncegate doctor`, as a start would. Changes nothing.

use std::time::Duration;

use oncegate_ledger::{
    Finding, RULES_SUBJECT, SecretsInUse,
    codec::Stored,
    forecast::{Capacity, Sample},
    lifecycle::expiry::MAX_DRIFT,
    rule_findings,
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{
    primaries::survey::{WATCH, steer},
    rules,
    session::live_sessions::{LiveSessions, can_end},
    settings::{AfterRestart, Settings},
    store::{
        MAX_PAGE, Range, Scan, Status,
        connection::{Connection, Contact},
        rows::{self, KEYS},
    },
    time::{Reading, Time},
    trouble::Trouble,
    write_back::losses::Loss,
};

/// A store is nearly full above this share of its capacity, in percent.
const NEARLY_FULL: u64 = 80;

/// A smaller difference between clocks is short beside a usual `keyless` window.
const HARMLESS_SPREAD: Duration = Duration::from_secs(10);

const LEDGER: &str = "ledger";

/// Returns what was found before `stop`.
pub(crate) async fn examine(settings: &Settings, stop: &CancellationToken) -> Vec<Finding> {
    let mut findings = Vec::new();
    stop.run_until_cancelled(async {
        oncegate_ledger::names::learn(settings.driver.names()).await;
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

/// What is known to be lost, for `accept-loss`. `None` if the ledger doesn't wait for that command.
pub(crate) async fn assess(settings: &Settings) -> Result<Option<String>, Trouble> {
    let mut connection = Connection::new(&*settings.driver, settings.timeout);
    let (status, contact) = (connection.status().await?, connection.contact().await?);
    let stop = contact
        .head
        .stopped
        .as_ref()
        .map(|reason| format!("the ledger is stopped, because {reason}"));
    let lines = stop.into_iter().chain(losses(settings, &mut connection, &contact, &status).await?);
    Ok(lines.map(|line| line + "\n").reduce(|all, line| all + &line))
}

/// What gateways have reported as lost, and which have reported nothing.
async fn losses(
    settings: &Settings,
    connection: &mut Connection,
    contact: &Contact,
    status: &Status,
) -> Result<Vec<String>, Trouble> {
    let (loss, mut live) = (Loss::read(connection, contact).await?, LiveSessions::default());
    live.scan(connection, settings).await?;
    live.0
        .retain(|_, it| loss.as_ref().is_none_or(|loss| !loss.gateways.contains(&it.row.gateway)));
    let is_awaited = contact.head.stopped.is_some() || !can_end(settings, contact, status);
    let absent = live.absent_from(&contact.server).filter(|_| is_awaited);
    let unknown =
        absent.map(|absent| format!("any number of the last keys of {absent} can be gone"));
    let mut lines = Vec::new();
    if let Some(loss) = loss {
        lines.extend([loss.to_string(), loss.uncounted(connection).await?]);
    }
    Ok(lines.into_iter().chain(unknown).collect())
}

async fn ledger(settings: &Settings, findings: &mut Vec<Finding>) -> Result<(), Trouble> {
    let mut connection = Connection::new(&*settings.driver, settings.timeout);
    steer(settings, &mut connection).await?;
    let status = connection.status().await?;
    let store = status.clock.map(|shown| Reading { shown, at: settings.clock.boot() });
    let risks = status.unsafe_settings.iter().chain(&status.risk);
    findings.extend(risks.map(|it| Finding::fail("durability", it)));
    findings.push(size(&status));
    if !settings.driver.connect_each().is_empty() {
        findings.extend(failovers(settings, &status));
    }
    let (contact, stored) = rules::read(&mut connection).await?;
    findings.push(settings.key_rules.id.finding(Some(contact.head.id)));
    findings.extend(contact.head.standing().finding());
    if contact.head.stopped.is_some() {
        let losses = losses(settings, &mut connection, &contact, &status).await?;
        findings.extend(losses.into_iter().map(|loss| Finding::fail("lost data", loss)));
    }
    contact.head.ensure_whole()?;
    let accepted = contact.head.accepted_loss.as_ref();
    findings.extend(accepted.map(|it| Finding::ok("lost data", format!("last accepted at {it}"))));

    let mut live = LiveSessions::default();
    live.scan(&mut connection, settings).await?;
    if !live.0.is_empty() {
        sleep(WATCH).await;
        connection.refresh().await?;
        live.scan(&mut connection, settings).await?;
    }
    findings.push(sessions(settings, &live, &contact, &status));
    let time = Time::new(settings.clock.clone());
    let active = live.0.values().filter(|member| member.is_active);
    time.compare(&active.map(|member| member.clock).chain(store).collect::<Vec<_>>());
    findings.extend(clocks(time.spread()));
    if let Some(own) = settings.key_rules.get().filter(|_| !stored.is_empty()) {
        match rules::renewal(&*own, &stored, &time) {
            Ok(text) => findings.extend(rule_findings(&*own, &text, time.earliest())),
            Err(trouble) => findings.push(Finding::fail(RULES_SUBJECT, trouble.to_string())),
        }
    }
    let mut secrets = SecretsInUse::default();
    findings.extend(forecast(settings, &mut connection, &status, &mut secrets).await);
    findings.extend(secrets.finding(&settings.key_rules.sealing, settings.clock.wall()));
    Ok(())
}

fn clocks(spread: Duration) -> Option<Finding> {
    let effect = if spread > MAX_DRIFT {
        "keys expire late by up to twice that time"
    } else {
        "`keyless` windows and retentions can last that much longer"
    };
    let detail = format!(
        "those of this machine, the gateways and the store differ by {spread:.0?}, so {effect}; \
         correct them"
    );
    (spread > HARMLESS_SPREAD).then(|| Finding::warn("clocks", detail))
}

/// `None` if the ledger has too few keys, or they can't be read. Adds its sample to `secrets`.
async fn forecast(
    settings: &Settings,
    connection: &mut Connection,
    status: &Status,
    secrets: &mut SecretsInUse,
) -> Option<Finding> {
    let limit = Sample::KEYS.min(MAX_PAGE);
    let scan = |range| Scan { range, limit, with_values: true };
    // etcd counts all keys in a range, so a large ledger gets a narrow one.
    let narrow = Range::Names { from: rows::name(KEYS, b""), to: rows::name(KEYS, &[1]) };
    let mut found = connection.scan(&scan(narrow)).await.ok()?;
    if found.len() < limit {
        found = connection.scan(&scan(rows::all(KEYS))).await.ok()?;
    }
    let last = rows::key_of(&found.last()?.0)?;
    let share = if found.len() < limit { 1.0 } else { Sample::share_up_to(&last) };
    let mut sample = Sample::new(settings.clock.wall());
    for (name, row) in &found {
        if let Some(key) = rows::key_of(name)
            && let Some((_, value)) = rows::Holder::strip(&row.value)
            && let Ok(Stored::Completed(record)) = settings.key_rules.codec().decode(&key, &value)
        {
            sample.add(&record, value.len());
            secrets.add(&record, settings.clock.wall());
        }
    }
    let (name, overhead) = match settings.driver.kind() {
        "etcd" => ("the quota", 650),
        "redis" => ("the memory", 450),
        _ => ("the server's disk", 800),
    };
    let capacity = Capacity { name, bytes: status.capacity.filter(|bytes| *bytes > 0) };
    Some(sample.forecast(share, Sample::SHORTEST_SPAN)?.finding(overhead, capacity))
}

/// Says which `after_restart` fits.
fn failovers(settings: &Settings, status: &Status) -> Vec<Finding> {
    const SUBJECT: &str = "after_restart";
    let is_trusting = settings.options.after_restart == AfterRestart::Trust;
    let reason = if status.is_synchronous {
        Some("commits wait for a synchronous standby, provided that no other is ever promoted")
    } else {
        settings
            .has_receipts
            .then_some("all routes have receipts, so the API runs no lost key again")
    };
    let neither = "the server shows no synchronous standby, and not all routes have receipts";
    let mut findings = vec![match (reason, is_trusting) {
        (Some(reason), true) => Finding::ok(SUBJECT, format!("`trust` fits, because {reason}")),
        (Some(reason), false) => Finding::ok(
            SUBJECT,
            format!(
                "with `verify`, a gateway that dies in a failover blocks the others; `trust` fits, because {reason}"
            ),
        ),
        (None, false) => Finding::ok(SUBJECT, format!("`verify` fits, because {neither}")),
        (None, true) => Finding::warn(
            SUBJECT,
            format!(
                "`verify` fits, because {neither}; with `trust`, a dead gateway's last keys can run again"
            ),
        ),
    }];
    if status.lineage.is_none() && !is_trusting {
        let detail = "the server shows none, so each restart counts as a failover, and a gateway that \
                      dies during it blocks the others; write `after_restart: trust` if the service loses no commit, \
                      which Aurora ensures only within one region";
        findings.push(Finding::warn("lineage", detail));
    }
    findings
}

fn size(status: &Status) -> Finding {
    let used = format!("{} MiB", status.size >> 20);
    match status.capacity.filter(|capacity| *capacity > 0) {
        Some(capacity) if status.size / (capacity / 100).max(1) >= NEARLY_FULL => Finding::warn(
            "size",
            format!(
                "{used}, and new keys get 503 at {} MiB; give the store more room; never delete \
                 keys by hand, because their retries would run again",
                capacity >> 20
            ),
        ),
        Some(capacity) => Finding::ok("size", format!("{used} of {} MiB", capacity >> 20)),
        None => Finding::ok("size", used),
    }
}

fn sessions(
    settings: &Settings,
    live: &LiveSessions,
    contact: &Contact,
    status: &Status,
) -> Finding {
    const SUBJECT: &str = "sessions";
    let is_blocking = !can_end(settings, contact, status);
    if let Some(absent) = live.absent_from(&contact.server).filter(|_| is_blocking) {
        return Finding::fail(SUBJECT, Trouble::Silent(absent).to_string());
    }
    let active = live.0.values().filter(|member| member.is_active).count();
    Finding::ok(SUBJECT, format!("{active} active, {} silent", live.0.len() - active))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_that_lengthen_windows_are_a_warning() {
        assert_eq!(clocks(Duration::from_secs(2)), None);
        assert!(clocks(Duration::from_mins(2)).unwrap().detail.contains("that much longer"));
        assert!(clocks(Duration::from_hours(1)).unwrap().detail.contains("keys expire late"));
    }
}
