//! The TLS sessions that the next connections to one server can resume.
//!
//! rustls's own cache keeps eight tickets for each name. That is too few for a burst of payments, and the
//! servers behind one name usually can't read each other's tickets.

use std::{collections::VecDeque, fmt, sync::Arc};

use parking_lot::Mutex;
use rustls::{
    ClientConfig, NamedGroup,
    client::{ClientSessionStore, Resumption, Tls12ClientSessionValue, Tls13ClientSessionValue},
    pki_types::ServerName,
};

/// Each ticket serves one handshake, and takes a few kilobytes.
const MAX_TICKETS: usize = 64;

/// The sessions of one address, which has only one name.
///
/// rustls resumes no session that began with other CAs or another certificate of the gateway. So after a
/// reload of those files, each server is verified again.
#[derive(Default)]
pub(super) struct Sessions(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    /// The key exchange that the server chose last. Offering it first saves a round trip.
    group: Option<NamedGroup>,
    tls12: Option<Tls12ClientSessionValue>,
    /// For TLS 1.3. The newest comes last.
    tickets: VecDeque<Tls13ClientSessionValue>,
}

// === impl Sessions ===

impl Sessions {
    /// Returns a copy of `config` that keeps its sessions here.
    pub(super) fn attach(self: &Arc<Self>, config: &ClientConfig) -> Arc<ClientConfig> {
        let mut config = config.clone();
        config.resumption = Resumption::store(Arc::clone(self) as _);
        Arc::new(config)
    }
}

impl ClientSessionStore for Sessions {
    fn set_kx_hint(&self, _: ServerName<'static>, group: NamedGroup) {
        self.0.lock().group = Some(group);
    }

    fn kx_hint(&self, _: &ServerName<'_>) -> Option<NamedGroup> {
        self.0.lock().group
    }

    fn set_tls12_session(&self, _: ServerName<'static>, session: Tls12ClientSessionValue) {
        self.0.lock().tls12 = Some(session);
    }

    fn tls12_session(&self, _: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        self.0.lock().tls12.clone()
    }

    fn remove_tls12_session(&self, _: &ServerName<'static>) {
        self.0.lock().tls12 = None;
    }

    fn insert_tls13_ticket(&self, _: ServerName<'static>, ticket: Tls13ClientSessionValue) {
        let tickets = &mut self.0.lock().tickets;
        if tickets.len() == MAX_TICKETS {
            tickets.pop_front();
        }
        tickets.push_back(ticket);
    }

    fn take_tls13_ticket(&self, _: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        self.0.lock().tickets.pop_back()
    }
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Sessions contain secrets.
        f.debug_struct("Sessions").finish_non_exhaustive()
    }
}
