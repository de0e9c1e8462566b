//! Closes the admin address of a new file with a token.

use super::{
    error::InitError,
    files::{NewFiles, random},
    platform::Target,
    recipe::{FirstStore, private},
};

const ADMIN: &str = "admin: { address: ";

/// Adds the token to the `text` of a new file. For production, it belongs to an operator with a name.
pub(super) fn add(text: &str, is_production: bool, target: Option<Target>) -> String {
    // The chart's commands read `admin.token`.
    let has_operator = is_production && target != Some(Target::Helm);
    let closed = |line: &str| {
        let (address, comment) = line.strip_prefix(ADMIN)?.split_once(" } # ")?;
        Some(if has_operator {
            format!("admin: # {comment}  address: {address}\n{}", operators())
        } else {
            format!("{ADMIN}{address}, token: {} }} # {comment}", private(FirstStore::ADMIN_TOKEN))
        })
    };
    text.split_inclusive('\n').map(|line| closed(line).unwrap_or_else(|| line.to_owned())).collect()
}

pub(super) fn operators() -> String {
    format!(
        "  operators: # /metrics, /livez and /readyz need no token
    on-call: {{ token: {}, role: decider }}\n",
        private(FirstStore::ADMIN_TOKEN)
    )
}

/// Keeps the token of an earlier file in this folder, because that file may still be in use.
pub(super) fn create(target: Option<Target>, files: &mut NewFiles<'_>) -> Result<(), InitError> {
    if files.keep_secret(FirstStore::ADMIN_TOKEN) {
        return Ok(());
    }
    if target == Some(Target::Helm) {
        // The chart also gives it to a variable, which would keep a line break.
        return files.exact_secret(FirstStore::ADMIN_TOKEN, &random()?);
    }
    files.secret(FirstStore::ADMIN_TOKEN, &random()?)
}
