//! When the list of charges leaves out the last step of an order, and when it says `yes`.

use serde_json::json;

use crate::{
    day::{DAY, Day},
    printed::Printed,
};

struct Shop {
    day: Day,
    /// The steps that have a route of their own name. All others are on `charges`.
    apart: &'static [&'static str],
}

impl Shop {
    /// Sells an order every 100 seconds. The `writer` is the step that writes its row.
    fn selling(steps: &[&str], writer: &str, pause: i64, apart: &'static [&'static str]) -> Self {
        let mut shop = Self { day: Day::empty(), apart };
        for (number, start) in (-3000..3000).step_by(100).enumerate() {
            for (place, name) in (0..).zip(steps) {
                shop.step(&format!("o{number}"), name, start + place * pause, 201);
                if *name == writer {
                    shop.day.paid(&format!("o{number}"), start + place * pause);
                }
            }
        }
        shop
    }

    fn creating_and_paying() -> Self {
        Self::selling(&["create", "pay"], "pay", 20, &[])
    }

    fn step(&mut self, order: &str, name: &str, second: i64, status: u16) {
        let route = if self.apart.contains(&name) { name } else { "charges" };
        let more =
            json!({ "route": route, "request": { "path": format!("/orders/{order}/{name}") } });
        self.day.key(order, second, status, more);
    }

    fn fail_to_pay(&mut self, order: &str) {
        self.step(order, "create", 8, 201);
        self.step(order, "pay", 10, 500);
    }

    fn fail_to_capture(&mut self, order: &str) {
        self.step(order, "authorize", 8, 201);
        self.step(order, "capture", 10, 500);
    }

    fn judged(&mut self) -> Printed {
        let printed = self.day.compare();
        // An order with several keys is never released.
        assert!(printed.says("Its times are in UTC+0.").released().is_empty());
        printed
    }
}

#[test]
fn a_shop_that_creates_and_then_pays_gets_only_its_charges() {
    for pause in [1, 20, 90] {
        for apart in [&[][..], &["create"]] {
            let mut shop = Shop::selling(&["create", "pay"], "pay", pause, apart);
            shop.step("abandoned", "create", 30, 201);
            shop.step("o7", "refund", 50, 201);
            for number in 0..39 {
                shop.fail_to_pay(&format!("e{number}"));
            }
            let charged = ["e0", "e1", "e2", "e3", "e4"];
            for order in charged {
                shop.day.paid(order, 10);
            }
            shop.judged().lists(&charged, &[]);
        }
    }
}

#[test]
fn a_capture_that_a_job_repeats_is_no_certain_charge() {
    let mut shop = Shop::selling(&["authorize", "capture"], "authorize", 2, &[]);
    for order in ["repeated", "left"] {
        shop.fail_to_capture(order);
        shop.day.paid(order, 8);
    }
    shop.step("repeated", "capture", 130, 201);
    shop.judged().lists(&["left"], &["repeated"]);
}

#[test]
fn a_payment_that_a_quick_retry_may_only_have_confirmed_is_listed() {
    let mut shop = Shop::creating_and_paying();
    for (order, paid) in [("first", 10), ("second", 30)] {
        shop.fail_to_pay(order);
        shop.step(order, "pay", 30, 201);
        shop.day.paid(order, paid);
    }
    shop.judged().lists(&[], &["first"]);
}

#[test]
fn each_file_must_begin_before_the_order() {
    let mut shop = Shop::selling(&["create", "pay"], "pay", 20, &["create"]);
    shop.fail_to_pay("recent");
    shop.step("older", "create", -500, 201);
    shop.step("older", "pay", 10, 500);
    shop.judged().lists(&[], &[]);

    let later: Vec<_> = shop.day.rows.iter().filter(|row| row.second > -400).cloned().collect();
    let all = std::mem::replace(&mut shop.day.rows, later);
    shop.day.save("second.csv", shop.day.export());
    shop.day.rows = all;
    shop.day.run_with(&["--export=shop=second.csv"]).lists(&[], &["older"]);
}

#[test]
fn a_step_that_another_can_follow_is_listed() {
    let mut shop =
        Shop::selling(&["create", "authorize", "capture"], "authorize", 20, &["create", "capture"]);
    // The export has only captured payments, so it lacks this hold.
    shop.step("held", "create", 8, 201);
    shop.step("held", "authorize", 10, 500);
    shop.judged().lists(&[], &["held"]);
}

#[test]
fn an_order_whose_first_step_has_expired_is_listed() {
    let mut shop =
        Shop::selling(&["create", "authorize", "capture"], "capture", 20, &["create", "authorize"]);
    shop.fail_to_capture("expired");
    shop.step("whole", "create", 6, 201);
    shop.fail_to_capture("whole");
    shop.judged().lists(&[], &["expired"]);
}

#[test]
fn any_other_first_step_may_have_come_days_earlier() {
    let mut shop = Shop::creating_and_paying();
    shop.step("next-week", "reserve", -DAY / 2, 201);
    shop.fail_to_pay("reserved");
    shop.judged().lists(&[], &["reserved"]);
}

#[test]
fn a_step_that_only_changes_a_row_is_listed() {
    // The row of `renewed` dates from an earlier authorization, whose key has expired.
    for pause in [2, 20, 90] {
        let mut shop = Shop::selling(&["authorize", "capture"], "authorize", pause, &["authorize"]);
        shop.fail_to_capture("renewed");
        shop.judged().lists(&[], &["renewed"]);
    }
}

#[test]
fn many_missing_rows_prove_nothing_if_more_are_unfinished() {
    let mut shop = Shop::selling(&["authorize", "capture"], "authorize", 2, &[]);
    for number in 0..11 {
        shop.fail_to_capture(&format!("e{number}"));
    }
    for number in 0..6 {
        shop.day.row(&format!("e{number}"), 8, "authorized");
    }
    assert_eq!(shop.judged().column("charged", "charged"), ["maybe"; 11]);
}

#[test]
fn one_control_with_an_older_row_keeps_the_doubt() {
    let mut shop = Shop::creating_and_paying();
    shop.fail_to_pay("resumed");
    shop.step("control", "create", 100, 201);
    shop.step("control", "pay", 120, 201);
    shop.day.paid("control", -2000);
    shop.judged().lists(&[], &["resumed"]);
}

#[test]
fn a_missing_control_of_the_last_step_keeps_the_doubt() {
    let mut shop = Shop::creating_and_paying();
    shop.fail_to_pay("lost");
    shop.day.rows.retain(|row| row.order != "o31");
    shop.judged().lists(&[], &["lost"]);
}

#[test]
fn a_later_step_is_listed_although_most_orders_have_only_one() {
    let mut shop = Shop::selling(&["pay"], "pay", 20, &[]);
    for number in 0..3 {
        shop.step(&format!("two{number}"), "authorize", number, 201);
        shop.step(&format!("two{number}"), "capture", number + 2, 201);
        shop.day.paid(&format!("two{number}"), number);
    }
    for (order, step) in [("expired", "capture"), ("rare", "settle"), ("unpaid", "pay")] {
        shop.step(order, step, 10, 500);
    }
    shop.day.compare().lists(&[], &["expired", "rare"]);
}
