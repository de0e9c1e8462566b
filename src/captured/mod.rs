//! Reads what someone has captured: a request as an `.http` file or a curl command, or a response.
//!
//! A file can contain credentials anywhere, so errors name only lines and options.

pub(crate) mod argument;
mod curl;
pub(crate) mod http_file;
mod lines;
mod options;
mod response;
pub(crate) mod sheet;
mod shell;
mod stray;
#[cfg(test)]
mod tests;
mod url;

use std::path::Path;

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, header};
use percent_encoding::percent_decode_str;

/// They describe the connection on which the request was captured.
const FRAMING: [&str; 10] = [
    "connection",
    "content-length",
    "expect",
    "http2-settings",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Reads the file that `option` names, or standard input for `-`.
///
/// The request has only a path and a query as its URI, a `Host` if the file names one, and the
/// `Content-Length` of its body.
pub(crate) fn read(option: &str, path: &Path) -> Result<Request<Bytes>, String> {
    parse(&argument::file(option, path)?).map_err(|wrong| in_file(path, &wrong))
}

/// The response has a decoded body, and no headers about its framing.
pub(crate) fn read_response(path: &Path) -> Result<Response<Bytes>, String> {
    response::parse(&argument::file("--response", path)?).map_err(|wrong| in_file(path, &wrong))
}

fn in_file(path: &Path, wrong: &str) -> String {
    if path == Path::new("-") {
        format!("standard input: {wrong}")
    } else {
        format!("{}: {wrong}", path.display())
    }
}

fn parse(bytes: &[u8]) -> Result<Request<Bytes>, String> {
    let text = http_file::text(bytes)?;
    let first = (1..).zip(text.lines()).find(|(_, line)| !lines::is_filler(line));
    let (number, line) = first.ok_or("it has no request; write one, or paste a curl command")?;
    let is_curl = shell::after_curl(line).is_some();
    let request = if is_curl {
        let command: String = text.split_inclusive('\n').skip(number - 1).collect();
        curl::request(&shell::arguments(&command, number)?, shell::is_cmd(&command))?
    } else {
        from_http_file(&text).map_err(|wrong| {
            let other = other_form(&text).filter(|_| !http_file::is_request(line.trim()));
            other.map_or(wrong, |other| format!("line {number}: {other}"))
        })?
    };
    if let Some(variable) = variable_in_body(&request, is_curl) {
        let number =
            text.lines().position(|line| line.contains(variable)).map_or(number, |at| at + 1);
        return Err(format!(
            "line {number}: variables like `{{{{name}}}}` are not supported; write the value"
        ));
    }
    for_origin(request).ok_or_else(|| format!("line {number}: the URL is not valid"))
}

/// Finds a variable that an editor or Postman fills in, even within a string. As a constant, `{{$guid}}` would
/// make different requests look equal. An exact length shows that the body was sent as it is.
fn variable_in_body(request: &Request<Bytes>, is_curl: bool) -> Option<&str> {
    let is_exact = http_file::stated_length(request) == Some(request.body().len());
    let body = str::from_utf8(request.body()).ok().filter(|_| !is_exact)?;
    // In a browser's command, `{{name}}` can be a text that the user has typed.
    body.match_indices(if is_curl { "{{$" } else { "{{" }).find_map(|(start, _)| {
        let is_name = |it: char| it.is_ascii_alphanumeric() || "_-.$ ".contains(it);
        let rest = body[start + 2..].trim_start_matches(is_name).strip_prefix("}}")?;
        Some(&body[start..body.len() - rest.len()])
    })
}

fn from_http_file(text: &str) -> Result<Request<Bytes>, String> {
    let parse = |text: &str| http_file::parse(text, str::to_owned);
    let is_exact = |it: &Request<Bytes>| http_file::stated_length(it) == Some(it.body().len());
    let request = parse(text)?;
    if request.headers().contains_key(header::TRANSFER_ENCODING)
        && request.body().trim_ascii_end().ends_with(b"\n0")
    {
        let number = text.trim_end().lines().count();
        return Err(format!(
            "line {number}: the body is in chunks; remove the lines with their sizes"
        ));
    }
    let body = request.body();
    if http_file::stated_length(&request).is_none_or(|length| length == body.len())
        || !(body.contains(&b'\n') || body.ends_with(b" "))
    {
        return Ok(request);
    }
    // Editors and Git convert line breaks, and pasting adds blanks at the end. Both break a
    // signature, but the length shows the original.
    let unix = text.replace("\r\n", "\n");
    let texts = [format!("{}\n", unix.trim_end()), unix];
    let texts = texts.into_iter().flat_map(|unix| [unix.clone(), unix.replace('\n', "\r\n")]);
    Ok(texts.filter_map(|it| parse(&it).ok()).find(is_exact).unwrap_or(request))
}

/// Recognizes what else browsers and manuals offer for copying.
fn other_form(text: &str) -> Option<&'static str> {
    if text.contains('\0') {
        Some("the text is not UTF-8; save it as UTF-8")
    } else if text.contains("Invoke-WebRequest") || text.contains("Invoke-RestMethod") {
        Some("PowerShell commands are not supported; use \"Copy as cURL (bash)\"")
    } else if text.contains("fetch(") {
        Some("calls of `fetch` are not supported; use \"Copy as cURL\"")
    } else if text.contains("curl ") {
        Some("something comes before `curl`; keep only the curl command")
    } else {
        None
    }
}

/// Moves the URL's host and login into headers, as a client does, and replaces the framing.
fn for_origin(request: Request<Bytes>) -> Option<Request<Bytes>> {
    let (mut head, body) = request.into_parts();
    if let Some(authority) = head.uri.authority() {
        let (login, host) = authority.as_str().rsplit_once('@').unwrap_or(("", authority.as_str()));
        let default_port = if head.uri.scheme_str() == Some("https") { ":443" } else { ":80" };
        let host = host.trim_suffix(default_port);
        head.headers.entry(header::HOST).or_insert(host.parse().ok()?);
        if !login.is_empty() {
            let colon = if login.contains(':') { "" } else { ":" };
            let login: Vec<_> = percent_decode_str(login).chain(colon.bytes()).collect();
            let value = format!("Basic {}", BASE64_STANDARD.encode(login));
            head.headers.entry(header::AUTHORIZATION).or_insert(value.parse().ok()?);
        }
    }
    head.uri = head.uri.path_and_query()?.clone().into();
    for name in FRAMING {
        head.headers.remove(name);
    }
    if !body.is_empty() || ![Method::GET, Method::HEAD].contains(&head.method) {
        head.headers.insert(header::CONTENT_LENGTH, HeaderValue::from(body.len()));
    }
    Some(Request::from_parts(head, body))
}
