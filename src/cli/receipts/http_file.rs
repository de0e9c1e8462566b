//! The syntax that editors add to a request in an `.http` file.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

const NOT_IN_URL: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');

/// A line with its number and its line break.
pub(super) type Line<'a> = (usize, &'a str);

/// Returns the lines of the file's only request, from its request line on.
pub(super) fn request(text: &str) -> Result<Vec<Line<'_>>, String> {
    let (mut lines, mut has_ended) = (Vec::new(), false);
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        has_ended |= line.starts_with("###") && !lines.is_empty();
        if line.trim().is_empty() || is_comment(line) {
            if has_ended || lines.is_empty() {
                continue;
            }
        } else if has_ended {
            return Err(format!("line {number}: a second request follows `###`; keep only one"));
        } else if let Some(wrong) = unsupported(line.trim(), lines.is_empty()) {
            return Err(format!("line {number}: {wrong}"));
        }
        lines.push((number, line));
    }
    Ok(lines)
}

pub(super) fn is_comment(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with('#') || line.starts_with("//")
}

fn unsupported(line: &str, is_first: bool) -> Option<&'static str> {
    let starts = |marks: &[&str]| marks.iter().any(|mark| line.starts_with(mark));
    let is_script_file = starts(&["> ", "< "]) && line.rsplit('.').next() == Some("js");
    let has_variable = line.split_once("{{").is_some_and(|(_, rest)| rest.contains("}}"));
    if is_script_file || line == "{{" || starts(&["> {%", ">{%", "< {%", "<{%", "?? "]) {
        Some("scripts are not supported; remove the script")
    } else if starts(&[">> ", ">>! ", "<> "]) {
        Some("files for responses are not supported; remove the line")
    } else if starts(&["< ", "<@"]) {
        Some("a body from another file is not supported; write it into this file")
    } else if has_variable || (is_first && line.starts_with('@')) {
        Some("variables are not supported; write the value, or `{unique}`")
    } else {
        None
    }
}

/// Encodes one line of a URL, without the version or a comment after it.
pub(super) fn url_part(line: &str) -> String {
    let line = line.trim().replace('\t', " ");
    let lower = line.to_ascii_lowercase();
    let end = [" http/", " #", " //"].iter().filter_map(|mark| lower.find(mark)).min();
    utf8_percent_encode(line[..end.unwrap_or(line.len())].trim_end(), NOT_IN_URL).to_string()
}

pub(super) fn body(lines: impl Iterator<Item = String>, content_type: &[u8]) -> String {
    let content_type = content_type.to_ascii_lowercase();
    let is_multipart = content_type.starts_with(b"multipart/");
    let is_form = content_type.starts_with(b"application/x-www-form-urlencoded");
    // In free text, a line that looks like a comment can be data.
    let keeps_comments = is_multipart || content_type.starts_with(b"text/plain");
    let mut body = String::new();
    for line in lines.filter(|line| keeps_comments || !is_comment(line)) {
        if is_form {
            body.push_str(&line.trim().replace(" = ", "=").replace(" &", "&"));
        } else if is_multipart {
            body.extend([line.trim_end_matches(['\r', '\n']), "\r\n"]);
        } else {
            body.push_str(&line);
        }
    }
    // Editors end a file with a line break, which would become a part of the last value.
    body.trim_end_matches(['\r', '\n']).to_owned()
}
