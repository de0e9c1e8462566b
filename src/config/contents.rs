//! Recognizes a configuration that hasn't changed since it was last read.

use std::path::Path;

use oncegate_core::{
    domain::Secret,
    settings::tree::{Kind, Node},
    text,
};
use sha2::{Digest, Sha256};

use super::model::Config;

/// The fields of a section `tls` that name a file.
pub(super) const TLS_FILES: [&str; 4] = ["ca", "client_ca", "certificate", "private_key"];

/// No file of certificates or keys may be larger.
const MAX_FILE: u64 = 1 << 20;

/// Hashes the checked settings, with the values of their references, and the certificates and keys that
/// they name. Secrets could be guessed from the result, so it is one, too.
pub(super) fn digest(tree: &Node, config: &Config) -> Secret {
    let mut digest = Sha256::new();
    add_node(&mut digest, tree, "");
    // The checked tree doesn't show whether a limit was written or is a default.
    add(&mut digest, format!("{:?}", config.lending).as_bytes());
    for path in config.verifiers.iter().filter_map(|it| it.settings().kind.file()) {
        add_file(&mut digest, path);
    }
    Secret::new(digest.finalize().to_vec())
}

fn add_node(digest: &mut Sha256, node: &Node, key: &str) {
    match &node.kind {
        Kind::Scalar(scalar) => add(digest, scalar.value.as_bytes()),
        Kind::Sequence(items) => {
            digest.update(items.len().to_be_bytes());
            for item in items {
                add_node(digest, item, key);
            }
        }
        Kind::Mapping(entries) => {
            digest.update(entries.len().to_be_bytes());
            for entry in entries {
                add(digest, entry.key.as_bytes());
                add_node(digest, &entry.value, &entry.key);
                if let ("tls", Kind::Scalar(path)) = (key, &entry.value.kind)
                    && TLS_FILES.contains(&&*entry.key)
                {
                    add_file(digest, Path::new(&path.value));
                }
            }
        }
        Kind::Invalid => {}
    }
}

/// The reader has already refused a file that can't be read.
fn add_file(digest: &mut Sha256, path: &Path) {
    add(digest, &text::read(path, MAX_FILE).ok().flatten().unwrap_or_default());
}

fn add(digest: &mut Sha256, bytes: &[u8]) {
    digest.update(bytes.len().to_be_bytes());
    digest.update(bytes);
}
