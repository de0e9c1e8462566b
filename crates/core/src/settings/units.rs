//! Reads and writes durations and sizes. They always have a unit.

use std::ops::RangeInclusive;

/// A unit and its size in the smallest unit.
type Unit = (&'static str, u64);

/// The units of durations, each with its milliseconds.
const DURATIONS: [Unit; 5] =
    [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

/// The units of sizes, each with its bytes.
const SIZES: [Unit; 4] = [("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];

/// Read, but never written. `M` and `mb` are left out, because other programs disagree on them.
const OTHER_SIZES: [Unit; 10] = [
    ("Ki", 1 << 10),
    ("Mi", 1 << 20),
    ("Gi", 1 << 30),
    ("Ti", 1 << 40),
    ("TiB", 1 << 40),
    ("kB", 1_000),
    ("KB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
];

/// Read, but never written.
const OTHER_DURATIONS: [Unit; 1] = [("w", 604_800_000)];

/// The size that messages show, if the setting accepts it.
const EXAMPLE_BYTES: u64 = 64 << 10;

/// Digits after the point.
const MAX_DECIMALS: usize = 9;

/// Amounts are added in these parts of the smallest unit, so that nothing is rounded.
const PARTS: u128 = 1_000_000_000;

/// A kind of number with units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    Duration,
    Size,
    /// Without units.
    Count,
}

// === impl Measure ===

impl Measure {
    const fn units(self) -> &'static [Unit] {
        match self {
            Self::Duration => &DURATIONS,
            Self::Size => &SIZES,
            Self::Count => &[("", 1)],
        }
    }

    fn factor(self, unit: &str) -> Option<u64> {
        let others: &[Unit] = match self {
            Self::Duration => &OTHER_DURATIONS,
            Self::Size => &OTHER_SIZES,
            Self::Count => &[],
        };
        self.units().iter().chain(others).find(|(name, _)| *name == unit).map(|(_, factor)| *factor)
    }

    /// What follows "write" in messages.
    pub fn form(self, bounds: &RangeInclusive<u64>) -> String {
        match self {
            Self::Duration => {
                "a whole number with ms, s, m, h or d, like `250ms`, `12s` or `24h`".to_owned()
            }
            Self::Size => {
                let example = self.show(EXAMPLE_BYTES.clamp(*bounds.start(), *bounds.end()));
                format!("a whole number with B, KiB, MiB or GiB, like `{example}`")
            }
            Self::Count => "a whole number".to_owned(),
        }
    }

    /// A regular expression for all forms.
    pub const fn pattern(self) -> &'static str {
        match self {
            Self::Duration => r"([0-9]+(\.[0-9]{1,9})? ?(ms|s|m|h|d|w))+",
            Self::Size => r"[0-9]+(\.[0-9]{1,9})? ?([kKMGT]?B|[KMGT]iB?)",
            Self::Count => "[0-9]+",
        }
    }

    /// Reads `value` in the smallest unit.
    ///
    /// The error has two parts: what is wrong, and what to write. It doesn't contain the value, which may
    /// come from the environment.
    pub fn read(self, value: &str, bounds: &RangeInclusive<u64>) -> Result<u64, (String, String)> {
        let read =
            self.amount(value).map_err(|wrong| (wrong, format!("write {}", self.form(bounds))))?;
        match read {
            Some(0) if !bounds.contains(&0) => {
                Err(("is zero".to_owned(), format!("at least {}", self.show(*bounds.start()))))
            }
            Some(read) if bounds.contains(&read) => Ok(read),
            Some(read) if read < *bounds.start() => {
                Err(("is too small".to_owned(), format!("at least {}", self.show(*bounds.start()))))
            }
            Some(_) | None => {
                Err(("is too large".to_owned(), format!("at most {}", self.show(*bounds.end()))))
            }
        }
    }

    /// Returns the amount in the smallest unit, `None` if it overflows, or why `value` is no amount.
    pub(super) fn amount(self, value: &str) -> Result<Option<u64>, String> {
        let Some(parts) = self.parts(value) else {
            let is_bare = self != Self::Count && decimal(value).is_some();
            return Err(if is_bare { "has no unit".to_owned() } else { self.is_not() });
        };
        let amount = u64::try_from(parts / PARTS).ok();
        if amount.is_some() && !parts.is_multiple_of(PARTS) {
            return Err(format!("is not a multiple of {}", self.show(1)));
        }
        Ok(amount)
    }

    /// The amount in [`PARTS`]. Only a duration can have several units, the larger ones first.
    fn parts(self, mut rest: &str) -> Option<u128> {
        let is_numeric = |c: char| c.is_ascii_digit() || c == '.' && self != Self::Count;
        let (mut sum, mut previous) = (0_u128, u64::MAX);
        loop {
            let (number, after) =
                rest.split_at(rest.find(|c| !is_numeric(c)).unwrap_or(rest.len()));
            let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
            let unit = unit.strip_prefix(' ').filter(|it| !it.is_empty()).unwrap_or(unit);
            let factor = self.factor(unit).filter(|factor| *factor < previous)?;
            sum = sum.saturating_add(decimal(number)?.saturating_mul(factor.into()));
            if after.is_empty() || self != Self::Duration {
                return after.is_empty().then_some(sum);
            }
            (rest, previous) = (after, factor);
        }
    }

    /// Writes an amount in the largest unit that divides it; zero in the smallest one.
    pub fn show(self, amount: u64) -> String {
        let is_exact = |(_, factor): &&Unit| amount.is_multiple_of(*factor) && amount >= *factor;
        let unit = self.units().iter().rev().find(is_exact).or(self.units().first());
        let (name, factor) = unit.copied().unwrap_or(("", 1));
        format!("{}{name}", amount / factor)
    }

    fn is_not(self) -> String {
        let kind = match self {
            Self::Duration => "duration",
            Self::Size => "size",
            Self::Count => "whole number",
        };
        format!("is not a {kind}")
    }
}

/// A number like `1.5` in [`PARTS`], or the most if it overflows.
fn decimal(number: &str) -> Option<u128> {
    let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_number = is_digits(whole) && is_digits(decimals) && decimals.len() <= MAX_DECIMALS;
    is_number.then(|| format!("{whole}{decimals:0<MAX_DECIMALS$}").parse().unwrap_or(u128::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_can_be_read_back_as_it_is_shown() {
        for measure in [Measure::Duration, Measure::Size, Measure::Count] {
            for amount in [0, 1, 999, 1_000, 1_024, 90_000, 3_600_000, 1 << 30, u64::MAX] {
                let shown = measure.show(amount);
                assert_eq!(measure.read(&shown, &(0..=u64::MAX)), Ok(amount), "{shown}");
            }
        }
    }

    #[test]
    fn a_number_that_overflows_is_too_large() {
        for text in ["18446744073709551616ms", "18446744073709551615d", "99999999999999999999s"] {
            let (wrong, _) = Measure::Duration.read(text, &(1..=u64::MAX)).unwrap_err();
            assert_eq!(wrong, "is too large", "{text}");
        }
    }

    #[test]
    fn an_ambiguous_or_inexact_amount_is_refused() {
        for text in ["1.5", "1m30", "30s1m", "0.5ms", "1,5s", ".5s", "1.2.3s", "1M", "1y"] {
            assert!(Measure::Duration.read(text, &(0..=u64::MAX)).is_err(), "{text:?}");
        }
        for text in ["10.000", "10 000", "10 "] {
            assert!(Measure::Count.read(text, &(0..=u64::MAX)).is_err(), "{text:?}");
        }
        for text in ["", "s", "-1s", "+1s", "1  s", " 1s", "1s ", "1S", "1.s", "1e3s", "1s2s", "١s"]
        {
            assert!(Measure::Duration.read(text, &(0..=u64::MAX)).is_err(), "{text:?}");
        }
        for text in ["1", "1K", "1Mb", "1kib", "1 ", "0.1Ki", "1MB1B"] {
            assert!(Measure::Size.read(text, &(0..=u64::MAX)).is_err(), "{text:?}");
        }
    }
}
