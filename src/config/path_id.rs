//! Recognises the id of one order or payment in a path that was copied from a real request.

use oncegate_core::domain::looks_random;
use oncegate_tower::routing::pattern::{PathPattern, Segment};

/// A number after one of these, or at the start of a path, can be a version.
const BEFORE_VERSION: [&str; 7] = ["", "api", "rest", "services", "v", "version", "ws"];

/// Names that end with a number, and are the same in each request.
const NUMBERED: [&str; 17] = [
    "3ds", "api", "base", "camt", "erc", "form", "iso", "mt", "oauth", "pacs", "page", "pain",
    "psd", "rfc", "sha", "stage", "step",
];

/// Ways to pay whose names look like a code.
const METHODS: &str = "3d ach afterpay alipay amazonpay applepay b2b b2c bacs blik googlepay ideal \
                       mobilepay p24 p2p paypal payu pix przelewy24 sepa swift upi wechat x402";

/// What a request does to the thing before it in the path.
const VERBS: &str = "accept approve authorise authorize book buy cancel capture charge checkout \
                     complete confirm execute finalize pay payment payments place process purchase \
                     refund refunds renew retry send settle submit void";

/// The path with a placeholder for each id, if it has one.
pub(crate) fn with_placeholders(path: &str) -> Option<String> {
    let mut segments: Vec<_> = path.split('/').map(str::to_owned).collect();
    let found: Vec<_> = ids(path).collect();
    for (at, usual) in &found {
        let is_taken = |name: &String| {
            let template = PathPattern::template(&segments.join("/"));
            template.is_ok_and(|it| it.placeholders().any(|it| it.0 == name))
        };
        let mut names = (1..=segments.len())
            .map(|number| if number == 1 { usual.clone() } else { format!("{usual}{number}") });
        let name = names.find(|name| !is_taken(name))?;
        let length = stem(&segments[*at]).len();
        segments[*at].replace_range(..length, &format!("{{{name}}}"));
    }
    (!found.is_empty()).then(|| segments.join("/"))
}

/// The text of the warning. It quotes no id, because the path may come from the environment.
pub(super) fn warning(path: &PathPattern) -> Option<String> {
    let is_fixed = |at: usize| matches!(path.segments().get(at), Some(Segment::Fixed(_)));
    let (at, name) = ids(path.text()).find(|it| is_fixed(it.0))?;
    let field = if path.is_prefix() { ", and `path` instead of `path_prefix`" } else { "" };
    Some(format!(
        "segment {at} of the path looks like an id, so the route protects no request with another \
         id, and those can run twice; write `{{{name}}}` in its place{field}"
    ))
}

/// The position of each id among the segments, and a name for it.
fn ids(path: &str) -> impl Iterator<Item = (usize, String)> {
    let segments: Vec<_> = path.split('/').collect();
    (1..segments.len()).filter_map(move |at| {
        let (before, text) = (segments[at - 1], stem(segments[at]));
        let after = segments.get(at + 1).map_or("", |it| stem(it));
        (is_id(before, text) || is_in_place_of_id(before, text, after)).then(|| (at, name(before)))
    })
}

/// Like `X7KQP` in `/orders/X7KQP/pay`. A short code has no look of its own, but its place shows it.
fn is_in_place_of_id(before: &str, text: &str, after: &str) -> bool {
    let [noun, lower, verb] = [before, text, after].map(str::to_ascii_lowercase);
    let is_plural = noun.len() > 3 && noun.ends_with('s') && !noun.ends_with("ss");
    let is_verb = verb.split(['-', '_']).any(|word| VERBS.split(' ').any(|it| it == word));
    let is_code = text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it))
        && (text.bytes().any(|it| it.is_ascii_digit())
            || text.bytes().skip(1).any(|it| it.is_ascii_uppercase()));
    let label = lower.trim_end_matches(|it: char| it.is_ascii_digit() || "-_".contains(it));
    let word = lower.replace(['-', '_'], "");
    let is_name = NUMBERED.contains(&label)
        || is_camel_case(text)
        || lower.starts_with("3ds")
        || METHODS.split(' ').any(|it| it == word || word.strip_suffix("secure") == Some(it));
    is_plural && is_verb && is_code && !is_name && !is_version(&noun, text)
}

/// Like `creditCard`, in which each word has three letters or more.
fn is_camel_case(text: &str) -> bool {
    let mut words = text.split(|it: char| it.is_ascii_uppercase());
    let is_word =
        |word: &str, min| word.len() >= min && word.bytes().all(|it| it.is_ascii_lowercase());
    words.next().is_some_and(|first| is_word(first, 3)) && words.all(|rest| is_word(rest, 2))
}

/// The segment without a suffix like `.json` or `:capture`.
fn stem(segment: &str) -> &str {
    let mut ends = segment.match_indices(['.', ':']).map(|it| it.0);
    let end = ends.find(|at| segment[at + 1..].starts_with(|it: char| it.is_ascii_alphabetic()));
    &segment[..end.unwrap_or(segment.len())]
}

/// `order` for an id below `/orders`.
fn name(before: &str) -> String {
    let word = before.rsplit(['-', '_']).next().unwrap_or_default().to_ascii_lowercase();
    let is_word = word.bytes().all(|it| it.is_ascii_lowercase()) && word.len() <= 16;
    match word.strip_suffix('s') {
        Some(one) if is_word && one.len() > 2 && !one.ends_with(['s', 'u']) => {
            one.strip_suffix("ie").map_or_else(|| one.to_owned(), |it| format!("{it}y"))
        }
        _ if is_paid_thing(&word) => word,
        _ => "id".to_owned(),
    }
}

