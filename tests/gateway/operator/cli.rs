//! The commands and their exit codes, which scripts rely on.

use oncegate_testing::{Config, Gateway, Home, Refusing, Upstream, post, run};

#[tokio::test]
async fn check_passes_a_file_that_can_be_used_and_warns() {
    let home = Home::new();
    home.write(&Config::to(([127, 0, 0, 1], 9000).into()));
    let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
    assert_eq!(checked.status.code(), Some(0), "{checked:?}");
    let output = String::from_utf8(checked.stdout).unwrap();
    assert!(output.contains("warning") && output.contains("durability"), "{output}");
}

#[tokio::test]
async fn check_prints_every_mistake_with_its_place_and_so_does_serve() {
    let home = Home::new();
    let config = Config::to(([127, 0, 0, 1], 9000).into())
        .limits("max_in_flight: none, buffered_bodies: 1")
        .rules("retention: { completed: 0s }, unknown_key: 1");
    home.write(&config);
    let file = home.file();
    for (command, exit) in [("check", 2), ("serve", 2)] {
        let ended = run(&[command, "--config", file.to_str().unwrap()]).await;
        assert_eq!(ended.status.code(), Some(exit), "{ended:?}");
        let output = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        for field in ["max_in_flight", "buffered_bodies", "completed", "unknown_key"] {
            let place = format!("{}:", file.display());
            let line = output.lines().find(|line| line.starts_with(&place) && line.contains(field));
            assert!(line.is_some(), "{field}: {output}");
        }
    }
}

#[tokio::test]
async fn a_file_that_is_missing_and_words_that_are_wrong_are_usage_errors() {
    for arguments in [
        &["check", "--config", "/nowhere/oncegate.yaml"][..],
        &["serve", "--config", "/nowhere/oncegate.yaml"],
        &["nonsense"],
        &[],
    ] {
        let ended = run(arguments).await;
        assert_eq!(ended.status.code(), Some(2), "{arguments:?}: {ended:?}");
    }
    assert_eq!(run(&["--version"]).await.status.code(), Some(0));
    assert_eq!(run(&["--help"]).await.status.code(), Some(0));
}

#[tokio::test]
async fn without_config_a_command_reads_the_file_of_init() {
    let home = Home::new();
    let check = async || {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_oncegate"));
        let ended = command.arg("check").current_dir(home.file().parent().unwrap()).output().await;
        let ended = ended.unwrap();
        (ended.status.code(), String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap())
    };
    let (code, text) = check().await;
    assert!(code == Some(2) && text.contains("`oncegate init`"), "{text}");

    home.write(&Config::to(([127, 0, 0, 1], 9000).into()).rules("ttl: 1h"));
    let (code, text) = check().await;
    assert!(code == Some(2) && text.contains("did you mean `retention`?"), "{text}");

    home.write(&Config::to(([127, 0, 0, 1], 9000).into()));
    assert_eq!(check().await.0, Some(0));
}

#[tokio::test]
async fn init_writes_a_configuration_that_runs_and_never_changes_a_file() {
    let home = Home::new();
    let file = home.file();
    let init = |answers: &[&str]| {
        let mut arguments = vec!["init", "--config", file.to_str().unwrap()];
        arguments.extend_from_slice(answers);
        let arguments: Vec<String> = arguments.into_iter().map(ToOwned::to_owned).collect();
        async move { run(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).await }
    };
    let upstream = Upstream::start();
    let url = format!("http://{}", upstream.address);
    let answers = ["--upstream", &url, "--path", "/v1/charges", "--caller", "X-Api-Key"];

    // Without a terminal, nobody can answer.
    let unanswered = init(&answers[..4]).await;
    assert_eq!(unanswered.status.code(), Some(2), "{unanswered:?}");
    assert!(String::from_utf8_lossy(&unanswered.stderr).contains("--caller"), "{unanswered:?}");
    let wrong = init(&["--upstream", "10.0.0.7:9000"]).await;
    assert_eq!(wrong.status.code(), Some(2), "{wrong:?}");
    assert!(String::from_utf8_lossy(&wrong.stderr).contains("has no scheme"), "{wrong:?}");
    assert!(!file.exists());

    let written = init(&answers).await;
    assert_eq!(written.status.code(), Some(0), "{written:?}");
    // The next command can be pasted, also if the program's path has a space.
    let printed = String::from_utf8(written.stdout).unwrap();
    let next = printed.lines().find(|line| line.contains(" serve --config")).unwrap();
    let mut shell = std::process::Command::new("bash");
    let words = shell.args(["-c", &format!("printf '%s|' {next}")]).output().unwrap().stdout;
    let wanted = format!("{}|serve|--config|{}|", env!("CARGO_BIN_EXE_oncegate"), file.display());
    assert_eq!(String::from_utf8(words).unwrap(), wanted);
    let checked = run(&["check", "--config", file.to_str().unwrap()]).await;
    assert_eq!(checked.status.code(), Some(0), "{checked:?}");
    let output = String::from_utf8(checked.stdout).unwrap();
    // The ledger is in the working directory, and the repository may be below `/tmp`.
    let mut warnings = output.lines().filter(|line| line.contains(": warning: "));
    assert!(warnings.all(|line| line.contains("[ledger-temporary]")), "{output}");

    let text = std::fs::read_to_string(&file).unwrap();
    let again = init(&answers).await;
    assert_eq!(again.status.code(), Some(2), "{again:?}");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), text);

    let ledger = std::env::current_dir().unwrap().join("oncegate.redb").display().to_string();
    assert!(text.contains(&ledger), "{text}");
    let text = text.replace(":8080", ":0").replace(":9090", ":0");
    let gateway = home.start_with(&text.replace(&ledger, home.ledger().to_str().unwrap())).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn schema_is_json() {
    let printed = run(&["schema"]).await;
    assert_eq!(printed.status.code(), Some(0));
    let schema: serde_json::Value = serde_json::from_slice(&printed.stdout).unwrap();
    assert!(schema["$schema"].as_str().unwrap().contains("json-schema.org"));
}

