//! Exports and lists of keys, as people and programs save and damage them.

use oncegate_core::text::encodings;
use serde_json::json;

use crate::day::{DAY, Day};

#[test]
fn exports_are_read_as_people_save_them() {
    let mut day = Day::new();
    let export = day.export();
    let [.., utf16, _] = encodings(&export.replace(',', "\t").replace('\n', "\r\n"));
    let latin = export.repeat(2).replace(',', " , ").replace("EUR", "\0");
    let latin = latin.bytes().map(|byte| if byte == 0 { 0x80 } else { byte }).collect();
    let quoted: String = export.lines().flat_map(|line| ["\"", line, "\"\r"]).collect();
    for saved in [
        format!("\u{feff}sep=;\nPayments in May\n\n{};;;;\n", export.replace(',', ";"))
            .into_bytes(),
        utf16,
        latin,
        quoted.replace(',', "\"|\"").into(),
        format!("\u{feff}{export}").repeat(2).into(),
        export.replace("paid", "PAID").replace("Order", "ORDER").into(),
        day.export_as("m/d/y I:M P", -420).into(),
        day.export_as("d XXX Y, H:M:S ist", 330).replace("XXX", "May").into(),
        day.export_as("Y-m-dTH:M:S.000+02:00", 120).into(),
        day.export_as("d.m.Y H:M:S -0330", -210).into(),
        day.export_as("U", 0).into(),
        day.export_as("U000", 0).into(),
    ] {
        day.is_decided(&day.read(saved), &[]);
    }
    day.set_column("time", ["Day", "Created"]);
    day.is_decided(&day.read(export.replace("Created", "Day,Created").replace(' ', ",")), &[]);
}

#[test]
fn an_accent_matches_however_it_is_spelled() {
    let mut day = Day::new();
    day.stored("café", -200, 201);
    day.paid("cafe\u{301}", -200);
    day.is_decided(&day.run(), &[]);
}

#[test]
fn a_pattern_finds_the_reference_in_its_cell() {
    for (cell, pattern) in
        [("Order {}.", "Order {}."), ("Your Order {} of May", "Order {}"), ("{}/web", "{}/")]
    {
        let mut day = Day::new();
        for row in &mut day.rows {
            row.order = cell.replace("{}", &row.order);
        }
        day.set_column("pattern", pattern);
        day.is_decided(&day.run(), &[]);
    }
}

#[test]
fn a_cell_with_two_references_belongs_to_no_key() {
    let mut day = Day::new();
    for row in &mut day.rows {
        row.order.insert_str(0, "Order ");
    }
    day.paid("Order c700 and Order 0200", 1);
    day.set_column("pattern", "Order {}");
    day.run().is_withheld("1 row belongs to no key");
}

#[test]
fn a_row_counts_for_each_order_that_its_cell_can_name() {
    let mut day = Day::new();
    let keys = ["1700", "1700 B", "17", "18"].map(|order| day.lost(order, 0));
    day.paid("1700 B", 1);
    day.paid("17-2", -120);
    day.paid("18", 1);
    day.row("18-R", 60, "refunded");
    for row in &mut day.rows {
        row.order.insert_str(0, "Order ");
    }
    day.set_column("pattern", "Order {}");
    let printed = day.run();
    day.is_decided(printed.lists(&["0100", "18"], &["17", "1700", "1700 B"]), &[]);
    for id in &keys {
        printed.checks(id, "`pattern` can also find another");
    }
}

#[test]
fn a_placeholder_for_a_missing_date_can_be_any_time() {
    let day = Day::new();
    for date in ["0000-01-01T13:00:01Z", "0001-01-01 00:00:00", "1970-01-01 00:00:00"] {
        day.run_on(format!("{}p,,{date},paid,\n", day.export()), 12, &[])
            .is_withheld("its time is unreadable");
    }
}

#[test]
fn a_damaged_export_writes_nothing() {
    let day = Day::new();
    let export = day.export();
    for (damaged, why) in [
        (export.replace("Note", "order"), "line 1 of export.csv has the column `Order` twice"),
        (format!("{export}p,0200,a,b,c,d\n"), "line 13: the row has more cells"),
        (format!("{export}\n\np,1,,,\"cut o"), "line 15: a quote is not closed"),
        (format!("{export}p,1,,,\"open\np,0200,,paid,shut\"\n"), "line 13: a quote is not closed"),
        (format!("{export}p,\"02\"00,,paid,\n"), "line 13: a quote is not closed, or has text"),
        (export.split_inclusive('\n').take(5).collect(), "only 4 of 10 controls"),
        ("PK\u{3}\u{4}\u{14}\0".into(), "is not text"),
        (format!("{export}p, \"0200\",,paid,\n"), "or a space beside it"),
        ("\n".into(), "is empty"),
        (export.split_inclusive('\n').take(1).collect(), "a header, but no rows"),
        (export.replace("paid", "bezahlt"), "Line 2 has the status `bezahlt`"),
        (day.export_as("46147.5382", 0), "and the time `46147.5382`"),
        (export.replace(",c", ",#c"), "`#c700`, and its key has `c700`"),
        (export.replace(",c", ",Order c"), "`Order c700`, and its key has `c700`"),
        (export.replace(",c", ",xc"), "`xc700`, and a key has `c700`"),
    ] {
        day.read(damaged).says("Don't filter").is_refused(why);
    }
    day.read(export.replacen("paid", "paid.", 1))
        .is_withheld("line 2 of export.csv is a control, but is `paid.`");
}

