//! What `keys list` prints for many pages, and what it leaves behind when it fails.

use std::sync::atomic::{AtomicUsize, Ordering};

use oncegate_testing::{Home, Script, Step, Upstream, answer};
use serde_json::{Value, json};

use super::{CommandOutput, command, fake_admin};

const FORMATS: [&[&str]; 3] = [&[], &["--csv"], &["--json"]];

fn key(number: usize, references: &Value) -> Value {
    let mut key = fake_admin::key(&format!("{number:016x}"), "unknown");
    key["references"] = references.clone();
    key
}

fn page(keys: &[Value], unreadable: &[&str], next: Option<&str>) -> Script {
    let page = json!({ "keys": keys, "unreadable": unreadable, "next": next });
    answer("200 OK", "", page.to_string())
}

/// An admin API that sends these responses in turn, and then begins again.
fn admin_api(responses: Vec<Script>) -> Upstream {
    let requests = AtomicUsize::new(0);
    Upstream::scripted(move |_| {
        responses[requests.fetch_add(1, Ordering::SeqCst) % responses.len()].clone()
    })
}

async fn list(api: &Upstream, words: &[&str], environment: &[(&str, &str)]) -> CommandOutput {
    let url = format!("http://{}", api.address);
    command(&[&["keys", "list", "--admin", &url], words].concat(), environment, "").await
}

#[tokio::test]
async fn the_pages_of_a_list_are_printed_as_one() {
    let keys = [key(1, &json!({ "order": "ä,1" })), key(2, &json!({ "cart": "a\tlong\none" }))];
    let api = admin_api(vec![
        page(&keys[..1], &["aa"], Some("one")),
        page(&[], &[], Some("two")),
        page(&keys[1..], &["bb"], Some("three")),
    ]);
    let omissions = "unreadable: aa\nunreadable: bb\nthere are more: --after three\n";

    let table = list(&api, &["--limit=2"], &[]).await;
    let csv = list(&api, &["--limit=2", "--csv"], &[]).await;
    let json = list(&api, &["--limit=2", "--json"], &[]).await;

    let rows = "STATE    ROUTE  ATTEMPT  AGE  GATEWAY  REFERENCES       ID\n\
                unknown  r      1        0s   g        order=ä,1        0000000000000001\n\
                unknown  r      1        0s   g        cart=a\u{fffd}long\u{fffd}one  0000000000000002\n";
    assert_eq!((table.code, table.text), (0, format!("{rows}{omissions}")));
    let rows = "id,fencing_token,state,route,since,cause,method,path,key,request_id,probe,status,body,\
                ref.cart,ref.order\n\
                0000000000000001,t7,unknown,r,s,,,,,q,,,,,\"ä,1\"\n\
                0000000000000002,t7,unknown,r,s,,,,,q,,,,a\u{fffd}long\u{fffd}one,\n";
    assert_eq!((csv.code, &*csv.text, &*csv.error), (0, rows, omissions));
    let whole = json!({ "keys": keys, "unreadable": ["aa", "bb"], "next": "three" });
    assert_eq!((json.code, json.text), (0, format!("{whole:#}\n")));
}

