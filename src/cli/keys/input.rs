//! Reads what is not in the arguments: files, standard input and the environment.

use std::{collections::BTreeMap, path::Path, time::UNIX_EPOCH};

use http::{HeaderName, HeaderValue};
use oncegate_core::{
    domain::{CertificateName, ClaimValues, Cookie, Timestamp},
    text,
};
use oncegate_tower::message::decided::check_lines;

use super::{Failed, arguments::header, usage};
use crate::{
    admin::{KeyName, types::HeaderLines},
    captured::{
        argument::{MAX_FILE, read},
        sheet,
    },
};

/// Bytes of a file with many keys.
const MAX_LIST: u64 = 64 << 20;

/// Reads a text file with many keys.
pub(super) fn list(file: &Path) -> Result<Vec<u8>, Failed> {
    sheet::read(file, MAX_LIST).map_err(Failed::Usage)
}

/// Reads a text file.
pub(super) fn text(file: &Path) -> Result<Vec<u8>, Failed> {
    Ok(text::to_utf8(&bytes(file)?).into_owned())
}

/// When a file was written last. `None` for standard input.
pub(super) fn written_at(file: &Path) -> Option<Timestamp> {
    let modified = file.metadata().ok()?.modified().ok()?;
    let age = modified.duration_since(UNIX_EPOCH).ok()?;
    Some(Timestamp::from_millis(age.as_millis().try_into().ok()?))
}

/// Reads one header, claim or name of a certificate per line and skips empty lines. No error
/// contains a value.
pub(super) fn add_caller(key: &mut KeyName, file: &Path) -> Result<(), Failed> {
    let bytes = text(file)?;
    for (number, line) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        let line = line.trim_ascii();
        if line.is_empty() {
            continue;
        }
        if let Some((kind, name)) = certificate_name(line) {
            key.certificate.add(kind, name);
            continue;
        }
        if let Some((name, value)) = claim(line) {
            key.claims.add(name, Some(value));
            continue;
        }
        let parsed = std::str::from_utf8(line)
            .map_err(|_| "it is not UTF-8")
            .and_then(|line| cookie(line).map_or_else(|| header(line), Ok));
        let (name, mut value) = parsed
            .map_err(|wrong| usage(&format!("{}, line {number}: {wrong}", file.display())))?;
        value.set_sensitive(true);
        key.scope.append(name, value);
        check_lines(&file.display().to_string(), key.scope.len()).map_err(Failed::Usage)?;
    }
    Ok(())
}

/// Reads a line like `claim:sub: shop-1`. Name and value can both contain colons, so the space counts.
fn claim(line: &[u8]) -> Option<(&str, &str)> {
    let line = std::str::from_utf8(line).ok()?;
    let (name, value) = line.strip_prefix(ClaimValues::PREFIX)?.split_once(' ')?;
    Some((name.strip_suffix(':')?, value.trim_start()))
}

/// Reads a line like `cookie:sessionid: 7f3a`.
fn cookie(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (at, _) = line.match_indices(':').nth(1)?;
    Some((http::header::COOKIE, Cookie::parse(&line[..at])?.line(line[at + 1..].trim_start())?))
}

/// Reads a line like `certificate:uri: spiffe://example.org/shop`.
fn certificate_name(line: &[u8]) -> Option<(CertificateName, &str)> {
    let line = std::str::from_utf8(line).ok()?;
    CertificateName::ALL.into_iter().find_map(|kind| {
        let rest = line.strip_prefix(kind.as_str())?.trim_start().strip_prefix(':')?;
        Some((kind, rest.trim_start()))
    })
}

/// The scope in the form of the API.
pub(super) fn members(key: &KeyName) -> Result<BTreeMap<String, HeaderLines>, Failed> {
    let KeyName { scope, certificate, claims, .. } = key;
    let mut members = BTreeMap::<_, Vec<_>>::new();
    let mut add = |name, line: &str| members.entry(name).or_default().push(line.to_owned());
    for kind in CertificateName::ALL {
        certificate.of(kind).for_each(|name| add(kind.as_str().to_owned(), name));
    }
    for (name, value) in scope {
        let line = std::str::from_utf8(value.as_bytes());
        add(
            name.to_string(),
            line.map_err(|_| usage(&format!("the value of {name} is not UTF-8")))?,
        );
    }
    for (name, value) in claims.iter().filter_map(|(name, value)| Some((name, value?))) {
        add(format!("{}{name}", ClaimValues::PREFIX), value);
    }
    Ok(members.into_iter().map(|(name, lines)| (name, HeaderLines::Several(lines))).collect())
}

/// Reads a whole file. `-` is standard input.
pub(super) fn bytes(file: &Path) -> Result<Vec<u8>, Failed> {
    read(file, MAX_FILE).map_err(Failed::Usage)
}

/// The name of the user who runs the command. In a container there may only be a number.
pub(super) fn user() -> String {
    let names = ["USER", "LOGNAME"].iter().filter_map(|name| std::env::var(name).ok());
    names.into_iter().find(|name| !name.is_empty()).unwrap_or_else(|| {
        let user = rustix::process::getuid().as_raw();
        format!("uid {user}")
    })
}
