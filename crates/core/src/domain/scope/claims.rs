//! The claims that identify a caller.

use std::fmt;

use http::HeaderName;

use crate::domain::certificate::CertificateName;

/// Claims by name. A claim without a value is there, but neither an integer nor a string.
#[derive(Clone, Default)]
pub struct ClaimValues(Vec<(Box<str>, Option<Box<str>>)>);

/// Why a request doesn't identify its caller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unidentified {
    #[error("the header {0} is missing")]
    HeaderAbsent(HeaderName),
    #[error("the client sent no certificate")]
    CertificateAbsent,
    #[error("the client's certificate has no {0}")]
    NameAbsent(CertificateName),
    /// Taking the first one could turn a renewed certificate into another caller.
    #[error("the client's certificate has more than one {0}")]
    SeveralNames(CertificateName),
    #[error("the claim {0} is missing")]
    ClaimAbsent(Box<str>),
    /// Counting it as absent could make two callers one.
    #[error("the claim {0} is not a single integer or string")]
    ClaimUnusable(Box<str>),
    #[error("the cookie {0} is missing")]
    CookieAbsent(Box<str>),
    /// The upstream could read another value than the gateway.
    #[error("the cookie {0} has more than one possible value")]
    CookieAmbiguous(Box<str>),
    #[error("exactly one of the parts with `either:` is needed, and none is there")]
    NoAlternative,
    /// The upstream could charge another caller than the one that the gateway chose.
    #[error("exactly one of the parts with `either:` is needed, and several are there")]
    SeveralAlternatives,
}

// === impl ClaimValues ===

impl ClaimValues {
    /// Comes before the name of a claim in a scope.
    pub const PREFIX: &str = "claim:";

    /// An empty value counts as absent.
    pub fn add(&mut self, name: &str, value: Option<&str>) {
        if value != Some("") {
            self.0.push((name.into(), value.map(Into::into)));
        }
    }

    pub(in crate::domain) fn get(&self, name: &str) -> Result<&str, Unidentified> {
        let mut named = self.0.iter().filter(|(own, _)| &**own == name);
        match (named.next(), named.next()) {
            (Some((_, Some(value))), None) => Ok(value),
            (None, _) => Err(Unidentified::ClaimAbsent(name.into())),
            (Some(_), _) => Err(Unidentified::ClaimUnusable(name.into())),
        }
    }

    /// Each name with its value, in the order in which they were added.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.0.iter().map(|(name, value)| (&**name, value.as_deref()))
    }
}

impl fmt::Debug for ClaimValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClaimValues(<hidden>)")
    }
}

// === impl Unidentified ===

impl Unidentified {
    /// False if the request does say who calls, but not clearly.
    pub fn is_absence(&self) -> bool {
        !matches!(
            self,
            Self::SeveralNames(_)
                | Self::ClaimUnusable(_)
                | Self::CookieAmbiguous(_)
                | Self::SeveralAlternatives
        )
    }
}
