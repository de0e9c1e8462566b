//! Makes up incidents on three routes whose truth is known, and damages their exports.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use oncegate_testing::Dice;
use serde_json::json;

use crate::day::{Day, Payment, csv, layout, route, written};

const ROUTES: [&str; 3] = ["charges", "captures", "refunds"];
const SOURCES: [&str; 2] = ["shop", "provider"];
const TIMEOUT: i64 = 30;

/// The time of the exports. Orders begin a little earlier, and the outage at 0.
const EXPORT: (i64, i64) = (-1500, 2400);

pub(crate) trait Chance {
    fn percent(&mut self, chance: usize) -> bool;
    fn between(&mut self, bounds: (i64, i64)) -> i64;
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T;
}

impl Chance for Dice {
    fn percent(&mut self, chance: usize) -> bool {
        self.roll(100) < chance
    }

    fn between(&mut self, (least, most): (i64, i64)) -> i64 {
        least + i64::try_from(self.roll((most - least + 1).try_into().unwrap())).unwrap()
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.roll(choices.len())]
    }
}

/// What became of a request whose client got no success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    NeverRan,
    Declined,
    Paid,
    OnlyAtProvider,
    /// The shop has a pending row.
    ShopBehind,
    Pending,
    PaidBack,
    /// A stalled server ran it after its attempt.
    Late,
    /// The rows spell its reference differently.
    Respelled,
    /// The rows have no reference.
    Nameless,
}

struct Incident {
    day: Day,
    dice: Dice,
    outage_end: i64,
    /// Whether captures and refunds have references of their own.
    has_own_references: bool,
    /// Whether some rows belong to no key.
    is_untidy: bool,
    exports: BTreeMap<String, Vec<Payment>>,
    fates: BTreeMap<String, Fate>,
}

impl Incident {
    fn new(seed: u64) -> Self {
        let mut dice = Dice::with_seed(seed);
        let (outage_end, has_own_references, is_untidy) =
            (dice.between((120, 900)), dice.percent(50), dice.percent(20));
        let (exports, fates) = Default::default();
        let mut incident = Self {
            day: Day::empty(),
            dice,
            outage_end,
            has_own_references,
            is_untidy,
            exports,
            fates,
        };
        let (captured, refunded) =
            (incident.dice.pick(&[30, 45, 100]), incident.dice.pick(&[30, 45]));
        let pause = incident.dice.pick(&[(1, 3), (15, 200)]);
        for order in 0..110 {
            let mut second = incident.dice.between((EXPORT.0 - 200, EXPORT.1));
            for (route, share) in ROUTES.into_iter().zip([100, captured, refunded]) {
                if second < EXPORT.1
                    && incident.dice.percent(share)
                    && !incident.request(route, order, second)
                {
                    break;
                }
                second += incident.dice.between(pause);
            }
        }
        incident
    }

    /// Returns whether it has succeeded.
    fn request(&mut self, route: &str, order: u32, second: i64) -> bool {
        let (name, reference) = self.reference(route, order);
        let mut more = json!({ "route": route, "references": { name: reference }, "request": { "path": format!("/{route}") } });
        let order = format!("A-{order}");
        if !((0..self.outage_end).contains(&second) && self.dice.percent(70)) {
            let (status, rows) =
                if self.dice.percent(5) { (402, "declined") } else { (201, "paid") };
            self.day.key(&order, second, status, more.clone());
            self.record(route, &reference, second, [rows; 2]);
            // Its key has expired, although its later steps are fresh.
            let has_expired = second < EXPORT.0 && self.dice.percent(50);
            self.day.keys.pop_if(|_| has_expired);
            return status == 201;
        }
        let status = self.dice.pick(&[0, 0, 0, 500]);
        more["cause"] = json!((status == 0).then(|| self.dice.pick(&[
            "timed-out",
            "status-502",
            "holder-gone"
        ])));
        let fate = self.fate(more["cause"] == "timed-out");
        let id = self.day.key(&order, second, status, more.clone());
        self.fates.insert(id, fate);
        match fate {
            Fate::NeverRan => {}
            Fate::Declined => self.record(route, &reference, second, ["declined"; 2]),
            Fate::Paid => self.record(route, &reference, second, ["paid"; 2]),
            Fate::OnlyAtProvider => self.record(route, &reference, second, ["", "paid"]),
            Fate::ShopBehind => self.record(route, &reference, second, ["pending", "paid"]),
            Fate::Pending => self.record(route, &reference, second, ["", "pending"]),
            Fate::PaidBack => {
                self.record(route, &reference, second, ["paid"; 2]);
                let rows = self.exports.entry(format!("provider-{route}")).or_default();
                rows.push(Payment {
                    second: second + 60,
                    status: "reversed".into(),
                    ..rows[rows.len() - 1].clone()
                });
            }
            Fate::Late => {
                let late = self.dice.between((second, second + TIMEOUT + 300));
                self.record(route, &reference, late, ["", "paid"]);
            }
            Fate::Respelled => {
                self.record(route, &reference.to_lowercase().replace('-', ""), second, ["paid"; 2]);
            }
            Fate::Nameless => self.record(route, "", second, ["", "paid"]),
        }
        // The buyer tries again with a new key.
        if self.dice.percent(15) {
            let again = self.outage_end + self.dice.between((1, 600));
            more["cause"] = json!(null);
            self.day.key(&order, again, 201, more);
            self.record(route, &reference, again, ["paid"; 2]);
        }
        false
    }

