//! Finds the token that commands send to the admin API.

use std::{env, io, path::PathBuf};

use oncegate_core::{domain::Secret, settings::secret_file};

use super::{Failed, usage};
use crate::cli::{address::FileToken, say};

const VARIABLE: &str = "ONCEGATE_ADMIN_TOKEN";
const FILE_VARIABLE: &str = "ONCEGATE_ADMIN_TOKEN_FILE";

/// Where the token comes from.
pub(super) enum Token {
    /// With the reason, if a configuration file gives none.
    Missing(Option<String>),
    Variable(Secret),
    File(PathBuf),
    Configured(FileToken),
}

// === impl Token ===

impl Token {
    /// The variables come first, so that operators can use their own token in the gateway's pod.
    pub(super) fn find(configured: Option<Result<FileToken, String>>) -> Self {
        match (variable(), file(), configured) {
            (Some(token), _, _) => Self::Variable(token),
            (None, Some(path), _) => Self::File(path),
            (None, None, Some(Ok(token))) => Self::Configured(token),
            (None, None, Some(Err(reason))) => Self::Missing(Some(reason)),
            (None, None, None) => Self::Missing(None),
        }
    }

    /// The token to try after the gateway has refused the variable. A pod's variable keeps the old token
    /// after a rotation, while its file gets the new one.
    pub(super) fn fallback() -> Option<Secret> {
        let refused = variable()?;
        let (token, note) = match Self::File(file()?).read() {
            Ok(token) => {
                let token = token.filter(|token| token.expose() != refused.expose())?;
                (Some(token), format!("trying the file in {FILE_VARIABLE}"))
            }
            Err(Failed::Usage(error) | Failed::Refused(error)) => (None, error),
        };
        say(io::stderr(), format_args!("note: the gateway refused {VARIABLE}; {note}\n"));
        token
    }

    /// Reads a file as the gateway reads `${file:PATH}`.
    pub(super) fn read(&self) -> Result<Option<Secret>, Failed> {
        match self {
            Self::Missing(_) => Ok(None),
            Self::Variable(secret) | Self::Configured(FileToken { secret, .. }) => {
                Ok(Some(secret.clone()))
            }
            // The error has no path, because that may be a token in the wrong variable.
            Self::File(path) => secret_file::read(path)
                .map(|line| Some(Secret::new(line.as_bytes())))
                .map_err(|error| usage(&format!("the file in {FILE_VARIABLE} {error}"))),
        }
    }

    pub(super) fn source(&self) -> String {
        match self {
            Self::Missing(_) | Self::Variable(_) => VARIABLE.to_owned(),
            Self::File(_) => FILE_VARIABLE.to_owned(),
            Self::Configured(token) => token.file.display().to_string(),
        }
    }

    /// What to do if the gateway refuses it.
    pub(super) fn remedy(&self) -> String {
        match self {
            Self::Missing(None) => format!(
                "name the gateway's file with --config, set {VARIABLE}, or name the token's file in \
                 {FILE_VARIABLE}"
            ),
            Self::Missing(Some(reason)) => {
                format!(
                    "set {VARIABLE}, or name the token's file in {FILE_VARIABLE}\nnote: {reason}"
                )
            }
            Self::Variable(_) if file().is_some() => format!(
                "correct {VARIABLE}, or reload the gateway with SIGHUP if the file in \
                 {FILE_VARIABLE} has changed"
            ),
            Self::Variable(_) => format!("correct {VARIABLE}"),
            Self::File(path) | Self::Configured(FileToken { file: path, .. }) => format!(
                "the gateway doesn't know the token in {}; if that file has changed, reload the \
                 gateway with SIGHUP",
                path.display()
            ),
        }
    }
}

fn variable() -> Option<Secret> {
    let value = env::var_os(VARIABLE)?.into_encoded_bytes();
    // The variable keeps the final line break of a Kubernetes Secret.
    let line = value.strip_suffix(b"\r\n").or_else(|| value.strip_suffix(b"\n"));
    let line = line.unwrap_or(&value);
    (!line.is_empty()).then(|| Secret::new(line))
}

fn file() -> Option<PathBuf> {
    env::var_os(FILE_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
}
