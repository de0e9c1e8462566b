//! A request that a server could take for a keyed one never reaches the upstream without its key.
//!
//! The input is `<habits><path>`: the first letters choose what the server does with the path, and in
//! which order. See [`HABITS`].

#![no_main]

use std::sync::LazyLock;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use libfuzzer_sys::fuzz_target;
use oncegate::fuzz::Gateway;
use percent_encoding::percent_decode_str;
use tokio::runtime::{Builder, Runtime};

type Habit = fn(&str) -> String;

/// What servers do with a path before they look for its handler.
const HABITS: [(char, Habit); 10] = [
    ('d', |path| percent_decode_str(path).decode_utf8_lossy().into_owned()),
    // Jetty and IIS.
    ('u', decode_unicode),
    ('r', resolve),
    // Express and ASP.NET.
    ('l', str::to_lowercase),
    // Node and http.sys.
    ('b', |path| path.replace('\\', "/")),
    // Tomcat and Jetty.
    ('p', |path| each_segment(path, |segment| segment.split(';').next().unwrap_or_default())),
    // Rails and older Spring.
    ('f', without_format),
    // Windows.
    ('w', |path| each_segment(path, |segment| segment.trim_end_matches(['.', ' ']))),
    // Starlette and Flask.
    ('n', |path| path.trim_suffix('\n').to_owned()),
    // Servers in C.
    ('z', |path| path.split('\0').next().unwrap_or_default().to_owned()),
];

/// More of them, in any order, are no server that exists.
const MAX_HABITS: usize = 5;

const KEYED: &str = "/v1/charges";

const FILE: &str = "
listen: { address: '127.0.0.1:0' }
admin: { address: '127.0.0.1:0', token: fuzzing-needs-no-secret }
ledger: { kind: embedded, embedded: { durability: memory } }
upstreams: { api: { endpoints: ['http://127.0.0.1:1'] } }
routes:
  - { name: charges, match: { path_prefix: /v1/charges }, upstream: api, idempotency: { scope: [X-Api-Key] } }
  - { name: rest, match: { path_prefix: / }, upstream: api }
";

fn each_segment(path: &str, change: fn(&str) -> &str) -> String {
    path.split('/').map(change).collect::<Vec<_>>().join("/")
}

/// Decodes escapes like `%u0063`.
fn decode_unicode(path: &str) -> String {
    let mut pieces = path.split("%u");
    let mut decoded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let code = piece.get(..4).and_then(|digits| u32::from_str_radix(digits, 16).ok());
        match code.and_then(char::from_u32) {
            Some(character) => {
                decoded.push(character);
                decoded.push_str(&piece[4..]);
            }
            None => {
                decoded.push_str("%u");
                decoded.push_str(piece);
            }
        }
    }
    decoded
}

/// Resolves dot segments and merges slashes.
fn resolve(path: &str) -> String {
    let mut resolved = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(resolved.pop()),
            _ => resolved.push(segment),
        }
    }
    format!("/{}", resolved.join("/"))
}

fn without_format(path: &str) -> String {
    let format = path.rsplit_once('.').filter(|(_, format)| !format.contains('/'));
    format.map_or(path, |(path, _)| path).to_owned()
}

fn is_keyed(path: &str) -> bool {
    path.strip_prefix(KEYED).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// A gateway whose upstream has no endpoint: what is forwarded fails.
static GATEWAY: LazyLock<(Runtime, Gateway)> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    let gateway = runtime.block_on(Gateway::start(FILE));
    (runtime, gateway)
});

/// Whether the gateway forwards a request without a key; `None` if no HTTP parser reads its path.
fn is_forwarded(path: &str) -> Option<bool> {
    let request = Request::post(path).header("host", "a").body(Full::<Bytes>::default()).ok()?;
    let (runtime, gateway) = &*GATEWAY;
    Some(runtime.block_on(gateway.status_of(request)).is_server_error())
}

fuzz_target!(|input: &str| {
    let start = input.find('/').unwrap_or(input.len());
    let (server, path) = input.split_at(start);
    if path.contains(['?', '#']) || server.len() > MAX_HABITS {
        return;
    }
    let Some(is_forwarded) = is_forwarded(path) else { return };
    let mut seen = path.to_owned();
    for letter in server.chars() {
        let Some((_, habit)) = HABITS.iter().find(|(name, _)| *name == letter) else { return };
        seen = habit(&seen);
    }
    assert!(!(is_forwarded && is_keyed(&seen)), "forwarded, and the upstream runs {seen}");

    let is_plain = path.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'/'));
    if is_plain && !path.contains("//") {
        assert_eq!(is_forwarded, !is_keyed(path));
    }
});
