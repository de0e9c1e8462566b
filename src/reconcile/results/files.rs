//! Replaces the file of a result.

use std::{
    fs::{self, Permissions},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use csv::StringRecord;

/// Deletes an earlier result, which must not pass for the new one after an error. It is none of the `inputs`.
pub(crate) fn remove(path: &Path, inputs: &[&Path]) -> Result<(), String> {
    let file = path.display();
    match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(format!("could not look for {file}: {error}")),
        // A result replaces its file, and other programs need a link like /dev/stdout, or a FIFO.
        Ok(metadata) if !metadata.is_file() => {
            return Err(format!(
                "{file} is a symbolic link or not a regular file; choose another --out"
            ));
        }
        Ok(_) => {}
    }
    let real = path.canonicalize().ok();
    if inputs.iter().any(|input| input.canonicalize().ok() == real) {
        return Err(format!(
            "a result would replace {file}, which this command reads; choose another --out"
        ));
    }
    fs::remove_file(path).map_err(|error| format!("could not delete {file}: {error}"))
}

/// Writes the whole file or none, because a line that is cut off could lose its token.
pub(in crate::reconcile) fn write<'a>(
    path: &Path,
    header: &StringRecord,
    rows: impl IntoIterator<Item = &'a StringRecord>,
) -> Result<(), String> {
    let write = || -> io::Result<()> {
        let folder = path.parent().unwrap_or(Path::new(""));
        fs::create_dir_all(folder)?;
        // The umask applies, as for any new file.
        let permissions = Permissions::from_mode(0o666);
        let mut file = tempfile::Builder::new().permissions(permissions).tempfile_in(folder)?;
        // Without a byte order mark, a spreadsheet may not take it for UTF-8.
        file.write_all("\u{feff}".as_bytes())?;
        let mut writer = csv::Writer::from_writer(&mut file);
        writer.write_record(header)?;
        for row in rows {
            writer.write_record(row.iter().chain(std::iter::repeat("")).take(header.len()))?;
        }
        writer.flush()?;
        drop(writer);
        file.persist(path)?;
        Ok(())
    };
    write().map_err(|error| format!("could not write {}: {error}", path.display()))
}
