//! Guards, changes and their limits.

use std::assert_matches;

use bytes::Bytes;

use super::{Client, bytes, delete, noise, put};
use crate::{
    MAX_STORED_BODY,
    store::{
        Applied, Batch, Change, ChangeResult, Driver, Expect, MAX_BATCH_BYTES, MAX_CHANGES,
        MAX_PAGE, Range, Row, Scan,
    },
};

pub(crate) async fn a_row_is_inserted_only_if_it_is_absent(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    assert_eq!(client.row("a").await, None);
    let first = client.insert("a", -7, "first").await;
    assert!(first.version > 0);
    let found = ChangeResult::Found(Some(first.clone()));
    assert_eq!(client.change(put("a", Expect::Absent, 8, "second")).await, found);
    assert_eq!(client.change(delete("a", Expect::Absent)).await, found);
    assert_eq!(client.row("a").await, Some(first));
}

pub(crate) async fn a_row_is_replaced_or_deleted_only_at_its_version(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let first = client.insert("a", 1, "same").await;
    let old = Expect::of(Some(&first));
    let second = client.write(put("a", old, 1, "same")).await.unwrap();
    assert!(second.version > first.version);
    let found = ChangeResult::Found(Some(second.clone()));
    assert_eq!(client.change(put("a", old, 3, "third")).await, found);
    assert_eq!(client.change(delete("a", old)).await, found);

    let current = Expect::of(Some(&second));
    client.write(delete("a", current)).await;
    assert_eq!(client.change(put("a", current, 3, "third")).await, ChangeResult::Found(None));
    assert_eq!(client.change(delete("a", current)).await, ChangeResult::Found(None));
    assert_eq!(client.row("a").await, None);
}

pub(crate) async fn a_change_that_expects_anything_always_succeeds(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let any = Expect::Any { rank: 5 };
    client.write(delete("a", any)).await;
    let first = client.write(put("a", any, 5, "first")).await.unwrap();
    let second = client.write(put("a", any, 5, "second")).await.unwrap();
    assert!(second.version > first.version);
    assert_eq!(client.row("a").await, Some(second));
    client.write(delete("a", any)).await;
    assert_eq!(client.row("a").await, None);
}

pub(crate) async fn a_change_that_expects_nothing_only_reads(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    assert_eq!(client.change(Change::read(bytes("a"))).await, ChangeResult::Found(None));
    let row = client.insert("a", 9, "value").await;
    assert_eq!(
        client.change(Change::read(bytes("a"))).await,
        ChangeResult::Found(Some(row.clone()))
    );
    assert_eq!(client.row("a").await, Some(row));
}

pub(crate) async fn each_change_succeeds_or_fails_on_its_own(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let taken = client.insert("taken", 1, "taken").await;
    let replaced = client.insert("replaced", 2, "old").await;
    let deleted = client.insert("deleted", 3, "old").await;
    let changes = vec![
        put("taken", Expect::Absent, 4, "new"),
        put("replaced", Expect::of(Some(&replaced)), 5, "new"),
        put("missing", Expect::of(Some(&taken)), 6, "new"),
        delete("deleted", Expect::of(Some(&deleted))),
        put("added", Expect::Absent, 7, "new"),
    ];
    let names: Vec<Bytes> = changes.iter().map(|change| change.name.clone()).collect();
    let outcomes = client.try_apply(changes).await.unwrap();
    let [
        ChangeResult::Found(found),
        ChangeResult::Done(replaced),
        ChangeResult::Found(None),
        ChangeResult::Done(_),
        ChangeResult::Done(added),
    ] = &outcomes[..]
    else {
        panic!("{outcomes:?}")
    };
    assert_eq!(found.as_ref(), Some(&taken));
    let new = |version, rank| Some(Row { version, rank, value: bytes("new") });
    let rows = client.store.read(&names).await.unwrap();
    assert_eq!(rows, [Some(taken), new(*replaced, 5), None, None, new(*added, 7)]);
}

pub(crate) async fn versions_grow_after_a_delete(driver: &dyn Driver) {
    let mut last = 0;
    for _ in 0..3 {
        let mut client = Client::new(driver).await;
        let row = client.insert("only", 0, "value").await;
        assert!(row.version > last);
        last = row.version;
        client.write(delete("only", Expect::of(Some(&row)))).await;
    }
}

pub(crate) async fn a_batch_for_another_server_changes_nothing(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    client.insert("head", 0, "open").await;
    let values = vec![None, Some(bytes("open"))];
    for server in [String::new(), format!("{}0", client.server)] {
        for count in [0, 2] {
            let guards = [bytes("none"), bytes("head")].into_iter().zip(values.clone());
            let batch = Batch {
                server: server.clone(),
                guards: guards.take(count).collect(),
                ..client.batch(vec![put("a", Expect::Absent, 0, "value")])
            };
            let refused = Applied::Refused {
                server: client.server.clone(),
                guards: values[..count].to_vec(),
            };
            assert_eq!(client.store.apply(&batch).await, Ok(refused));
        }
    }
    assert_eq!(client.row("a").await, None);
}

