//! Numbers in canonical JSON. Two of them are equal exactly when they are the same number.
//!
//! RFC 8785 writes every number as the shortest text that reads back as the same double. For a
//! number with more digits than a double holds, that would make `9007199254740993` and
//! `9007199254740992` the same payment. So a number is written that way only if the text still is
//! the number that the client wrote, as for `0.1`, `1.0` and `1e2`. Any other is written as
//! `<digits>e<exponent>` with all its digits, without zeros at either end. One whose exponent needs
//! more than 64 bits stays as it is.
//!
//! Stored fingerprints depend on each byte of this. The tests have the same rules in a few lines,
//! without regard to speed.

use std::{io::Write, ops::RangeInclusive};

/// Decimals with up to this many digits are all different doubles. So each of them is the shortest
/// text of its double, which needn't be computed.
const EXACT_DIGITS: usize = 15;

/// The [`point`](Decimal::point)s for which that holds. Smaller doubles have fewer digits, and
/// larger ones don't exist.
const EXACT_POINTS: RangeInclusive<i64> = -306..=308;

/// No shortest text has more digits.
const MAX_SHORTEST: usize = 17;

/// Returns the length of the number at the start of `text`, if there is one (RFC 8259 section 6).
pub(super) fn length(text: &str) -> Option<usize> {
    let mut rest = text.trim_prefix('-');
    let whole = digits(rest)?;
    if whole > 1 && rest.starts_with('0') {
        return None;
    }
    rest = &rest[whole..];
    if let Some(fraction) = rest.strip_prefix('.') {
        rest = &fraction[digits(fraction)?..];
    }
    if let Some(exponent) = rest.strip_prefix(['e', 'E']) {
        let exponent = exponent.trim_prefix(['+', '-']);
        rest = &exponent[digits(exponent)?..];
    }
    Some(text.len() - rest.len())
}

/// Writes a number that [`length`] has found.
pub(super) fn write(text: &str, canonical: &mut Vec<u8>) {
    // Most amounts.
    if text.len() <= EXACT_DIGITS && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return canonical.extend_from_slice(text.as_bytes());
    }
    let Some(decimal) = Decimal::read(text) else {
        return canonical.extend_from_slice(text.as_bytes());
    };
    if decimal.length() <= EXACT_DIGITS && EXACT_POINTS.contains(&decimal.point()) {
        return decimal.write_as_ecmascript(canonical);
    }
    if decimal.length() <= MAX_SHORTEST
        && let Ok(double) = text.parse::<f64>()
        && double.is_finite()
    {
        let mut buffer = ryu_js::Buffer::new();
        let shortest = buffer.format_finite(double);
        if Decimal::read(shortest).as_ref() == Some(&decimal) {
            return canonical.extend_from_slice(shortest.as_bytes());
        }
    }
    decimal.write(canonical);
}

/// The number `±digits × 10^exponent`, in the one form without zeros at either end.
struct Decimal<'a> {
    negative: bool,
    /// The digits before and after the decimal point. Zero has no digits, no sign and no exponent.
    digits: [&'a str; 2],
    exponent: i64,
}

// === impl Decimal ===

impl<'a> Decimal<'a> {
    /// Returns `None` if the exponent needs more than 64 bits.
    fn read(text: &'a str) -> Option<Self> {
        let unsigned = text.trim_prefix('-');
        let (whole, rest) = unsigned.split_at(digits(unsigned)?);
        let (fraction, rest) = match rest.strip_prefix('.') {
            Some(rest) => rest.split_at(digits(rest)?),
            None => ("", rest),
        };
        let (mut before, mut after) = (whole, fraction.trim_end_matches('0'));
        if after.is_empty() {
            before = before.trim_end_matches('0');
        }
        let zeros = (whole.len() - before.len()) + (fraction.len() - after.len());
        before = before.trim_start_matches('0');
        if before.is_empty() {
            after = after.trim_start_matches('0');
        }
        if before.is_empty() && after.is_empty() {
            return Some(Self { negative: false, digits: [before, after], exponent: 0 });
        }
        let exponent = if rest.is_empty() { 0 } else { rest[1..].parse::<i64>().ok()? };
        let exponent = exponent
            .checked_sub_unsigned(fraction.len() as u64)?
            .checked_add_unsigned(zeros as u64)?;
        Some(Self { negative: text.starts_with('-'), digits: [before, after], exponent })
    }

    fn length(&self) -> usize {
        self.digits[0].len() + self.digits[1].len()
    }

