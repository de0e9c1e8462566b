//! Reads the JSON and the links of an upstream's response.

use std::{borrow::Cow, io::Read};

use brotli_decompressor::Decompressor as BrotliDecoder;
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::{
    HeaderMap, HeaderValue,
    header::{CONTENT_ENCODING, LINK},
};
use oncegate_core::domain::{Json, without_bom};
use ruzstd::decoding::StreamingDecoder as ZstdDecoder;

/// Why a body has no JSON document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("the response is too large")]
    TooLarge,
    #[error("the response's Content-Encoding can't be decoded")]
    Coding,
    #[error("the response is not JSON")]
    NotJson,
}

/// The content codings that the gateway can decode.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Coding {
    Identity,
    Gzip,
    Deflate,
    Brotli,
    Zstd,
}

impl Coding {
    /// Reads an element of `Content-Encoding`.
    fn parse(name: &[u8]) -> Option<Self> {
        let known = [
            ("gzip", Self::Gzip),
            ("x-gzip", Self::Gzip),
            ("deflate", Self::Deflate),
            ("br", Self::Brotli),
            ("zstd", Self::Zstd),
            ("identity", Self::Identity),
            ("", Self::Identity),
        ];
        let found = known.iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
        found.map(|(_, coding)| *coding)
    }
}

/// Decodes and parses a whole body of at most `max_bytes` after decoding. Skips a byte order mark.
pub fn json(headers: &HeaderMap, body: &[u8], max_bytes: u64) -> Result<Json, Unreadable> {
    let codings = headers.get_all(CONTENT_ENCODING).into_iter().flat_map(elements);
    let mut codings = codings.map(Coding::parse).filter(|it| *it != Some(Coding::Identity));
    let text = match (codings.next(), codings.next()) {
        (None, _) => Cow::Borrowed(body),
        (Some(Some(Coding::Gzip)), None) => unpack(MultiGzDecoder::new(body), max_bytes)?.into(),
        // Some servers leave out the zlib wrapper.
        (Some(Some(Coding::Deflate)), None) => unpack(ZlibDecoder::new(body), max_bytes)
            .or_else(|_| unpack(DeflateDecoder::new(body), max_bytes))?
            .into(),
        (Some(Some(Coding::Brotli)), None) => unpack(brotli(body)?, max_bytes)?.into(),
        (Some(Some(Coding::Zstd)), None) => unpack(zstd(body)?, max_bytes)?.into(),
        // Some servers name a character set there, and send plain text.
        (Some(_), _) => return parse(body).map_err(|_| Unreadable::Coding),
    };
    if text.len() as u64 > max_bytes {
        return Err(Unreadable::TooLarge);
    }
    parse(&text)
}

/// Refuses the extension for windows of up to 1 GiB, which is no part of `br` (RFC 7932 section 9.1).
fn brotli(body: &[u8]) -> Result<impl Read, Unreadable> {
    const LARGE_WINDOW: u8 = 0x11;
    match body.first() {
        Some(&LARGE_WINDOW) => Err(Unreadable::Coding),
        Some(_) | None => Ok(BrotliDecoder::new(body, body.len())),
    }
}

/// The decoder fills its window before it returns a byte. HTTP allows 8 MiB (RFC 9659).
fn zstd(body: &[u8]) -> Result<impl Read, Unreadable> {
    const MAX_WINDOW: u64 = 8 << 20;
    const SINGLE_SEGMENT: u8 = 0x20;
    let decoder = ZstdDecoder::new(body).map_err(|_| Unreadable::Coding)?;
    // RFC 8878 section 3.1.1.1.2.
    let window = match body {
        [_, _, _, _, flags, window, ..] if flags & SINGLE_SEGMENT == 0 => {
            (8 + u64::from(window & 7)) << (7 + (window >> 3))
        }
        _ => decoder.decoder.content_size(),
    };
    if window <= MAX_WINDOW { Ok(decoder) } else { Err(Unreadable::Coding) }
}

fn parse(text: &[u8]) -> Result<Json, Unreadable> {
    Json::parse(without_bom(text)).ok_or(Unreadable::NotJson)
}

/// A few bytes can unpack to gigabytes, so this stops one byte above the limit.
fn unpack(decoder: impl Read, max_bytes: u64) -> Result<Vec<u8>, Unreadable> {
    let mut text = Vec::new();
    decoder.take(max_bytes + 1).read_to_end(&mut text).map_err(|_| Unreadable::Coding)?;
    Ok(text)
}

fn elements(line: &HeaderValue) -> impl Iterator<Item = &[u8]> {
    line.as_bytes().split(|byte| *byte == b',').map(<[u8]>::trim_ascii)
}

/// Whether a `Link` header has this relation type (RFC 8288).
pub fn has_link(headers: &HeaderMap, relation: &str) -> bool {
    headers.get_all(LINK).iter().any(|line| {
        String::from_utf8_lossy(line.as_bytes())
            .split([',', ';'])
            .filter_map(|parameter| parameter.split_once('='))
            .filter(|(name, _)| name.trim().eq_ignore_ascii_case("rel"))
            .flat_map(|(_, types)| types.split([' ', '\t', '"', '\'']))
            .any(|found| found.eq_ignore_ascii_case(relation))
    })
}

#[cfg(test)]
mod tests {
    use flate2::{
        Compression,
        read::{DeflateEncoder, GzEncoder, ZlibEncoder},
    };
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    #[test]
    fn a_window_that_http_does_not_allow_is_refused() {
        let zstd = |window: u8| [b"\x28\xb5\x2f\xfd\0", &[window][..], b"\x21\0\0true"].concat();
        for (coding, body, read) in [
            ("zstd", zstd(13 << 3), Ok(Json::Bool(true))),
            ("zstd", zstd(13 << 3 | 1), Err(Unreadable::Coding)),
            ("zstd", zstd(17 << 3), Err(Unreadable::Coding)),
            ("br", b"\x11\x1e\x06\0\x02true\x03".to_vec(), Err(Unreadable::Coding)),
        ] {
            let headers =
                HeaderMap::from_iter([(CONTENT_ENCODING, HeaderValue::from_static(coding))]);
            assert_eq!(json(&headers, &body, 99), read, "{body:?}");
        }
    }

    #[test]
    fn json_is_read_in_each_coding_that_clients_accept() {
        let (text, level) = ("\u{feff}true".as_bytes(), Compression::fast());
        for (coding, body) in [
            ("identity", unpack(text, 99)),
            ("UTF-8", unpack(text, 99)),
            ("X-Gzip, identity", unpack(GzEncoder::new(text, level), 99)),
            ("deflate", unpack(ZlibEncoder::new(text, level), 99)),
            ("deflate", unpack(DeflateEncoder::new(text, level), 99)),
            ("br", Ok(b"\x0B\x03\x80\xEF\xBB\xBFtrue\x03".to_vec())),
            ("zstd", Ok(compress_to_vec(text, CompressionLevel::Fastest))),
        ] {
            let headers =
                HeaderMap::from_iter([(CONTENT_ENCODING, HeaderValue::from_static(coding))]);
            assert_eq!(json(&headers, &body.unwrap(), 99), Ok(Json::Bool(true)), "{coding}");
        }
    }
}