    fn fate(&mut self, has_timed_out: bool) -> Fate {
        use Fate::{
            Declined, Late, Nameless, NeverRan, OnlyAtProvider, Paid, PaidBack, Pending, Respelled,
            ShopBehind,
        };
        match self.dice.roll(10) {
            0 if self.is_untidy => self.dice.pick(&[Respelled, Nameless]),
            1 if has_timed_out => Late,
            0..=3 => NeverRan,
            4..=7 => self.dice.pick(&[Paid, OnlyAtProvider]),
            _ => self.dice.pick(&[Declined, ShopBehind, Pending, PaidBack]),
        }
    }

    fn reference(&self, route: &str, order: u32) -> (&'static str, String) {
        match route {
            "captures" if self.has_own_references => ("capture", format!("C-{order}")),
            "refunds" if self.has_own_references => ("refund", format!("R-{order}")),
            _ => ("order", format!("A-{order}")),
        }
    }

    /// The statuses are those of the shop and the provider. An empty one has no row.
    fn record(&mut self, route: &str, reference: &str, second: i64, statuses: [&str; 2]) {
        for (source, status) in
            SOURCES.iter().zip(statuses).filter(|(_, status)| !status.is_empty())
        {
            let rows = self.exports.entry(format!("{source}-{route}")).or_default();
            let id = format!("{source}{}", rows.len());
            rows.push_mut(Payment::new(reference, second, status)).id(&id);
        }
    }

    /// Writes the files. Returns the options, and whether each export is whole.
    fn export(&mut self) -> (Vec<String>, bool) {
        self.day.file = json!({ "routes": {} });
        for name in ROUTES {
            let [shop, provider] = SOURCES.map(|source| format!("{source}-{name}"));
            let mut entry = route();
            entry["reference"] = self.reference(name, 0).0.into();
            (entry["exports"], entry["shop"]) =
                (json!({ &shop: layout(), provider: layout() }), shop.into());
            self.day.file["routes"][name] = entry;
        }
        let (mut options, mut is_whole) = (Vec::new(), true);
        for (name, mut rows) in std::mem::take(&mut self.exports) {
            rows.retain(|row| (EXPORT.0..EXPORT.1).contains(&row.second));
            rows.sort_by_key(|row| row.second);
            let (mut count, cut) = (Some(rows.len()), self.dice.between((-300, 1500)));
            let damage = self.dice.roll(40);
            is_whole &= damage > 6;
            match damage {
                0 => continue,
                1 => count = None,
                2 => rows.retain(|row| row.status == "paid"),
                3 => rows.retain(|row| !(cut..cut + 120).contains(&row.second)),
                4 => rows.retain(|row| row.second < cut),
                // The count has the same wrong range, so only the controls show it.
                5 | 6 => {
                    rows.retain(|row| (row.second < cut) == (damage == 5));
                    count = Some(rows.len());
                }
                _ => {}
            }
            let (form, zone) = (
                self.dice.pick(&["Y-m-d H:M:S", "d.m.Y H:M:S", "m/d/y I:M:S P"]),
                self.dice.pick(&[0, 120, -420]),
            );
            self.day.save(
                &format!("{name}.csv"),
                csv(&rows, |second| written(form, second + 60 * zone)),
            );
            options.push(format!("--export={name}={name}.csv"));
            options.extend(count.map(|count| format!("--rows={name}={count}")));
        }
        (options, is_whole)
    }
}

fn check(seeds: Range<u64>) {
    let mut counts = BTreeMap::<_, usize>::new();
    for seed in seeds.clone() {
        let mut incident = Incident::new(seed);
        let (options, is_whole) = incident.export();
        let printed =
            incident.day.run_only(&options.iter().map(String::as_str).collect::<Vec<_>>());
        if printed.files.is_empty() {
            printed.is_refused("controls");
            continue;
        }
        let has_only = |ids: Vec<&str>, allowed: &[Fate]| {
            let wrong: Vec<_> = ids
                .iter()
                .map(|id| (id, incident.fates[*id]))
                .filter(|it| !allowed.contains(&it.1))
                .collect();
            assert!(wrong.is_empty(), "seed {seed}: {wrong:?}\n{}", printed.text);
        };
        has_only(printed.released(), &[Fate::NeverRan]);
        let listed: BTreeSet<_> = printed.column("charged", "key_id").into_iter().collect();
        let unlisted = incident.fates.keys().map(String::as_str).filter(|id| !listed.contains(id));
        has_only(unlisted.collect(), &[Fate::NeverRan, Fate::Declined]);
        // A damaged export can lack the row of a reversal, and the output says so.
        let hidden = if is_whole { Fate::Paid } else { Fate::PaidBack };
        has_only(printed.ids("resolve"), &[Fate::Paid, hidden]);
        has_only(
            printed.ids("provider-only"),
            &[Fate::OnlyAtProvider, Fate::ShopBehind, Fate::Late],
        );
        let files = ["resolve", "release", "release-5xx", "provider-only", "check"];
        let mut sorted: Vec<_> = files.iter().flat_map(|file| printed.ids(file)).collect();
        sorted.sort_unstable();
        assert!(sorted.iter().eq(incident.fates.keys()), "seed {seed}: each key is in one file");
        for file in files {
            *counts.entry(file).or_default() += printed.ids(file).len();
        }
    }
    println!("{counts:?}");
    assert!(
        counts.len() == 5 && counts.values().all(|count| 4 * count > seeds.clone().count()),
        "{counts:?}"
    );
}

#[test]
fn no_paid_key_is_released_and_no_charge_is_missing_from_the_list() {
    check(0..50);
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn that_holds_for_a_thousand_incidents() {
    check(0..1000);
}
