//! Recognises an operation that only looks something up, although it is a POST.

const WORDS: [&str; 2] = ["search", "list"];

/// Whether the last segment of the `path`, or the first word of the operation's `id`, says so.
pub(super) fn is_search(path: &str, id: &str) -> bool {
    let path = path.split(['?', '#']).next().unwrap_or_default();
    let segment = path.trim().trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    let words = [segment, first_word(id.trim())];
    words.iter().any(|word| WORDS.iter().any(|known| word.eq_ignore_ascii_case(known)))
}

/// A word ends before anything but a letter, and before a capital that follows a small letter.
fn first_word(id: &str) -> &str {
    let mut follows_small = false;
    for (at, letter) in id.char_indices() {
        if !letter.is_alphabetic() || (follows_small && letter.is_uppercase()) {
            return &id[..at];
        }
        follows_small = letter.is_lowercase();
    }
    id
}
