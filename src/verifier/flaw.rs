//! Why credentials are invalid.

/// What is wrong with the credentials of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    NoToken,
    SeveralLines,
    Credentials,
    TooLarge,
    NoJwt,
    Extension,
    OtherType,
    RefreshToken,
    Inactive,
    NoIssuer,
    OtherIssuer,
    NoAudience,
    OtherAudience,
    NoTime,
    Expired,
    NotYetValid,
    OtherBinding,
    OtherCertificate,
    OtherAlgorithm,
    KeyWithoutAlgorithm,
    UnknownKey,
    Signature,
}

// === impl Flaw ===

impl Flaw {
    pub(crate) fn sentence(self) -> String {
        format!("The {}.", self.words())
    }

    /// For the end of another sentence.
    pub(crate) fn clause(self) -> String {
        format!("the {}", self.words())
    }

    fn words(self) -> &'static str {
        match self {
            Self::NoToken => "request has no token",
            Self::SeveralLines => "request has several lines with credentials",
            Self::Credentials => "credentials are missing or invalid",
            Self::TooLarge => "token has more than 16 KiB",
            Self::NoJwt => "token is no signed JWT",
            Self::Extension => "token needs an extension (crit)",
            Self::OtherType => "token has another type (typ)",
            Self::RefreshToken => "token is a refresh token",
            Self::Inactive => "token is not active",
            Self::NoIssuer => "token names no issuer (iss)",
            Self::OtherIssuer => "token is from another issuer",
            Self::NoAudience => "token names no audience (aud)",
            Self::OtherAudience => "token is for another audience",
            Self::NoTime => "token has no exp, or a time that is no number",
            Self::Expired => "token has expired",
            Self::NotYetValid => "token is not valid yet",
            Self::OtherBinding => "token is bound to something other than a certificate",
            Self::OtherCertificate => {
                "token is bound to a certificate that the client didn't present"
            }
            Self::OtherAlgorithm => "token's algorithm is not allowed",
            Self::KeyWithoutAlgorithm => {
                "issuer's key has no alg, so it only checks RS256, but the token has another algorithm"
            }
            Self::UnknownKey => "issuer doesn't publish the token's key",
            Self::Signature => "token's signature doesn't fit the issuer's key",
        }
    }
}
