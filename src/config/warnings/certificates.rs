//! Warns about certificates that expire soon, and about hosts that they don't name.

use oncegate_core::{
    settings::{Name, Warnings},
    tls::Files,
};

use crate::config::model::Config;

pub(super) fn certificates(warnings: &mut Warnings<'_>, config: &Config) {
    let listen = config.listen.tls.as_ref().map(|tls| &tls.files);
    let admin = config.admin_tls.as_ref().map(|tls| &tls.files);
    let upstreams = config.upstreams.iter().filter_map(|upstream| upstream.tls.as_ref());
    let verifiers = config.verifiers.iter().filter_map(|it| it.settings().tls.as_ref());
    let collector = config.tracing.iter().filter_map(|tracing| tracing.tls.as_ref());
    let clients = upstreams.chain(collector).map(|tls| &tls.files);
    let clients = clients.chain(verifiers.map(|tls| &tls.files));
    for files in listen.into_iter().chain(admin).chain(clients) {
        warnings.certificates(files);
    }
    let Some(Ok(contents)) = listen.map(Files::load) else { return };
    for (index, route) in config.routes.iter().enumerate() {
        if let Some(host) = &route.matching.host
            && !contents.covers(host)
        {
            warnings.warn(
                Name::CertificateHost,
                &["routes", &index.to_string(), "match", "host"],
                "the certificate in `listen.tls` is not for this host, so clients refuse it; add \
                     the name to the certificate",
            );
        }
    }
}
