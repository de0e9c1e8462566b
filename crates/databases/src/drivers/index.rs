//! Encodes ranks for Redis and etcd, which sort only by bytes.

/// Returns bytes that sort like the rank, followed by the name.
pub(super) fn entry(rank: i64, name: &[u8]) -> Vec<u8> {
    [&(rank ^ i64::MIN).to_be_bytes(), name].concat()
}

/// Returns the rank at the start of an [`entry`], and the rest.
pub(super) fn split(entry: &[u8]) -> Option<(i64, &[u8])> {
    let (rank, rest) = entry.split_first_chunk()?;
    Some((i64::from_be_bytes(*rank) ^ i64::MIN, rest))
}
