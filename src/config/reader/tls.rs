//! Reads the paths of certificates and keys, and checks their files.

use std::path::PathBuf;

use crate::{
    config::model::ListenTls,
    settings::Value,
    tls::{
        ClientCertificates, Contents, Files, IdentityFiles, Mistake, NameCheck, ServerRules, Side,
        Version, server_config,
    },
};

/// Bytes of a DNS name. A common name is shorter.
const MAX_NAME: usize = 253;

/// Reads `listen.tls` or `admin.tls`.
pub(super) fn read_listen(tls: &Value<'_>, http2: bool) -> Option<ListenTls> {
    let meanings =
        [("required", ClientCertificates::Required), ("optional", ClientCertificates::Optional)];
    let client_certificate = match tls.get("client_certificate") {
        None => ClientCertificates::Required,
        Some(field) if tls.get("client_ca").is_none() => {
            field.error("has no effect without `client_ca`", "write that too, or leave this out");
            return None;
        }
        Some(_) => tls.word("client_certificate", &meanings)?,
    };
    let rules = ServerRules { min_version: min_version(tls)?, http2, client_certificate };
    let files = read(tls, Side::Server, |contents| server_config(contents, rules))?;
    Some(ListenTls { files, rules })
}

/// Reads the files of the section `tls`. `build` makes of them what connections need.
pub(super) fn read<T>(
    tls: &Value<'_>,
    side: Side,
    build: impl FnOnce(&Contents) -> Result<T, Mistake>,
) -> Option<Files> {
    let path = |key| tls.get(key).and_then(|path| path.text()).map(PathBuf::from);
    let identity = match (path("certificate"), path("private_key")) {
        (Some(certificate), Some(private_key)) => Some(IdentityFiles { certificate, private_key }),
        // The fields are mandatory for a server, so a missing one was already reported.
        (None, _) | (_, None) if side == Side::Server => return None,
        (None, None) => None,
        (certificate, _) => {
            let (there, missing) = match certificate {
                Some(_) => ("certificate", "private_key"),
                None => ("private_key", "certificate"),
            };
            let wrong = format!("`{missing}` is missing");
            tls.named(there)?
                .error(&wrong, "write both, or neither if the servers don't ask for a certificate");
            return None;
        }
    };
    let ca = path(match side {
        Side::Client => "ca",
        Side::Server => "client_ca",
    });
    check(tls, Files { section: tls.path.as_str().into(), side, ca, identity }, build)
}

/// For an upstream without a section `tls`, which trusts the authorities of the system.
pub(super) fn read_system<T>(
    upstream: &Value<'_>,
    build: impl FnOnce(&Contents) -> Result<T, Mistake>,
) -> Option<Files> {
    let section = format!("{}.tls", upstream.path).into();
    check(upstream, Files { section, side: Side::Client, ca: None, identity: None }, build)
}

/// Reads `server_name` and `verify` of a store. Returns `Some(None)` if it has neither.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn read_name_check(tls: &Value<'_>) -> Option<Option<NameCheck>> {
    let checks_name = tls.word("verify", &[("full", true), ("ca", false)]);
    let Some(field) = tls.get("server_name") else {
        return Some(
            checks_name.map(|full| if full { NameCheck::Host } else { NameCheck::Skipped }),
        );
    };
    if checks_name == Some(false) {
        field.error("has no effect with `verify: ca`", "keep one of them");
        return None;
    }
    let name = field.text()?;
    if name.len() > MAX_NAME || name.contains(char::is_control) {
        return field.is_not("is not a name", "write one like `db.internal` or `project:instance`");
    }
    let address = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
    Some(Some(NameCheck::Given(address.unwrap_or(name).to_owned())))
}

/// The oldest version of TLS to accept.
pub(super) fn min_version(tls: &Value<'_>) -> Option<Version> {
    tls.word("min_version", &[("1.2", Version::Tls12), ("1.3", Version::Tls13)])
}

/// Reports the mistakes of `files` at their fields in `section`.
pub(super) fn check<T>(
    section: &Value<'_>,
    files: Files,
    build: impl FnOnce(&Contents) -> Result<T, Mistake>,
) -> Option<Files> {
    let checked = files.read().and_then(|contents| build(&contents).map_err(|it| vec![it]));
    let Err(mistakes) = checked else { return Some(files) };
    for mistake in mistakes {
        match section.get(mistake.field) {
            Some(field) => drop(field.is_not::<()>(&mistake.wrong, mistake.right)),
            None => section.error(&format!("`{}` {}", mistake.field, mistake.wrong), mistake.right),
        }
    }
    None
}