fn is_paid_thing(word: &str) -> bool {
    ["order", "cart", "basket", "invoice", "booking"].contains(&word.trim_end_matches('s'))
}

fn is_id(before: &str, text: &str) -> bool {
    let before = &*before.to_ascii_lowercase();
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"-_".contains(&it);
    if text.is_empty() || !text.bytes().all(is_allowed) || is_version(before, text) {
        return false;
    }
    if text.split(['-', '_']).any(looks_random) || has_provider_prefix(text) {
        return true;
    }
    let is_upper = !text.bytes().any(|it| it.is_ascii_lowercase());
    let Some(first_digit) = text.find(|it: char| it.is_ascii_digit()) else { return false };
    let (label, number) = text.split_at(first_digit);
    if NUMBERED.iter().any(|it| it.eq_ignore_ascii_case(label.trim_end_matches(['-', '_']))) {
        return false;
    }
    let digits = text.split(|it: char| !it.is_ascii_digit()).map(str::len).max().unwrap_or(0);
    if !number.bytes().all(|it| it.is_ascii_digit() || b"-_".contains(&it)) {
        // A name like `3ds2`, or a code like `7K2QX`.
        return digits >= 5 || is_upper && text.len() >= 5 && is_paid_thing(before);
    }
    if label.is_empty() {
        true
    } else if label.ends_with(['-', '_']) {
        digits >= 3 || is_upper || before.ends_with('s') && label.len() <= 4
    } else {
        digits >= 4 && !before.is_empty() || is_paid_thing(before)
    }
}

/// Like Stripe's `pi_123`, or Mollie's `tr_WDqYK6vllg`.
fn has_provider_prefix(text: &str) -> bool {
    let Some((prefix, rest)) = text.split_once('_') else { return false };
    let capitals = rest.bytes().filter(u8::is_ascii_uppercase).count();
    let is_mixed = capitals >= 3 && rest.bytes().any(|it| it.is_ascii_lowercase());
    matches!(prefix, "pi" | "cus") || prefix.len() <= 4 && rest.len() >= 8 && is_mixed
}

/// Like `v71`, `v1beta1`, `2010-04-01`, or the number in `/api/2`.
fn is_version(before: &str, text: &str) -> bool {
    let is_digits = |it: &str| it.bytes().all(|it| it.is_ascii_digit());
    let has_year = text.starts_with("19") || text.starts_with("20");
    if let Some(rest) = text.strip_prefix(['v', 'V']) {
        let rest = ["alpha", "beta", "preview"]
            .iter()
            .fold(rest.to_owned(), |it, word| it.replace(word, ""));
        return rest.len() <= 11 && rest.bytes().all(|it| b"0123456789-_p".contains(&it));
    }
    if text.split('_').all(is_digits) {
        let is_short = text.split('_').all(|it| it.trim_start_matches('0').len() <= 2);
        let is_date = has_year && matches!(text.len(), 4 | 6 | 8);
        return (is_short || is_date) && BEFORE_VERSION.contains(&before);
    }
    let lengths: Vec<_> = text.split('-').take_while(|it| is_digits(it)).map(str::len).collect();
    has_year && matches!(*lengths, [4, 2] | [4, 2, 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_id_gets_a_placeholder() {
        let ids = "7 1234 2024 ORD-1234 A-17 ord_1 R123456789 2024-0001 ABC12 7K2QX pi_123 X7KQP a1b kXqPz QWERT \
            tr_WDqYK6vllg \
            pi_3MtwBwLkdIwHu7ix28a3tqPa 550e8400-e29b-41d4-a716-446655440000 5O190127TN364715T \
            01ARZ3NDEKTSV4RRFFQ69G5FAV 507f1f77bcf86cd799439011 cart_01HQ3V8Z9K2M4N6P8R0S2T4V6W";
        for id in ids.split_whitespace() {
            let template = with_placeholders(&format!("/v1/orders/{id}/pay"));
            assert_eq!(template.as_deref(), Some("/v1/orders/{order}/pay"), "{id}");
        }
        for (path, template) in [
            ("/shops/3/orders/17.json", "/shops/{shop}/orders/{order}.json"),
            ("/pay/1234/5678:capture/", "/pay/{id}/{id2}:capture/"),
            ("/{entry}/entries/9", "/{entry}/entries/{entry2}"),
        ] {
            assert_eq!(with_placeholders(path).as_deref(), Some(template));
        }
    }

    #[test]
    fn versions_and_names_with_digits_are_no_ids() {
        let paths = "/ /v1 /v71/payments /2010-04-01/Messages.json /3ds /payments/3ds2 /api/2/pay \
            /api/1_0/pay /api/0001/pay \
            /1/charges /2024 /admin/api/2024-01/orders.json /v1beta1/pay /v1p1beta1/a /orders/v2 \
            /api/2.0/pay /v20240101/pay /payments/p24 /checkout/step-2 /payments/iso20022 /b2b/pay \
            /payments/pain.001 /oauth2/token /payments/capture3dsPayment /orders/{id2}/pay /x402 \
            /payments/creditCard/charge /payments/3dsv2/confirm \
            /payments/3ds/confirm /payments/applePay/charge /payments/v2/capture /orders/guest/pay \
            /payments/3d-secure/confirm /payments/3d-secure /payments/przelewy24 /caf%C3%A9 /orders/PAY /createPaymentForAnOrder";
        for path in paths.split_whitespace() {
            assert_eq!(with_placeholders(path), None, "{path}");
        }
    }
}
