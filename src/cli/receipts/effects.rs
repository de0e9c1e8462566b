//! Measures what requests do, with `--database` and `--count`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use oncegate_core::telemetry::Chain;
use tokio::time::{sleep, timeout};

use super::{Plan, TIMEOUT, call::Failure, database::Table, shell};

/// Handlers can write shortly after their response, so a state counts when it lasts this long.
const QUIET_TIME: Duration = Duration::from_millis(250);
const MAX_READINGS: usize = 20;

/// The tables and the count at one moment.
#[derive(Default, PartialEq, Eq)]
pub(super) struct State {
    tables: BTreeMap<String, Table>,
    count: i64,
}

/// The difference between two states.
pub(super) struct Effects {
    /// The tables that have changed, and how many rows each has gained.
    pub(super) tables: BTreeMap<String, i128>,
    pub(super) count: i128,
}

// === impl State ===

impl State {
    /// Reads until nothing changes any more.
    pub(super) async fn settled(plan: &Plan) -> Result<Self, Failure> {
        let (mut state, mut changes) = (Self::read(plan).await?, String::new());
        for _ in 1..MAX_READINGS {
            sleep(QUIET_TIME).await;
            let next = Self::read(plan).await?;
            if next == state {
                return Ok(state);
            }
            changes = next.since(&state).describe(1);
            state = next;
        }
        Err(Failure(
            format!("the system keeps changing without a request ({changes})"),
            "stop other clients and jobs, or name their tables with --ignore-table",
        ))
    }

    pub(super) async fn read(plan: &Plan) -> Result<Self, Failure> {
        let mut state = Self::default();
        if let Some(database) = &plan.database {
            let tables = timeout(TIMEOUT, database.tables()).await;
            state.tables = tables.unwrap_or_else(|late| Err(late.into())).map_err(|error| {
                Failure(
                    format!("--database failed: {}", Chain(&*error)),
                    "check the URL, and that its user can read all tables; TLS needs `sslmode=require`",
                )
            })?;
        }
        if let Some(command) = &plan.count {
            let line = shell::line(command).await;
            state.count = line.and_then(|line| Ok(line.parse::<i64>()?)).map_err(|error| {
                Failure(format!("--count failed: {error}"), "it must print one whole number")
            })?;
        }
        Ok(state)
    }

    pub(super) fn since(&self, before: &Self) -> Effects {
        let rows = |table: Option<&Table>| table.map_or(0, |it| i128::from(it.rows));
        let tables = self.tables.keys().chain(before.tables.keys()).filter_map(|name| {
            let (new, old) = (self.tables.get(name), before.tables.get(name));
            (new != old).then(|| (name.clone(), rows(new) - rows(old)))
        });
        let count = i128::from(self.count) - i128::from(before.count);
        Effects { tables: tables.collect(), count }
    }
}

// === impl Effects ===

impl Effects {
    /// Updates can't be counted, so this only compares the numbers of rows, and the count.
    pub(super) fn equals(&self, one: &Self, times: u8) -> bool {
        let times = i128::from(times);
        let rows = |effects: &Self, name: &str| effects.tables.get(name).copied().unwrap_or(0);
        let names: BTreeSet<_> = self.tables.keys().chain(one.tables.keys()).collect();
        self.count == one.count * times
            && names.iter().all(|name| rows(self, name) == rows(one, name) * times)
    }

    /// Returns a text like `public.payments +1, count +1`.
    pub(super) fn describe(&self, times: u8) -> String {
        let tables = self.tables.iter().map(|(name, rows)| (name.as_str(), *rows));
        let all = tables.chain((self.count != 0).then_some(("count", self.count)));
        let parts: Vec<_> = all
            .map(|(name, gain)| match gain * i128::from(times) {
                0 => format!("{name} updated"),
                gain => format!("{name} {gain:+}"),
            })
            .collect();
        if parts.is_empty() { "no change".to_owned() } else { parts.join(", ") }
    }
}
