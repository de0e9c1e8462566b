//! Runs the daily routine against a real gateway, whose clock the test moves through days.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf};

use serde_json::json;

use crate::{
    day::{layout, route},
    live::{CLOSES, Fate, HEADER, Live, PAID, request},
    printed::{Printed, table},
};

const HOUR: u64 = 3600;
const BETWEEN_ORDERS: u64 = 180;

/// The status, the rows, and whether the buyer pays again with a new key.
const ERRORS: [(u16, [&str; 2], bool); 10] = [
    (502, ["", ""], false),
    (500, ["paid", "paid"], false),
    (503, ["", ""], false),
    (502, ["", "paid"], false),
    (CLOSES, ["", ""], false),
    (502, ["declined", "declined"], false),
    (500, ["", ""], false),
    (502, ["", ""], true),
    (500, ["", "paid"], true),
    (CLOSES, ["paid", "paid"], false),
];

/// Exports one source's payments. Then the open transactions commit, and it counts at the source.
const SCRIPT: &str = r#"#!/bin/sh
set -e
in_time='$3 >= ENVIRON["EXPORT_FROM"] && $3 < ENVIRON["EXPORT_UNTIL"]'
awk -F, "NR == 1 || ($in_time)" SOURCE.all >"$1"
cat uncommitted >>SOURCE.all
awk -F, "$in_time" SOURCE.all | wc -l
"#;

struct Shop {
    live: Live,
    orders: usize,
    /// The orders that were charged although their client saw an error.
    hidden: Vec<String>,
}

impl Shop {
    async fn start() -> Self {
        let live = Live::start().await;
        let (mut charges, mut columns) = (route(), layout());
        columns["reference"] = "Reference".into();
        charges["exports"] = json!({ "shop": columns, "provider": columns });
        live.home.save("reconcile.yaml", json!({ "routes": { "charges": charges } }).to_string());
        for source in ["shop", "provider"] {
            live.home.save(&format!("{source}.sh"), SCRIPT.replace("SOURCE", source));
            fs::set_permissions(
                live.home.path().join(format!("{source}.sh")),
                fs::Permissions::from_mode(0o755),
            )
            .unwrap();
        }
        Self { live, orders: 0, hidden: Vec::new() }
    }

    async fn pay(&mut self, order: &str, fate: Fate) {
        let answer = self.live.ask(&request("charges", order, order), fate).await;
        assert_eq!(answer.status == 201, fate == PAID);
        self.hidden.extend((fate != PAID && fate.rows[1] == "paid").then(|| order.to_owned()));
    }

    /// With errors, each third order fails, so they never pause for ten minutes.
    async fn sell(&mut self, hours: u64, has_errors: bool) {
        for _ in 0..hours * HOUR / BETWEEN_ORDERS {
            self.orders += 1;
            let order = format!("order-{}", self.orders);
            let error = (has_errors && self.orders.is_multiple_of(3))
                .then_some(ERRORS[self.orders / 3 % ERRORS.len()]);
            self.pay(&order, error.map_or(PAID, |(status, rows, _)| Fate { status, rows })).await;
            self.live.advance(20);
            if let Some((.., true)) = error {
                self.live.ask(&request("charges", &format!("{order}-again"), &order), PAID).await;
            }
            self.live.advance(BETWEEN_ORDERS - 20);
        }
    }

    async fn run(&mut self) -> Printed {
        self.run_scripts("shop.sh provider.sh").await
    }

    async fn run_scripts(&mut self, scripts: &str) -> Printed {
        // A ledger distrusts a jump of the clock, so its keys expire only after a restart.
        self.live.restart().await;
        let Self { live, .. } = self;
        {
            let books = live.books.lock().unwrap();
            for source in ["shop", "provider"] {
                let rows = books.exports[&format!("{source}-charges")].concat();
                live.home.save(&format!("{source}.all"), format!("{HEADER}{rows}"));
            }
            live.home.save("uncommitted", format!("pay-open,open,{},paid\n", books.now()));
        }
        let routine = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/reconcile/routine.sh");
        live.shell(&format!("'{routine}' {} daily {scripts}", live.admin())).await
    }

