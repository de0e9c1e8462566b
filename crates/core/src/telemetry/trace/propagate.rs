//! Reads and writes the fields `traceparent` and `tracestate` of W3C Trace Context.

use std::borrow::Cow;

use http::{HeaderMap, HeaderName, HeaderValue};
use opentelemetry::{
    Context,
    propagation::{Extractor, Injector, TextMapPropagator},
};

const TRACEPARENT: &str = "traceparent";
const TRACESTATE: &str = "tracestate";

/// Characters of a `tracestate` to forward. W3C Trace Context asks for at least this many.
const MAX_TRACESTATE: usize = 512;

/// Entries with more characters than this are removed first.
const MAX_ENTRY: usize = 128;

/// The fields of a request, for the library.
struct Received<'a> {
    traceparent: &'a str,
    tracestate: Option<Cow<'a, str>>,
}

struct Headers<'a>(&'a mut HeaderMap);

/// The caller's span. The context is empty unless there is exactly one, well-formed `traceparent`.
pub(super) fn extract(propagator: &dyn TextMapPropagator, headers: &HeaderMap) -> Context {
    let mut lines = headers.get_all(TRACEPARENT).iter();
    let (Some(line), None) = (lines.next(), lines.next()) else { return Context::new() };
    let Some(traceparent) = line.to_str().ok().filter(|line| is_well_formed(line)) else {
        return Context::new();
    };
    let received = Received { traceparent, tracestate: tracestate(headers) };
    propagator.extract_with_context(&Context::new(), &received)
}

/// Replaces the caller's span in `headers` by the one of `context`.
pub(super) fn inject(
    propagator: &dyn TextMapPropagator,
    context: &Context,
    headers: &mut HeaderMap,
) {
    propagator.inject_context(context, &mut Headers(headers));
}

/// Stricter than the library, which accepts shortened ids (W3C Trace Context section 3.2).
fn is_well_formed(traceparent: &str) -> bool {
    const LENGTH: usize = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".len();
    let bytes = traceparent.as_bytes();
    let Some((known, more)) = bytes.split_at_checked(LENGTH) else { return false };
    let is_valid = |(at, byte): (usize, &u8)| match at {
        2 | 35 | 52 => *byte == b'-',
        _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
    };
    // A later version may have more fields.
    let may_end = more.is_empty() || (!known.starts_with(b"00") && more.starts_with(b"-"));
    known.iter().enumerate().all(is_valid) && may_end
}

/// All lines as one list (RFC 9110 section 5.3), cut if it is long.
fn tracestate(headers: &HeaderMap) -> Option<Cow<'_, str>> {
    let mut lines = headers.get_all(TRACESTATE).iter().map(|line| line.to_str().ok());
    let first = lines.next()??;
    let mut all = Cow::Borrowed(first);
    for line in lines {
        all.to_mut().push(',');
        all.to_mut().push_str(line?);
    }
    Some(if all.len() > MAX_TRACESTATE { cut(&all).into() } else { all })
}

/// Removes long entries first, then those at the end (W3C Trace Context section 3.3.1.5).
fn cut(tracestate: &str) -> String {
    let entries = tracestate.split(',').map(|entry| entry.trim_matches([' ', '\t']));
    let mut kept = String::new();
    for entry in entries.filter(|entry| !entry.is_empty() && entry.len() <= MAX_ENTRY) {
        let separator = if kept.is_empty() { "" } else { "," };
        if kept.len() + separator.len() + entry.len() > MAX_TRACESTATE {
            break;
        }
        kept.push_str(separator);
        kept.push_str(entry);
    }
    kept
}

impl Extractor for Received<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        match key {
            TRACEPARENT => Some(self.traceparent),
            TRACESTATE => self.tracestate.as_deref(),
            _ => None,
        }
    }

    fn keys(&self) -> Vec<&str> {
        vec![TRACEPARENT, TRACESTATE]
    }
}

impl Injector for Headers<'_> {
    fn set(&mut self, key: &str, value: String) {
        let Ok(name) = HeaderName::from_bytes(key.as_bytes()) else { return };
        // An empty `tracestate` is left out.
        match HeaderValue::try_from(value) {
            Ok(value) if !value.is_empty() => drop(self.0.insert(name, value)),
            Ok(_) | Err(_) => drop(self.0.remove(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry_sdk::propagation::TraceContextPropagator;

    use super::*;

    const PARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    fn headers(lines: &[(&'static str, &'static str)]) -> HeaderMap {
        let lines = lines
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(name, value);
        }
        headers
    }

    fn pass_on(received: &HeaderMap, out: &mut HeaderMap) {
        let propagator = TraceContextPropagator::new();
        inject(&propagator, &extract(&propagator, received), out);
    }

    fn passed_on(lines: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut out = headers(&[("traceparent", "of-the-caller"), ("tracestate", "of=the-caller")]);
        pass_on(&headers(lines), &mut out);
        out
    }

    #[test]
    fn a_callers_span_and_all_lines_of_its_state_are_read() {
        let out =
            passed_on(&[("traceparent", PARENT), ("tracestate", "a=1"), ("tracestate", "b=2")]);
        assert_eq!(out["traceparent"], PARENT);
        assert_eq!(out["tracestate"], "a=1,b=2");
    }

    #[test]
    fn a_long_state_loses_long_entries_first_and_then_those_at_its_end() {
        let long = format!("long={}", "x".repeat(124));
        let at_limit = format!("limit={}", "x".repeat(122));
        let others: Vec<String> = (0..100).map(|number| format!("k{number:02}=123456")).collect();
        let state = format!("{long}, {at_limit} ,,{}", others.join(","));
        let mut received = headers(&[("traceparent", PARENT)]);
        received.insert("tracestate", state.parse().unwrap());
        let mut out = HeaderMap::new();

        pass_on(&received, &mut out);

        // The library keeps 32 entries: here that many fit.
        let wanted = format!("{at_limit},{}", others[..31].join(","));
        assert_eq!(out["tracestate"], wanted);
        assert_eq!(wanted.len(), 469);
        let short = state.replace(&long, "a=1").replace(&at_limit, "b=1");
        assert!(cut(&short).len() <= MAX_TRACESTATE && cut(&short).ends_with(",k44=123456"));
    }

    #[test]
    fn a_callers_span_without_a_state_removes_any_other_state() {
        let out = passed_on(&[("traceparent", PARENT)]);
        assert_eq!(out["traceparent"], PARENT);
        assert_eq!(out.get("tracestate"), None);
    }

    #[test]
    fn a_later_version_may_have_more_fields() {
        let later = "01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more";
        assert_eq!(passed_on(&[("traceparent", later)])["traceparent"], PARENT);
    }

    #[test]
    fn repeated_and_malformed_spans_are_ignored() {
        let zeros = "00-00000000000000000000000000000000-00f067aa0ba902b7-01";
        let invalid = "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let long = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-0";
        let cases: [&[(&str, &str)]; 6] = [
            &[("traceparent", invalid)],
            &[("traceparent", long)],
            &[("traceparent", PARENT), ("traceparent", PARENT)],
            &[("traceparent", "00-4bf92f-00f067aa0ba902b7-01")],
            &[("traceparent", zeros)],
            &[("tracestate", "a=1")],
        ];
        for lines in cases {
            let out = passed_on(lines);
            assert_eq!(out["traceparent"], "of-the-caller", "{lines:?}");
        }
    }
}
