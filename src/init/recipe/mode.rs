//! Writes the `mode` of the routes that begin in shadow mode.

/// The line that opens a route's settings. An anchor can follow it.
const SECTION: &str = "    idempotency:";

/// It stays true after the switch, and a search for the setting doesn't find it.
const COMMENT: &str = "      # `watch` is shadow mode, which forwards even a duplicate. `protect` \
                       turns these settings on.\n";

/// Returns the `text` with `mode: watch` in each route that has `idempotency`.
pub(crate) fn watched(text: &str) -> String {
    with_mode(text, "watch")
}

/// Returns what [`watched`] will be after the switch. Both have each setting on the same line.
pub(crate) fn switched(text: &str) -> String {
    with_mode(text, "protect")
}

/// Returns the `text` of a recipe that only watches as it would be after a switch. Any other stays as it is.
pub(crate) fn protected(text: &str) -> String {
    text.replace("\n      mode: watch\n", "\n      mode: protect\n")
}

/// A route that merges an anchor also gets a line of its own, so that each route shows its mode.
fn with_mode(text: &str, mode: &str) -> String {
    let (mut changed, mut comment) = (String::new(), Some(COMMENT));
    for line in text.split_inclusive('\n') {
        changed += line;
        if line.starts_with(SECTION) {
            changed.extend(comment.take());
            changed.extend(["      mode: ", mode, "\n"]);
        }
    }
    changed
}
