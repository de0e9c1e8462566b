//! The order, the bounds and the pages of scans.

use bytes::Bytes;

use super::{Client, bytes, delete, put};
use crate::store::{Driver, Expect, MAX_CHANGES, MAX_PAGE, Range, Row, Scan};

/// A rank and a name.
type Position = (i64, Bytes);

/// In ascending order. A float can't tell the neighbours of 2^53 apart.
const RANKS: [i64; 11] =
    [i64::MIN, -(1 << 53) - 1, -(1 << 53), -256, -1, 0, 1, 256, 1 << 53, (1 << 53) + 1, i64::MAX];

/// In ascending order.
const NAMES: [&[u8]; 9] =
    [b"\0", b"\0\0", b"B", b"a", b"a\0", b"a\xff", b"b", b"\x80", b"\xfe\xff"];

fn everything() -> (Position, Position) {
    ((i64::MIN, Bytes::new()), (i64::MAX, bytes(b"\xff")))
}

async fn page(client: &mut Client, range: Range, limit: usize) -> Vec<(Bytes, Row)> {
    client.store.scan(&Scan { range, limit, with_values: true }).await.unwrap()
}

/// Checks that both directions and a scan without values agree.
async fn by_rank(client: &mut Client, (from, to): (Position, Position)) -> Vec<(Bytes, Row)> {
    let range = |descending| Range::Ranks { from: from.clone(), to: to.clone(), descending };
    let mut reversed = page(client, range(true), MAX_PAGE).await;
    reversed.reverse();
    let rows = checked(client, range(false)).await;
    assert_eq!(rows, reversed);
    rows
}

async fn by_name(client: &mut Client, from: &[u8], to: &[u8]) -> Vec<(Bytes, Row)> {
    checked(client, Range::Names { from: bytes(from), to: bytes(to) }).await
}

/// Checks that a scan without values agrees.
async fn checked(client: &mut Client, range: Range) -> Vec<(Bytes, Row)> {
    let rows = page(client, range.clone(), MAX_PAGE).await;
    let bare = Scan { range, limit: MAX_PAGE, with_values: false };
    let bare = client.store.scan(&bare).await.unwrap();
    let summary = |(name, row): &(Bytes, Row)| (name.clone(), row.version, row.rank);
    assert!(bare.iter().map(summary).eq(rows.iter().map(summary)), "{bare:?} and {rows:?}");
    rows
}

/// Inserts the rows last to first, and returns them first to last.
async fn insert(client: &mut Client, positions: Vec<Position>) -> Vec<(Bytes, Row)> {
    let mut rows = Vec::new();
    for (rank, name) in positions.into_iter().rev() {
        rows.insert(0, (name.clone(), client.insert(&name, rank, &name).await));
    }
    rows
}

pub(crate) async fn names_are_scanned_in_the_order_of_their_bytes(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    assert_eq!(by_name(&mut client, b"", b"\xff").await, []);
    let positions = RANKS.into_iter().rev().zip(NAMES.map(bytes)).collect();
    let rows = insert(&mut client, positions).await;
    assert_eq!(by_name(&mut client, b"", b"\xff").await, rows);
}

pub(crate) async fn ranks_are_scanned_in_both_directions(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    assert_eq!(by_rank(&mut client, everything()).await, []);
    let positions = RANKS.into_iter().zip((0..20).rev());
    let positions = positions.flat_map(|(rank, last)| b"ab".map(|it| (rank, bytes([it, last]))));
    let rows = insert(&mut client, positions.collect()).await;
    assert_eq!(by_rank(&mut client, everything()).await, rows);
    for (index, ranks) in RANKS.windows(2).enumerate() {
        let range = ((ranks[0], Bytes::new()), (ranks[1], Bytes::new()));
        assert_eq!(by_rank(&mut client, range).await, rows[2 * index..][..2], "{ranks:?}");
    }
}

pub(crate) async fn a_range_includes_its_start_and_excludes_its_end(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let rows = insert(&mut client, NAMES.map(|name| (-3, bytes(name))).to_vec()).await;
    for (from, to) in [(0, 1), (1, 4), (3, 4), (3, 6), (4, 8), (5, 5)] {
        assert_eq!(by_name(&mut client, NAMES[from], NAMES[to]).await, rows[from..to]);
        let range = ((-3, bytes(NAMES[from])), (-3, bytes(NAMES[to])));
        assert_eq!(by_rank(&mut client, range).await, rows[from..to]);
    }
    assert_eq!(by_name(&mut client, b"", b"").await, []);
    assert_eq!(by_name(&mut client, b"b", b"a").await, []);
    // The name of a bound only counts at its own rank.
    assert_eq!(by_rank(&mut client, ((-4, bytes("z")), (-2, Bytes::new()))).await, rows);
    assert_eq!(by_rank(&mut client, ((-4, Bytes::new()), (-3, Bytes::new()))).await, []);
}

pub(crate) async fn pages_have_each_row_once(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let position = |number: i64| (number % 7 - 3, bytes(format!("{number:03}")));
    let mut all: Vec<Position> = (0..300).map(position).collect();
    for chunk in all.chunks(MAX_CHANGES) {
        let changes = chunk.iter().map(|(rank, name)| put(name, Expect::Absent, *rank, "value"));
        client.try_apply(changes.collect()).await.unwrap();
    }
    assert_eq!(pages(&mut client, None).await, all);
    all.sort();
    assert_eq!(pages(&mut client, Some(false)).await, all);
    all.reverse();
    assert_eq!(pages(&mut client, Some(true)).await, all);
}

/// Scans everything in pages of several sizes: by rank if there is a direction, and else by name.
async fn pages(client: &mut Client, descending: Option<bool>) -> Vec<Position> {
    let (mut from, mut to) = everything();
    let mut seen = Vec::new();
    for limit in [1, 7, MAX_PAGE, MAX_PAGE, MAX_PAGE] {
        let range = match descending {
            None => Range::Names { from: from.1.clone(), to: to.1.clone() },
            Some(descending) => Range::Ranks { from: from.clone(), to: to.clone(), descending },
        };
        let rows = page(client, range, limit).await;
        assert_eq!(rows.len(), limit.min(300 - seen.len()));
        seen.extend(rows.into_iter().map(|(name, row)| (row.rank, name)));
        let (rank, name) = seen.last().unwrap().clone();
        if descending == Some(true) {
            to = (rank, name);
        } else {
            from = (rank, bytes([&name[..], b"\0"].concat()));
        }
    }
    seen
}

pub(crate) async fn scans_follow_new_ranks_and_deletes(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let positions = (1..).zip(["a", "b", "c", "d", "e"].map(bytes)).collect();
    let rows = insert(&mut client, positions).await;
    let at = |index: usize| Expect::of(Some(&rows[index].1));
    let moved = client.write(put("a", at(0), 9, "moved")).await.unwrap();
    let forced = client.write(put("b", Expect::Any { rank: 2 }, -9, "forced")).await.unwrap();
    let kept = client.write(put("c", at(2), 3, "kept")).await.unwrap();
    client.write(delete("d", at(3))).await;
    client.write(delete("e", Expect::Any { rank: 5 })).await;
    // A change that fails leaves the order alone.
    client.change(put("c", at(2), 10, "late")).await;
    client.change(delete("c", at(2))).await;

    let mut left = vec![(bytes("a"), moved), (bytes("b"), forced), (bytes("c"), kept)];
    assert_eq!(by_name(&mut client, b"", b"\xff").await, left);
    left.rotate_left(1);
    assert_eq!(by_rank(&mut client, everything()).await, left);
}
