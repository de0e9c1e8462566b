//! Values from `${file:PATH}`.

use std::fs;

use oncegate_testing::Home;
use rustix::fs::{CWD, Mode, mkfifoat};

use super::support::{MINIMAL, environment};
use crate::config::{Setup, render_errors};

const SECRET: &str = "correct-horse-battery-staple-0123456789";

/// Loads a configuration in `home`. Returns its `key_secret`, or its errors.
fn key_secret(home: &Home, written: &str) -> Result<String, String> {
    fs::write(home.file(), format!("{MINIMAL}key_secret: '{written}'")).unwrap();
    match Setup::load(&home.file(), &environment(&[("NAME", "${file:key}")])) {
        Ok(setup) => Ok(String::from_utf8_lossy(setup.config.key_secret.unwrap().expose()).into()),
        Err(errors) => Err(render_errors(&errors)),
    }
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn editors_and_shells_save_the_same_secret() {
    let (home, marked) = (Home::new(), format!("\u{feff}{SECRET}\r\n"));
    for contents in [
        SECRET.into(),
        format!("{SECRET}\n").into(),
        format!("{SECRET}\r\n").into(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        marked.clone().into_bytes(),
    ] {
        home.save("key", &contents);
        assert_eq!(key_secret(&home, "${file:key}").unwrap(), SECRET, "{contents:?}");
    }
}

#[test]
fn a_file_is_inserted_as_it_is_and_the_other_forms_keep_their_meaning() {
    let home = Home::new();
    home.save("key", "[${NAME},${file:key},$${,'#]\n");
    let absolute = format!("<${{file:{}/key}}>", home.path().display());
    for (written, value) in [
        (&*absolute, "<[${NAME},${file:key},$${,'#]>"),
        ("${file:-key}", "key"),
        ("$${file:key}", "${file:key}"),
        ("${NAME}", "${file:key}"),
    ] {
        assert_eq!(key_secret(&home, written).unwrap(), value);
    }
}

#[test]
fn an_unusable_file_gets_an_error_with_its_name_and_without_its_contents() {
    let home = Home::new();
    let refused = |name: &str, wrong: &str| {
        let error = key_secret(&home, &format!("${{file:{name}}}")).unwrap_err();
        assert!(error.contains(&format!("{name}` {wrong}; ")), "{error}");
        assert!(!error.contains("horse"), "{error}");
    };
    for (contents, wrong) in [
        (Vec::new(), "is empty"),
        ("\u{feff} \r\n".into(), "is empty"),
        (format!("{SECRET}\n\n").into(), "has more than one line"),
        (format!("{SECRET} \r\n").into(), "has a space at the start or the end of its line"),
        (utf16(SECRET, u16::to_le_bytes), "is not text"),
        (b"horse\xe9".to_vec(), "is not text"),
        (b"\xff\xfeh\0o".to_vec(), "is not text"),
        (SECRET.repeat(2000).into(), "is over 64 KiB"),
    ] {
        home.save("key", contents);
        refused("key", wrong);
    }
    refused("missing", "does not exist");
    mkfifoat(CWD, home.path().join("pipe"), Mode::RWXU).unwrap();
    fs::create_dir(home.path().join("folder")).unwrap();
    for name in ["pipe", "folder", "/dev/zero"] {
        refused(name, "is a folder, a pipe or a device");
    }
    for written in ["${file:}", "${file:key:-default}", "${file:${NAME}}"] {
        assert!(key_secret(&home, written).unwrap_err().contains("needs a plain path"));
    }
}
