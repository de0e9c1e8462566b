//! Replaces the fields whose variables or files a machine lacks, so that a laptop can try a production file.

use std::fs::File;

use oncegate_core::settings::{
    References,
    tree::{Entry, Kind, Node},
};

use super::contents::TLS_FILES;

/// It is 32 bytes as base64, so it fits every field.
const SECRET: Option<&str> = Some("c3RhbmQtaW4gZm9yIGEgbWlzc2luZyBzZWNyZXQgISE=");

const URL: Option<&str> = Some("https://stand-in.invalid");

/// The kinds of references that are wrong on every machine.
const MALFORMED: [&str; 2] = ["${", "${file:}"];

/// Each field with the value that replaces it. `None` leaves it out. `*` is any name or item.
///
/// None of them decides whether a request runs. Only the secrets of a verifier do, if a request reaches it.
const STAND_INS: &[(&str, Option<&str>)] = &[
    ("listen.address", Some("127.0.0.1:0")),
    ("listen.tls", None),
    ("admin", Some("{ address: '127.0.0.1:0' }")),
    ("gateway_id", None),
    ("ledger", Some("{ kind: embedded, embedded: { durability: memory } }")),
    ("key_secret", SECRET),
    ("previous_key_secret", Some("the stand-in for a previous secret that is missing")),
    ("answer_secrets", SECRET),
    ("upstreams.*.endpoints", URL),
    ("upstreams.*.tls", None),
    ("upstreams.*.health", None),
    ("verifiers.*.tls", None),
    ("verifiers.*.jwt.jwks", URL),
    ("verifiers.*.jwt.secrets", SECRET),
    ("verifiers.*.webhook.secrets", SECRET),
    ("verifiers.*.introspection.url", URL),
    ("verifiers.*.introspection.client_id", SECRET),
    ("verifiers.*.introspection.client_secret", SECRET),
    ("verifiers.*.forward_auth.url", URL),
    ("routes.*.idempotency.probe.headers.*", SECRET),
    ("log", None),
    ("tracing", None),
];

/// Returns the paths of the fields that it has replaced. All others are checked as usual.
pub(super) fn replace(file: &mut Node, references: &References<'_>) -> Vec<String> {
    let mut replaced = Vec::new();
    for (pattern, stand_in) in STAND_INS {
        retain(file, pattern, "", &mut |path, entry| {
            if !is_lacking(&entry.value, &entry.key, references) {
                return true;
            }
            replaced.push(path.to_owned());
            if let Some(text) = stand_in {
                entry.value = Node::assumed(text, entry.value.span);
            }
            stand_in.is_some()
        });
    }
    // The ledger in memory has no sessions.
    if replaced.iter().any(|path| path == "ledger") {
        retain(file, "routes.*.idempotency.on_session_loss", "", &mut |_, _| false);
    }
    replaced
}

/// Replaces each `mode: watch`, so that the file gets the checks that only protection has.
pub(super) fn protect_watched(file: &mut Node, references: &References<'_>) {
    retain(file, "routes.*.idempotency.mode", "", &mut |_, entry| {
        if let Kind::Scalar(mode) = &entry.value.kind
            && references.substitute(&mode.written).is_ok_and(|mode| mode == "watch")
        {
            entry.value = Node::assumed("protect", entry.value.span);
        }
        true
    });
}

/// Whether the file has the field at `path`.
pub(super) fn has(file: &Node, path: &str) -> bool {
    let found = path.split('.').try_fold(file, |node, key| {
        let Kind::Mapping(entries) = &node.kind else { return None };
        entries.iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    });
    found.is_some()
}

/// Calls `keep` for each field at `pattern` below `node`, which is at `path`.
fn retain(
    node: &mut Node,
    pattern: &str,
    path: &str,
    keep: &mut dyn FnMut(&str, &mut Entry) -> bool,
) {
    let (name, rest) = pattern.split_once('.').unwrap_or((pattern, ""));
    match &mut node.kind {
        Kind::Mapping(entries) => entries.retain_mut(|entry| {
            if name != "*" && name != entry.key {
                return true;
            }
            let path = format!("{path}{}{}", if path.is_empty() { "" } else { "." }, entry.key);
            if rest.is_empty() {
                return keep(&path, entry);
            }
            retain(&mut entry.value, rest, &path, keep);
            true
        }),
        Kind::Sequence(items) if name == "*" => {
            for (index, item) in items.iter_mut().enumerate() {
                retain(item, rest, &format!("{path}[{index}]"), keep);
            }
        }
        Kind::Sequence(_) | Kind::Scalar(_) | Kind::Invalid => {}
    }
}

/// Whether `node`, the value of `key`, needs a variable or a file that can't be read.
fn is_lacking(node: &Node, key: &str, references: &References<'_>) -> bool {
    match &node.kind {
        Kind::Scalar(scalar) => match references.substitute(&scalar.written) {
            Ok(value) => {
                let is_file = TLS_FILES.contains(&key) || key == "jwks" && !value.contains("://");
                is_file && File::open(value).is_err()
            }
            error => MALFORMED.iter().all(|example| references.substitute(example) != error),
        },
        Kind::Sequence(items) => items.iter().any(|item| is_lacking(item, key, references)),
        Kind::Mapping(entries) => {
            entries.iter().any(|entry| is_lacking(&entry.value, &entry.key, references))
        }
        Kind::Invalid => false,
    }
}
