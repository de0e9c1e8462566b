//! Runs a command in a folder, and reads what it has printed and written.

use std::{collections::BTreeMap, fs, path::Path, process::Command};

pub(crate) type Row = BTreeMap<String, String>;

#[derive(Debug)]
pub(crate) struct Printed {
    pub(crate) code: i32,
    /// Standard output, and then standard error.
    pub(crate) text: String,
    pub(crate) stdout: String,
    /// The rows of each result that exists, by the file's name without `.csv`.
    pub(crate) files: BTreeMap<String, Vec<Row>>,
}

pub(crate) fn program() -> String {
    std::env::var("CARGO_BIN_EXE_oncegate").unwrap()
}

pub(crate) fn table(path: &Path) -> Vec<Row> {
    csv::Reader::from_path(path).unwrap().deserialize().map(Result::unwrap).collect()
}

/// The results are those in `reconciled`.
pub(crate) fn keys(folder: &Path, words: &[&str]) -> Printed {
    of(Command::new(program()).arg("keys").args(words), folder)
}

pub(crate) fn of(command: &mut Command, folder: &Path) -> Printed {
    let output = command.current_dir(folder).output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let text = format!("{stdout}{}", String::from_utf8(output.stderr).unwrap());
    assert!(!text.contains("panicked"), "{text}");
    let entries = fs::read_dir(folder.join("reconciled")).into_iter().flatten().flatten();
    let paths = entries.filter(|entry| entry.file_type().unwrap().is_file()).map(|it| it.path());
    let files =
        paths.map(|path| (path.file_stem().unwrap().to_str().unwrap().to_owned(), table(&path)));
    Printed { code: output.status.code().unwrap(), text, stdout, files: files.collect() }
}

// === impl Printed ===

impl Printed {
    /// Empty if there is no such file.
    pub(crate) fn column(&self, file: &str, column: &str) -> Vec<&str> {
        self.files.get(file).into_iter().flatten().map(|row| &*row[column]).collect()
    }

    pub(crate) fn ids(&self, file: &str) -> Vec<&str> {
        self.column(file, "id")
    }

    pub(crate) fn released(&self) -> Vec<&str> {
        [self.ids("release"), self.ids("release-5xx")].concat()
    }

    /// The sorted references that `charged.csv` has with this word.
    pub(crate) fn listed(&self, charged: &str) -> Vec<&str> {
        let rows = self
            .files
            .get("charged")
            .expect(&self.text)
            .iter()
            .filter(|it| it["charged"] == charged);
        let mut references: Vec<_> = rows.map(|row| row["reference"].trim_prefix('\'')).collect();
        references.sort_unstable();
        references
    }

    #[track_caller]
    pub(crate) fn lists(&self, yes: &[&str], maybe: &[&str]) -> &Self {
        assert_eq!((&*self.listed("yes"), &*self.listed("maybe")), (yes, maybe), "{self:#?}");
        self
    }

    #[track_caller]
    pub(crate) fn says(&self, text: &str) -> &Self {
        assert!(self.text.contains(text), "`{text}` is not in:\n{}", self.text);
        self
    }

    /// `check.csv` has this key, with this text in its reason.
    #[track_caller]
    pub(crate) fn checks(&self, id: &str, why: &str) -> &Self {
        let row = self.files.get("check").expect(&self.text).iter().find(|row| row["id"] == id);
        assert!(row.is_some_and(|row| row["why"].contains(why)), "`{why}`: {row:?}\n{}", self.text);
        self
    }

    #[track_caller]
    pub(crate) fn is_refused(&self, why: &str) {
        self.says(why);
        assert!(matches!(self.code, 1 | 2) && self.files.is_empty(), "{self:#?}");
    }

    #[track_caller]
    pub(crate) fn is_withheld(&self, why: &str) -> &Self {
        let names: Vec<_> =
            self.says(why).says("Don't filter").files.keys().map(String::as_str).collect();
        assert_eq!(
            (self.code, names),
            (3, vec!["charged", "check", "provider-only", "resolve"]),
            "{}",
            self.text
        );
        self
    }
}
