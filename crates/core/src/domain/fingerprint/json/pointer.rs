//! Follows JSON pointers (RFC 6901) one step at a time while a text is read.

use std::borrow::Cow;

/// Whether `text` is a JSON pointer. That is an empty text, or steps that each begin with a slash
/// and contain tildes only in `~0` and `~1`.
pub fn is_json_pointer(text: &str) -> bool {
    let escapes = text.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']));
    (text.is_empty() || text.starts_with('/')) && escapes
}

/// Returns the rest of each pointer that leads through the member `name`.
pub(super) fn below_name<'a>(pointers: &[&'a str], name: &str) -> Vec<&'a str> {
    below(pointers, |step| member_name(step) == name)
}

/// Returns the rest of each pointer that leads through the element `index`.
pub(super) fn below_index<'a>(pointers: &[&'a str], index: usize) -> Vec<&'a str> {
    below(pointers, |step| array_index(step) == Some(index))
}

/// Reads a step as the name of a member.
pub(super) fn member_name(step: &str) -> Cow<'_, str> {
    // In this order, because `~01` means `~1` and not a slash.
    if step.contains('~') { step.replace("~1", "/").replace("~0", "~").into() } else { step.into() }
}

/// Reads a step as an index, which has no sign and no leading zero.
pub(super) fn array_index(step: &str) -> Option<usize> {
    let is_plain = step == "0" || step.starts_with(|first| matches!(first, '1'..='9'));
    step.parse().ok().filter(|_| is_plain)
}

/// Allocates only if a pointer leads on.
#[inline]
fn below<'a>(pointers: &[&'a str], leads: impl Fn(&str) -> bool) -> Vec<&'a str> {
    if pointers.is_empty() {
        return Vec::new();
    }
    let follow = |pointer: &&'a str| {
        let path = pointer.strip_prefix('/')?;
        let (step, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
        leads(step).then_some(rest)
    };
    pointers.iter().filter_map(follow).collect()
}
