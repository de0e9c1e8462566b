//! Says what is wrong with a dangerous answer, and names its cure in terms of flags.

use oncegate_core::settings::{Danger, Name};

/// Any other error names a cure that also fits `init`.
const CURES: [(Name, &str); 3] = [
    (
        Name::ScopeForgeable,
        "name a credential that your API checks, like `--caller X-Api-Key` or `--caller \
         cookie:sessionid`, or a verified claim, like `--issuer URL --audience NAME --caller claim:sub`.",
    ),
    (Name::KeylessScope, "name the cookie of the session, like `--caller cookie:sessionid`."),
    (
        Name::LedgerAuth,
        "give `--store` a URL with the password. The address of etcd can't have one, so there, add \
         the flag below, and then replace its name in `allow` with the login.",
    ),
];

/// What is wrong, and its cure.
pub(super) fn explain(danger: &Danger) -> String {
    match CURES.iter().find(|(name, _)| *name == danger.usual().name) {
        Some((_, cure)) => format!("{}; {cure}", wrong(danger)),
        // The last sentence is about stored keys, which a new route lacks.
        None => format!("{}.", danger.text.split(". If ").next().unwrap_or_default()),
    }
}

pub(super) fn wrong(danger: &Danger) -> &str {
    danger.text.split("; ").next().unwrap_or_default()
}