    /// As ECMAScript's `Number::toString` writes the double with these digits, at most
    /// [`EXACT_DIGITS`].
    fn write_as_ecmascript(&self, canonical: &mut Vec<u8>) {
        if self.negative {
            canonical.push(b'-');
        }
        let [before, after] = self.digits.map(str::as_bytes);
        let mut digits = [b'0'; 21];
        digits[..before.len()].copy_from_slice(before);
        digits[before.len()..self.length()].copy_from_slice(after);
        let (length, point) = (self.length(), self.point());
        let at = usize::try_from(point.unsigned_abs()).unwrap_or(usize::MAX);
        match point {
            _ if length == 0 => canonical.push(b'0'),
            1..=21 => {
                canonical.extend_from_slice(&digits[..at]);
                if length > at {
                    canonical.push(b'.');
                    canonical.extend_from_slice(&digits[at..length]);
                }
            }
            -5..=0 => {
                canonical.extend_from_slice(&b"0.00000"[..2 + at]);
                canonical.extend_from_slice(&digits[..length]);
            }
            _ => {
                canonical.push(digits[0]);
                if length > 1 {
                    canonical.push(b'.');
                    canonical.extend_from_slice(&digits[1..length]);
                }
                write!(canonical, "e{:+}", point - 1).expect("a vector grows as needed");
            }
        }
    }

    /// Where the decimal point is, counted from before the first digit.
    fn point(&self) -> i64 {
        self.exponent.saturating_add(i64::try_from(self.length()).unwrap_or(i64::MAX))
    }

    fn write(&self, canonical: &mut Vec<u8>) {
        if self.negative {
            canonical.push(b'-');
        }
        for digits in self.digits {
            canonical.extend_from_slice(digits.as_bytes());
        }
        write!(canonical, "e{}", self.exponent).expect("a vector grows as needed");
    }
}

impl PartialEq for Decimal<'_> {
    fn eq(&self, other: &Self) -> bool {
        let digits = |decimal: &Self| decimal.digits.into_iter().flat_map(str::bytes);
        self.negative == other.negative
            && self.exponent == other.exponent
            && digits(self).eq(digits(other))
    }
}

/// Returns how many digits `text` begins with, or `None` if it begins with something else.
fn digits(text: &str) -> Option<usize> {
    let count = text.bytes().take_while(u8::is_ascii_digit).count();
    (count > 0).then_some(count)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{length, write};

    /// Sign, digits without zeros at either end, and exponent.
    fn parts(text: &str) -> Option<(&str, String, i64)> {
        let sign = if text.starts_with('-') { "-" } else { "" };
        let (mantissa, exponent) =
            text[sign.len()..].split_once(['e', 'E']).unwrap_or((&text[sign.len()..], "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        let trimmed = digits.trim_end_matches('0');
        if trimmed.is_empty() {
            return Some(("", String::new(), 0));
        }
        let exponent = exponent.parse::<i64>().ok()?.checked_sub_unsigned(fraction.len() as u64)?;
        let exponent = exponent.checked_add_unsigned((digits.len() - trimmed.len()) as u64)?;
        Some((sign, trimmed.trim_start_matches('0').to_owned(), exponent))
    }

    fn expected(text: &str) -> String {
        let Some(number) = parts(text) else { return text.to_owned() };
        let mut buffer = ryu_js::Buffer::new();
        let shortest = buffer.format(text.parse::<f64>().unwrap());
        if shortest.ends_with(|last: char| last.is_ascii_digit())
            && parts(shortest).as_ref() == Some(&number)
        {
            return shortest.to_owned();
        }
        let (sign, digits, exponent) = number;
        format!("{sign}{digits}e{exponent}")
    }

    fn assert_written(text: &str) {
        let mut canonical = Vec::new();
        assert_eq!(length(text), Some(text.len()), "{text}");
        write(text, &mut canonical);
        assert_eq!(String::from_utf8(canonical).unwrap(), expected(text), "{text}");
    }

    #[test]
    fn every_magnitude_is_written_by_the_rules() {
        for digits in
            ["0", "1", "25", "99999", "999999999999999", "9007199254740993", "12345678901234567"]
        {
            for exponent in -345..=330 {
                assert_written(&format!("{digits}e{exponent}"));
                assert_written(&format!("-0.00{digits}00E{exponent:+}"));
            }
        }
    }

    proptest! {
        #[test]
        fn any_number_is_written_by_the_rules(
            text in r"-?(0|[1-9][0-9]{0,9}0{0,12})(\.0{0,9}[0-9]{1,9}0{0,3})?([eE][+-]?[0-9]{1,3})?",
        ) {
            assert_written(&text);
        }
    }
}
