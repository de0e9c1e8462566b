//! Reads the time of an operation.

use oncegate_core::domain::{Json, Timestamp};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// Seconds or milliseconds since 1970, or a time by RFC 3339. Its offset can also be `+0100` or `+01`.
pub(super) fn time(value: &Json) -> Option<Timestamp> {
    /// The end of the year 9999. Larger numbers would not fit.
    const MAX_SECONDS: f64 = 253_402_300_799.0;
    /// The year 1973 in milliseconds, and the year 5138 in seconds.
    const MIN_MILLIS: f64 = 1e11;
    let mut text = value.as_text()?.to_owned();
    if let Some(number) = text.parse::<f64>().ok().filter(|number| number.is_finite()) {
        let seconds = if number < MIN_MILLIS { number } else { number / 1000.0 };
        let duration = std::time::Duration::try_from_secs_f64(seconds.min(MAX_SECONDS));
        return duration.ok().map(|duration| Timestamp::from_millis(0).after(duration));
    }
    match text.rsplit(['+', '-']).next().filter(|offset| offset.is_ascii()).map(str::len) {
        Some(4) => text.insert(text.len() - 2, ':'),
        Some(2) => text.push_str(":00"),
        _ => {}
    }
    let time = OffsetDateTime::parse(&text, &Rfc3339).ok()?;
    u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok().map(Timestamp::from_millis)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_time_is_read_in_each_of_its_forms_and_never_guessed() {
        let read = |value: Value| time(&value.into()).map(Timestamp::as_millis);
        assert_eq!(read(json!(784_111_777)), Some(784_111_777_000));
        assert_eq!(read(json!(784_111_777.25)), Some(784_111_777_250));
        assert_eq!(read(json!("1994-11-06T08:49:37Z")), Some(784_111_777_000));
        assert_eq!(read(json!("1994-11-06T09:49:37.250+01:00")), Some(784_111_777_250));
        for same in [
            json!(784_111_777_000_u64),
            json!("784111777"),
            json!("784111777000"),
            json!("1994-11-06T08:49:37+0000"),
            json!("1994-11-06T05:19:37-0330"),
            json!("1994-11-06T09:49:37+01"),
        ] {
            assert_eq!(read(same.clone()), Some(784_111_777_000), "{same}");
        }
        // Without a time zone it could be any of 26 hours.
        for wrong in [
            json!("1994-11-06T08:49:37"),
            json!("1994-11-06"),
            json!("NaN"),
            json!("+aäb"),
            json!(-1),
            json!("1960-01-01T00:00:00Z"),
            json!(null),
            json!([784_111_777]),
        ] {
            assert_eq!(read(wrong.clone()), None, "{wrong}");
        }
        assert!(read(json!(784_111_777_000_000_u64)) > Some(100_000_000_000_000));
    }
}
