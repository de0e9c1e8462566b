//! Creates the ledger's file.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use redb::{Database, backends::FileBackend};
use uuid::Uuid;

/// Creates an empty database beside `path` and renames it at the end, so that a crash in between
/// leaves no file that the next start would refuse.
pub(super) fn create(path: &Path) -> io::Result<()> {
    let draft = path.with_added_extension(format!("{}.new", Uuid::new_v4().simple()));
    let backend = FileBackend::new(options().create_new(true).open(&draft)?);
    let made = Database::builder()
        .create_with_backend(backend)
        .and_then(Database::close)
        .map_err(io::Error::other)
        // Unlike a rename, a link never replaces the file of another process.
        .and_then(|()| match fs::hard_link(&draft, path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            linked => linked,
        });
    fs::remove_file(&draft)?;
    made?;
    // The file's name must survive a power cut, too.
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

pub(super) fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}
