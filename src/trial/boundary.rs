//! Gives a multipart request a new boundary, as a client does when it builds the request again.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, header::CONTENT_TYPE};
use oncegate_core::domain::{BodyMode, Ignored, Recipe};

use super::{
    body::{boundary, content_type, is_read},
    routed::Routed,
};

/// `None` if a retry has the same bytes. The new boundary is as long as the old one.
pub(super) fn renewed(sent: &Routed<'_>) -> Option<Request<Bytes>> {
    // A sender repeats its event, and a signature covers it.
    if sent.rules.is_some_and(|rules| rules.webhook().is_some()) {
        return None;
    }
    let (old, at) = boundary(&sent.request)?;
    let lines = || sent.request.body().split_inclusive(|byte| *byte == b'\n');
    let mut others = ('a'..='z').map(|last| format!("{}{last}", &old[..old.len() - 1]));
    let new = others.find(|new| lines().all(|line| after(line, new).is_none()))?;
    let mut body = Vec::new();
    for line in lines() {
        match after(line, old).filter(|rest| matches!(rest.trim_ascii(), b"" | b"--")) {
            Some(rest) => body.extend([b"--", new.as_bytes(), rest].concat()),
            None => body.extend(line),
        }
    }
    if body == sent.request.body()[..] {
        return None;
    }
    let mut line = content_type(&sent.request).to_owned();
    line.replace_range(at..at + old.len(), &new);
    let mut request = sent.request.clone().map(|_| Bytes::from(body));
    request.headers_mut().insert(CONTENT_TYPE, line.parse().ok()?);
    Some(request)
}

/// What follows `boundary` in a line that begins with it.
fn after<'a>(line: &'a [u8], boundary: &str) -> Option<&'a [u8]> {
    line.strip_prefix(b"--")?.strip_prefix(boundary.as_bytes())
}

/// What lets a retry of `request` have another boundary.
pub(super) fn remedy(recipe: &Recipe, request: &Request<Bytes>) -> String {
    if !is_read(&Arc::new(Recipe::new(BodyMode::Multipart, Vec::new(), false)), request) {
        return "The gateway can't read the parts of this body, so the client must repeat its bytes. \
                Look for text before the first part or after the last."
            .to_owned();
    }
    let ignores_fields = recipe.ignored.iter().any(Ignored::is_in_body);
    let mode = match recipe.mode {
        BodyMode::Multipart | BodyMode::None => "",
        BodyMode::Raw if !ignores_fields => "Write `fingerprint.body: multipart`. ",
        BodyMode::Raw | BodyMode::Form | BodyMode::Json => {
            "Let the client send the format that the route expects. `fingerprint.body: multipart` \
             fits only if all requests are multipart, because it compares other bodies byte for byte, \
             and can't ignore a field. "
        }
    };
    let header = if recipe.headers.contains(&CONTENT_TYPE) {
        "Leave Content-Type out of `fingerprint.headers`."
    } else {
        ""
    };
    format!("{mode}{header}").trim_end().to_owned()
}
