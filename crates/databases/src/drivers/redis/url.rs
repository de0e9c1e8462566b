//! Reads a `redis://` or `rediss://` URL.

use oncegate_core::domain::Secret;
use oncegate_ledger::{
    Password,
    url::{Form, UrlError, decoded, mistake},
};

/// What a URL says.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Url {
    pub(crate) hosts: Vec<String>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Password>,
    pub(crate) database: u16,
    pub(crate) has_tls: bool,
}

const FORM: Form = Form {
    product: "Redis",
    schemes: &["redis", "rediss"],
    default_port: "6379",
    right: "write it like `rediss://user:password@host:6379/0`",
};

// === impl Url ===

impl Url {
    pub(crate) fn read(url: &[u8]) -> Result<Self, UrlError> {
        let url = FORM.split(url)?;
        if !url.query.is_empty() {
            let right = "leave them out; the gateway always checks the certificate, with `tls.ca` if you set it";
            return Err(mistake("has parameters, which are not supported", right));
        }
        let database = if url.database.is_empty() { Ok(0) } else { url.database.parse() };
        Ok(Self {
            user: decoded(url.user)?,
            password: decoded(url.password)?.map(|it| Password::new(Secret::new(it.into_bytes()))),
            database: database
                .map_err(|_text| mistake("has a database that is not a number", FORM.right))?,
            has_tls: url.scheme == "rediss",
            hosts: url.hosts,
        })
    }
}
