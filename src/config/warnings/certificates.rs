//! Warns about certificates that expire soon, and about hosts that they don't name.

use super::{Warnings, name::Name};
use crate::{
    config::model::{LedgerKindModel, Model},
    domain::Clock,
    tls::{EXPIRES_SOON, Files, ignored_revocations},
};

// === impl Warnings ===

impl Warnings<'_> {
    pub(super) fn certificates(&mut self, config: &Model) {
        let listen = config.listen.tls.as_ref().map(|tls| &tls.files);
        let admin = config.admin_tls.as_ref().map(|tls| &tls.files);
        let ledger = match &config.ledger.kind {
            LedgerKindModel::Embedded(_) => [None, None],
            LedgerKindModel::Shared(store, _) => [store.tls(), None],
            LedgerKindModel::ZooKeeper(ensemble, records) => {
                [ensemble.tls.as_ref(), records.as_ref().and_then(|it| it.postgres.tls.as_ref())]
            }
        };
        let ledger = ledger.into_iter().flatten();
        let upstreams = config.upstreams.iter().filter_map(|upstream| upstream.tls.as_ref());
        let verifiers = config.verifiers.iter().filter_map(|it| it.settings().tls.as_ref());
        let collector = config.tracing.iter().filter_map(|tracing| tracing.tls.as_ref());
        let clients = upstreams.chain(collector).map(|tls| &tls.files);
        let clients = clients.chain(verifiers.map(|tls| &tls.files));
        let now = Clock::system().wall();
        let soon = now.after(EXPIRES_SOON);
        for files in listen.into_iter().chain(admin).chain(ledger).chain(clients) {
            // The reader has reported mistakes in the files.
            let Ok(contents) = files.load() else { continue };
            if let Some(mistake) = ignored_revocations(&contents) {
                let path: Vec<_> = files.section.split('.').chain([mistake.field]).collect();
                let text = format!("this file {}; {}", mistake.wrong, mistake.right);
                self.warn(Name::CertificateCrl, &path, &text);
            }
            for (field, expiry) in contents.expiries() {
                if let Some(expiry) = expiry.filter(|expiry| *expiry < soon) {
                    let time = expiry.to_rfc3339();
                    let text = if expiry < now {
                        format!("a certificate in this file expired at {time}; replace it")
                    } else {
                        format!(
                            "a certificate in this file expires at {time}; replace it before that"
                        )
                    };
                    self.warn(
                        Name::CertificateExpires,
                        &field.split('.').collect::<Vec<_>>(),
                        &text,
                    );
                }
            }
        }
        let Some(Ok(contents)) = listen.map(Files::load) else { return };
        for (index, route) in config.routes.iter().enumerate() {
            if let Some(host) = &route.matching.host
                && !contents.covers(host)
            {
                self.warn(
                    Name::CertificateHost,
                    &["routes", &index.to_string(), "match", "host"],
                    "the certificate in `listen.tls` is not for this host, so clients refuse it; add \
                     the name to the certificate",
                );
            }
        }
    }
}
