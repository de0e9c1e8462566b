//! `oncegate rehearse`. Each test has two APIs: the file names `production`, and the command names `test`.

mod isolation;
mod lines;
mod refusals;

use std::{
    fs::{self, File},
    net::SocketAddr,
    process::{Child, Command},
};

use oncegate_testing::{Answer, Config, Home, Request, Upstream, ask, eventually, get, run_with};
use rustix::process::{Pid, Signal, kill_process};

/// A process of `oncegate rehearse`. Dropping it kills the process.
struct Rehearsal {
    child: Child,
    /// Has what the process prints.
    folder: Home,
}

const ANY_PORTS: [&str; 4] = ["--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"];

/// A file in shadow mode.
fn watching(production: &Upstream) -> Config {
    Config::to(production.address).rules("mode: watch")
}

fn home_with(config: &Config) -> Home {
    let home = Home::new();
    home.write(config);
    home
}

fn url(api: &Upstream) -> String {
    format!("http://{}", api.address)
}

// === impl Rehearsal ===

impl Rehearsal {
    /// Runs in `home`, so that it finds the file without `--config`.
    fn spawn(home: &Home, words: &[&str], environment: &[(&str, &str)]) -> Self {
        let folder = Home::new();
        let output = File::options().create(true).append(true).open(folder.path().join("output"));
        let output = output.unwrap();
        let child = Command::new(env!("CARGO_BIN_EXE_oncegate"))
            .arg("rehearse")
            .args(words)
            .envs(environment.iter().copied())
            .current_dir(home.path())
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .unwrap();
        Self { child, folder }
    }

    async fn start(home: &Home, test: &Upstream) -> Self {
        Self::start_with(home, &["--upstream", &url(test)], &[]).await
    }

    async fn start_with(home: &Home, words: &[&str], environment: &[(&str, &str)]) -> Self {
        let mut rehearsal = Self::spawn(home, &[words, &ANY_PORTS].concat(), environment);
        assert_eq!(rehearsal.start_or_end().await, None, "{}", rehearsal.text());
        rehearsal
    }

    /// Returns the exit code, unless it has started.
    async fn start_or_end(&mut self) -> Option<i32> {
        eventually("the start or the end", async || {
            self.text().contains("Stop with Ctrl-C") || self.child.try_wait().unwrap().is_some()
        })
        .await;
        self.child.try_wait().unwrap().and_then(|status| status.code())
    }

    /// Standard output and standard error.
    fn text(&self) -> String {
        fs::read_to_string(self.folder.path().join("output")).unwrap()
    }

    async fn says(&self, text: &str) {
        eventually(text, async || self.text().contains(text)).await;
    }

    /// The value in a row of the introduction.
    fn row(&self, label: &str) -> String {
        let text = self.text();
        let row = text.lines().find_map(|line| line.strip_prefix("  ")?.strip_prefix(label));
        row.unwrap().trim().to_owned()
    }

    fn address(&self, label: &str) -> SocketAddr {
        self.row(label).split('/').nth(2).unwrap().parse().unwrap()
    }

    async fn ask(&self, request: &Request) -> Answer {
        ask(self.address("gateway"), request).await
    }

    async fn ask_api(&self, token: &str, target: &str) -> Answer {
        self.send_to_api(token, get(target)).await
    }

    async fn send_to_api(&self, token: &str, request: Request) -> Answer {
        let request = request.without("Host").header("Host", "localhost");
        let request = request.header("Authorization", format!("Bearer {token}"));
        ask(self.address("console"), &request).await
    }

    /// Runs an operator's command as the introduction says. Returns whether it succeeds.
    async fn operate(&self, words: &str) -> bool {
        let (admin, token) = (format!("http://{}", self.address("console")), self.row("token"));
        let words: Vec<_> = words.split(' ').chain(["--admin", &admin]).collect();
        run_with(&words, &[("ONCEGATE_ADMIN_TOKEN", &token)], "").await.status.success()
    }

    /// The id of the only unknown key.
    async fn unknown_key(&self) -> String {
        let list = self.ask_api(&self.row("token"), "/api/v1/keys?state=unknown").await.json();
        list["keys"][0]["id"].as_str().unwrap_or_else(|| panic!("{list}")).to_owned()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Presses Ctrl-C, and returns all that the process has printed.
    async fn stop(mut self) -> String {
        self.signal(Signal::INT);
        eventually("the end", async || self.child.try_wait().unwrap().is_some()).await;
        assert!(self.child.wait().unwrap().success(), "{}", self.text());
        self.text()
    }
}

impl Drop for Rehearsal {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the rehearsal has printed:\n{}", self.text());
        }
        // Both fail if the process has ended already.
        self.child.kill().ok();
        self.child.wait().ok();
    }
}
