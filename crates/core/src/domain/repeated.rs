//! Finds the value that a header repeats.
//!
//! Some clients append their credential again with each try, and many APIs read only the first one. A proxy
//! can join the equal lines, as in `a, a`.

use http::{HeaderMap, HeaderName, HeaderValue, header::COOKIE};

/// The shortest value that the header consists of, on several lines or joined. `None` unless it has that value
/// at least twice.
pub fn repeated_value(headers: &HeaderMap, name: &HeaderName) -> Option<HeaderValue> {
    // Each request comes here, and comparing a few names is quicker than hashing one.
    let (_, first) = headers.iter().find(|(own, _)| *own == name)?;
    let may_repeat =
        name == COOKIE || first.as_bytes().contains(&b',') || headers.len() > headers.keys_len();
    if may_repeat { shortest_value(headers, name) } else { None }
}

#[cold]
fn shortest_value(headers: &HeaderMap, name: &HeaderName) -> Option<HeaderValue> {
    let lines = headers.get_all(name);
    let mut rest = lines.iter();
    let (first, has_more_lines) = (rest.next()?.as_bytes(), rest.next().is_some());
    let separators: &[u8] = if name == COOKIE { b",;" } else { b"," };
    // The value can have separators of its own, as a signature does. Only a divisor of the first line's number
    // of items can be the value's number, which also keeps a long list cheap.
    let gaps = first.iter().enumerate().filter(|(_, byte)| separators.contains(byte));
    let ends: Vec<_> = gaps.map(|(at, _)| at).chain([first.len()]).collect();
    let value = (1..=ends.len())
        .filter(|items| ends.len().is_multiple_of(*items))
        .filter(|items| has_more_lines || *items < ends.len())
        .map(|items| first[..ends[items - 1]].trim_ascii_end())
        .find(|value| lines.iter().all(|line| consists_of(line.as_bytes(), value, separators)))?;
    HeaderValue::from_bytes(value).ok().filter(|value| !value.is_empty())
}

/// Whether `line` is `value`, or several copies with a separator and optional white space between them.
fn consists_of(mut line: &[u8], value: &[u8], separators: &[u8]) -> bool {
    while let Some(rest) = line.strip_prefix(value) {
        match rest.trim_ascii_start().split_first() {
            None => return true,
            Some((byte, rest)) if separators.contains(byte) => line = rest.trim_ascii_start(),
            Some(_) => return false,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use http::header::AUTHORIZATION;

    use super::*;

    fn repeated(name: &HeaderName, lines: &[&str]) -> Option<HeaderValue> {
        let headers = lines.iter().map(|line| (name.clone(), line.parse().unwrap())).collect();
        repeated_value(&headers, name)
    }

    #[test]
    fn equal_lines_have_one_value_however_they_are_joined() {
        let cases: [(&[&str], &str); 9] = [
            (&["a", "a"], "a"),
            (&["a, a"], "a"),
            (&["a,a,a"], "a"),
            (&["a ,\ta"], "a"),
            (&["a, a", "a"], "a"),
            (&["a", "a,a"], "a"),
            (&["Bearer a, Bearer a"], "Bearer a"),
            (&["OAuth a=1, b=2,OAuth a=1, b=2"], "OAuth a=1, b=2"),
            (&["a,b", "a,b, a,b"], "a,b"),
        ];
        for (lines, value) in cases {
            assert_eq!(repeated(&AUTHORIZATION, lines).unwrap(), value, "{lines:?}");
        }
        for line in ["a=1; b=2; a=1; b=2", "a=1; b=2, a=1; b=2"] {
            assert_eq!(repeated(&COOKIE, &[line]).unwrap(), "a=1; b=2");
        }
    }

    #[test]
    fn a_list_of_different_values_repeats_none() {
        for line in ["a", "", ",", "a,", ",a", "a,,a", "a, a,", "a, A", "a, aa", "a,b,a", "a; a"] {
            assert_eq!(repeated(&AUTHORIZATION, &[line]), None, "{line}");
        }
        for lines in [["a", "b"], ["a, a", "b"], ["a", "a, b"], ["a", ""], ["a,b", "a, b"]] {
            assert_eq!(repeated(&AUTHORIZATION, &lines), None, "{lines:?}");
        }
    }
}
