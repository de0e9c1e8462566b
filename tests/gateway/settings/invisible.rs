//! A name with an invisible character matches nothing. It is refused, unless `allow` names it.

use oncegate::IdempotencyLayer;
use oncegate_testing::{Config, Gateway, Home, Upstream, answer, post, run_with};

const ALLOW: &str = "allow: [invisible-character]";

async fn command(name: &str, home: &Home, environment: &[(&str, &str)]) -> (bool, String) {
    let output =
        run_with(&[name, "--config", home.file().to_str().unwrap()], environment, "").await;
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[tokio::test]
async fn check_refuses_them_in_each_name_and_pointer() {
    let (api, home) = (Upstream::start(), Home::new());
    let verifiers = "verifiers: { v: { jwt: { issuer: the-issuer, audience: the-api, \
                     secrets: 'a\u{a0}secret can have any character at all' }, require: { role: clerk } } }";
    let rules = "verifier: v, scope: ['claim:sub'], required: false, key: { from: '/clé id' }, \
                 references: { order: /order }, fingerprint: { body: json, ignore: [/sent] }, \
                 response_rules: [{ status: 409, body: { /code: busy }, then: release }]";
    let config = Config { rules: rules.into(), ..Config::to(api.address) }.top(verifiers);
    home.write(&config);
    let (passes, text) = command("check", &home, &[]).await;
    assert!(passes, "{text}");

    let names = ["the-issuer", "the-api", "/order", "/sent", "/code"];
    let characters = "\u{a0}\u{200b}\u{ad}\u{202e}\u{3164}\u{fe0f}\t ".chars();
    for (name, character) in
        characters.map(|it| ("/clé id", it)).chain(names.map(|it| (it, '\u{2060}')))
    {
        home.write(&config);
        home.change(name, &format!("{name}{character}"));
        let (passes, text) = command("check", &home, &[]).await;
        assert!(
            !passes && text.contains(&format!("U+{:04X}", u32::from(character))),
            "{name}: {text}"
        );
    }
    let (_, text) = command("doctor", &home, &[]).await;
    assert!(
        text.contains("a start or a reload refuses") && text.contains("[invisible-character]"),
        "{text}"
    );

    home.write(&config.top("log:\n  level:\u{a0}info"));
    assert!(command("check", &home, &[]).await.1.contains("a no-break space follows"));
}

#[tokio::test]
async fn a_message_a_claim_or_a_file_can_have_them() {
    let message = "Réessayez\u{a0}! \u{26a0}\u{fe0f} \u{1f468}\u{200d}\u{1f4bb}";
    let api = Upstream::always(answer("409 Busy", "", format!(r#"{{"text":"{message}"}}"#)));
    let home = Home::new();
    home.save(message, r#"{"keys":[]}"#);
    let jwks = home.path().join(message);
    let config = Config::to(api.address)
        .durable()
        .rules(&format!("response_rules: [{{ body: {{ /text: '{message}' }}, then: store }}]"))
        .top(&format!(
            "verifiers: {{ v: {{ jwt: {{ issuer: id, audience: api, jwks: '{}' }}, \
             require: {{ group: '{message}' }} }} }}",
            jwks.display()
        ));
    let gateway = home.start(&config).await;
    let (passes, text) = command("check", &home, &[]).await;
    assert!(passes && !text.contains("invisible"), "{text}");
    gateway.ask(&post("k")).await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(api.count(), 1);

    home.change(&format!("/text: '{message}'"), "/text: 'busy\u{200b}'");
    let (passes, text) = command("check", &home, &[]).await;
    assert!(passes && text.contains("U+200B"), "{text}");
}

#[tokio::test]
async fn a_start_or_a_reload_refuses_them() {
    let api = Upstream::start();
    let sound = Config::to(api.address).durable();
    let flawed = sound.clone().rules("required: false, key: { from: \"/id\u{a0}\" }");
    let (gateway, used) = Gateway::start(&sound).await;
    used.write(&flawed);
    assert!(gateway.reload().await["reason"].to_string().contains("U+00A0"));
    gateway.kill();

    for home in [used, Home::new()] {
        let (code, log) = home.fail(&flawed).await;
        assert!(code == 2 && log.contains("U+00A0"), "{log}");
    }
}

#[tokio::test]
async fn a_file_that_has_served_with_them_needs_allow_and_keeps_its_keys() {
    let api = Upstream::start();
    let config = Config::to(api.address).durable().rules(
        r#"key: { from: ["/id\u200b", "/part\t"] }, fingerprint: { body: json, ignore: ["/sent\u00a0"] }"#,
    );
    let (gateway, home) = Gateway::start(&config.clone().top(ALLOW)).await;
    let request = post("k").without("Idempotency-Key").body(r#"{"id\u200b":"a","part\t":"b"}"#);
    assert_eq!(gateway.ask(&request).await.status, 201);
    gateway.kill();

    let (code, log) = home.fail(&config).await;
    assert!(code == 2 && log.contains("write `invisible-character` into `allow`"), "{log}");

    let gateway = home.start(&config.top(ALLOW)).await;
    assert!(command("check", &home, &[("MAINPID", &gateway.pid().to_string())]).await.0);
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");
    assert!(gateway.ask(&request).await.is_replay());
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn the_layer_refuses_them_unless_they_are_allowed() {
    let home = Home::new();
    let sound = IdempotencyLayer::builder("pay").scope(["x-api-key"]).file(home.ledger());
    sound.init().await.unwrap();
    let key = sound.clone().key_from(["/id\u{200b}"]);
    let reference = sound.set("idempotency.references.order", "/order\u{200b}");
    for builder in [key.clone(), key.clone().memory(), reference.clone()] {
        assert!(builder.build().await.unwrap_err().to_string().contains("U+200B"));
    }
    for builder in [key, reference.memory()] {
        builder
            .set("allow", "invisible-character")
            .build()
            .await
            .unwrap()
            .shutdown()
            .await
            .unwrap();
    }
}
