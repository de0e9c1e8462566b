//! A stored key's notes travel in other fields, and only a few files know where.

use crate::{File, all_sources, fail_with};

const TABLE: &str = "core/domain/notes/mod.rs";

/// The other hiding places, each with the only file that may name it.
const ELSEWHERE: [(&str, &str); 4] = [
    ("path.split_once('?')", "core/domain/client_request.rs"),
    ("path, \"?\"", "core/domain/client_request.rs"),
    (" alias=", "ledger/alias/mod.rs"),
    (" alias-of=", "ledger/alias/mod.rs"),
];

fn offenders(files: &[File]) -> Vec<String> {
    let table = files.iter().find(|file| file.path == TABLE).unwrap().code();
    let rows = table.split_once("table! {").unwrap().1.split_once("\n}").unwrap().0;
    // One note borrows the name of a real header.
    let names = rows.split('"').filter(|text| text.starts_with("oncegate-"));
    let homes: Vec<_> = names.map(|name| (name, TABLE)).chain(ELSEWHERE).collect();
    assert!(homes.len() >= 8 + ELSEWHERE.len(), "the table was not read: {homes:?}");

    let mut offenders = Vec::new();
    for file in files.iter().filter(|file| !file.is_test()) {
        let foreign = homes.iter().filter(|(_, home)| file.path != *home);
        let found = foreign.filter(|(text, _)| file.code().contains(text));
        offenders.extend(found.map(|(text, _)| format!("{}: {text}", file.path)));
    }
    offenders
}

#[test]
fn only_three_files_know_where_notes_are_stored() {
    let files = all_sources();
    fail_with(&offenders(&files), "use `Note`, `Annex` or `Link`");
    for (text, home) in ELSEWHERE {
        let is_home = |file: &File| file.path == home && file.code().contains(text);
        assert!(files.iter().any(is_home), "{home} no longer has {text}");
    }
}

#[test]
fn the_admin_api_reads_stored_headers_only_to_split_off_the_notes() {
    let files = all_sources().into_iter().filter(|it| it.room() == Some("admin") && !it.is_test());
    let readers: Vec<_> = files.filter(|file| file.code().contains("answer.headers")).collect();
    let found: Vec<_> =
        readers.iter().map(|file| (&*file.path, file.code().contains("Notes::split("))).collect();
    assert_eq!(found, [("admin/api/view.rs", true)]);
}

#[test]
fn a_note_that_another_file_names_is_found() {
    for text in ["oncegate-watched-", " alias=", "path.split_once('?')"] {
        let mut files = all_sources();
        files.retain(|file| file.path == TABLE);
        files.push(File { path: "admin/new.rs".into(), text: text.into() });
        assert_eq!(offenders(&files), [format!("admin/new.rs: {text}")]);
    }
}
