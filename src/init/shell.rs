//! Writes the words of commands that can be pasted.

/// Quotes `text` if a shell would split or expand it. It is a path, and must not look like an option.
pub(crate) fn shell_word(text: &str) -> String {
    if text.starts_with('-') {
        return shell_word(&format!("./{text}"));
    }
    if text.chars().all(|c| c.is_alphanumeric() || "/._-+:,@".contains(c)) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
