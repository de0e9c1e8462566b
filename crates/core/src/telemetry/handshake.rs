//! Counts TLS handshakes of clients.

use metrics::counter;

use super::names;

/// How a handshake ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    Ok,
    Failed,
    /// The client has no certificate, but needs one.
    NoCertificate,
}

pub fn handshake_ended(how: Handshake) {
    counter!(names::TLS_HANDSHAKES, "result" => how.label()).increment(1);
}

// === impl Handshake ===

impl Handshake {
    pub(super) const ALL: [Self; 3] = [Self::Ok, Self::Failed, Self::NoCertificate];

    pub const fn label(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Failed => "failed",
            Self::NoCertificate => "no_certificate",
        }
    }
}
