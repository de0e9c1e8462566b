//! A result replaces only an earlier result.

use std::{fs, os::unix::fs::symlink, process::Command};

use crate::day::Day;

#[test]
fn no_link_and_no_fifo_is_replaced() {
    let day = Day::new();
    day.run();
    day.save("notes.txt", "my notes");
    for name in ["reconciled/charged.csv", "paid-twice.csv"] {
        let path = day.path(name);
        fs::remove_file(&path).ok();
        for target in [None, Some("notes.txt"), Some("missing")] {
            match target {
                Some(target) => symlink(day.path(target), &path).unwrap(),
                None => assert!(Command::new("mkfifo").arg(&path).status().unwrap().success()),
            }
            let kind = path.symlink_metadata().unwrap().file_type();
            let is_list = name == "paid-twice.csv";
            let printed = if is_list {
                day.command(&["paid-twice", "--keys=keys.json"])
            } else {
                day.repeat()
            };
            // The other results of the earlier run are gone, too.
            printed.is_refused(&format!("{name} is a symbolic link or not a regular file"));
            assert_eq!(path.symlink_metadata().unwrap().file_type(), kind);
            assert_eq!(fs::read_to_string(day.path("notes.txt")).unwrap(), "my notes");
            fs::remove_file(&path).unwrap();
        }
    }
}

#[test]
fn no_input_is_deleted() {
    let day = Day::new();
    day.save("charged.csv", day.export());
    for more in [&[][..], &["--mistyped"]] {
        let printed = day.run_only(&[&["--export", "shop=charged.csv", "--out=."], more].concat());
        assert_eq!(
            (printed.code, fs::read_to_string(day.path("charged.csv")).unwrap()),
            (2, day.export())
        );
    }
    day.command(&["paid-twice", "--keys=keys.json", "--out=./keys.json"])
        .is_refused("would replace");
    assert_eq!(fs::read_to_string(day.path("keys.json")).unwrap(), day.list());
}

#[test]
fn the_commands_to_paste_have_the_folder_and_the_address() {
    let printed = Day::new().run_with(&["--out", "Ann's day", "--admin", "http://127.0.0.1:1"]);
    printed.says(r"keys resolve --answers 'Ann'\''s day/resolve.csv' --reason 'paid in the shop' --admin http://127.0.0.1:1");
}

#[test]
fn no_command_takes_a_file_that_is_not_meant_for_it() {
    let mut day = Day::new();
    day.lost("", 0);
    day.stored("0100", -3600, 201);
    day.lost("0300", 0);
    day.paid("0300", 1);
    day.run();
    day.command(&["paid-twice", "--keys=keys.json", "--out=reconciled/twice.csv"]);
    for (command, files) in [
        (["release", "--ids"], ["resolve", "check", "charged", "twice"]),
        (["resolve", "--answers"], ["release", "check", "charged", "twice"]),
    ] {
        for file in files.map(|file| format!("reconciled/{file}.csv")) {
            day.command(&[&command[..], &[&file, "--reason=r", "--yes"]].concat())
                .says("nothing was changed");
        }
    }
}
