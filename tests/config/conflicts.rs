//! Generates `docs/reference/conflicting-settings.md` from the table of conflicts, and checks that it is current.

use std::{fs, path::Path};

use oncegate_tower::idempotency::section::conflicts;

const HEAD: &str = "\
# Conflicts between settings

Some [settings](configuration.md) of a route exclude or need each other. `oncegate check` refuses the combinations
below, and neither a gateway nor a layer starts with one. The error points at the setting in the first column, gives the
reason, and says what to write. Most names are below `idempotency`.

A test generates this page from the source code.

| setting | together with | error |
|---|---|---|
";

#[test]
fn the_manual_lists_every_conflict_of_the_table() {
    let page = HEAD.to_owned() + &conflicts::manual();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/conflicting-settings.md");
    if std::env::var_os("UPDATE_EXPECTED").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "run this test with UPDATE_EXPECTED=1 and read the difference");
}