#[tokio::test]
async fn the_exit_code_of_health_says_whether_the_gateway_is_ready() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable().ledger("timeout: 100ms");
    let (gateway, _home) = Gateway::start(&config).await;
    let url = format!("http://{}", gateway.admin);
    assert_eq!(run(&["health", "--admin", &url]).await.status.code(), Some(0));
    gateway.limit_files(Some(0));
    assert_eq!(gateway.ask(&post("k")).await.status, 503);
    let unready = run(&["health", "--admin", &url]).await;
    assert_eq!(unready.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&unready.stderr).contains("not ready"), "{unready:?}");
    let of_image = ["health", "--exclude-ledger", "--admin", &url];
    assert_eq!(run(&of_image).await.status.code(), Some(0));
    gateway.kill();
    assert_eq!(run(&["health", "--admin", &url]).await.status.code(), Some(1));
    assert_eq!(run(&of_image).await.status.code(), Some(1));
}

/// The exit code and the output of `oncegate doctor`.
async fn examined(home: &Home) -> (Option<i32>, String) {
    let ended = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
    let output = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
    (ended.status.code(), output)
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn the_doctor_reports_a_file_in_use_and_the_upstreams() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let home = Home::new();
    home.write(&config);
    let (code, output) = examined(&home).await;
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("is missing or empty") && !home.ledger().exists(), "{output}");

    let gateway = home.start(&config).await;
    let (code, output) = examined(&home).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("in use by a running process"), "{output}");
    assert!(output.contains("; not examined: ledger"), "{output}");
    let line = output.lines().find(|line| line.contains("upstream")).unwrap();
    assert!(line.starts_with("ok ") && line.contains(&upstream.address.to_string()), "{output}");
    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    gateway.kill();
    let (code, output) = examined(&home).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("not closed cleanly"), "{output}");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn the_doctor_fails_without_an_upstream_and_refuses_a_file_with_mistakes() {
    let refusing = Refusing::new();
    let home = Home::new();
    home.write(&Config::to(refusing.address));
    let (code, output) = examined(&home).await;
    assert_eq!(code, Some(1), "{output}");
    let line = output.lines().find(|line| line.starts_with("FAIL")).unwrap();
    assert!(
        line.contains(&refusing.address.to_string()) && line.contains("is it running"),
        "{output}"
    );
    let ended = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
    let [lines, summary] = [ended.stdout, ended.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(summary.starts_with("1 failure, ") && !lines.contains("1 failure"), "{lines}{summary}");

    home.write(&Config::to(refusing.address).limits("max_in_flight: none"));
    let (code, output) = examined(&home).await;
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains("max_in_flight"), "{output}");
}

#[tokio::test]
async fn init_quotes_its_commands_and_warns_about_a_comma_in_the_audience() {
    let home = Home::new();
    let file = home.path().join("Jo's shop.yaml");
    let words = "init --upstream http://127.0.0.1:9000 --path /pay --caller claim:sub --audience a,b \
                 --issuer https://127.0.0.1:9001 --jwks https://127.0.0.1:9001/keys --config";
    let written = run(&words.split(' ').chain(file.to_str()).collect::<Vec<_>>()).await;

    let output = String::from_utf8_lossy(&written.stdout);
    let command = format!(r"serve --config '{}/Jo'\''s shop.yaml'", home.path().display());
    assert!(output.contains(&command), "{written:?}");
    assert!(output.contains("warning: --audience is one name"), "{output}");
}

#[tokio::test]
async fn the_doctor_recognizes_an_upstream_that_speaks_only_http2() {
    use hyper_util::rt::{TokioExecutor, TokioIo};

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let home = Home::new();
    home.write(&Config::to(listener.local_addr().unwrap()).upstream("connect_timeout: 20s"));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service = hyper::service::service_fn(|_| async {
                http::Response::builder().body(String::new())
            });
            let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            tokio::spawn(server.serve_connection(TokioIo::new(stream), service));
        }
    });
    let (code, output) = examined(&home).await;
    assert!(code == Some(1) && output.contains("speaks only HTTP/2"), "{output}");

    let upstream = Upstream::start();
    let (speaks_both, _home) = Gateway::start(&Config::to(upstream.address)).await;
    home.write(&Config::to(speaks_both.address));
    let (code, output) = examined(&home).await;
    assert_eq!(code, Some(0), "{output}");
}
