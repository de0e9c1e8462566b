//! What `init` says about a load balancer, shadow mode, refunds and a path that comes later.

use std::fs;

use super::{
    adding::follow,
    answers::assert_has,
    recipes::{load, talk},
};

const KEYS: &str = "--recipe keys --path /pay --caller X-Apikey";
const API: &str = "--upstream http://api.test";
const PRODUCTION: &str = "--production --ledger zookeeper --store a:1,b:1,c:1 --heap 1GiB";
const UNTRUSTED: &str = "trusts no load balancer on another machine";

/// Returns what `init` has printed, and its file.
fn init(flags: &str) -> (String, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let printed = talk(&file, &format!("{API} {flags}"), &[]).1.unwrap();
    (printed, fs::read_to_string(file).unwrap())
}

#[test]
fn production_names_the_load_balancer_unless_behind_does() {
    let (printed, file) = init(&format!("{KEYS} {PRODUCTION}"));
    assert_has(&printed, &[UNTRUSTED, "sees HTTP in place of HTTPS", "`--behind ADDRESS`"]);
    assert_has(&file, &["127.0.0.1", "::1"]);
    for behind in ["10.0.0.7", "127.0.0.1,::1", "none"] {
        let (printed, _) = init(&format!("{KEYS} {PRODUCTION} --behind {behind}"));
        assert!(!printed.contains(UNTRUSTED) && !printed.contains("listen.address"), "{printed}");
    }
    let (printed, _) = init(&format!("{KEYS} {PRODUCTION} --listen 0.0.0.0:8080"));
    assert_has(&printed, &["one address for all clients", "`--behind`"]);
    assert!(!init(KEYS).0.contains(UNTRUSTED));
}

#[test]
fn the_note_of_shadow_mode_names_each_setting_that_only_the_recipe_keys_has() {
    let (printed, watching) = init(&KEYS.replace("keys", "watch"));
    let (_, protecting) = init(KEYS);
    let settings = protecting.lines().flat_map(|line| line.split(" #").next().unwrap().split(", "));
    let names = settings.filter_map(|setting| Some(setting.trim().split_once(": ")?.0));
    let lacking: Vec<_> = names.filter(|name| !watching.contains(&format!("{name}:"))).collect();
    assert!(lacking.len() >= 2, "{lacking:?}");
    for name in lacking {
        assert!(printed.contains(&format!("`{name}: ")), "{name}: {printed}");
    }
}

#[test]
fn several_paths_with_an_order_come_with_the_note_about_refunds() {
    for (flags, has_note) in [
        ("--path /refund --order /order", true),
        ("--path /refund", false),
        ("--order /order", false),
    ] {
        let (printed, _) = init(&format!("{KEYS} {flags}"));
        assert_eq!(printed.contains("refunds often name the charge"), has_note, "{printed}");
    }
}

#[test]
fn the_steps_for_a_new_path_name_the_file_that_has_the_admin_address() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    talk(&file, &format!("{API} {KEYS} --admin 0.0.0.0:9191"), &[]).1.unwrap();

    let flags = format!("{} --shadow", KEYS.replace("/pay", "/payouts"));
    let steps = talk(&file, &flags, &[]).1.unwrap();

    let config = format!("--config {}\n", file.display());
    assert_has(&steps, &[&format!("reload {config}"), &format!("report {config}")]);
}

#[test]
fn a_repeated_command_first_says_how_to_add_a_path_and_that_works() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let command = format!("{API} {KEYS} {PRODUCTION} --behind 10.0.0.7");
    talk(&file, &command, &[]).1.unwrap();

    let error = talk(&file, &format!("{command} --path /payouts"), &[]).1.unwrap_err();

    assert!(error.lines().next().unwrap().contains("To add a path, give `init` only"), "{error}");
    let steps = talk(&file, &KEYS.replace("/pay", "/payouts"), &[]).1.unwrap();
    assert_has(&steps, &["path_prefix: /payouts", "store_key: always"]);
    assert_eq!(load(&file).routes.len(), 2);
}

#[test]
fn production_prints_the_result_then_the_changes_then_the_steps_then_the_rest() {
    for target in ["", " --for docker", " --for helm"] {
        let (printed, _) = init(&format!("{KEYS} {PRODUCTION}{target}"));
        let parts =
            ["wrote ", "needs the order", "`--shadow`", "keys list", "this heap", "autopurge"];
        let places = parts.map(|part| printed.find(part));
        assert!(places[0] == Some(0) && places.is_sorted(), "{printed}");
    }
    let (printed, _) = init(&format!("{} {PRODUCTION}", KEYS.replace("keys", "watch")));
    assert!(!printed.contains("start no gateway"), "{printed}");
}

#[test]
fn a_later_path_of_your_api_can_begin_in_shadow_mode_as_its_steps_say() {
    for (recipe, has_step) in [
        ("keys --path /later --caller X-Apikey", true),
        ("keys --path /later --caller X-Apikey --receipts", true),
        ("order --path /later --caller X-Apikey --order /id", true),
        ("form --path /later --caller cookie:connect.sid", true),
        ("webhook --webhook stripe --path /later", true),
        ("watch --path /later --caller X-Apikey", false),
        ("stripe", false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, &format!("{API} {KEYS}"), &[]).1.unwrap();
        let printed = talk(&file, &format!("--recipe {recipe}"), &[]).1.unwrap();
        let step = printed.find("begin in shadow mode");
        assert_eq!(step.is_some(), has_step, "{printed}");
        if has_step {
            assert!(step < printed.find("Before line"), "{printed}");
            assert_has(&printed, &["again with `--shadow`"]);
            follow(&file, &talk(&file, &format!("--recipe {recipe} --shadow"), &[]).1.unwrap());
            let setup = load(&file);
            let route = setup.routes.iter().find(|route| route.watched.is_some());
            assert!(route.is_some_and(|route| route.name != "pay"), "{printed}");
        }
    }
}

#[test]
fn servers_with_commas_between_them_get_the_advice_to_repeat_the_option() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    for upstream in ["http://a:1,http://b:2", "a:1,b:2", "http://a:1 --upstream http://b,http://c"]
    {
        let error = talk(&file, &format!("{KEYS} --upstream {upstream}"), &[]).1.unwrap_err();
        assert_has(&error, &["--upstream: ", "repeat the option"]);
    }
    talk(&file, &format!("{KEYS} --upstream http://a:1 --upstream http://b:2"), &[]).1.unwrap();
    assert_eq!(load(&file).upstreams[0].endpoints.len(), 2);
}
