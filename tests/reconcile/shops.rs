//! Compares the list of charges with what made-up shops with several steps have really charged.

use std::collections::{BTreeMap, BTreeSet};

use oncegate_testing::Dice;
use serde_json::json;

use crate::{
    day::{DAY, Day, LISTED, at, route},
    generated::Chance as _,
};

/// As in the daily routine, the export begins an hour before the window, and ends after it.
const EXPORT: (i64, i64) = (-3600, 8100);
const WINDOW: (i64, i64) = (0, 7200);

/// The shortest and the longest time between two steps, in seconds.
const PAUSES: [(i64, i64); 3] = [(1, 3), (12, 30), (20, 600)];

/// The steps, the one that writes the order's row, and whether the export lacks unfinished orders.
const SHOPS: [(&[&str], &str, bool); 8] = [
    (&["pay"], "pay", false),
    (&["create", "pay"], "pay", false),
    (&["create", "pay"], "create", false),
    (&["authorize", "capture"], "authorize", false),
    (&["authorize", "capture"], "authorize", true),
    (&["create", "authorize", "capture"], "create", false),
    (&["create", "authorize", "capture"], "create", true),
    (&["create", "authorize", "capture"], "capture", false),
];

struct Shop {
    day: Day,
    dice: Dice,
    steps: &'static [&'static str],
    /// Later steps change only the status of its row.
    writer: &'static str,
    hides_unfinished: bool,
    pause: (i64, i64),
    has_one_route: bool,
    has_order_in_path: bool,
    /// If late steps are rare, an error can have one although no control does.
    late_per_mille: usize,
    /// Whether each error of the window has charged, by its key's id.
    charged: BTreeMap<String, bool>,
}

impl Shop {
    fn route<'a>(&self, step: &'a str) -> &'a str {
        if self.has_one_route { "charges" } else { step }
    }

    fn sell(&mut self, order: &str) {
        let (mut second, steps) = (self.dice.between(EXPORT), self.steps);
        let (mut written, mut is_finished, mut first_has_failed) = (None, false, false);
        for (place, step) in steps.iter().enumerate() {
            let (mut began, pause) = (second, self.dice.between(self.pause));
            if place == 0 && steps.len() > 1 && self.dice.roll(1000) < self.late_per_mille {
                began -= self.dice.pick(&[DAY / 4, 2 * DAY]);
            }
            let (runs, has_succeeded, ended) = self.take_step(order, step, began);
            first_has_failed |= place == 0 && (!has_succeeded || ended > began);
            is_finished = place + 1 == steps.len() && !runs.is_empty();
            if *step == self.writer {
                written = runs.first().copied();
            }
            // Unlike a second capture, a second payment charges again.
            if let ("pay", [_, again]) = (*step, &runs[..]) {
                self.day.paid(order, *again).id(&format!("again-{order}"));
            }
            if !has_succeeded || self.dice.percent(5) {
                break;
            }
            second += ended - began + pause;
        }
        // If such a first step itself fails, nothing can reveal its charge.
        let age = if !first_has_failed && self.resumes_an_old_order() { 2 * DAY } else { 0 };
        if let Some(written) =
            written.map(|second| second - age).filter(|second| *second >= EXPORT.0)
            && (is_finished || !self.hides_unfinished)
        {
            self.day.row(order, written, if is_finished { "paid" } else { "open" });
        }
    }

    /// Whether a first step repeats one whose key has expired, and keeps that one's row.
    fn resumes_an_old_order(&mut self) -> bool {
        // Nothing can reveal this if the export has a filter, and the steps are seconds apart.
        let is_invisible = self.hides_unfinished && self.pause == PAUSES[0];
        let is_possible = self.writer == self.steps[0] && self.steps.len() > 1 && !is_invisible;
        is_possible && self.dice.roll(1000) < self.late_per_mille
    }

    /// Returns when the API ran the step, whether the client saw a success, and when it ended.
    fn take_step(&mut self, order: &str, step: &str, mut second: i64) -> (Vec<i64>, bool, i64) {
        let mut runs = Vec::new();
        if second <= EXPORT.1 && self.dice.percent(15) {
            let (has_run, status) = (self.dice.percent(30), self.dice.pick(&[0, 500]));
            runs.extend(has_run.then_some(second));
            let id = self.store(order, step, second, status);
            if (WINDOW.0..WINDOW.1).contains(&second) && (step != "create" || self.has_one_route) {
                self.charged.insert(id, has_run && step != "create");
            }
            if self.dice.percent(50) {
                return (runs, false, second);
            }
            second += self.dice.pick(&[10, 120]);
        }
        if second > EXPORT.1 {
            return (runs, false, second);
        }
        self.store(order, step, second, 201);
        runs.push(second);
        (runs, true, second)
    }

    fn store(&mut self, order: &str, step: &str, second: i64, status: u16) -> String {
        let path = if self.has_order_in_path {
            format!("/orders/{order}/{step}")
        } else {
            format!("/{step}")
        };
        let cause = (status == 0).then_some("status-502");
        let more =
            json!({ "route": self.route(step), "request": { "path": path }, "cause": cause });
        let id = self.day.key(order, second, status, more);
        let has_expired = status > 0 && second + DAY < LISTED;
        self.day.keys.pop_if(|_| has_expired);
        id
    }
}

#[test]
fn each_charge_is_listed_and_each_yes_is_a_charge() {
    for (number, (steps, writer, hides_unfinished)) in (0..).zip(SHOPS) {
        for (seed, pause) in (3 * number..).zip(PAUSES) {
            let mut dice = Dice::with_seed(seed);
            let mut shop = Shop {
                has_one_route: dice.percent(50),
                has_order_in_path: dice.percent(50),
                late_per_mille: dice.pick(&[0, 5, 50]),
                day: Day::empty(),
                charged: BTreeMap::new(),
                dice,
                steps,
                writer,
                hides_unfinished,
                pause,
            };
            for order in 0..400 {
                shop.sell(&format!("o{order}"));
            }
            let routes = steps
                .iter()
                .filter(|step| **step != "create")
                .map(|step| (shop.route(step), route()));
            shop.day.file = json!({ "routes": routes.collect::<BTreeMap<_, _>>() });
            shop.day.rows.sort_by_key(|row| row.second);

            let printed = shop.day.run_with(&["--from", &at(WINDOW.0), "--until", &at(WINDOW.1)]);

            assert!(matches!(printed.code, 0 | 3), "seed {seed}: {}", printed.text);
            let charges: BTreeSet<_> =
                shop.charged.iter().filter(|it| *it.1).map(|it| &**it.0).collect();
            let rows = &printed.files["charged"];
            let listed: BTreeSet<_> = rows.iter().map(|row| &*row["key_id"]).collect();
            let certain: BTreeSet<_> =
                rows.iter().filter(|it| it["charged"] == "yes").map(|it| &*it["key_id"]).collect();
            assert!(
                !charges.is_empty() && charges.is_subset(&listed),
                "seed {seed}: {:?}",
                &charges - &listed
            );
            assert!(certain.is_subset(&charges), "seed {seed}: {:?}", &certain - &charges);
            assert!(printed.released().iter().all(|id| !charges.contains(id)), "seed {seed}");
        }
    }
}
