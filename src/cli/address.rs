//! Finds a gateway's admin address, in the options or else in the configuration file.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::Args;
use oncegate_core::{
    domain::Secret,
    settings::ProcessEnvironment,
    tls::{Files, IdentityFiles, Mistake, Side, Version, client_config},
};
use rustls::ClientConfig;

use crate::{
    config::{AdminSection, DEFAULT_FILE, on_this_machine},
    init::shell_word,
};

const USUAL_URL: &str = "http://127.0.0.1:9090";

#[derive(Args, Debug)]
pub(crate) struct AdminAddress {
    /// The gateway's admin address. By default the one in the file, or else `http://127.0.0.1:9090`.
    #[arg(long, value_name = "URL")]
    admin: Option<String>,
    /// The gateway's configuration file. By default `oncegate.yaml`, if it is there.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The CAs that signed the certificate of an `https` address, as PEM. By default those of the
    /// system.
    #[arg(long, value_name = "FILE")]
    admin_ca: Option<PathBuf>,
    /// A client certificate as PEM, for a gateway with `admin.tls.client_ca`.
    #[arg(long, value_name = "FILE", requires = "admin_private_key")]
    admin_certificate: Option<PathBuf>,
    /// The key of that certificate as PEM, not encrypted.
    #[arg(long, value_name = "FILE", requires = "admin_certificate")]
    admin_private_key: Option<PathBuf>,
}

/// The gateway that a command calls.
pub(super) struct Target {
    pub(super) url: String,
    pub(super) tls: Option<Arc<ClientConfig>>,
    /// Why this is the usual address, although there is a file.
    pub(super) why_usual: Option<String>,
    /// `None` without a file. The error says why the file has no token for this address.
    pub(super) token: Option<Result<FileToken, String>>,
}

/// The only token of a configuration file.
pub(super) struct FileToken {
    pub(super) file: PathBuf,
    pub(super) secret: Secret,
}

struct File<'a> {
    path: &'a Path,
    /// Whether `--config` names it. Anybody may have put another file into the current folder.
    is_named: bool,
    admin: Result<AdminSection, String>,
}

// === impl AdminAddress ===

impl AdminAddress {
    /// A file that `--config` doesn't name never makes this fail. The error is for the user.
    pub(super) fn find(&self) -> Result<Target, String> {
        let file = self.file()?;
        let (url, why_usual) = match (&self.admin, &file) {
            (Some(url), _) => (url.clone(), None),
            (None, None) => (USUAL_URL.to_owned(), None),
            (None, Some(file)) => match file.url() {
                Ok(url) => (url, None),
                Err(reason) if file.is_named => return Err(reason),
                Err(reason) => (USUAL_URL.to_owned(), Some(reason)),
            },
        };
        let token = file.map(|file| file.token_for(&url));
        Ok(Target { tls: self.tls(&url)?, url, why_usual, token })
    }

    /// The options as they were given, for another command to paste. Each follows a space.
    pub(super) fn options(&self) -> String {
        let all = [
            (" --admin ", self.admin.as_deref().map(Path::new)),
            (" --config ", self.config.as_deref()),
            (" --admin-ca ", self.admin_ca.as_deref()),
            (" --admin-certificate ", self.admin_certificate.as_deref()),
            (" --admin-private-key ", self.admin_private_key.as_deref()),
        ];
        let given =
            all.into_iter().filter_map(|(option, value)| Some((option, value?.to_string_lossy())));
        given.map(|(option, value)| option.to_owned() + &shell_word(&value)).collect()
    }

    fn file(&self) -> Result<Option<File<'_>>, String> {
        let is_named = self.config.is_some();
        let path = self.config.as_deref().unwrap_or(Path::new(DEFAULT_FILE));
        if !is_named && !path.is_file() {
            return Ok(None);
        }
        match AdminSection::load(path, &ProcessEnvironment) {
            Err(error) if is_named => Err(error),
            admin => Ok(Some(File { path, is_named, admin })),
        }
    }

    /// Reads the files, if the options name any.
    fn tls(&self, url: &str) -> Result<Option<Arc<ClientConfig>>, String> {
        let identity = self.admin_certificate.clone().zip(self.admin_private_key.clone());
        let identity =
            identity.map(|(certificate, private_key)| IdentityFiles { certificate, private_key });
        if self.admin_ca.is_none() && identity.is_none() {
            return Ok(None);
        }
        // Otherwise the token would travel in clear text, although the user expects TLS.
        if !url.to_ascii_lowercase().starts_with("https://") {
            return Err("--admin-ca and --admin-certificate need an `https` URL in --admin".into());
        }
        let ca = self.admin_ca.clone();
        let files = Files { section: "admin".into(), side: Side::Client, ca, identity };
        let config = files.load().and_then(|contents| client_config(&contents, Version::Tls12));
        let config = config.map_err(|Mistake { field, wrong, right, .. }| {
            format!("the file of --admin-{} {wrong}; {right}", field.replace('_', "-"))
        })?;
        Ok(Some(Arc::new(config)))
    }
}

// === impl File ===

impl File<'_> {
    /// The address to call without `--admin`.
    fn url(&self) -> Result<String, String> {
        let (path, (address, url)) = (self.path.display(), self.own_address()?);
        if address.port() == 0 {
            return Err(format!(
                "{path} lets the gateway choose its admin port; name it in --admin"
            ));
        }
        if !self.is_named && !address.ip().is_loopback() {
            return Err(format!(
                "the admin address in {path} is not on loopback; to use it, add `--config {path}`"
            ));
        }
        Ok(url)
    }

    fn token_for(&self, url: &str) -> Result<FileToken, String> {
        let path = self.path.display();
        let secret = match &*self.admin()?.tokens {
            [] => return Err(format!("{path} has no token")),
            [token] => token.clone()?,
            [_, _, ..] => return Err(format!("{path} has the tokens of several operators")),
        };
        if !self.is_named && !self.own_address()?.1.eq_ignore_ascii_case(url.trim_end_matches('/'))
        {
            return Err(format!(
                "the token in {path} is for another address; to send it anyway, add `--config {path}`"
            ));
        }
        Ok(FileToken { file: self.path.to_owned(), secret })
    }

    /// Where this machine reaches the file's gateway, also as a URL.
    fn own_address(&self) -> Result<(SocketAddr, String), String> {
        let admin = self.admin()?;
        let address = on_this_machine(admin.address.clone()?);
        let scheme = if admin.has_tls { "https" } else { "http" };
        Ok((address, format!("{scheme}://{address}")))
    }

    fn admin(&self) -> Result<&AdminSection, String> {
        self.admin.as_ref().map_err(String::clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(address: &str, is_named: bool) -> File<'static> {
        let (address, tokens) = (Ok(address.parse().unwrap()), vec![Ok(Secret::new(*b"token"))]);
        let admin = Ok(AdminSection { address, has_tls: false, tokens });
        File { path: Path::new(DEFAULT_FILE), is_named, admin }
    }

    #[test]
    fn a_file_that_nobody_has_named_gives_only_a_loopback_address() {
        assert_eq!(file("[::]:7", false).url().unwrap(), "http://[::1]:7");
        assert_eq!(file("192.0.2.1:7", true).url().unwrap(), "http://192.0.2.1:7");

        let unnamed = file("192.0.2.1:9090", false);
        assert!(unnamed.url().unwrap_err().contains("add `--config oncegate.yaml`"));
        assert!(unnamed.token_for(USUAL_URL).is_err());
    }
}
