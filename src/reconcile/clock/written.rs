//! Splits a cell into the parts of its date, its time of day and its zone.

use time::{Date, Month, Time};

use crate::reconcile::periods::{HOUR, MINUTE, Millis, SECOND, Span};

/// A longer cell is no time.
const MAX_BYTES: usize = 100;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum DateOrder {
    Ymd,
    Dmy,
    Mdy,
}

pub(super) struct Written<'a> {
    /// `None` for a Unix time.
    date: Option<[&'a str; 3]>,
    /// After the date's midnight in UTC, if the cell names its zone.
    time: Millis,
    /// A minute if the cell has no seconds.
    precision: Millis,
}

// === impl DateOrder ===

impl DateOrder {
    pub(super) const ALL: [Self; 3] = [Self::Ymd, Self::Dmy, Self::Mdy];

    fn midnight(self, [first, second, third]: [&str; 3]) -> Option<Millis> {
        let (year, month, day) = match self {
            Self::Ymd => (first, second, third),
            Self::Dmy => (third, second, first),
            Self::Mdy => (third, first, second),
        };
        let century = if year.len() == 2 { 2000 } else { 0 };
        let is_named = |name: &str| month.get(..3).is_some_and(|it| it.eq_ignore_ascii_case(name));
        let named = || (1..).zip(MONTHS).find(|(_, name)| is_named(name)).map(|it| it.0);
        let month = Month::try_from(month.parse::<u8>().ok().or_else(named)?).ok()?;
        // An earlier year is a database's placeholder for a missing date.
        let year = Some(century + year.parse::<i32>().ok()?).filter(|year| *year > 1970)?;
        let date = Date::from_calendar_date(year, month, day.parse().ok()?).ok()?;
        Some(date.with_time(Time::MIDNIGHT).as_utc().unix_timestamp() * SECOND)
    }
}

// === impl Written ===

impl<'a> Written<'a> {
    pub(super) fn read(text: &'a str) -> Option<Self> {
        if text.len() > MAX_BYTES {
            return None;
        }
        let Some((before, after)) = text.split_once(':') else { return Self::unix_time(text) };
        let (date, hour) = before.rsplit_once(|c: char| c.is_whitespace() || "Tt_".contains(c))?;
        let (minute, rest) = digits(after);
        let (second, rest) = seconds(rest)?;
        let (half, rest) = half_of_day(rest.trim_start());
        let hour = match (number(hour, 1..=2)?, half) {
            (hour @ ..=23, None) => hour,
            (hour @ ..=12, Some(half)) => hour % 12 + half,
            _ => return None,
        };
        let minute = number(minute, 2..=2).filter(|minute| *minute < 60)?;
        let time = hour * HOUR + minute * MINUTE + second.unwrap_or_default() * SECOND;
        let precision = if second.is_some() { SECOND } else { MINUTE };
        Some(Self { date: Some(date_parts(date)?), time: time - zone(rest)?, precision })
    }

    /// In seconds or milliseconds.
    fn unix_time(text: &str) -> Option<Self> {
        let seconds = match digits(text) {
            (whole, "") if whole.len() == 13 => &whole[..10],
            (whole, "") => whole,
            (whole, rest) => digits(rest.strip_prefix('.')?).1.is_empty().then_some(whole)?,
        };
        Some(Self { date: None, time: number(seconds, 10..=10)? * SECOND, precision: SECOND })
    }

    /// The earliest and the latest Unix time that the cell can mean.
    pub(super) fn span(&self, order: DateOrder, offset: Millis) -> Option<Span> {
        let start = self.date.map_or(Some(0), |date| order.midnight(date))? + self.time - offset;
        Some(Span::new(start, start + self.precision))
    }
}

/// The digits at the start, and the rest.
fn digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

fn number(text: &str, length: std::ops::RangeInclusive<usize>) -> Option<Millis> {
    let is_number = length.contains(&text.len()) && digits(text).1.is_empty();
    text.parse().ok().filter(|_| is_number)
}

/// Reads text like `:08.250`, if it is there. Also returns the rest.
fn seconds(text: &str) -> Option<(Option<Millis>, &str)> {
    let Some(text) = text.strip_prefix(':') else { return Some((None, text)) };
    let (seconds, rest) = digits(text);
    let rest = rest.strip_prefix(['.', ',']).map_or(rest, |fraction| digits(fraction).1);
    Some((Some(number(seconds, 2..=2).filter(|seconds| *seconds <= 60)?), rest))
}

/// Reads text like `PM` or `a.m.` as the hour at which that half begins. Also returns the rest.
fn half_of_day(text: &str) -> (Option<Millis>, &str) {
    let rest_after = |letters: [char; 2]| {
        let rest = text.strip_prefix(letters)?.trim_prefix('.').strip_prefix(['m', 'M'])?;
        Some(rest.trim_prefix('.'))
    };
    match (rest_after(['a', 'A']), rest_after(['p', 'P'])) {
        (Some(rest), _) => (Some(0), rest),
        (None, Some(rest)) => (Some(12), rest),
        (None, None) => (None, text),
    }
}

/// The offset of text like `+02:00` or `GMT-7`. A name like `CET` has none, because the controls reveal it.
fn zone(text: &str) -> Option<Millis> {
    let text = text.trim_start();
    let rest = text.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    if text.len() - rest.len() > 5 {
        return None;
    }
    let (sign, offset) = match rest.trim_start().split_at_checked(1) {
        Some(("+", offset)) => (1, offset),
        Some(("-", offset)) => (-1, offset),
        Some(_) | None => return rest.is_empty().then_some(0),
    };
    let (hours, minutes) = match offset.split_once(':') {
        Some(parts) => parts,
        None if offset.len() > 2 => offset.split_at_checked(offset.len() - 2)?,
        None => (offset, "00"),
    };
    Some(sign * (number(hours, 1..=2)? * HOUR + number(minutes, 2..=2)? * MINUTE))
}

/// Its three numbers or names. Shorter words, as in `5th`, don't count.
fn date_parts(mut date: &str) -> Option<[&str; 3]> {
    let mut parts = std::iter::from_fn(|| {
        loop {
            date = date.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
            let letters = date.bytes().take_while(u8::is_ascii_alphabetic).count();
            let part;
            (part, date) = if letters > 0 { date.split_at(letters) } else { digits(date) };
            if !(1..3).contains(&letters) {
                return (!part.is_empty()).then_some(part);
            }
        }
    });
    let three = [parts.next()?, parts.next()?, parts.next()?];
    parts.next().is_none().then_some(three)
}
