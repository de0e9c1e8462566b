//! The rows of obstacles keep their form, their bounds and their time.

use oncegate_ledger::RouteCounts;

use super::*;
use crate::counts::Row;

fn at(millis: u64) -> Timestamp {
    Timestamp::from_millis(millis)
}

fn keyless(path: &str) -> Obstacle {
    let place = Place { method: "POST".into(), host: None, path: path.into() };
    Obstacle { objection: Objection::KeyMissing, demands: "d".into(), place: Some(place) }
}

fn seen(millis: u64) -> Sightings {
    Sightings { count: 1, last_at: Some(at(millis)), bytes: 0 }
}

/// The counts of a gateway that has watched the route `pay` since the millisecond 5.
fn stored(day: &DayObservations) -> Counts {
    let mut counts = Counts::default();
    counts.routes.insert("pay".into(), RouteCounts { without_key: 7, ..RouteCounts::default() });
    day.write(&mut counts, &[("pay".into(), at(5)), ("idle".into(), at(5))].into());
    Counts::read(&counts.to_json())
}

#[test]
fn the_rows_keep_their_stored_form_and_no_other_table_reads_them() {
    let mut day = DayObservations::default();
    let place = Place { method: "PUT".into(), host: Some("a.test".into()), path: "/a/…".into() };
    let large =
        Obstacle { objection: Objection::TooLarge, demands: String::new(), place: Some(place) };
    day.add("pay", large, Sightings { bytes: 2000, ..seen(8) });
    day.add("pay", keyless("/a"), seen(9));
    day.add_keyed("pay", "/a/Pay.json");
    day.add_good("pay", "d");

    let counts = stored(&day);

    let rows: Vec<_> = counts.rows.iter().map(|((_, name), it)| format!("{name}={it}")).collect();
    assert_eq!(
        rows,
        [
            "shadow bytes too-large  PUT a.test /a/…=2000",
            "shadow count key-missing d POST * /a=1",
            "shadow count too-large  PUT a.test /a/…=1",
            "shadow good d=1",
            "shadow keyed /a/pay=1",
            "shadow last key-missing d POST * /a=9",
            "shadow last too-large  PUT a.test /a/…=8",
            "shadow since=5",
        ]
    );
    assert_eq!(Row::all_in(&counts), []);
    let read = Observations::in_counts(&[counts], at(0));
    assert_eq!(read["pay"], Observations { since: Some(at(5)), ..day.routes["pay"].clone() });
}

#[test]
fn a_flood_of_paths_is_counted_in_one_row() {
    let mut day = DayObservations::default();
    for route in 0..15 {
        for path in 0..1000 {
            day.add(&format!("r{route}"), keyless(&format!("/{path}")), seen(9));
            day.add_keyed(&format!("r{route}"), &format!("/{path}"));
        }
    }

    let read = Observations::in_counts(&[stored(&day)], at(0));

    let counts =
        |route: &str| read[route].obstacles.values().map(|it| it.count).collect::<Vec<_>>();
    assert_eq!(counts("r0"), [[980].as_slice(), &[1; MAX_PATHS]].concat());
    assert_eq!(counts("r14"), [1000]);
    assert_eq!(read.values().map(|it| it.keyed_paths.len()).sum::<usize>(), MAX_PATHS_OF_ALL + 15);
    assert!(read["r0"].may_have_had_key("/999") && read["r14"].may_have_had_key("/1"));
}

#[test]
fn an_obstacle_counts_until_its_last_request_is_too_old() {
    let gateway = |millis| {
        let mut day = DayObservations::default();
        day.add("pay", keyless("/a"), seen(millis));
        stored(&day)
    };
    let counts = [gateway(10), gateway(20)];
    let obstacles = |oldest| Observations::in_counts(&counts, at(oldest))["pay"].obstacles.clone();

    assert_eq!(obstacles(9), [(keyless("/a"), Sightings { count: 2, ..seen(20) })].into());
    assert_eq!(obstacles(19), [(keyless("/a"), seen(20))].into());
    assert_eq!(obstacles(20), BTreeMap::new());
}

#[test]
fn only_the_counts_of_a_gateway_without_these_rows_stand_for_other_paths() {
    let new = stored(&DayObservations::default());
    let mut old = new.clone();
    old.rows.clear();

    let read = Observations::in_counts(&[new, old], at(100));

    let others = Obstacle { objection: Objection::KeyMissing, demands: String::new(), place: None };
    let sightings = Sightings { count: 7, ..Sightings::default() };
    assert_eq!(read["pay"].obstacles, [(others, sightings)].into());
}
