//! Recognises path prefixes that were meant as patterns.
//!
//! A prefix is always literal: a wider match could move stored keys to another route.

use percent_encoding::percent_decode_str;

/// What is wrong with such a prefix, and what to write.
pub(super) const ADVICE: &str = "the path looks like a pattern or a list, but it is compared \
    literally, so real requests don't match it; write only the part before the placeholder, which \
    also matches everything below, or a template or list in `match.path`";

/// The same for the fixed text of a template.
pub(super) const IN_TEMPLATE: &str = "a part of the path looks like a pattern or a list, but it is \
    compared literally, so real requests don't match it; write `{name}` for a segment, and several \
    paths in `[ ]`";

/// Segments of real APIs that look like placeholders.
const LITERAL: [&str; 6] = ["$batch", "$count", "$metadata", "$ref", "$value", "@me"];

/// Whether `prefix` means several paths in the notation of some framework or manual.
pub(super) fn is_pattern(prefix: &str) -> bool {
    // Browsers escape the braces of a path that is copied from them.
    let path = percent_decode_str(prefix).decode_utf8_lossy();
    path.contains(['*', '{', '}', '<', '>', '[', ']', '|', '^', '\\', '…'])
        || [",/", ";/", "...", ".+", ".:", "-:", "_:", "=:"].iter().any(|sign| path.contains(sign))
        || path.ends_with([',', ';'])
        || path.split('/').any(is_placeholder)
}

fn is_placeholder(segment: &str) -> bool {
    if LITERAL.contains(&segment) {
        return false;
    }
    // `Orders(7)`, `Orders('a')` and `Pay()` each name one resource.
    let has_group = segment.split_once('(').is_some_and(|(name, inner)| {
        name.is_empty() || !inner.starts_with(|first| matches!(first, '0'..='9' | '\'' | ')'))
    });
    // A colon after a name is a custom method, like `payments:capture`.
    segment.starts_with([':', '@'])
        || segment.starts_with("v:")
        || segment.contains('$')
        || segment.ends_with("_ID")
        || matches!(segment, "ID" | "_id" | "+")
        || has_group
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notations_of_frameworks_are_patterns() {
        let patterns = r"/p/:id/refund /p/<id> /p/<int:id> /p/[id] /p/[...all] /p/$id /p/@id /p/\d+
            /p/[0-9]+ /p/.+ /p$ /(a|b) /p(.:format) /p/(:num) /p.:format /p/pay_:id /v:version/p
            /p/%7Bid%7D /p/%3Aid /p/... /p/PAYMENT_ID/refund /p/_id /p/+ /a,/b /a|/b /Orders(id)
            /pay, /pay; /pay/,";
        for prefix in patterns.split_whitespace() {
            assert!(is_pattern(prefix), "{prefix}");
        }
    }

    #[test]
    fn the_paths_of_real_apis_are_not() {
        let paths = "/ /v1/payment_intents /v1/payments:capture /odata/$batch /Orders(7)/Pay() \
            /users/@me /2010-04-01/Messages.json /caf%C3%A9 /_bulk /API/V1 /a/urn:shop:1 /a;v=1";
        for prefix in paths.split_whitespace() {
            assert!(!is_pattern(prefix), "{prefix}");
        }
    }
}
