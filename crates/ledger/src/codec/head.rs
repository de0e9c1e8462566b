//! How the header lines and the reason phrase of a response are written.

use http::{HeaderMap, HeaderName, HeaderValue};
use hyper::ext::ReasonPhrase;
use oncegate_core::domain::StoredResponse;

use super::{DecodeError, raw::Raw};

/// Every line on its own: a name may come more than once, and the order of its lines counts.
pub(super) type Lines<'a> = Vec<(&'a str, Raw<'a>)>;

pub(super) fn lines(headers: &HeaderMap) -> Lines<'_> {
    headers.iter().map(|(name, value)| (name.as_str(), Raw(value.as_bytes()))).collect()
}

pub(super) fn reason(response: &StoredResponse) -> Option<Raw<'_>> {
    response.reason.as_ref().map(|reason| Raw(reason.as_bytes()))
}

pub(super) fn headers(lines: Lines<'_>) -> Result<HeaderMap, DecodeError> {
    let mut headers = HeaderMap::with_capacity(lines.len());
    for (name, value) in lines {
        let value = HeaderValue::from_bytes(value.0)
            .map_err(|_invalid| DecodeError::Corrupt("a header value"))?;
        headers.append(header_name(name)?, value);
    }
    Ok(headers)
}

pub(super) fn phrase(reason: &Raw<'_>) -> Result<ReasonPhrase, DecodeError> {
    ReasonPhrase::try_from(reason.0).map_err(|_invalid| DecodeError::Corrupt("the reason phrase"))
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, DecodeError> {
    HeaderName::from_bytes(name.as_bytes())
        .map_err(|_invalid| DecodeError::Corrupt("a header name"))
}
