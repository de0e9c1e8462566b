//! Names the part in which a request differs from the first one with its key.

use super::super::digest::Digest;

/// A part of a request, in the order in which they are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    Method,
    Host,
    Path,
    Query,
    Headers,
    Body,
    /// Takes the place of `Headers` if `Authorization` is one of the compared headers.
    HeadersWithAuthorization,
}

/// Short digests, one for each part before the body.
///
/// Each covers its part and everything before it. So the first digest that differs names the first part
/// that differs, and the whole request is hashed only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outline([u8; Self::LENGTH]);

/// Bytes of a digest. One of 17 million differences is taken for the next part.
const SHORT: usize = 3;

// === impl Part ===

impl Part {
    const ALL: [Self; 6] =
        [Self::Method, Self::Host, Self::Path, Self::Query, Self::Headers, Self::Body];

    /// Its name in the log and in errors.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Method => "method",
            Self::Host => "host",
            Self::Path => "path",
            Self::Query => "query",
            Self::Headers | Self::HeadersWithAuthorization => "headers",
            Self::Body => "body",
        }
    }
}

// === impl Outline ===

impl Outline {
    pub const LENGTH: usize = SHORT * (Part::ALL.len() - 1);

    pub const fn from_bytes(bytes: [u8; Self::LENGTH]) -> Self {
        Self(bytes)
    }

    pub const fn as_bytes(&self) -> &[u8; Self::LENGTH] {
        &self.0
    }

    /// Notes that everything up to the end of `part` is in `digest`.
    pub(super) fn end(&mut self, part: Part, digest: &mut Digest) {
        let start = part as usize * SHORT;
        self.0[start..start + SHORT].copy_from_slice(&digest.so_far()[..SHORT]);
    }

    /// The first part that differs. If none of these does, it is the body.
    pub(super) fn difference(&self, other: &Self) -> Part {
        let equal = self.0.iter().zip(&other.0).take_while(|(one, other)| one == other).count();
        Part::ALL[equal / SHORT]
    }
}
