//! The words by which an export shows refunds and totals. Each function takes folded text.

const SEPARATORS: [char; 3] = [' ', '_', '-'];

pub(super) fn mentions_refund(text: &str) -> bool {
    const WORDS: [&str; 6] =
        ["chargeback", "reversal", "reversed", "erstatt", "rembours", "reembols"];
    text.split("refund").skip(1).any(|rest| !rest.starts_with("able"))
        || WORDS.iter().any(|word| text.contains(word))
}

/// Whether a column of this name shows refunds, and not the terms for one.
pub(super) fn is_column_of_refunds(name: &str) -> bool {
    const TERMS: [&str; 5] = ["deadline", "until", "policy", "eligible", "url"];
    mentions_refund(name) && !TERMS.iter().any(|word| name.contains(word))
}

pub(super) fn is_column_of_types(name: &str) -> bool {
    name.ends_with("type") || name.ends_with("category")
}

/// Whether a status or a type is that of a refund. A payment that is `partially_refunded` or has
/// `refund_failed` still holds money.
pub(super) fn is_only_a_refund(text: &str) -> bool {
    const WORDS: [&str; 13] = [
        "refund",
        "refunded",
        "chargeback",
        "reversal",
        "reversed",
        "erstattet",
        "erstattung",
        "rückerstattet",
        "rückerstattung",
        "remboursé",
        "remboursement",
        "reembolso",
        "reembolsado",
    ];
    let mut parts = text.split(SEPARATORS).peekable();
    parts.next_if(|part| matches!(*part, "payment" | "fully"));
    let is_refund = parts.next().is_some_and(|part| WORDS.contains(&part));
    parts.next_if(|part| matches!(*part, "succeeded" | "completed"));
    is_refund && parts.next().is_none()
}

/// Whether a cell in a column of refunds says that there is none.
pub(super) fn is_nothing(text: &str) -> bool {
    const WORDS: [&str; 9] = ["false", "f", "n", "no", "none", "null", "nil", "n/a", r"\n"];
    let is_zero = text.contains('0') && !text.contains(|c| matches!(c, '1'..='9'));
    let is_denial = matches!(text.split_once(SEPARATORS), Some(("no" | "not", _)));
    !text.contains(char::is_alphanumeric) || is_zero || is_denial || WORDS.contains(&text)
}

/// Whether it is a label like `Total:`, or psql's count of the rows.
pub(super) fn is_total(text: &str) -> bool {
    const WORDS: [&str; 7] = ["total", "totals", "subtotal", "subtotals", "sum", "summe", "gesamt"];
    let first_word = text.trim_prefix("grand ").split([':', ' ']).next().unwrap_or_default();
    let count = text.strip_circumfix("(", " rows)");
    WORDS.contains(&first_word) || count.is_some_and(|count| count.parse::<u64>().is_ok())
}

/// Whether it has a time of day, or enough digits for a Unix time.
pub(super) fn may_be_a_time(text: &str) -> bool {
    let is_clock = |[hour, colon, minute]: &[u8; 3]| {
        hour.is_ascii_digit() && *colon == b':' && minute.is_ascii_digit()
    };
    text.as_bytes().array_windows().any(is_clock)
        || text.split(|c: char| !c.is_ascii_digit()).any(|digits| digits.len() >= 10)
}
