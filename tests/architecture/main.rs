//! Checks the code against the map in `docs/internals/architecture.md`: who may use whom, and where things belong.

mod dependencies;
mod imports;
mod sentences;
mod tokens;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// A file under `src`.
struct File {
    /// Below `src`, like `gateway/proxy/mod.rs`.
    path: String,
    text: String,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = entries.flat_map(|path| if path.is_dir() { rust_files(&path) } else { vec![path] });
    files.filter(|path| path.extension().is_some_and(|end| end == "rs")).collect()
}

/// The files of the package in `folder`.
fn sources_of(folder: &Path) -> Vec<File> {
    let source = folder.join("src");
    let mut files: Vec<File> = rust_files(&source)
        .into_iter()
        .map(|path| File {
            path: path.strip_prefix(&source).unwrap().to_str().unwrap().to_owned(),
            text: fs::read_to_string(&path).unwrap(),
        })
        .collect();
    files.sort_by(|one, other| one.path.cmp(&other.path));
    assert!(files.len() > 30, "the sources are not where they were");
    files
}

/// Those of the root package.
fn sources() -> Vec<File> {
    sources_of(root())
}

/// The files of each crate, by the name of its folder.
fn crates() -> BTreeMap<String, Vec<File>> {
    let folders = fs::read_dir(root().join("crates")).unwrap().map(|entry| entry.unwrap());
    folders.map(|it| (it.file_name().into_string().unwrap(), sources_of(&it.path()))).collect()
}

/// The paths of a crate's files begin with its name, like `core/domain/clock.rs`.
fn all_sources() -> Vec<File> {
    let named = crates().into_iter().flat_map(|(name, files)| {
        files.into_iter().map(move |file| File { path: format!("{name}/{}", file.path), ..file })
    });
    named.chain(sources()).collect()
}

/// The rooms and their floors, from the table in `docs/internals/architecture.md`.
fn floors() -> BTreeMap<String, u32> {
    let map = fs::read_to_string(root().join("docs/internals/architecture.md")).unwrap();
    let rows = map.lines().filter_map(|line| line.strip_prefix("| "));
    rows.filter_map(|row| {
        let mut cells = row.split('|').map(str::trim);
        let floor = cells.next()?.parse().ok()?;
        let room = cells.next()?.strip_prefix('[')?.split_once(']')?.0;
        Some((room.to_owned(), floor))
    })
    .collect()
}

fn fail_with(offenders: &[String], rule: &str) {
    assert!(offenders.is_empty(), "{rule}:\n  {}", offenders.join("\n  "));
}

// === impl File ===

impl File {
    /// `None` for `lib.rs` and `main.rs`, which are above all rooms.
    fn room(&self) -> Option<&str> {
        self.path.split_once('/').map(|(room, _)| room)
    }

    fn is_test(&self) -> bool {
        let mut parts = self.path.split('/');
        parts.any(|part| matches!(part, "tests" | "tests.rs" | "suite"))
    }

    /// The code without its inline tests.
    fn code(&self) -> &str {
        let end = self.text.find("#[cfg(test)]\nmod tests {").unwrap_or(self.text.len());
        &self.text[..end]
    }

    /// How many modules the file's items are below the root of the crate.
    fn depth(&self) -> usize {
        let parts = self.path.split('/').count();
        if self.path.ends_with("/mod.rs") { parts - 1 } else { parts }
    }

    /// Names right below the root of the crate that the file uses, its documentation included.
    fn uses(&self) -> BTreeSet<&str> {
        let after = self.text.match_indices("crate::").map(|(at, found)| at + found.len());
        after.flat_map(|start| heads(&self.text[start..])).collect()
    }

    /// Lines that leave the room upwards by `super::`.
    fn escapes(&self) -> Vec<&str> {
        let mut depth = self.depth();
        let mut escapes = Vec::new();
        for line in self.text.lines() {
            if line.starts_with("mod ") && line.ends_with('{') {
                depth += 1;
            } else if line == "}" {
                depth = self.depth();
            }
            let mut rest = line;
            while let Some(at) = rest.find("super::") {
                let chain = &rest[at..];
                let length = chain.split("super::").take_while(|part| part.is_empty()).count();
                if length >= depth {
                    escapes.push(line.trim());
                }
                rest = &chain[length * "super::".len()..];
            }
        }
        escapes
    }
}

/// The first names of what follows `crate::`: one, or those of a group.
fn heads(text: &str) -> Vec<&str> {
    let name = |text: &str| text.find(|c: char| !c.is_alphanumeric() && c != '_');
    let Some(group) = text.strip_prefix('{') else {
        return vec![&text[..name(text).unwrap_or(text.len())]];
    };
    let mut names = Vec::new();
    let (mut depth, mut at_start) = (0, true);
    for (at, c) in group.char_indices() {
        match c {
            '}' if depth == 0 => break,
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => at_start = true,
            _ if depth == 0 && at_start && !c.is_whitespace() => {
                at_start = false;
                names.push(&group[at..][..name(&group[at..]).unwrap_or(group.len() - at)]);
            }
            _ => {}
        }
    }
    names
}

