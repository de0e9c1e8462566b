//! The claims that identify a caller.

use std::fmt::{self, Write};

use http::{HeaderMap, HeaderName};

use super::ScopeMissing;

/// Claims by name. A claim without a value is there, but neither an integer nor a string.
#[derive(Clone, Default)]
pub struct ClaimValues(Vec<(Box<str>, Option<Box<str>>)>);

/// Why a request doesn't identify its caller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unidentified {
    #[error(transparent)]
    Part(ScopeMissing),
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
}

/// Begins the name of a [stand-in](ClaimValues::stand_in).
const STAND_IN: &str = "oncegate-claim-";

// With these, a stand-in carries an error about a cookie through the public `ScopeMissing`. No claim
// has a space in its name.
const COOKIE_ABSENT: &str = "absent ";
const COOKIE_AMBIGUOUS: &str = "ambiguous ";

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

    /// The header that stands for a claim when an operator names a key. The public types for that
    /// have no other place for claims. `None` if the name is too long.
    pub fn stand_in(name: &str) -> Option<HeaderName> {
        let mut header = STAND_IN.to_owned();
        for byte in name.bytes() {
            write!(header, "{byte:02x}").ok()?;
        }
        header.parse().ok()
    }

    /// The name of the claim, if `header` is a [stand-in](Self::stand_in).
    pub fn name_of(header: &HeaderName) -> Option<String> {
        let digits = header.as_str().strip_prefix(STAND_IN)?;
        let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
        String::from_utf8((0..digits.len()).step_by(2).map(byte).collect::<Option<_>>()?).ok()
    }

    /// Reads [stand-ins](Self::stand_in). Never pass the headers of a client, who could forge them.
    pub fn of_operator(headers: &HeaderMap) -> Self {
        let mut claims = Self::default();
        for (header, value) in headers {
            if let Some(name) = Self::name_of(header) {
                claims.add(&name, str::from_utf8(value.as_bytes()).ok());
            }
        }
        claims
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
            Self::Part(ScopeMissing::SeveralNames(_))
                | Self::ClaimUnusable(_)
                | Self::CookieAmbiguous(_)
        )
    }
}

impl From<Unidentified> for ScopeMissing {
    fn from(reason: Unidentified) -> Self {
        let name = match reason {
            Unidentified::Part(missing) => return missing,
            Unidentified::ClaimAbsent(name) | Unidentified::ClaimUnusable(name) => {
                name.into_string()
            }
            Unidentified::CookieAbsent(name) => format!("{COOKIE_ABSENT}{name}"),
            Unidentified::CookieAmbiguous(name) => format!("{COOKIE_AMBIGUOUS}{name}"),
        };
        Self::Header(
            ClaimValues::stand_in(&name).unwrap_or_else(|| HeaderName::from_static(STAND_IN)),
        )
    }
}

impl From<ScopeMissing> for Unidentified {
    fn from(missing: ScopeMissing) -> Self {
        if let ScopeMissing::Header(header) = &missing
            && let Some(name) = ClaimValues::name_of(header)
        {
            return match (name.strip_prefix(COOKIE_ABSENT), name.strip_prefix(COOKIE_AMBIGUOUS)) {
                (Some(cookie), _) => Self::CookieAbsent(cookie.into()),
                (_, Some(cookie)) => Self::CookieAmbiguous(cookie.into()),
                (None, None) => Self::ClaimAbsent(name.into()),
            };
        }
        Self::Part(missing)
    }
}
