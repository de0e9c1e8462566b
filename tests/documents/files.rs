//! Finds the files of the project without git, because a copy of the source may have no `.git`.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Whether a folder holds a tool's state, build output, installed packages or another clone.
fn is_foreign(folder: &Path) -> bool {
    let name = folder.file_name().unwrap().to_string_lossy();
    let is_hidden = name.starts_with('.') && !matches!(&*name, ".cargo" | ".ci" | ".github");
    let marks = [".git", "CACHEDIR.TAG", "conda-meta", "pyvenv.cfg"];
    is_hidden
        || matches!(&*name, "node_modules" | "target" | "vendor")
        || marks.iter().any(|mark| folder.join(mark).exists())
        // For example, the data of a container that runs as another user.
        || fs::read_dir(folder).is_err()
}

/// The files at any depth of a folder. It follows no symbolic link.
pub(super) fn below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (path, kind) = (entry.path(), entry.file_type().unwrap());
        if kind.is_file() {
            files.push(path);
        } else if kind.is_dir() && !is_foreign(&path) {
            files.extend(below(&path));
        }
    }
    files
}

#[test]
fn a_new_folder_is_found_and_those_of_tools_are_not() {
    let folder = tempfile::tempdir().unwrap();
    let foreign = [".idea/a.md", "a/node_modules/a.md", "env/pyvenv.cfg", "out/CACHEDIR.TAG"];
    for path in foreign.iter().chain(&["new/deep/a.md"]).map(|path| folder.path().join(path)) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    }
    assert_eq!(below(folder.path()), [folder.path().join("new/deep/a.md")]);
}
