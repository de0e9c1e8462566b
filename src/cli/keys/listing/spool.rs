//! Keeps rows until they can be printed: in memory while they are few, and then in a temporary file.

use std::{
    env,
    fs::{self, File},
    io::{self, BufRead, BufReader, Cursor, Read, Seek, Write},
    os::unix::fs::OpenOptionsExt,
};

use uuid::Uuid;

use crate::cli::say;

/// Each row is a line, with tabs between its cells.
#[derive(Default)]
pub(super) struct Spool {
    overflow: Overflow,
    /// The rows that follow those of the file.
    latest: Vec<u8>,
}

/// Where the rows go when there are too many for the memory.
#[derive(Default)]
enum Overflow {
    #[default]
    NotNeeded,
    File(File),
    /// They stay in memory, so that a list also works on a read-only file system.
    Impossible,
}

pub(super) struct Row(String);

#[derive(Debug, thiserror::Error)]
#[error("the temporary file in {} failed; set TMPDIR to a folder with room, or use --json", env::temp_dir().display())]
pub(in crate::cli::keys) struct SpoolError(#[from] io::Error);

/// About 30,000 rows.
const MAX_MEMORY_BYTES: usize = 8 << 20;

/// Rows have customers' data. So the file loses its name before the first write, and ends with the process.
fn nameless_file() -> io::Result<File> {
    let path = env::temp_dir().join(format!("oncegate-list-{}", Uuid::new_v4()));
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    fs::remove_file(&path)?;
    Ok(file)
}

// === impl Spool ===

impl Spool {
    /// No cell may have a control character. [`printable`](crate::admin::verdict::words::printable) replaces them.
    pub(super) fn push(&mut self, cells: &[String]) -> Result<(), SpoolError> {
        let row = cells.join("\t");
        if self.latest.len() + row.len() >= MAX_MEMORY_BYTES {
            self.move_to_file()?;
        }
        self.latest.extend_from_slice(row.as_bytes());
        self.latest.push(b'\n');
        Ok(())
    }

    pub(super) fn into_rows(
        self,
    ) -> Result<impl Iterator<Item = Result<Row, SpoolError>>, SpoolError> {
        let earlier: Box<dyn Read> = match self.overflow {
            Overflow::File(mut file) => {
                file.rewind()?;
                Box::new(file)
            }
            Overflow::NotNeeded | Overflow::Impossible => Box::new(io::empty()),
        };
        let lines = BufReader::new(earlier).chain(Cursor::new(self.latest)).lines();
        Ok(lines.map(|line| Ok(Row(line?))))
    }

    fn move_to_file(&mut self) -> io::Result<()> {
        if matches!(self.overflow, Overflow::NotNeeded) {
            self.overflow = Overflow::open();
        }
        if let Overflow::File(file) = &mut self.overflow {
            file.write_all(&self.latest)?;
            self.latest.clear();
        }
        Ok(())
    }
}

// === impl Overflow ===

impl Overflow {
    fn open() -> Self {
        match nameless_file() {
            Ok(file) => Self::File(file),
            Err(error) => {
                let warning = format!(
                    "warning: this long list stays in memory, because no file can be created in {}: \
                     {error}; set TMPDIR, or use --json\n",
                    env::temp_dir().display(),
                );
                say(io::stderr(), warning);
                Self::Impossible
            }
        }
    }
}

// === impl Row ===

impl Row {
    pub(super) fn text(&self) -> &str {
        &self.0
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = &str> {
        self.0.split('\t')
    }
}
