//! Finds the stored values in the recorded ledgers, and in the codec's own vectors.
//!
//! It searches the bytes of each file, so it needs no server, and knows no ledger's layout.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read,
    path::{Path, PathBuf},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use flate2::read::GzDecoder;
use memchr::{memchr, memchr_iter, memmem};

use crate::codec::{NEWEST, PLAIN, SUMMARY, Stored, TRACE, tests::sealed, wire};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// These files have their values in hex digits.
const DUMPS: [&str; 3] = ["rows.gz", "nodes.json.gz", "database.sql.gz"];

/// The length of an attempt's id. It is the second byte of each compact value.
const ID_LENGTH: u8 = 16;

const TRACE_BYTES: usize = 24;

/// No recorded value has more bytes before its compact part.
const MAX_PREAMBLE_BYTES: usize = 2048;

pub(super) fn vectors() -> Vec<Vec<u8>> {
    let seeds = ["completed", "in-use", "intent", "reason", "tombstone", "traced", "unknown"];
    let seeds = seeds.map(|name| fs::read(format!("{ROOT}/fuzz/seeds/record/{name}")).unwrap());
    seeds.into_iter().chain([BASE64_STANDARD.decode(sealed::VALUE).unwrap()]).collect()
}

pub(super) fn of_release(release: &str) -> BTreeSet<Vec<u8>> {
    let mut values = BTreeSet::new();
    for path in files(&Path::new(ROOT).join("tests/compatibility/releases").join(release)) {
        let name = path.file_name().unwrap().to_str().unwrap();
        let found = if DUMPS.contains(&name) {
            let text = unpack(&path);
            let runs = text.split(|byte| !byte.is_ascii_hexdigit());
            runs.flat_map(|digits| values_in(&from_hex(digits))).collect()
        } else if name == "export.gz" || name.ends_with(".redb.gz") {
            values_in(&unpack(&path))
        } else {
            continue;
        };
        values.extend(found);
    }
    values
}

fn files(path: &Path) -> Vec<PathBuf> {
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_no_folder) => vec![path.to_owned()],
    }
}

fn unpack(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    GzDecoder::new(File::open(path).unwrap()).read_to_end(&mut bytes).unwrap();
    bytes
}

fn from_hex(digits: &[u8]) -> Vec<u8> {
    let byte = |pair: &[u8; 2]| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap();
    digits.as_chunks().0.iter().map(byte).collect()
}

/// Looks for each compact value, and then for the version that leads to it.
fn values_in(bytes: &[u8]) -> Vec<Vec<u8>> {
    let value_at = |compact: usize| {
        let (_, rest) = postcard::take_from_bytes::<wire::Value<'_>>(&bytes[compact..]).ok()?;
        let earliest = compact.saturating_sub(MAX_PREAMBLE_BYTES);
        let lines = memmem::find_iter(&bytes[earliest..compact], b"{\"").map(|at| earliest + at);
        let mut starts = lines
            .chain([compact, compact.saturating_sub(TRACE_BYTES)])
            .filter_map(|after_version| after_version.checked_sub(1));
        let start = starts.find(|start| is_preamble(&bytes[*start..compact]))?;
        let value = &bytes[start..bytes.len() - rest.len()];
        // Other bytes can look like a value. The test counts the values, so none is left out unnoticed.
        Stored::decode(&Bytes::copy_from_slice(value)).is_ok().then(|| value.to_vec())
    };
    memchr_iter(ID_LENGTH, bytes).filter_map(|at| value_at(at.checked_sub(1)?)).collect()
}

/// Whether these bytes are a version, and just what it announces before the compact value.
fn is_preamble(bytes: &[u8]) -> bool {
    let [version @ PLAIN..=NEWEST, rest @ ..] = bytes else { return false };
    let has = |part| (version - PLAIN) & part != 0;
    let line = if has(SUMMARY) { memchr(b'\n', rest).map(|end| end + 1) } else { Some(0) };
    line.is_some_and(|line| rest.len() == line + if has(TRACE) { TRACE_BYTES } else { 0 })
}