#[test]
fn the_table_lists_each_room_and_no_other() {
    let listed: BTreeSet<String> = floors().into_keys().collect();
    let entries = fs::read_dir(root().join("src")).unwrap().map(|entry| entry.unwrap().path());
    let folders = entries.filter(|path| path.is_dir());
    let rooms: BTreeSet<String> =
        folders.map(|path| path.file_name().unwrap().to_str().unwrap().to_owned()).collect();
    assert_eq!(listed, rooms);
}

#[test]
fn no_room_uses_one_above_or_beside_it() {
    let floors = floors();
    let mut offenders = Vec::new();
    for file in sources() {
        let Some(room) = file.room() else { continue };
        let own = floors[room];
        for used in file.uses() {
            if used != room && floors.get(used).is_some_and(|floor| *floor <= own) {
                offenders.push(format!("{}: {used} is not below {room}", file.path));
            }
        }
        let escapes = file.escapes();
        offenders.extend(escapes.iter().map(|line| format!("{}: {line}", file.path)));
    }
    fail_with(&offenders, "a room uses only the rooms below it");
}

#[test]
fn files_do_not_import_each_other_in_a_cycle() {
    let packages = crates().into_values().chain([sources()]);
    let cycles: Vec<_> = packages.flat_map(|files| imports::cycles(&files)).collect();
    fail_with(&cycles, "move what these files share into a file below them");
}

/// `protect` skips the checks of the layer's `Service`, which the gateway's tests must pass through.
#[test]
fn the_gateway_calls_the_layer_as_a_service() {
    let shortcuts = [".protect(", "Protect::protect", ".layer(())"];
    let has_shortcut = |file: &File| shortcuts.iter().any(|it| file.code().contains(it));
    let offenders: Vec<_> = sources().into_iter().filter(has_shortcut).map(|it| it.path).collect();
    fail_with(&offenders, "wrap the proxy in the layer, and use `poll_ready` and `call`");
}

#[test]
fn the_program_only_starts_the_command_line() {
    let main = fs::read_to_string(root().join("src/main.rs")).unwrap();
    let used: Vec<&str> = main.match_indices("oncegate::").map(|(at, _)| &main[at..]).collect();
    assert!(used.iter().all(|used| used.starts_with("oncegate::main()")), "{main}");
}

/// Copies of a Rust project usually leave out each such folder.
#[test]
fn no_folder_is_named_target() {
    assert!(all_sources().iter().all(|file| !file.path.split('/').any(|part| part == "target")));
}

#[test]
fn files_are_short() {
    let files = all_sources();
    let lines = |file: &File| file.text.lines().count();
    let named = |file: &File| format!("{}: {} lines", file.path, lines(file));
    let too_long: Vec<String> = files.iter().filter(|file| lines(file) >= 400).map(named).collect();
    fail_with(&too_long, "no file has 400 lines");
}

#[test]
fn each_file_begins_with_a_description() {
    let mut offenders = Vec::new();
    for folder in ["crates", "src", "tests", "benches", "examples", "fuzz/fuzz_targets", "fuzz/src"]
    {
        for path in rust_files(&root().join(folder)) {
            if !fs::read_to_string(&path).unwrap().starts_with("//! ") {
                offenders.push(path.display().to_string());
            }
        }
    }
    fail_with(&offenders, "a file starts with `//!` and a sentence");
}

#[test]
fn metrics_are_named_in_one_file() {
    let mut offenders = Vec::new();
    for file in all_sources() {
        let is_named = ["\"oncegate_", "\"zk_"].iter().any(|name| file.code().contains(name));
        if is_named && !file.is_test() && file.path != "core/telemetry/names.rs" {
            offenders.push(file.path);
        }
    }
    fail_with(&offenders, "metrics are named in telemetry/names.rs only");
}

/// Statuses of upstreams are compared and stored; only the table of codes picks one.
#[test]
fn statuses_of_our_own_errors_are_picked_in_one_file() {
    let harmless = ["SWITCHING_PROTOCOLS", "NO_CONTENT", "NOT_MODIFIED", "from_", "as_"];
    let mut offenders = Vec::new();
    for file in all_sources() {
        let is_http =
            matches!(file.room(), Some("gateway" | "server" | "app" | "trial" | "doctor"))
                || ["idempotency", "layer", "message"].iter().any(|it| {
                    file.path.starts_with(&format!("tower/{it}/"))
                        && !file.path.contains("/section/")
                });
        if !is_http || file.is_test() {
            continue;
        }
        let is_code = |line: &&str| {
            !line.contains("==") && !line.contains("!=") && !line.trim_start().starts_with("//")
        };
        for line in file.code().lines().filter(is_code) {
            let mut used = line.split("StatusCode::").skip(1);
            if used.any(|name| !harmless.iter().any(|known| name.starts_with(known))) {
                offenders.push(format!("{}: {}", file.path, line.trim()));
            }
        }
    }
    fail_with(&offenders, "statuses of errors are picked in domain/code.rs only");
}

