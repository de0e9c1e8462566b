//! Reads the paths of certificates and keys, and checks their files.

use oncegate_core::{
    settings::{
        Value,
        certificates::{check, min_version, read},
    },
    tls::{ClientCertificates, Contents, Files, Mistake, ServerRules, Side, server_config},
};

use crate::config::model::ListenTls;

/// Reads `listen.tls` or `admin.tls`.
pub(super) fn read_listen(tls: &Value<'_>, http2: bool) -> Option<ListenTls> {
    let client_certificate = match tls.get("client_certificate") {
        None => ClientCertificates::Required,
        Some(field) if tls.get("client_ca").is_none() => {
            field.error("has no effect without `client_ca`", "write that too, or leave this out");
            return None;
        }
        Some(_) => tls.choice("client_certificate")?,
    };
    let rules = ServerRules { min_version: min_version(tls)?, http2, client_certificate };
    let files = read(tls, Side::Server, |contents| server_config(contents, rules))?;
    Some(ListenTls { files, rules })
}

/// For an upstream without a section `tls`, which trusts the authorities of the system.
pub(super) fn read_system<T>(
    upstream: &Value<'_>,
    build: impl FnOnce(&Contents) -> Result<T, Mistake>,
) -> Option<Files> {
    let section = format!("{}.tls", upstream.path).into();
    check(upstream, Files { section, side: Side::Client, ca: None, identity: None }, build)
}
