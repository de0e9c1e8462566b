//! Reads text files as editors and shells save them.

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Read},
    path::Path,
};

const UTF_8_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads a whole file. `None` if it has more than `max_bytes`.
pub fn read(path: &Path, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
    read_from(File::open(path)?, max_bytes)
}

/// Like [`read`]. It stops at the limit, because a device or a pipe may never end.
pub fn read_from(source: impl Read, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    let length = source.take(max_bytes + 1).read_to_end(&mut bytes)?;
    Ok((length as u64 <= max_bytes).then_some(bytes))
}

/// Removes a byte order mark, and converts the UTF-16 that it announces, as Windows PowerShell writes
/// it. Other bytes stay as they are, so the result can be invalid UTF-8.
pub fn to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let converted = match bytes {
        [0xff, 0xfe, units @ ..] => String::from_utf16le(units),
        [0xfe, 0xff, units @ ..] => String::from_utf16be(units),
        _ => return bytes.trim_prefix(UTF_8_MARK).into(),
    };
    converted.map_or(bytes.into(), |text| text.into_bytes().into())
}

/// Like [`to_utf8`], with U+FFFD for each invalid byte. A comment in Latin-1 then does no harm, but the
/// caller must refuse that character where it matters.
pub fn decode(bytes: &[u8]) -> Cow<'_, str> {
    match bytes {
        [0xff, 0xfe, units @ ..] => String::from_utf16le_lossy(units).into(),
        [0xfe, 0xff, units @ ..] => String::from_utf16be_lossy(units).into(),
        _ => String::from_utf8_lossy(bytes.trim_prefix(UTF_8_MARK)),
    }
}

/// `text` as different programs save it.
#[cfg(any(test, feature = "testing"))]
pub fn encodings(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("\u{feff}{text}");
    let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
    [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text() {
        for bytes in encodings("é: 🦀\r\n") {
            assert_eq!(decode(&bytes), "é: 🦀\r\n");
        }
        assert_eq!(decode(b"caf\xe9"), "caf\u{fffd}");
    }

    #[test]
    fn bytes_that_are_no_text_stay_as_they_are() {
        assert_eq!(&*to_utf8(b"\xef\xbb\xbfa\xe9\x00\xff"), b"a\xe9\x00\xff");
        assert_eq!(&*to_utf8(b"\xff\xfea"), b"\xff\xfea");
    }

    #[test]
    fn an_endless_source_is_refused() {
        assert_eq!(read_from(io::repeat(0), 9).unwrap(), None);
        assert_eq!(read_from(&b"ab"[..], 2).unwrap().unwrap(), b"ab");
    }
}
