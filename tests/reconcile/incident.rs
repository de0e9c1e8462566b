//! Settles the keys of a real gateway, and counts how often the provider has moved money.

use std::fmt::Write as _;

use oncegate_testing::{Config, Gateway, Home, Step, Upstream, answer, post};
use serde_json::json;

use crate::{
    day::route,
    live::{CLOSES, Fate, HANGS, HEADER, Live, PAID, request},
    printed::{self, Printed},
};

const ROUTES: [&str; 3] = ["charges", "captures", "refunds"];

/// For 15 minutes. Every third order is captured and refunded.
async fn sell(live: &Live, name: &str) {
    for number in 0..24 {
        let order = format!("{name}-{number}");
        for route in &ROUTES[..if number % 3 == 0 { 3 } else { 1 }] {
            assert_eq!(
                live.ask(&request(route, &format!("{route}-{order}"), &order), PAID).await.status,
                201
            );
        }
        live.advance(40);
    }
}

/// What a user does in an editor.
fn fill_in(blank: &str) -> String {
    let (mut filled, mut route, mut is_kept) = (String::new(), "", true);
    for line in blank.lines().filter(|line| !line.trim().starts_with('#')) {
        let (field, depth) =
            (line.trim().split(':').next().unwrap(), line.len() - line.trim_start().len());
        route = if depth == 2 { field } else { route };
        is_kept = if depth == 8 { is_kept } else { !field.contains('-') || field.ends_with(route) };
        let value = match (depth, field) {
            (4, "reference") => if route == "refunds" { "refund" } else { "order" }.to_owned(),
            (4, "shop") => format!("shop-{route}"),
            (4, "exports_cover_everything") => "true".into(),
            (6, "status") => {
                format!("201\n      headers: {{ Location: '/v1/{route}/${{Payment}}' }}")
            }
            (6, "body") => r#"'{"id":"${Payment}"}'"#.into(),
            (8, "reference") => "Reference".into(),
            (8, "id") => "Payment".into(),
            (8, "time") => "Created".into(),
            (8, "status") => "Status".into(),
            (8, "paid") => "paid".into(),
            (8, "failed") => "declined".into(),
            _ => String::new(),
        };
        if is_kept {
            writeln!(filled, "{}{field}: {value}", " ".repeat(depth)).unwrap();
        }
    }
    filled
}

/// What a user does in a spreadsheet, after recording each order.
fn answer_in_the_sheet(home: &Home, printed: &Printed) {
    let rows = &printed.files["provider-only"];
    let mut writer =
        csv::Writer::from_path(home.path().join("reconciled/provider-only.csv")).unwrap();
    writer.write_record(rows[0].keys()).unwrap();
    for mut row in rows.clone() {
        let id = row[&format!("provider-{}.Payment", row["route"])].trim_prefix('\'');
        row.extend([
            ("body".into(), json!({ "id": id }).to_string()),
            ("status".into(), "201".into()),
        ]);
        writer.write_record(row.values()).unwrap();
    }
}

