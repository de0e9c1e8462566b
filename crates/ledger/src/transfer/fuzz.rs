//! The check of the fuzz target `export`, which can't reach the reader from outside.

use oncegate_core::domain::FencingToken;
use uuid::Uuid;

use super::{
    Contents, Item,
    stream::{Header, Next, Reader, Writer},
};

/// Separates the frames of an input. The first byte of each is its kind.
const SEPARATOR: &[u8] = b"||";

/// Reads `input` as an export, and as frames with the right digests, which no fuzzer would find. Returns
/// how many items those have.
///
/// # Panics
///
/// If an item changes when it is written and read again.
pub fn check_export(mut input: &[u8]) -> usize {
    items(input);
    let found = items(&export(|writer| {
        while let Some((kind, rest)) = input.split_first() {
            let end = rest.windows(SEPARATOR.len()).position(|it| it == SEPARATOR);
            let (frame, rest) = rest.split_at(end.unwrap_or(rest.len()));
            writer.frame(*kind, &[frame]).expect("inputs are small");
            input = rest.get(SEPARATOR.len()..).unwrap_or_default();
        }
    }));
    let again = export(|writer| {
        found.iter().try_for_each(|item| writer.item(item)).expect("inputs are small");
    });
    assert_eq!(items(&again), found);
    found.len()
}

fn export(fill: impl FnOnce(&mut Writer<&mut Vec<u8>>)) -> Vec<u8> {
    let source = Contents { id: Uuid::nil(), rules: Vec::new(), keys: None };
    let mut bytes = Vec::new();
    let written = Writer::start(&mut bytes, &Header { source, target: Uuid::max() });
    let ended = written.and_then(|mut writer| {
        fill(&mut writer);
        writer.end(FencingToken::new(1))
    });
    ended.expect("memory takes all bytes");
    bytes
}

/// The items before the end, or before the first error.
fn items(bytes: &[u8]) -> Vec<Item> {
    let mut items = Vec::new();
    if let Ok((mut reader, _header)) = Reader::start(bytes) {
        while let Ok(Next::Item(item)) = reader.next() {
            items.push(item);
        }
    }
    items
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_seed_has_a_record_and_counts() {
        assert_eq!(super::check_export(include_bytes!("../../../../fuzz/seeds/export/items")), 2);
    }
}
