//! Splits the URL of a database, as hosting services hand it out.

use std::net::Ipv6Addr;

use percent_encoding::percent_decode_str;

/// What is wrong with a URL. Quotes no part of it, because a mistake can put the password anywhere.
#[derive(Debug, PartialEq, Eq)]
pub struct UrlError {
    /// Continues a sentence that begins with the setting.
    pub wrong: String,
    pub right: &'static str,
}

/// The URLs of one kind of database.
#[derive(Debug)]
pub struct Form {
    pub product: &'static str,
    pub schemes: &'static [&'static str],
    pub default_port: &'static str,
    /// What to write.
    pub right: &'static str,
}

/// The parts of a URL. Those that it lacks are empty, and all are still [encoded](decoded).
pub struct Url<'a> {
    pub scheme: &'a str,
    pub user: &'a str,
    pub password: &'a str,
    /// Each as `host:port`.
    pub hosts: Vec<String>,
    pub database: &'a str,
    pub query: &'a str,
}

const MAX_LENGTH: usize = 4096;

const ENCODE: &str = "percent-encode the user and the password: `%2F` for `/`, `%40` for `@`, `%3F` \
    for `?`, `%26` for `&` and `%25` for `%`";

pub fn mistake(wrong: impl Into<String>, right: &'static str) -> UrlError {
    UrlError { wrong: wrong.into(), right }
}

/// `None` if it is empty.
pub fn decoded(text: &str) -> Result<Option<String>, UrlError> {
    let is_escape = |after: &str| {
        after.as_bytes().get(..2).is_some_and(|it| it.iter().all(u8::is_ascii_hexdigit))
    };
    let decoded = percent_decode_str(text).decode_utf8().ok();
    let decoded = decoded.filter(|it| text.split('%').skip(1).all(is_escape) && !it.contains('\0'));
    let decoded = decoded.ok_or_else(|| mistake("has a `%` that encodes no character", ENCODE))?;
    Ok((!decoded.is_empty()).then(|| decoded.into_owned()))
}

// === impl Form ===

impl Form {
    pub fn split<'a>(&self, url: &'a [u8]) -> Result<Url<'a>, UrlError> {
        if url.len() > MAX_LENGTH {
            return Err(mistake(format!("is longer than {MAX_LENGTH} bytes"), self.right));
        }
        let url = str::from_utf8(url).unwrap_or_default().trim();
        let parts = url.split_once("://").filter(|(scheme, _)| self.schemes.contains(scheme));
        let (scheme, rest) = parts
            .ok_or_else(|| mistake(format!("is not a URL of {}", self.product), self.right))?;
        let (credentials, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        if credentials.contains('/') || user.contains('?') {
            return Err(mistake("has a `/` or a `?` before its last `@`", ENCODE));
        }
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
        let hosts = hosts.split(',').map(|host| self.server(host)).collect::<Result<_, _>>()?;
        Ok(Url { scheme, user, password, hosts, database, query })
    }

    /// Returns it as `host:port`.
    fn server(&self, text: &str) -> Result<String, UrlError> {
        let with_port = text.rsplit_once(':').filter(|_| !text.ends_with(']'));
        let (host, port) = with_port.unwrap_or((text, self.default_port));
        let is_host = match host.strip_circumfix('[', ']') {
            Some(address) => address.parse::<Ipv6Addr>().is_ok(),
            None => host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_')),
        };
        if host.is_empty() || !is_host {
            return Err(mistake("has no valid host name or IP address", self.right));
        }
        match port.parse::<u16>() {
            Ok(port @ 1..) => Ok(format!("{host}:{port}")),
            Ok(0) | Err(_) => Err(mistake("has a port that is not from 1 to 65535", self.right)),
        }
    }
}
