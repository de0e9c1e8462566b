//! `oncegate try`, which shows which duplicates of a request a file stops.

mod advice;
mod forms;
mod input;
mod offline;
mod prediction;
mod responses;

use std::{fmt::Write, process::Output};

use hmac::{Hmac, KeyInit, Mac};
use oncegate_testing::{Config, Home, Request, post, run};
use serde_json::Value;
use sha2::Sha256;

/// It is long enough for a JWT.
const SECRET: &str = "whsec_the-secret-of-the-tests-of-try";

/// The exit code of the command, and all that it has printed.
struct Tried {
    code: i32,
    text: String,
}

fn file(rules: &str) -> Config {
    let config = Config::to(([127, 0, 0, 1], 9).into());
    if rules.starts_with("scope:") {
        Config { rules: rules.into(), ..config }
    } else {
        config.rules(rules)
    }
}

fn for_webhook(secret: &str) -> Config {
    Config { rules: "verifier: events".into(), ..file("") }.top(&format!(
        "verifiers: {{ events: {{ webhook: {{ sender: stripe, secrets: ['{secret}'] }} }} }}"
    ))
}

fn without_key() -> Request {
    post("").without("Idempotency-Key")
}

fn with_json(request: Request, body: &str) -> Request {
    request.header("Content-Type", "application/json").body(body)
}

fn multipart(request: Request, boundary: &str) -> Request {
    let part = "Content-Disposition: form-data; name=\"order\"\r\n\r\n7";
    request
        .header("Content-Type", format!("multipart/form-data; boundary={boundary}"))
        .body(format!("--{boundary}\r\n{part}\r\n--{boundary}--\r\n"))
}

fn hmac(message: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(SECRET.as_bytes()).unwrap();
    mac.chain_update(message).finalize().into_bytes().to_vec()
}

/// An event of Stripe, signed at `time`.
fn event(id: &str, time: u64) -> Request {
    let body = format!(r#"{{"id":"{id}"}}"#);
    let mut line = format!("t={time},v1=");
    for byte in hmac(&format!("{time}.{body}")) {
        write!(line, "{byte:02x}").unwrap();
    }
    with_json(without_key().header("Stripe-Signature", line), &body)
}

/// The second of the `requests` is that of `--again`.
async fn try_in(home: &Home, requests: &[Request], options: &[&str]) -> Tried {
    let mut words = vec!["try".to_owned(), format!("--config={}", home.file().display())];
    for (name, request) in ["request", "again"].into_iter().zip(requests) {
        home.save(name, request.bytes());
        words.push(format!("--{name}={}", home.path().join(name).display()));
    }
    let words: Vec<_> = words.iter().map(String::as_str).chain(options.iter().copied()).collect();
    run(&words).await.into()
}

async fn try_with(config: &Config, requests: &[Request]) -> Tried {
    let home = Home::new();
    home.write(config);
    try_in(&home, requests, &["--json"]).await
}

impl From<Output> for Tried {
    fn from(ended: Output) -> Self {
        let text = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        Self { code: ended.status.code().unwrap(), text }
    }
}

impl Tried {
    #[track_caller]
    fn assert_in(&self, member: &str, parts: &[&str]) {
        let text = self.json()[member].to_string();
        for part in parts {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    /// The error must not repeat the word "secret" from the input.
    #[track_caller]
    fn assert_refused(&self, said: &str) {
        let Self { code, text } = self;
        assert!(*code == 2 && text.contains(said) && !text.contains("secret"), "{said}: {text}");
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("no JSON: {}", self.text))
    }

    fn case(&self, name: &str) -> Value {
        self.json()["cases"]
            .as_array()
            .unwrap()
            .iter()
            .find(|it| it["case"] == name)
            .unwrap()
            .clone()
    }

    #[track_caller]
    fn assert(&self, code: i32, case: &str, runs: u32, advice: &[&str]) {
        let row = self.case(case);
        let has = |part: &&str| row["advice"].as_str().is_some_and(|text| text.contains(part));
        assert!(
            self.code == code && row["runs"] == runs && advice.iter().all(has),
            "exit {}: {row:#}",
            self.code
        );
    }
}