    fn lists(&self) -> Vec<PathBuf> {
        let runs = fs::read_dir(self.live.home.path().join("daily")).unwrap();
        runs.map(|run| run.unwrap().path().join("charged.csv"))
            .filter(|list| list.exists())
            .collect()
    }

    /// Each hidden charge is on one list, and few other keys are.
    #[track_caller]
    fn has_listed_each_charge_once(&mut self) {
        let mut certain = Vec::new();
        for list in self.lists() {
            let (yes, maybe): (Vec<_>, Vec<_>) =
                table(&list).into_iter().partition(|row| row["charged"] == "yes");
            certain.extend(yes.iter().map(|row| row["reference"][1..].to_owned()));
            // On so quiet a route, a run's last error can still lack its five controls.
            assert!(
                maybe.len() < 2
                    && maybe.iter().all(|row| row["shop"].contains("outside the export")),
                "{maybe:?}"
            );
        }
        certain.sort_unstable();
        self.hidden.sort_unstable();
        assert_eq!(certain, self.hidden);
    }
}

#[tokio::test]
#[ignore = "needs faketime: run tests/run.sh"]
async fn three_days_of_errors_give_each_hidden_charge_once() {
    let mut shop = Shop::start().await;
    shop.sell(1, false).await;
    for _ in 0..6 {
        shop.sell(12, true).await;
        let printed = shop.run().await;
        assert_eq!(printed.says("charged.csv: ").code, 0);
    }
    // The last errors were too new for the last run.
    shop.sell(1, false).await;
    assert_eq!(shop.run().await.code, 0);

    assert!(shop.hidden.len() > 140);
    shop.has_listed_each_charge_once();
    // The routine has freed no unknown key. The first day's successes have really expired, so later runs did without.
    for (order, runs) in [("order-30", 1), ("order-1", 2)] {
        shop.live.ask(&request("charges", order, order), PAID).await;
        assert_eq!(shop.live.api.executions(order), runs);
    }
}

#[tokio::test]
#[ignore = "needs faketime: run tests/run.sh"]
async fn a_failed_run_loses_no_key_and_a_late_one_reports_its_gap() {
    let mut shop = Shop::start().await;
    shop.sell(1, false).await;
    assert_eq!(shop.run().await.code, 0);
    shop.sell(2, true).await;
    fs::copy(shop.live.home.path().join("shop.sh"), shop.live.home.path().join("other.sh"))
        .unwrap();
    for scripts in ["shop.sh missing.sh", "shop.sh other.sh"] {
        assert_eq!(shop.run_scripts(scripts).await.says("the routine has failed").code, 1);
        assert_eq!(shop.lists().len(), 1);
    }
    shop.sell(1, false).await;
    assert_eq!(shop.run().await.code, 0);
    shop.has_listed_each_charge_once();

    shop.pay("expires", Fate { status: 500, ..PAID }).await;
    shop.live.advance(30 * HOUR);
    shop.sell(1, false).await;
    assert_eq!(shop.run().await.says("the list has a gap").code, 4);
    assert_eq!(shop.run().await.code, 0);
}

#[tokio::test]
#[ignore = "needs faketime: run tests/run.sh"]
async fn the_run_after_a_failed_first_run_judges_its_keys() {
    let mut shop = Shop::start().await;
    shop.sell(1, false).await;
    shop.pay("early", Fate { status: 502, ..PAID }).await;
    shop.live.advance(20 * HOUR);
    assert_eq!(shop.run_scripts("missing.sh").await.code, 1);
    shop.live.advance(6 * HOUR);
    shop.sell(2, false).await;
    // The stored 5xx of the first hour have expired meanwhile.
    assert_eq!(shop.run().await.code, 4);
    assert_eq!(table(&shop.lists()[0])[0]["reference"], "'early");
}
