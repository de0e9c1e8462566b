//! A command that can't read a response names the member, and prints no zero in its place.

use oncegate_testing::{Config, Gateway, Upstream, answer, post, run};
use serde_json::{Value, json};

#[tokio::test]
async fn a_missing_or_mistyped_member_is_named() {
    let api = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(api.address)).await;
    gateway.ask(&post("k")).await;
    let key = gateway.look_up("k").await;
    let report = gateway.ask_api("/api/v1/report").await;
    let status = gateway.ask_api("/api/v1/status").await;
    let bodies = json!({
        "key": key,
        "list": { "keys": [key], "unreadable": [], "next": null },
        "find": { "match": key },
        "report": report,
        "status": status,
        "reload": { "gateway": "g", "warnings": [], "unchanged": false },
    });
    // The command, the object to change, its member, and the new value unless it is removed.
    let cases: [(&str, &str, &str, Option<Value>); 9] = [
        ("report", "/report", "held_back", None),
        ("report", "/report/attempts/charges", "failed", Some("3".into())),
        ("report", "/status", "unknown_keys", None),
        ("reload", "/reload", "unchanged", Some(1.into())),
        ("keys show abcd", "/key", "response", None),
        ("keys release abcd --reason r --yes", "/key", "fencing_token", Some(Value::Null)),
        ("keys list", "/list/keys/0", "state", Some("\u{1b}[2J".into())),
        ("keys list --csv", "/list", "next", None),
        ("keys find 17", "/find/match", "earlier_attempt_may_have_run", None),
    ];
    for (command, object, member, value) in cases {
        let mut bodies = bodies.clone();
        let object = bodies.pointer_mut(object).unwrap().as_object_mut().unwrap();
        object.remove(member).unwrap();
        object.extend(value.map(|value| (member.to_owned(), value)));
        let admin = Upstream::scripted(move |request| {
            let name = match request.target.split(['/', '?']).skip(3).collect::<Vec<_>>()[..] {
                ["keys", "find"] => "find",
                ["keys", "abcd"] => "key",
                ["keys", ..] => "list",
                [name, ..] => name,
                [] => unreachable!(),
            };
            answer("200 OK", "", format!("{}\n", bodies[name]))
        });
        let url = format!("http://{}", admin.address);

        let done = run(&command.split(' ').chain(["--admin", &url]).collect::<Vec<_>>()).await;

        let error = String::from_utf8(done.stderr).unwrap();
        assert_eq!((done.status.code(), &*done.stdout), (Some(1), &[][..]), "{command}: {error}");
        assert!(
            error.contains(&format!("{member}`")) && !error.contains('\u{1b}'),
            "{command}: {error}"
        );
        assert!(admin.all().iter().all(|request| !request.target.ends_with("/release")));
    }
}
