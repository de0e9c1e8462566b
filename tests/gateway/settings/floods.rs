//! Inputs with thousands of parts get an error, and the gateway goes on serving.

use std::fmt::Write as _;

use oncegate_testing::{Config, Gateway, Request, Upstream, ask, post};
use serde_json::{Map, Value, json};

use crate::operator::{TOKEN, keys, left_unknown, start};

const MANY: usize = 25_000;

#[tokio::test]
async fn the_admin_api_takes_as_many_header_lines_as_the_proxy() {
    let (upstream, gateway, _home) = start(|config| config).await;
    let id = left_unknown(&gateway, "k").await;
    let send = async |path: &str, body: Value| {
        let request = Request::new("POST", &format!("/api/v1/keys/{path}"));
        let request = request.header("Authorization", format!("Bearer {TOKEN}"));
        let request = request.header("Content-Type", "application/json").body(body.to_string());
        ask(gateway.admin, &request).await.status
    };
    let resolve = async |names: Vec<String>| {
        let headers: Vec<_> = names.iter().map(|name| [name, "1"]).collect();
        send(&format!("{id}/resolve"), json!({ "reason": "r", "status": 201, "headers": headers }))
            .await
    };
    let different =
        |count: usize| (0..count).map(|number| format!("x{number}")).collect::<Vec<_>>();

    for names in [different(MANY), vec!["x".to_owned(); MANY], different(257)] {
        assert_eq!(resolve(names).await, 400);
    }
    let scope: Map<_, _> = different(MANY).into_iter().map(|name| (name, "1".into())).collect();
    assert_eq!(
        send("lookup", json!({ "route": "charges", "key": "k", "scope": scope })).await,
        400
    );
    let lines = different(MANY).join(": 1\n") + ": 1\n";
    let refused =
        keys(&gateway, &["lookup", "k", "--route", "charges", "--scope-from", "-"], &lines).await;
    assert!(refused.code == 2 && refused.error.contains("at most 256 lines"), "{refused:?}");

    assert_eq!(resolve(different(256)).await, 200);
    let replay = gateway.ask(&post("k")).await;
    assert_eq!((replay.status, replay.header("x255"), upstream.count()), (201, Some("1"), 1));
}

#[tokio::test]
async fn a_reload_of_too_many_values_is_refused() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address);
    let (gateway, home) = Gateway::start(&config).await;
    let (mut headers, mut scope) = (String::new(), String::new());
    for number in 0..MANY {
        write!(headers, "x{number}: a,").unwrap();
        write!(scope, "x{number},").unwrap();
    }
    let tracing =
        format!("tracing: {{ endpoint: 'http://127.0.0.1:1', headers: {{ {headers} }} }}");
    for (changed, why) in [
        (
            config.clone().top(&format!("x-values: [{}]", "1,".repeat(1_000_000))),
            "over 1000000 lines and values",
        ),
        (config.clone().top(&tracing), "25000 entries, and the limit is 10000"),
        (
            config.clone().admin(&format!("operators: {{ {headers} }}")),
            "admin.operators: has 25000 entries",
        ),
        (Config { rules: format!("scope: [{scope}]"), ..config.clone() }, "has over 100 parts"),
    ] {
        home.write(&changed);
        assert!(gateway.reload().await["message"].as_str().unwrap().starts_with("reload refused"));
        gateway.says(why).await;
        assert_eq!(gateway.ask(&post("k")).await.status, 201);
    }
    assert_eq!(upstream.count(), 1);
}
