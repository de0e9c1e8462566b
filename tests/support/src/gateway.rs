//! Runs the real binary as a child process, and reads its log.

use std::{
    convert::Infallible,
    io::{BufRead, BufReader, Write},
    mem,
    net::{SocketAddr, TcpListener},
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::{Arc, Mutex, PoisonError},
};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde_json::Value;
use tempfile::TempDir;
use tokio::sync::watch;

use super::{
    Answer, Client, Config, Request, ask, eventually, get, poll_interval, soon, with_statements,
};

/// The folder of the configuration file and the ledger. It outlives its gateways.
pub struct Home(TempDir);

/// A running gateway. Dropping it kills the process, also when a test panics.
pub struct Gateway {
    child: Child,
    log: Log,
    pub address: SocketAddr,
    pub admin: SocketAddr,
}

/// A process that has replaced a gateway. Dropping it kills the process.
pub struct Replacement(Pid);

/// The lines that a process has written to standard error.
#[derive(Clone)]
struct Log {
    lines: Arc<Mutex<Vec<String>>>,
    /// The number of lines. The channel closes when the process has ended.
    count: watch::Receiver<usize>,
}

/// The table of all metrics.
const METRICS: &str = include_str!("../../../crates/core/src/telemetry/names.rs");

pub(super) fn binary() -> String {
    std::env::var("CARGO_BIN_EXE_oncegate").expect("cargo sets it for the tests of the gateway")
}

/// Runs a command until it ends.
pub async fn run(arguments: &[&str]) -> Output {
    run_with(arguments, &[], "").await
}

/// Like [`run`], with environment variables and standard input.
pub async fn run_with(arguments: &[&str], environment: &[(&str, &str)], input: &str) -> Output {
    soon("the end of a command", run_without_limit(arguments, environment, input)).await
}

async fn run_without_limit(
    arguments: &[&str],
    environment: &[(&str, &str)],
    input: &str,
) -> Output {
    let mut command = Command::new(binary());
    command.args(arguments).envs(environment.iter().copied());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let input = input.to_owned();
    let ended = tokio::task::spawn_blocking(move || {
        let mut child = command.spawn()?;
        // A command that does not read its input may have ended already.
        child.stdin.take().unwrap().write_all(input.as_bytes()).ok();
        child.wait_with_output()
    });
    ended.await.unwrap().unwrap()
}

// === impl Home ===

impl Home {
    pub fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn ledger(&self) -> PathBuf {
        self.path().join("ledger.redb")
    }

    pub fn file(&self) -> PathBuf {
        self.path().join("oncegate.yaml")
    }

    /// Writes the file without starting a gateway.
    pub fn write(&self, config: &Config) {
        std::fs::write(self.file(), config.text(self.ledger().to_str().unwrap())).unwrap();
    }

    /// Writes a file next to the configuration.
    pub fn save(&self, name: &str, contents: impl AsRef<[u8]>) {
        std::fs::write(self.path().join(name), contents).unwrap();
    }

    /// Replaces a part of the configuration file, and adds [the usual statements](with_statements).
    pub fn change(&self, from: &str, to: &str) {
        let text = std::fs::read_to_string(self.file()).unwrap();
        assert!(text.contains(from), "{text}");
        std::fs::write(self.file(), with_statements(&text.replacen(from, to, 1))).unwrap();
    }

    /// Lets gateways with this home's file use its ledger. Returns the exit code and the errors.
    pub async fn rebind(&self) -> (i32, String) {
        let output = run(&["keys", "rebind", "--config", self.file().to_str().unwrap()]).await;
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    }

    pub async fn start(&self, config: &Config) -> Gateway {
        self.start_with(&config.text(self.ledger().to_str().unwrap())).await
    }

    /// Starts a gateway with this file.
    pub async fn start_with(&self, text: &str) -> Gateway {
        self.start_under(text, &[]).await
    }