#[test]
fn key_ids_are_computed_in_one_file() {
    let computes = |file: &File| {
        ["KeyId::new(", "KeyId::keyless("].iter().any(|call| file.code().contains(call))
    };
    let files = all_sources().into_iter().filter(|file| !file.is_test() && computes(file));
    let paths: Vec<String> = files.map(|file| file.path).collect();
    assert_eq!(paths, ["tower/idempotency/identify/ids.rs"]);
}

#[test]
fn the_wall_clock_is_read_in_one_file() {
    let readers = all_sources().into_iter().filter(|file| file.text.contains("SystemTime::now"));
    let readers: Vec<String> = readers.map(|file| file.path).collect();
    assert_eq!(readers, ["core/domain/clock.rs"]);
}

/// Checks that the tests above find mistakes.
#[test]
fn imports_and_escapes_are_found() {
    let text = "use crate::{\n    BoxError,\n    arbiter::{Call, Full},\n    domain,\n};\n\
                use super::super::Thing;\nfn f() { crate::config::parse() }\n";
    let file = File { path: "gateway/route.rs".into(), text: text.into() };
    let used: Vec<&str> = file.uses().into_iter().collect();
    assert_eq!(used, ["BoxError", "arbiter", "config", "domain"]);
    assert_eq!(file.escapes(), ["use super::super::Thing;"]);

    let text = "use super::Thing;\nmod tests {\n    use super::super::Thing;\n}\n";
    let file = File { path: "gateway/pool.rs".into(), text: text.into() };
    assert!(file.escapes().is_empty());
    let text = "mod tests {\n    use super::super::Thing;\n}\nuse super::super::cli;\n";
    let file = File { path: "gateway/pool.rs".into(), text: text.into() };
    assert_eq!(file.escapes(), ["use super::super::cli;"]);
    let room = File { path: "gateway/mod.rs".into(), text: "use super::cli;\n".into() };
    assert_eq!(room.escapes(), ["use super::cli;"]);
}

/// The cycles of a small crate in which `a/one.rs` imports from `b/two.rs`, which has this text.
fn cycles_with(text: &str) -> Vec<String> {
    let files = [
        ("lib.rs", "pub use a::Renamed as Front;"),
        ("a/mod.rs", "pub use self::{one::One as Renamed, other::*};"),
        ("a/one.rs", "use crate::b::Two; pub struct One;"),
        ("a/other.rs", "pub struct Other;"),
        ("b/mod.rs", "pub(crate) use two::*; struct Whole(Two);"),
        ("b/three.rs", "pub fn three(_: crate::Front) {}"),
        ("b/two.rs", &format!("{text}\npub struct Two;")),
    ];
    imports::cycles(&files.map(|(path, text)| File { path: path.into(), text: text.into() }))
}

#[test]
fn a_cycle_is_found_however_its_imports_are_written() {
    for text in [
        "use crate::a::one::One;",
        "use super::super::a::{Other, one::{One as _},};",
        "use crate::Front;",
        "use crate::a::{self}; fn f() { a::Renamed::new::<u8>() }",
        "use crate::a::*; fn f(_: Renamed) {}",
        "pub use crate::Front; fn f(_: Front) {}",
        "#[cfg(test)] mod tests; use crate::Front;",
        "struct S { #[cfg(test)] a: u8, b: crate::Front }",
        r#"fn f<'a>(_: &'a u8) { g('"', '\'', r"\", "//", crate::Front) }"#,
    ] {
        assert_eq!(cycles_with(text), ["a/one.rs -> b/two.rs (Two) -> a/one.rs (One)"], "{text}");
    }
    assert_eq!(
        cycles_with("use super::three::three;"),
        ["a/one.rs -> b/two.rs (Two) -> b/three.rs (three) -> a/one.rs (One)"]
    );
}

#[test]
fn comments_tests_re_exports_and_enclosing_modules_make_no_cycle() {
    for text in [
        "use crate::a::Other;",
        "use super::Whole;",
        "use time::time;",
        "pub(crate) use crate::Front;",
        "/* crate::Front */ /// See [`crate::Front`].",
        r##"const S: [&str; 2] = ["\" crate::Front", r#"" crate::Front"#];"##,
        "#[cfg(test)] mod tests { fn f() {} use crate::Front; }",
        "#[cfg(test)] fn f() -> Result<u8, crate::Front> {}",
    ] {
        assert_eq!(cycles_with(text), [""; 0], "{text}");
    }
}
