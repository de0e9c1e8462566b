//! Creates all files of `init`, or none.

use std::{
    ffi::OsStr,
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use base64::{Engine, prelude::BASE64_STANDARD};

use super::{error::InitError, recipe::FirstStore};

const IGNORE: &str = ".gitignore";

/// Removes what it has created when it is dropped before it has [finished](Self::finish).
pub(super) struct NewFiles<'a> {
    configuration: &'a Path,
    /// A folder comes before its files.
    created: Vec<PathBuf>,
    /// The secrets of an earlier file that this one uses, too.
    kept: Vec<PathBuf>,
    /// A kept secret that two files must not share. It is only used together with all the others.
    inherited: Option<PathBuf>,
}

// === impl NewFiles ===

impl<'a> NewFiles<'a> {
    pub(super) fn next_to(configuration: &'a Path) -> Self {
        Self { configuration, created: Vec::new(), kept: Vec::new(), inherited: None }
    }

    pub(super) fn private(&self) -> PathBuf {
        self.configuration.with_file_name(FirstStore::PRIVATE)
    }

    pub(super) fn configuration(&self) -> &'a Path {
        self.configuration
    }

    pub(super) fn created(&self) -> &[PathBuf] {
        &self.created
    }

    pub(super) fn secrets(&self) -> impl Iterator<Item = &Path> {
        let folder = self.private();
        let created = self.created.iter().chain(&self.kept).map(PathBuf::as_path);
        created.filter(move |path| path.parent() == Some(&*folder) && !path.ends_with(IGNORE))
    }

    /// Whether the folder of the secrets has no file beside ours.
    pub(super) fn has_only_own_secrets(&self) -> bool {
        let is_ours = |entry: fs::DirEntry| {
            entry.file_name() == IGNORE || self.secrets().any(|secret| secret == entry.path())
        };
        self.private().read_dir().is_ok_and(|mut all| all.all(|entry| entry.is_ok_and(is_ours)))
    }

    /// Uses the secret of this `name`, and returns whether it exists.
    pub(super) fn keep_secret(&mut self, name: &str) -> bool {
        let path = self.private().join(name);
        let exists = path.is_file();
        self.kept.extend(exists.then_some(path));
        exists
    }

    /// Uses the secret of this `name` if no other file can need it, and returns whether it does.
    pub(super) fn inherit_secret(&mut self, name: &str) -> bool {
        // A link can lead to the secrets of a file in another folder.
        let is_kept =
            !self.has_other_yaml() && !self.private().is_symlink() && self.keep_secret(name);
        if is_kept {
            self.inherited = Some(self.private().join(name));
        }
        is_kept
    }

    /// Writes a `text` that the user has given, unless it can inherit a secret with the same one.
    pub(super) fn given_secret(&mut self, name: &str, text: &str) -> Result<(), InitError> {
        if !self.inherit_secret(name) {
            return self.exact_secret(name, text);
        }
        let path = self.private().join(name);
        let file = path.display().to_string();
        match fs::read_to_string(path) {
            Ok(earlier) if earlier.trim_end() == text.trim_end() => Ok(()),
            Ok(_) => Err(InitError::SecretDiffers(file)),
            Err(_) => Err(InitError::SecretExists(file)),
        }
    }

    /// Names the secrets that were there before. Empty if there are none.
    pub(super) fn note_of_kept(&self) -> String {
        let names = self.kept.iter().filter_map(|path| path.file_name()?.to_str());
        let names = names.collect::<Vec<_>>().join(", ");
        if names.is_empty() {
            return names;
        }
        let folder = self.private();
        format!("note: the file uses the secrets that {} already has: {names}\n", folder.display())
    }

    /// A folder that can't be read may have one.
    fn has_other_yaml(&self) -> bool {
        let is_yaml = |entry: fs::DirEntry| {
            let ending = entry.path().extension().map(OsStr::to_ascii_lowercase);
            ending.is_some_and(|ending| ending == "yaml" || ending == "yml")
        };
        let Ok(mut entries) = self.configuration.with_file_name(".").read_dir() else {
            return true;
        };
        entries.any(|entry| entry.ok().is_none_or(is_yaml))
    }

    /// Only its owner can read it.
    pub(super) fn secret(&mut self, name: &str, value: &str) -> Result<(), InitError> {
        self.exact_secret(name, &format!("{value}\n"))
    }

    /// Like [`secret`](Self::secret), but adds no line break.
    pub(super) fn exact_secret(&mut self, name: &str, text: &str) -> Result<(), InitError> {
        let folder = self.private();
        if !folder.is_dir() {
            self.private_folder(&folder)?;
        }
        self.create(&folder.join(name), text, 0o600, InitError::SecretExists)
    }

    /// Only its owner can enter it, and git ignores it.
    pub(super) fn private_folder(&mut self, folder: &Path) -> Result<(), InitError> {
        let created = DirBuilder::new().mode(0o700).create(folder);
        created.map_err(|source| failed(folder, source, InitError::SecretExists))?;
        self.created.push(folder.to_owned());
        self.create(&folder.join(IGNORE), "*\n", 0o600, InitError::SecretExists)
    }

    /// Writes the configuration, and keeps all files.
    pub(super) fn finish(mut self, text: &str) -> Result<(), InitError> {
        if let Some(inherited) = &self.inherited
            && (self.secrets().count() > self.kept.len() || !self.has_only_own_secrets())
        {
            return Err(InitError::SecretExists(inherited.display().to_string()));
        }
        self.create(self.configuration, text, 0o666, InitError::Exists)?;
        self.created.clear();
        Ok(())
    }

    /// Never replaces a file, even if it appeared just now.
    fn create(
        &mut self,
        path: &Path,
        text: &str,
        mode: u32,
        exists: fn(String) -> InitError,
    ) -> Result<(), InitError> {
        let file = File::options().write(true).create_new(true).mode(mode).open(path);
        let written = file.and_then(|mut file| {
            self.created.push(path.to_owned());
            file.write_all(text.as_bytes())?;
            // After a power cut, no ledger must have keys whose secret is gone.
            file.sync_all()
        });
        written.map_err(|source| failed(path, source, exists))
    }
}

impl Drop for NewFiles<'_> {
    fn drop(&mut self) {
        for path in self.created.iter().rev() {
            drop(fs::remove_file(path).or_else(|_| fs::remove_dir(path)));
        }
    }
}

fn failed(path: &Path, source: io::Error, exists: fn(String) -> InitError) -> InitError {
    let file = path.display().to_string();
    if source.kind() == io::ErrorKind::AlreadyExists {
        exists(file)
    } else {
        InitError::Unwritable { file, source }
    }
}

/// 32 bytes as base64.
pub(super) fn random() -> Result<String, InitError> {
    let mut bytes = [0; 32];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| InitError::NoRandomness)?;
    Ok(BASE64_STANDARD.encode(bytes))
}
