//! Makes the kernel's cache of a file agree with the disk again.
//!
//! After a failed fsync, the kernel can treat pages that it could not write as clean, and the next
//! fsync skips them. The engine would then build on data that a power cut takes away.

use std::{fs::File, io};

/// Drops the cached pages, so that the engine reads what is really on the disk.
#[cfg(target_os = "linux")]
pub(super) fn match_disk(file: &File) -> io::Result<()> {
    Ok(rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?)
}

#[cfg(not(target_os = "linux"))]
pub(super) use rewrite as match_disk;

/// Writes each page again, so that the disk has what the engine reads. Nothing else may write meanwhile.
#[cfg(any(test, not(target_os = "linux")))]
pub(super) fn rewrite(file: &File) -> io::Result<()> {
    use std::os::unix::fs::FileExt;

    let (mut buffer, mut offset) = (vec![0; 1 << 20], 0);
    loop {
        let length = file.read_at(&mut buffer, offset)?;
        if length == 0 {
            return file.sync_all();
        }
        file.write_all_at(&buffer[..length], offset)?;
        offset += length as u64;
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn neither_way_changes_a_byte() {
        let contents: Vec<u8> = (0..=250).collect::<Vec<_>>().repeat(9_000);
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, &contents).unwrap();
        for way in [match_disk, rewrite] {
            way(file.as_file()).unwrap();
            assert!(fs::read(&file).unwrap() == contents);
        }
    }

    #[test]
    fn a_file_that_can_not_be_written_again_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "a page").unwrap();
        rewrite(&File::open(&file).unwrap()).unwrap_err();
    }
}
