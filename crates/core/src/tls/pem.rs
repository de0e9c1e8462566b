//! Finds the blocks of a PEM file, however it was saved, and leaves out none in silence.
//!
//! Libraries see a block only if its marker begins a line. They skip all else, and a skipped revocation
//! list lets a revoked client in.

/// Why a file may hold more than was read. It never quotes the file, which can have a private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unread {
    Binary,
    /// A marker in this line is malformed, or lacks its counterpart.
    Marker(usize),
    /// A block in this line wraps certificates or revocation lists in another format.
    Format(usize),
}

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";

const CERTIFICATE: &str = "CERTIFICATE";
const REVOCATIONS: &str = "X509 CRL";

/// Returns the blocks of the file, in the form that all libraries read.
pub(super) fn blocks(bytes: &[u8]) -> Result<String, Unread> {
    let text = ascii(bytes)?;
    let line_of = |rest: &str| text[..text.len() - rest.len()].matches('\n').count() + 1;
    let (mut rest, mut blocks) = (&*text, String::new());
    loop {
        let (outside, block) = rest.split_at(rest.find(BEGIN).unwrap_or(rest.len()));
        if let Some(number) = outside.split('\n').position(has_marker) {
            return Err(Unread::Marker(line_of(rest) + number));
        }
        let Some(inside) = block.strip_prefix(BEGIN) else { return Ok(blocks) };
        let unended = || Unread::Marker(line_of(block));
        let (label, inside) = inside.split_once(DASHES).ok_or_else(unended)?;
        let (body, end) = inside.split_once(DASHES).ok_or_else(unended)?;
        let end = end.strip_prefix("END ").and_then(|end| end.strip_prefix(label));
        rest = end.and_then(|end| end.strip_prefix(DASHES)).ok_or_else(unended)?;
        let label = match &*label.to_ascii_uppercase() {
            CERTIFICATE | "X509 CERTIFICATE" | "X.509 CERTIFICATE" => CERTIFICATE,
            REVOCATIONS | "CRL" => REVOCATIONS,
            "TRUSTED CERTIFICATE" | "PKCS7" | "CMS" => return Err(Unread::Format(line_of(block))),
            other if other.contains("CRL") => return Err(Unread::Format(line_of(block))),
            _ => label,
        };
        blocks.extend([BEGIN, label, DASHES, "\n"]);
        blocks.extend(body.split_ascii_whitespace().flat_map(|line| [line, "\n"]));
        blocks.extend([DASHES, "END ", label, DASHES, "\n"]);
    }
}

/// The ASCII characters of the file, with an empty line for each line that begins with `#`.
///
/// Files are joined with `cat` or `>>`, so each part can have an encoding of its own. Without its zeros
/// and its marks, UTF-16 is ASCII, too.
fn ascii(bytes: &[u8]) -> Result<String, Unread> {
    // Each certificate and each list in DER has a name, with such an identifier.
    let has_name = bytes.windows(4).any(|it| it == b"\x06\x03\x55\x04");
    if has_name || matches!(bytes, [0x30, 0x81 | 0x82, ..] | [0x30, _, 0x02, ..]) {
        return Err(Unread::Binary);
    }
    let kept = bytes.iter().filter(|byte| byte.is_ascii() && **byte != 0);
    let text = kept.copied().map(char::from).collect::<String>().replace("\r\n", "\n");
    let lines = text.split(['\n', '\r']);
    Ok(lines
        .flat_map(|it| [if it.trim_start().starts_with('#') { "" } else { it }, "\n"])
        .collect())
}

/// Whether a line outside the blocks has what is left of a marker. Word processors change its dashes.
fn has_marker(line: &str) -> bool {
    let upper = line.to_ascii_uppercase();
    let line = if line.contains("--") { &upper } else { line };
    ["BEGIN", "END"].iter().filter_map(|word| line.split_once(word)).any(|(_, label)| {
        let label = label.trim_start();
        [CERTIFICATE, "X509", "CRL"].iter().any(|known| label.starts_with(known))
    })
}

// === impl Unread ===

impl Unread {
    pub(super) fn wrong(self) -> String {
        match self {
            Self::Binary => "is not PEM text".to_owned(),
            Self::Marker(line) => format!("has a broken or incomplete block at line {line}"),
            Self::Format(line) => format!("has a block in another format at line {line}"),
        }
    }

    pub(super) fn right(self) -> &'static str {
        match self {
            Self::Binary => "convert it, as `openssl x509 -inform der` does a certificate",
            Self::Marker(_) => "copy it again, with its lines `-----BEGIN` and `-----END`",
            Self::Format(_) => "convert it with `openssl x509`, `openssl crl` or `openssl pkcs7`",
        }
    }
}