pub(crate) async fn a_guard_that_differs_changes_nothing(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    client.insert("head", 0, "open").await;
    client.insert("session", 0, "1").await;
    let values = vec![Some(bytes("open")), None, Some(bytes("1"))];
    let names = [bytes("head"), bytes("none"), bytes("session")];
    let right = Batch {
        guards: names.into_iter().zip(values.clone()).collect(),
        ..client.batch(vec![put("a", Expect::Absent, 0, "value")])
    };
    let refused = Applied::Refused { server: client.server.clone(), guards: values };
    for (index, wrong) in
        [(0, Some("ope")), (0, Some("open\0")), (0, None), (1, Some("open")), (2, Some("2"))]
    {
        let mut batch = right.clone();
        batch.guards[index].1 = wrong.map(bytes);
        assert_eq!(client.store.apply(&batch).await.unwrap(), refused, "{index}: {wrong:?}");
    }
    assert_eq!(client.row("a").await, None);

    let only_guards = Batch { changes: Vec::new(), ..right.clone() };
    assert_eq!(client.store.apply(&only_guards).await, Ok(Applied::Yes(Vec::new())));
    let applied = client.store.apply(&right).await.unwrap();
    assert_eq!(
        applied,
        Applied::Yes(vec![ChangeResult::Done(client.row("a").await.unwrap().version)])
    );
}

pub(crate) async fn a_batch_that_changes_its_guard_applies_once(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    for (old, new) in [(None, "1"), (Some("1"), "2")] {
        let batch = Batch {
            guards: vec![(bytes("session"), old.map(bytes))],
            ..client.batch(vec![put("session", Expect::Any { rank: 0 }, 0, new)])
        };
        assert_matches!(client.store.apply(&batch).await, Ok(Applied::Yes(_)));
        let refused =
            Applied::Refused { server: client.server.clone(), guards: vec![Some(bytes(new))] };
        assert_eq!(client.store.apply(&batch).await, Ok(refused));
    }
}

pub(crate) async fn names_and_values_are_bytes(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let all: Vec<u8> = (0..=255).collect();
    let names: [&[u8]; 8] = [b"\0", b"\0\0", b"a", b"a\0", b"A", b"\xff", &all[1..], &[0xff; 255]];
    let ranks = [i64::MIN, i64::MAX, -1, 0, 1, (1 << 53) + 1, -(1 << 53) - 1, 256];
    let mut rows = Vec::new();
    for (name, rank) in names.into_iter().zip(ranks) {
        rows.push(Some(client.insert(name, rank, [name, &all].concat()).await));
    }
    assert_eq!(client.store.read(&names.map(bytes)).await.unwrap(), rows);
    let reads = names.map(|name| Change::read(bytes(name))).to_vec();
    let found: Vec<ChangeResult> = rows.into_iter().map(ChangeResult::Found).collect();
    assert_eq!(client.try_apply(reads).await.unwrap(), found);
}

pub(crate) async fn the_largest_values_are_stored_and_guarded(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    for (name, length) in [("answer", MAX_STORED_BODY), ("rules", MAX_BATCH_BYTES)] {
        let row = client.insert(name, 1, noise(length)).await;
        // A failed `assert_eq` would print megabytes.
        let found = client.change(put(name, Expect::Absent, 1, "small")).await;
        let is_intact = found == ChangeResult::Found(Some(row.clone()));
        assert!(is_intact, "{name}");
        let new = client.write(put(name, Expect::of(Some(&row)), 2, noise(length))).await;
        let is_intact = client.row(name).await == new;
        assert!(is_intact, "{name}");
    }
    let guards = vec![(bytes("rules"), client.row("rules").await.map(|row| row.value))];
    let batch = Batch { guards, ..client.batch(vec![put("a", Expect::Absent, 0, "value")]) };
    assert_matches!(client.store.apply(&batch).await.unwrap(), Applied::Yes(_));
}

pub(crate) async fn a_full_batch_is_stored_and_read(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let count = client.store.status().await.unwrap().batch_limit(1) + 2;
    assert!(count > MAX_CHANGES + 2);
    let names: Vec<Bytes> =
        (0..count + MAX_PAGE).map(|number| bytes(format!("{number:040}"))).collect();
    let mut rows: Vec<Option<Row>> = vec![None; names.len()];
    // Inserts all rows, replaces them with another rank, and deletes them.
    for rank in [Some(-1), Some(1), None] {
        let change = |(name, row): (&Bytes, &Option<Row>)| Change {
            name: name.clone(),
            expect: Expect::of(row.as_ref()),
            put: rank.map(|rank| (rank, noise(MAX_BATCH_BYTES / count))),
        };
        let batch = Batch {
            guards: ["x", "y", "z"].map(|name| (bytes(name), None)).to_vec(),
            ..client.batch(names.iter().zip(&rows).take(count).map(change).collect())
        };
        let Applied::Yes(outcomes) = client.store.apply(&batch).await.unwrap() else {
            panic!("refused")
        };
        assert_eq!(outcomes.len(), count);
        for ((row, change), outcome) in rows.iter_mut().zip(batch.changes).zip(outcomes) {
            let ChangeResult::Done(version) = outcome else { panic!("{:?} failed", change.name) };
            *row = change.put.map(|(rank, value)| Row { version, rank, value });
        }
        for (names, rows) in names.chunks(MAX_PAGE).zip(rows.chunks(MAX_PAGE)) {
            let is_intact = client.store.read(names).await.unwrap() == rows;
            assert!(is_intact, "{rank:?}");
        }
        let range = Range::Ranks { from: (-1, bytes("")), to: (2, bytes("")), descending: false };
        let scan = Scan { range, limit: 2 * (count - 2), with_values: false };
        assert_eq!(client.store.scan(&scan).await.unwrap().len(), rank.map_or(0, |_| count));
    }
}