#[tokio::test]
#[ignore = "needs faketime: run tests/run.sh"]
async fn six_commands_settle_three_routes_and_each_payment_runs_once() {
    let mut live = Live::start().await;
    sell(&live, "before").await;
    let (mut failed, mut hanging) = (Vec::new(), Vec::new());
    for status in [CLOSES, 502, 500, HANGS] {
        for (route, rows) in ROUTES
            .iter()
            .flat_map(|route| [["", ""], ["", "paid"], ["paid"; 2]].map(|rows| (*route, rows)))
        {
            // A capture shares its reference with its charge, so no export can free it.
            if route == "captures" && rows[1].is_empty() {
                continue;
            }
            let order = format!("failed-{}", failed.len());
            if route != "charges" {
                live.ask(&request("charges", &format!("charges-{order}"), &order), PAID).await;
            }
            let (key, fate) = (format!("{route}-{order}"), Fate { status, rows });
            let request = request(route, &key, &order);
            if status == HANGS {
                let count = live.api.count();
                live.set(fate);
                hanging.push(live.gateway().send(&request).await);
                live.api.received(count + 1).await;
            } else {
                assert!(live.ask(&request, fate).await.status >= 500);
                live.advance(5);
            }
            failed.push((key, request, fate));
        }
    }
    live.restart().await;
    live.advance(180);
    sell(&live, "after").await;
    let mut reconcile = format!("oncegate keys reconcile --admin {}", live.admin());
    for (name, rows) in &live.books.lock().unwrap().exports {
        live.home.save(&format!("{name}.csv"), format!("{HEADER}{}", rows.concat()));
        write!(reconcile, " --export {name}={name}.csv --rows {name}={}", rows.len()).unwrap();
    }

    live.home.save("reconcile.yaml", fill_in(&live.shell(&reconcile).await.stdout));
    let printed = live.shell(&reconcile).await;
    let counts = ["resolve", "release", "release-5xx", "provider-only", "check"]
        .map(|it| printed.ids(it).len());
    assert_eq!(
        (printed.code, counts, printed.listed("yes").len()),
        (0, [9, 6, 2, 9, 6], 24),
        "{}",
        printed.text
    );
    answer_in_the_sheet(&live.home, &printed);
    let commands: Vec<_> =
        printed.stdout.lines().filter(|line| line.starts_with("oncegate keys")).collect();
    assert_eq!(commands.len(), 4);
    // The second round finds the released keys paid, and must leave them so.
    for is_first in [true, false] {
        for command in &commands {
            let done = live.shell(&format!("{command} --yes")).await;
            assert!(done.code == 0 || !is_first, "{command}: {}", done.text);
        }
        for (key, request, fate) in &failed {
            let retry = live.ask(request, PAID).await;
            // Only its caller can be told that this one is paid.
            if fate.status == 500 && fate.rows[1] == "paid" {
                assert_eq!(retry.status, 500);
                continue;
            }
            assert_eq!(
                (retry.status, retry.json()),
                (201, json!({ "id": format!("pay-{key}") })),
                "{key}"
            );
            if fate.rows[0] == "paid" {
                let location = format!("/v1/{}/pay-{key}", key.split('-').next().unwrap());
                assert_eq!(
                    [retry.header("location"), retry.header("content-type")],
                    [Some(&*location), Some("application/json")]
                );
            }
        }
    }
    let moved = &live.books.lock().unwrap().moved;
    assert!(moved.len() > 130 && moved.values().all(|count| *count == 1), "{moved:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_controls_the_spreadsheet_still_settles_the_keys() {
    let api = Upstream::scripted(|received| match received.key() {
        "lost" => vec![Step::Close],
        "free" | "charged" => answer("500 X", "", ""),
        _ => answer("201 X", "", ""),
    });
    let (gateway, home) = Gateway::start(
        &Config::to(api.address).rules("store_key: true, references: { order: /order }"),
    )
    .await;
    let pay = async |order: &str| {
        gateway.ask(&post(order).body(json!({ "order": order }).to_string())).await
    };
    for order in ["lost", "free", "charged", "1", "2", "3", "4", "5", "6"] {
        pay(order).await;
    }
    let admin = format!("--admin=http://{}", gateway.admin);
    let keys = |words: &[&str]| printed::keys(home.path(), &[words, &[&admin]].concat());
    home.save("reconcile.yaml", json!({ "routes": { "charges": route() } }).to_string());
    home.save("shop.csv", "Payment,Order,Created,Status\n");
    keys(&["reconcile", "--export=shop=shop.csv"]).is_refused("`store_key: true`");

    let sheet = keys(&["list", "--status=5xx", "--csv"]).stdout;
    home.save(
        "free.csv",
        sheet.split_inclusive('\n').filter(|row| !row.ends_with(",charged\n")).collect::<String>(),
    );
    keys(&["release", "--completed", "--ids=free.csv", "--reason=r", "--yes"])
        .says("released 1 of 1");
    for (order, runs) in [("lost", 1), ("free", 2), ("charged", 1)] {
        pay(order).await;
        assert_eq!(api.executions(order), runs);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_longer_timeout_of_the_gateway_and_the_file_counts() {
    let api = Upstream::start();
    let (gateway, _home) =
        Gateway::start(&Config::to(api.address).upstream("request_timeout: 59500ms")).await;
    let admin = format!("--admin=http://{}", gateway.admin);
    let mut day = crate::day::Day::new();
    let late = day.lost("late", 0);
    day.paid("late", 64);
    day.file["routes"]["charges"].as_object_mut().unwrap().remove("request_timeout");
    day.is_decided(&day.run_with(&[&admin]), std::slice::from_ref(&late));

    // Another route makes the command ask the gateway, although it reads a saved list.
    day.file["routes"]["plain"] = day.file["routes"]["charges"].clone();
    day.set(json!({ "request_timeout": "1s" }));
    day.is_decided(&day.run_with(&[&admin]), std::slice::from_ref(&late));
    day.rows[11].second = 66;
    day.run_with(&[&admin]).checks(&late, "began after");
    day.set(json!({ "request_timeout": "61s" }));
    day.is_decided(&day.run_with(&[&admin]), &[late]);

    gateway.kill();
    day.run_with(&[&admin]).is_refused("each route needs its `request_timeout`");
}
