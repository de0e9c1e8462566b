//! Works out the request that a client sends when it follows a `Location`.

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};

use crate::domain::Subject;

const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

// === impl Subject ===

impl Subject {
    /// The same request, sent to `location` (RFC 3986 section 5.2), with a normalized target.
    ///
    /// Accepts characters that a URL may not have, because APIs send them and clients escape them.
    pub fn redirected(&self, location: &str) -> Self {
        let location = location.split('#').next().unwrap_or_default();
        let (rest, mut query) =
            location.split_once('?').map_or((location, None), |(rest, query)| (rest, Some(query)));
        // The scheme doesn't count: TLS often ends before the gateway.
        let rest = rest.split_once(':').filter(|it| !it.0.contains('/')).map_or(rest, |it| it.1);
        let mut authority = &*self.authority;
        let path = if let Some(rest) = rest.strip_prefix("//") {
            let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            authority = host.rsplit('@').next().unwrap_or_default();
            path.to_owned()
        } else if rest.is_empty() {
            query = query.or(self.query.as_deref());
            self.path.to_string()
        } else if rest.starts_with('/') {
            rest.to_owned()
        } else {
            format!("{}/{rest}", self.path.rsplit_once('/').unwrap_or_default().0)
        };
        self.with_target(authority, &without_dot_segments(&path), query)
    }

    /// The same request without the differences between clients: a default port, an empty query, and
    /// the choice of escapes.
    pub fn normalized(&self) -> Self {
        self.with_target(&self.authority, &self.path, self.query.as_deref())
    }

    fn with_target(&self, authority: &str, path: &str, query: Option<&str>) -> Self {
        let host = authority.strip_suffix(":80").or_else(|| authority.strip_suffix(":443"));
        Self {
            authority: host.unwrap_or(authority).to_ascii_lowercase().into(),
            path: normalize_escapes(path),
            query: query.filter(|query| !query.is_empty()).map(normalize_escapes),
            ..self.clone()
        }
    }
}

fn normalize_escapes(text: &str) -> Box<str> {
    let bytes: Vec<u8> = percent_decode_str(text).collect();
    percent_encode(&bytes, ESCAPED).to_string().into()
}

fn without_dot_segments(path: &str) -> String {
    let mut kept = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => kept.truncate(kept.len().saturating_sub(1)),
            _ => kept.push(segment),
        }
    }
    if matches!(path.rsplit('/').next(), Some("." | "..")) {
        kept.push("");
    }
    format!("/{}", kept.join("/"))
}
