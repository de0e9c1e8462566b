//! The files that the command line names, with their counts of rows.

use std::path::{Path, PathBuf};

use foldhash::HashSet;

use crate::{captured::sheet, reconcile::MIN_CONTROLS};

/// Bytes of one file. It stays in memory.
const MAX_BYTES: u64 = 1 << 30;

#[derive(Debug)]
pub(crate) struct Sources(Vec<Source>);

/// All files with one name.
#[derive(Debug)]
pub(in crate::reconcile) struct Source {
    pub(in crate::reconcile) name: String,
    pub(in crate::reconcile) files: Vec<File>,
    /// A separate count at the source.
    pub(in crate::reconcile) rows: Option<usize>,
}

#[derive(Debug)]
pub(in crate::reconcile) struct File {
    pub(in crate::reconcile) path: PathBuf,
    /// `None` if it is no text.
    pub(super) text: Option<String>,
}

// === impl Sources ===

impl Sources {
    /// Reads each file once, so it can be a pipe.
    pub(crate) fn load(
        exports: &[(String, PathBuf)],
        counts: &[(String, usize)],
    ) -> Result<Self, String> {
        let mut sources: Vec<Source> = Vec::new();
        for (name, path) in exports {
            let file = File::load(path)?;
            match sources.iter_mut().find(|source| source.name == *name) {
                Some(source) => source.files.push(file),
                None => sources.push(Source { name: name.clone(), files: vec![file], rows: None }),
            }
        }
        for (name, rows) in counts {
            let source = sources.iter_mut().find(|source| source.name == *name);
            let source =
                source.ok_or_else(|| format!("--rows names `{name}`, but no --export does"))?;
            if source.rows.replace(*rows).is_some() {
                return Err(format!(
                    "--rows names `{name}` twice; give one count for all its files"
                ));
            }
        }
        Ok(Self(sources))
    }

    pub(in crate::reconcile) fn all(&self) -> &[Source] {
        &self.0
    }

    pub(in crate::reconcile) fn get(&self, name: &str) -> Option<&Source> {
        self.0.iter().find(|source| source.name == name)
    }
}

// === impl Source ===

impl Source {
    /// Whether both have more lines in common than a header and a few titles.
    pub(in crate::reconcile) fn shares_rows(&self, other: &Self) -> bool {
        let mut own: HashSet<_> = self.lines().collect();
        other.lines().filter(|line| own.remove(line)).nth(MIN_CONTROLS).is_some()
    }

    pub(in crate::reconcile) fn lines(&self) -> impl Iterator<Item = &str> {
        self.files.iter().filter_map(|file| file.text.as_ref()).flat_map(|text| text.lines())
    }
}

// === impl File ===

impl File {
    fn load(path: &Path) -> Result<Self, String> {
        Ok(Self { path: path.to_owned(), text: sheet::text(sheet::read(path, MAX_BYTES)?) })
    }
}