    /// Like [`start_with`](Self::start_with), with environment variables.
    pub async fn start_under(&self, text: &str, environment: &[(&'static str, String)]) -> Gateway {
        std::fs::write(self.file(), text).unwrap();
        let mut gateway = self.spawn(environment);
        gateway.learn_addresses().await;
        gateway
    }

    /// Runs a gateway that must fail to start. Returns its exit code and its log.
    pub async fn fail(&self, config: &Config) -> (i32, String) {
        self.fail_with(&config.text(self.ledger().to_str().unwrap())).await
    }

    /// Like [`fail`](Self::fail), with this file.
    pub async fn fail_with(&self, text: &str) -> (i32, String) {
        std::fs::write(self.file(), text).unwrap();
        let gateway = self.spawn(&[]);
        let log = gateway.log.clone();
        let code = gateway.exit_code().await;
        (code, log.text())
    }

    /// Starts a gateway that gets its port as systemd passes it.
    pub async fn start_on(&self, config: &Config, socket: &TcpListener) -> Gateway {
        self.write(config);
        let socket = OwnedFd::from(socket.try_clone().unwrap());
        let mut gateway = self.spawn_with(&[("SOCKET", "yes".into())], socket.into());
        gateway.learn_addresses().await;
        gateway
    }

    /// Starts a gateway with the file as it is, and does not wait for it. Like each start, it first
    /// creates a missing ledger file, unless the environment has `WITHOUT_INIT`.
    pub fn spawn(&self, environment: &[(&'static str, String)]) -> Gateway {
        self.spawn_with(environment, Stdio::null())
    }

    /// Runs `ledger init` if the configuration names a ledger file that is missing or empty. If that
    /// fails, the start reports why.
    fn create_ledger_file(&self, environment: &[(&'static str, String)]) {
        let text = std::fs::read_to_string(self.file()).unwrap_or_default();
        let mut words = text.split([' ', '\n', '\'', '"', ',', '}']);
        let Some(path) = words.find(|word| word.contains(".redb")) else { return };
        if !std::fs::metadata(path).is_ok_and(|file| file.len() > 0) {
            let mut command = Command::new(binary());
            command.args(["ledger", "init", "--config"]).arg(self.file());
            command.envs(environment.iter().map(|(name, value)| (name, value))).output().unwrap();
        }
    }

    fn spawn_with(&self, environment: &[(&'static str, String)], stdin: Stdio) -> Gateway {
        if environment.iter().any(|(name, _)| *name == "HOSTS") {
            crate::needs("user namespaces");
        }
        if environment.iter().all(|(name, _)| *name != "WITHOUT_INIT") {
            self.create_ledger_file(environment);
        }
        // Tests simulate a full disk by a limit on the size of files, whose signal must not kill.
        // `LIMIT` holds arguments of `ulimit`. `HOSTS` is a file that replaces /etc/hosts.
        // With `SOCKET`, standard input is the port of the gateway. `FLAGS` follow `serve`.
        let script = r#"
            trap '' XFSZ
            [ -z "$SOCKET" ] || { exec 3<&0 </dev/null; export LISTEN_FDS=1 LISTEN_PID=$$; }
            [ -z "$LIMIT" ] || ulimit $LIMIT
            [ -z "$HOSTS" ] || exec unshare --map-root-user --mount \
                sh -c 'mount --bind "$HOSTS" /etc/hosts && exec "$0" "$@"' "$0" "$@"
            exec "$0" "$@" $FLAGS"#;
        let mut child = Command::new("sh")
            .args(["-c", script, &binary(), "serve", "--config"])
            .arg(self.file())
            .envs(environment.iter().map(|(name, value)| (name, value)))
            .stdin(stdin)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stderr = child.stderr.take().unwrap();
        let nowhere = SocketAddr::from(([0; 4], 0));
        Gateway { child, log: Log::of(stderr), address: nowhere, admin: nowhere }
    }
}

// === impl Gateway ===

impl Gateway {
    /// Starts a gateway in a new folder.
    pub async fn start(config: &Config) -> (Self, Home) {
        let home = Home::new();
        (home.start(config).await, home)
    }

    pub async fn learn_addresses(&mut self) {
        let started = self.logged("gateway started").await;
        let address = |field: &str| started[field].as_str().unwrap().parse().unwrap();
        (self.address, self.admin) = (address("address"), address("admin"));
    }

    /// Starts a process that replaces this one, and returns once it has taken over. Both have the same
    /// addresses and the same log.
    pub async fn replace(&self) -> Replacement {
        let first = self.logged("gateway started").await;
        self.signal(Signal::USR2);
        self.logged_where("the start of the new process", |event| {
            event["message"] == "gateway started" && event["gateway"] != first["gateway"]
        })
        .await;
        let events = self.events();
        let pid = events.iter().rev().find_map(|event| event["pid"].as_i64()).unwrap();
        Replacement(Pid::from_raw(pid.try_into().unwrap()).unwrap())
    }

    /// Waits until the first process ends by itself. Unlike [`exit_code`](Self::exit_code), this
    /// doesn't wait for the one that has replaced it.
    pub async fn process_ended(&self) -> i32 {
        let pid = Pid::from_child(&self.child);
        let ended = tokio::task::spawn_blocking(move || {
            waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)
        });
        let status = soon("the end of the process", ended).await.unwrap().unwrap().unwrap();
        status.exit_status().expect("it ended by itself")
    }

    /// Sends `request` on a connection of its own and returns the answer.
    pub async fn ask(&self, request: &Request) -> Answer {
        ask(self.address, request).await
    }

    /// Sends `request` on a connection of its own, on which the answer will arrive.
    pub async fn send(&self, request: &Request) -> Client {
        let mut client = Client::connect(self.address).await;
        client.send(request).await;
        client
    }

    pub async fn ask_admin(&self, target: &str) -> Answer {
        ask(self.admin, &get(target)).await
    }

    /// Reads from the admin API, which takes only local names as the host.
    pub async fn ask_api(&self, target: &str) -> Value {
        ask(self.admin, &get(target).without("Host").header("Host", "localhost")).await.json()
    }

    /// Runs `oncegate keys` with these words. Returns its exit code and all that it prints.
    pub async fn keys(&self, words: &str) -> (i32, String) {
        let admin = format!("http://{}", self.admin);
        let words: Vec<_> =
            ["keys"].into_iter().chain(words.split(' ')).chain(["--admin", &admin]).collect();
        let done = tokio::select! {
            done = run_without_limit(&words, &[], "") => done,
            never = self.fail_when_decisions_stop() => match never {},
        };
        (
            done.status.code().unwrap(),
            String::from_utf8([done.stdout, done.stderr].concat()).unwrap(),
        )
    }

    /// Ends a test whose command hangs. One that decides about thousands of keys can be slow instead.
    async fn fail_when_decisions_stop(&self) -> Infallible {
        let mut read = self.log.lines.lock().unwrap().len();
        let mut has_decided = || {
            let events = self.log.events_after(&mut read);
            events.iter().any(|event| event["message"] == "operator acted")
        };
        loop {
            eventually("the end of a command, or its next decision", async || has_decided()).await;
        }
    }

    /// The admin API's view of a key of [`post`](super::post), or its error.
    pub async fn look_up(&self, key: &str) -> Value {
        self.look_up_on("charges", key).await
    }

    /// The same for another route.
    pub async fn look_up_on(&self, route: &str, key: &str) -> Value {
        let name = serde_json::json!({ "route": route, "key": key, "scope": { "X-Api-Key": "alice-secret" } });
        let request = Request::new("POST", "/api/v1/keys/lookup").without("Host");
        let request =
            request.header("Host", "localhost").header("Content-Type", "application/json");
        ask(self.admin, &request.body(name.to_string())).await.json()
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Sends SIGHUP. Returns the log line that says whether the reload was applied.
    /// Don't call it after `oncegate reload`, which can end before its own lines are in the log.
    pub async fn reload(&self) -> Value {
        let before = self.log.lines.lock().unwrap().len();
        let result = || {
            let is_result = |line: &&String| {
                line.contains("configuration reloaded") || line.contains("reload refused")
            };
            self.log.lines.lock().unwrap()[before..].iter().find(is_result).cloned()
        };
        self.signal(Signal::HUP);
        eventually("the end of a reload", async || result().is_some()).await;
        serde_json::from_str(&result().unwrap()).unwrap()
    }

    /// Kills the process with SIGKILL and waits for its end.
    pub fn kill(self) {
        drop(self);
    }

    /// Waits until the process ends by itself.
    pub async fn exit_code(mut self) -> i32 {
        let mut count = self.log.count.clone();
        soon("the end of the gateway", async { while count.changed().await.is_ok() {} }).await;
        self.child.wait().unwrap().code().expect("it ended by itself")
    }

    /// Limits the size of files that the process may write; `None` removes the limit.
    #[cfg(target_os = "linux")]
    pub fn limit_files(&self, bytes: Option<u64>) {
        use rustix::process::{Resource, Rlimit, prlimit};

        let limit = Rlimit { current: bytes, maximum: None };
        prlimit(Some(Pid::from_child(&self.child)), Resource::Fsize, limit).unwrap();
    }

    /// Waits for the first event with this message.
    pub async fn logged(&self, message: &str) -> Value {
        self.logged_where(message, |event| event["message"] == message).await
    }

    pub async fn logged_where(&self, what: &str, is_meant: impl Fn(&Value) -> bool) -> Value {
        let mut count = self.log.count.clone();
        let found = async {
            let mut read = 0;
            loop {
                let ended = count.has_changed().is_err();
                if let Some(event) = self.log.events_after(&mut read).into_iter().find(&is_meant) {
                    return Ok(event);
                }
                if ended {
                    return Err(self.log.text());
                }
                // An error means that the process has ended; the next round handles that.
                count.changed().await.ok();
            }
        };
        soon(what, found).await.unwrap_or_else(|log| panic!("{what} is not in the log:\n{log}"))
    }

    pub fn events(&self) -> Vec<Value> {
        self.log.events_after(&mut 0)
    }

    /// Waits for a text in the log, which can arrive after the response that it is about.
    pub async fn says(&self, text: &str) {
        eventually(text, async || self.log.text().contains(text)).await;
    }

    /// The log so far. To expect a text, use [`says`](Self::says).
    pub fn log_text(&self) -> String {
        self.log.text()
    }

    /// The sum of all series of `name` with these labels; 0 if there is none.
    pub async fn metric(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let families = ["", "_bucket", "_count", "_sum"].map(|end| name.strip_suffix(end));
        let exists = families.iter().flatten().any(|it| METRICS.contains(&format!("\"{it}\"")));
        assert!(exists, "there is no metric {name}");
        let text = String::from_utf8(self.ask_admin("/metrics").await.body).unwrap();
        let labels: Vec<_> = labels.iter().map(|(name, is)| format!("{name}=\"{is}\"")).collect();
        let series = text.lines().filter(|line| {
            let rest = line.strip_prefix(name);
            rest.is_some_and(|rest| rest.starts_with(['{', ' ']))
                && labels.iter().all(|label| line.contains(label))
        });
        series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    }

    /// Waits for the ledger. A gateway starts to listen without one after `ledger.timeout`.
    pub async fn ready(&self) {
        eventually("readiness", async || self.ask_admin("/readyz").await.status == 200).await;
    }

    /// Waits until the metric has this value.
    pub async fn metric_is(&self, name: &str, labels: &[(&str, &str)], value: f64) {
        let reached = async {
            while (self.metric(name, labels).await - value).abs() > f64::EPSILON {
                poll_interval().await;
            }
        };
        soon(&format!("{name} {labels:?} at {value}"), reached).await;
    }

    /// Waits until `count` requests have ended with this outcome.
    pub async fn counted(&self, outcome: &str, count: u32) {
        let labels = [("outcome", outcome)];
        self.metric_is("oncegate_requests_total", &labels, f64::from(count)).await;
    }

    /// Waits until `count` requests are waiting for another one with their key.
    pub async fn waiters(&self, count: u32) {
        self.metric_is("oncegate_waiters", &[], f64::from(count)).await;
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the last lines of a gateway's log:\n{}", self.log.end());
        }
        // Both fail if the process has ended already.
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

// === impl Replacement ===

impl Replacement {
    pub fn signal(&self, signal: Signal) {
        kill_process(self.0, signal).unwrap();
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        // It fails if the process has ended already.
        kill_process(self.0, Signal::KILL).ok();
    }
}

// === impl Log ===

impl Log {
    fn of(stderr: impl std::io::Read + Send + 'static) -> Self {
        let lines = Arc::<Mutex<Vec<String>>>::default();
        let (sender, count) = watch::channel(0);
        let log = Self { lines: Arc::clone(&lines), count };
        std::thread::spawn(move || {
            for line in BufReader::new(stderr).lines().map_while(Result::ok) {
                lines.lock().unwrap().push(line);
                sender.send_modify(|count| *count += 1);
            }
        });
        log
    }

    fn text(&self) -> String {
        self.lines.lock().unwrap().join("\n")
    }

    fn end(&self) -> String {
        let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        lines[lines.len().saturating_sub(15)..].join("\n")
    }

    /// The events in the lines after the first `read`, which it advances to the end.
    fn events_after(&self, read: &mut usize) -> Vec<Value> {
        let lines = self.lines.lock().unwrap();
        let lines = &lines[mem::replace(read, lines.len())..];
        lines.iter().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }
}
