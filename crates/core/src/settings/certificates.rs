//! The settings that name certificates and keys. Reading them also checks their files.

use std::path::PathBuf;

use super::{
    Words,
    forms::PATH,
    shape::{Field, Shape, Text},
    value::Value,
};
use crate::{
    tls::{ClientCertificates, Contents, Files, IdentityFiles, Mistake, NameCheck, Side, Version},
    words,
};

words!(Version { Tls12 = "1.2", Tls13 = "1.3" });
words!(ClientCertificates { Required = "required", Optional = "optional" });

pub const TLS_MIN_VERSION: Field = Field::default(
    "min_version",
    "\"1.2\"",
    Shape::OneOf(Version::WORDS),
    "The oldest version of TLS to accept, `1.2` or `1.3`.",
);

pub const GATEWAY_CERTIFICATE: &str =
    "The gateway's certificate chain as PEM, if the servers ask for one. Needs `private_key`.";

pub const PRIVATE_KEY: &str = "The key of `certificate` as PEM, not encrypted.";

pub const STORE: &[Field] = &[STORE_CA, SERVER_NAME, VERIFY, CERTIFICATE, KEY];

const STORE_CA: Field = Field::optional(
    "ca",
    PATH,
    "The CAs that signed the servers' certificates, and revocation lists, as PEM. By default the CAs of the system.",
);

const SERVER_NAME: Field = Field::optional(
    "server_name",
    Shape::Text(Text {
        pattern: ".{1,253}",
        form: "a name like `db.internal` or `project:instance`",
    }),
    "The name that must be in the servers' certificates. By default the host. With `ca`, it can also be a common name (CN).",
);

const VERIFY: Field = Field::optional(
    "verify",
    Shape::OneOf(&["full", "ca"]),
    "`full`, the default, checks the name in a server's certificate. `ca` accepts any name, and needs the setting `ca`. Then everybody with a certificate from that CA can pose as the server.",
);

const CERTIFICATE: Field = Field::optional("certificate", PATH, GATEWAY_CERTIFICATE);

const KEY: Field = Field::optional("private_key", PATH, PRIVATE_KEY);

/// Bytes of a DNS name. A common name is shorter.
const MAX_NAME: usize = 253;

/// Reads the files of the section `tls`. `build` makes of them what connections need.
pub fn read<T>(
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

/// Reads `server_name` and `verify` of a store. Returns `Some(None)` if it has neither.
pub fn read_name_check(tls: &Value<'_>) -> Option<Option<NameCheck>> {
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
    let address = name.strip_circumfix('[', ']');
    Some(Some(NameCheck::Given(address.unwrap_or(name).to_owned())))
}

/// The oldest version of TLS to accept.
pub fn min_version(tls: &Value<'_>) -> Option<Version> {
    tls.choice("min_version")
}

/// Reports the mistakes of `files` at their fields in `section`.
pub fn check<T>(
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