#[tokio::test]
async fn a_list_that_asks_early_reads_each_page_once_and_ignores_a_wrong_guess() {
    let api = Upstream::scripted(|request| {
        // The escape in the second cursor leads to a wrong guess.
        let (number, next) = match request.target.split_once("after=").map(|(_, after)| after) {
            None => (1, r#""one""#),
            Some("one") => (2, r#""tw\u006f""#),
            Some("two") => (3, "null"),
            Some(_) => (4, "null"),
        };
        let key = key(number, &json!({}));
        answer("200 OK", "", format!(r#"{{"keys":[{key}],"unreadable":[],"next":{next}}}"#))
    });

    let listed = list(&api, &["--limit=5000", "--json"], &[]).await;

    let keys = [1, 2, 3].map(|number| key(number, &json!({})));
    let whole = json!({ "keys": keys, "unreadable": [], "next": null });
    assert_eq!((listed.code, listed.text), (0, format!("{whole:#}\n")));
    assert_eq!(api.all().iter().filter(|it| it.target.ends_with("after=one")).count(), 1);
}

#[tokio::test]
async fn an_empty_list_is_whole_json() {
    let listed = list(&admin_api(vec![page(&[], &[], None)]), &["--json"], &[]).await;

    let whole = json!({ "keys": [], "unreadable": [], "next": null });
    assert_eq!((listed.code, listed.text), (0, format!("{whole:#}\n")));
}

#[tokio::test]
async fn a_list_that_breaks_off_never_looks_complete() {
    let problem = json!({ "code": "ledger-unavailable", "detail": "no quorum" });
    for failure in [
        vec![Step::Close],
        answer("503 Service Unavailable", "", problem.to_string()),
        answer("200 OK", "", r#"{"keys":[]}"#),
        answer("200 OK", "", r#"{"keys":[],"unreadable":[],"next":null"#),
    ] {
        let api = admin_api(vec![page(&[key(1, &json!({}))], &[], Some("one")), failure]);
        for format in FORMATS {
            let listed = list(&api, format, &[]).await;

            assert!(listed.code == 1 && listed.error.contains("list is incomplete"), "{listed:?}");
            if format != ["--json"] {
                assert_eq!(listed.text, "");
                continue;
            }
            assert!(listed.text.contains("0000000000000001"), "it streams: {listed:?}");
            assert!(serde_json::from_str::<Value>(&listed.text).unwrap_err().is_eof());
            let release = ["keys", "release", "--ids", "-", "--reason", "r", "--yes"];
            let url = format!("http://{}", api.address);
            let release = [&release[..], &["--admin", &url]].concat();
            assert_eq!(command(&release, &[], &listed.text).await.code, 2);
        }
    }
}

#[tokio::test]
async fn a_list_that_cannot_be_written_fails() {
    let api = admin_api(vec![page(&[key(1, &json!({}))], &[], None)]);
    for format in FORMATS {
        let mut list = tokio::process::Command::new(env!("CARGO_BIN_EXE_oncegate"));
        list.args(["keys", "list", "--admin", &format!("http://{}", api.address)]).args(format);
        list.stdout(std::fs::File::options().write(true).open("/dev/full").unwrap());
        list.stderr(std::process::Stdio::piped());

        let ended = list.spawn().unwrap().wait_with_output().await.unwrap();

        let error = String::from_utf8(ended.stderr).unwrap();
        assert_eq!(ended.status.code(), Some(1), "{error}");
        assert!(error.contains("could not write the output"), "{error}");
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_list_that_outgrows_its_memory_is_the_same_with_and_without_a_temporary_folder() {
    let note = "x".repeat(10_000);
    let keys: Vec<_> = (0..2000).map(|number| key(number, &json!({ "note": note }))).collect();
    let api =
        admin_api(vec![page(&keys[..1000], &[], Some("one")), page(&keys[1000..], &[], None)]);
    let home = Home::new();
    let folder = home.path().to_str().unwrap();
    let words = ["--limit=2000000", "--csv"];

    let with_file = list(&api, &words, &[("TMPDIR", folder)]).await;
    let in_memory = list(&api, &words, &[("TMPDIR", &format!("{folder}/missing"))]).await;

    let row = |number| format!("{number:016x},t7,unknown,r,s,,,,,q,,,,{note}");
    assert!(with_file.text.lines().skip(1).eq((0..2000).map(row)));
    assert_eq!((with_file.code, &*with_file.error), (0, ""));
    assert_eq!(std::fs::read_dir(folder).unwrap().count(), 0);
    assert_eq!((in_memory.code, in_memory.text == with_file.text), (0, true));
    assert_eq!(in_memory.error.matches("stays in memory").count(), 1, "{}", in_memory.error);
}