#[test]
fn a_file_over_the_limit_is_refused_without_being_read() {
    let day = Day::new();
    for (name, limit) in [("export.csv", 1 << 30), ("keys.json", 16_u64 << 30)] {
        day.run();
        std::fs::File::create(day.path(name)).unwrap().set_len(limit + 1).unwrap();
        day.repeat().is_refused(&format!("is over {limit} bytes"));
    }
}

#[test]
fn a_cell_that_may_be_cut_off_is_not_stored() {
    let mut day = Day::new();
    let export = day.export();
    let cut = &export[..export.len() - 2];
    day.is_decided(&day.read(cut), &[]);
    day.set(json!({ "answer": { "body": r#"{"note":"${Note}"}"# } }));
    assert!(day.read(cut).checks(&day.ran, "cut off").ids("resolve").is_empty());
}

#[test]
fn times_without_seconds_get_a_warning() {
    let day = Day::new();
    day.read(day.export_as("Y-m-d H:M", 0)).says("the time has no seconds for 1 paid key");
}

#[test]
fn an_ambiguous_date_is_never_guessed() {
    let mut day = Day::new();
    let key = day.lost("0300", 0);
    day.paid("0300", 1);
    day.row("0300", -DAY, "pending");
    day.is_decided(day.read(day.export_as("d/m/Y H:M:S", 0)).checks(&key, "ambiguous"), &[]);
}

#[test]
fn controls_in_two_time_zones_are_refused() {
    let mut day = Day::new();
    for row in &mut day.rows[..5] {
        row.second += 3600;
    }
    day.run().is_refused("UTC+0 and UTC+1");
}

#[test]
fn huge_cells_are_read() {
    let mut day = Day::new();
    day.paid(&"1".repeat(200_000), -DAY).note(&("0".repeat(200_000) + "1"));
    for row in &mut day.rows {
        row.order.insert(0, '#');
    }
    day.set_column("pattern", "#{}");
    let mut export = day.export().replace("EUR", "").replace("Note", "Refunded");
    export.extend(["p,x,1 1:11", &" ".repeat(100_000), "!,declined,\n"]);
    day.is_decided(&day.run_on(export, 13, &[]), &[]);
}

#[test]
fn a_list_that_lacks_keys_is_refused() {
    let day = Day::new();
    day.run();
    let list = day.list();
    let (first_end, keys_end) =
        (list.find("},{\"").unwrap() + 1, list.find("],\"next").unwrap() + 1);
    let ends = [0, 10, first_end, first_end + 1, keys_end - 9, keys_end, list.len() - 1];
    let mut damaged = ends.map(|end| list[..end].to_owned()).to_vec();
    damaged.extend([
        format!("{list}error: the ledger failed"),
        format!("{}}}", &list[..keys_end]),
        list.repeat(2),
    ]);
    damaged.extend([
        "id,fencing_token\n".to_owned(),
        list.replace("references", "other"),
        list.replace("Z\"", "\""),
    ]);
    let others = [
        (list.replace("\"next\":null", "\"next\":\"x\""), "raise --limit"),
        (list.replace("\"unreadable\":[]", "\"unreadable\":[\"ab\"]"), "could not read"),
        (
            json!({ "keys": day.keys[10..], "next": null, "unreadable": [] }).to_string(),
            "store_key",
        ),
    ];
    for (list, why) in damaged.into_iter().map(|list| (list, "list the keys again")).chain(others) {
        day.save("keys.json", list);
        day.repeat().is_refused(why);
    }
}

#[test]
fn a_list_of_several_megabytes_is_read_in_any_layout() {
    let mut day = Day::new();
    for number in 0..4000 {
        day.stored(&format!("é{number}"), -DAY, 201);
    }
    day.is_decided(&day.run(), &[]);
    day.keys.reverse();
    let list = format!("{:#}", json!({ "unreadable": [], "next": null, "keys": day.keys }));
    for saved in &encodings(&list.replace('\n', "\r\n"))[1..3] {
        day.save("keys.json", saved);
        day.is_decided(&day.repeat(), &[]);
    }
}

#[test]
fn a_key_that_is_listed_twice_counts_in_its_later_form() {
    let mut day = Day::new();
    let id = day.lost("settled", 0);
    day.key("settled", 9, 201, json!({ "id": id }));
    day.paid("settled", 1);
    day.keys.reverse();
    let printed = day.run();
    day.is_decided(&printed, &[]);
    assert!(printed.ids("check").is_empty());
}
