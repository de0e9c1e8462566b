//! Lists what servers make of `%2F` and `//` in a path.

/// What some servers take for a slash. Those that accept one group also accept the groups before it.
const SEPARATORS: [&[&str]; 3] = [&[], &["%2F"], &["%252F", "%252f", "%5C", "\\"]];

/// The path with and without decoded separators, merged slashes and a leading `//host`.
pub(super) fn readings(decoded_path: &str) -> Vec<String> {
    let (mut path, mut all) = (decoded_path.to_owned(), Vec::new());
    for group in SEPARATORS {
        path = group.iter().fold(path, |path, separator| path.replace(separator, "/"));
        for reading in [&path, without_host(&path)] {
            all.extend([reading.to_owned(), merged(reading)]);
        }
    }
    all.sort_unstable();
    all.dedup();
    all
}

/// What `new URL(path, base)` leaves of it in JavaScript.
fn without_host(path: &str) -> &str {
    if !path.starts_with("//") {
        return path;
    }
    let rest = path.trim_start_matches('/');
    rest.find('/').map_or("/", |at| &rest[at..])
}

fn merged(path: &str) -> String {
    let segments: Vec<_> = path.split('/').filter(|segment| !segment.is_empty()).collect();
    format!("/{}", segments.join("/"))
}
