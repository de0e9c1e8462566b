//! A new process replaces a running one, and no client notices.

use std::{
    net::{SocketAddr, TcpListener},
    os::unix::fs::symlink,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use oncegate_testing::{
    Answer, Client, Config, Gateway, Home, Received, Request, Step, Upstream, answer, eventually,
    get, poll_interval, post, soon,
};
use rustix::process::Signal;
use tokio::task::JoinSet;

use crate::operator::who_is;

/// Holds the answers to the key `slow` and to `/slow`, and answers all others.
fn upstream() -> Upstream {
    Upstream::scripted(|received| {
        let mut script = answer("201 Created", "", received.key());
        if received.key() == "slow" || received.target == "/slow" {
            script.insert(0, Step::Wait);
        }
        script
    })
}

/// Clients that send requests without a pause, and connect again when they are asked to.
struct Clients {
    tasks: JoinSet<Vec<Answer>>,
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicUsize>,
}

impl Clients {
    fn start(address: SocketAddr, request: fn(String) -> Request) -> Self {
        let (stop, answered) = (Arc::<AtomicBool>::default(), Arc::<AtomicUsize>::default());
        let mut tasks = JoinSet::new();
        for client in 0..4 {
            let (stop, answered) = (Arc::clone(&stop), Arc::clone(&answered));
            tasks.spawn(async move {
                let mut answers = Vec::new();
                let mut connection = Client::connect(address).await;
                while !stop.load(Ordering::Relaxed) {
                    let request = request(format!("{client}-{}", answers.len()));
                    connection.send(&request).await;
                    let answer = connection.answer_to(&request).await;
                    if answer.header("connection") == Some("close") {
                        connection = Client::connect(address).await;
                    }
                    answers.push(answer);
                    answered.fetch_add(1, Ordering::Relaxed);
                }
                answers
            });
        }
        Self { tasks, stop, answered }
    }

    /// Waits until some more requests have been answered.
    async fn go_on(&self) {
        let enough = self.answered.load(Ordering::Relaxed) + 50;
        let reached = async {
            while self.answered.load(Ordering::Relaxed) < enough {
                poll_interval().await;
            }
        };
        soon("answers under load", reached).await;
    }

    /// Each of them must have this status.
    async fn all_answers(self, status: u16) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        let answers = soon("the last answers", self.tasks.join_all()).await.concat();
        for answer in &answers {
            assert_eq!(answer.status, status, "{answer:?}");
        }
        answers.len()
    }
}

#[tokio::test]
async fn a_replacement_under_load_fails_no_request_and_runs_each_key_once() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable().rules("in_progress: { wait: 50s }");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut slow = gateway.send(&post("slow")).await;
    upstream.received(1).await;
    let plain = Clients::start(gateway.address, |_| get("/plain"));
    let keyed = Clients::start(gateway.address, |key| post(&key));
    let health = Clients::start(gateway.admin, |_| {
        get("/readyz?exclude=ledger").header("Connection", "close")
    });
    plain.go_on().await;
    keyed.go_on().await;

    let replacement = gateway.replace().await;
    plain.go_on().await;
    upstream.go();
    assert_eq!(slow.answer().await.status, 201);
    drop(slow);
    let code = gateway.process_ended().await;
    keyed.go_on().await;

    assert_eq!(code, 0);
    assert!(gateway.ask(&post("slow")).await.is_replay());
    plain.all_answers(201).await;
    health.all_answers(200).await;
    let answered = keyed.all_answers(201).await;
    let received = upstream.all();
    let mut keys: Vec<_> = received.iter().map(Received::key).filter(|it| !it.is_empty()).collect();
    assert_eq!(keys.len(), answered + 1);
    keys.sort_unstable();
    keys.dedup();
    assert_eq!(keys.len(), answered + 1, "a key ran twice");
    drop(replacement);
}

#[tokio::test]
async fn a_key_waits_for_the_old_process_longer_than_for_another_request() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable().rules("in_progress: { wait: 1ms }");
    let (gateway, home) = Gateway::start(&config).await;
    let mut slow = gateway.send(&post("slow")).await;
    upstream.received(1).await;
    let _replacement = gateway.replace().await;
    // Until then, the old process can still accept the next request.
    gateway.logged("a new process has taken over, finishing requests in flight").await;

    let mut waiting = gateway.send(&post("k")).await;

    let ready = gateway.ask_admin("/readyz").await;
    let why = String::from_utf8(ready.body).unwrap();
    assert_eq!(ready.status, 503);
    assert!(why.contains("in use by another process"), "{why}");
    assert!(why.contains(home.ledger().to_str().unwrap()), "{why}");
    assert_eq!(gateway.ask_admin("/readyz?exclude=ledger").await.status, 200);
    upstream.go();
    assert_eq!(slow.answer().await.status, 201);
    drop(slow);
    gateway.logged("ledger file is open").await;
    assert_eq!(waiting.answer().await.status, 201);
    assert_eq!((upstream.executions("slow"), upstream.executions("k")), (1, 1));
    assert_eq!(gateway.ask_admin("/readyz").await.status, 200);
}

#[tokio::test]
async fn a_reload_of_the_old_process_reaches_the_new_one() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable().admin("token: the-revoked-token");
    let (gateway, home) = Gateway::start(&config).await;
    let _download = gateway.send(&get("/slow")).await;
    upstream.received(1).await;
    let _replacement = gateway.replace().await;
    gateway.logged("a new process has taken over, finishing requests in flight").await;

    home.change("the-revoked-token", "the-token-from-now-on");

    assert_eq!(gateway.reload().await["message"], "configuration reloaded");
    let is_known = async || who_is(&gateway, "the-token-from-now-on").await == "admin decider";
    eventually("the new token", is_known).await;
}

/// A download or a WebSocket can last for hours.
#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn keys_do_not_wait_for_requests_without_one() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable();
    let (gateway, _home) = Gateway::start(&config).await;
    let mut download = gateway.send(&get("/slow")).await;
    upstream.received(1).await;
    let _replacement = gateway.replace().await;

    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    upstream.go();
    assert_eq!(download.answer().await.status, 201);
}

#[tokio::test]
async fn if_the_new_process_cannot_start_the_old_one_goes_on() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    std::fs::write(home.file(), "listen: nowhere").unwrap();

    gateway.signal(Signal::USR2);
    gateway.logged("the new process ended before it could take over, this one keeps running").await;

    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    home.write(&config);
    let _replacement = gateway.replace().await;
    assert!(gateway.ask(&post("k")).await.is_replay());
}

/// The new process would not know what the old one is executing.
#[tokio::test]
async fn a_process_with_another_ledger_never_takes_over() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable();
    for (key, is_moved) in [("by-setting", false), ("by-link", true)] {
        let home = Home::new();
        let in_folder = |name: &str| home.path().join(name);
        for folder in ["old", "new"] {
            std::fs::create_dir(in_folder(folder)).unwrap();
        }
        symlink("old", in_folder("current")).unwrap();
        let text = |folder: &str| config.text(in_folder(folder).join("l.redb").to_str().unwrap());
        let gateway = home.start_with(&text("current")).await;
        assert_eq!(gateway.ask(&post(key)).await.status, 201);

        if is_moved {
            std::fs::remove_file(in_folder("current")).unwrap();
            symlink("new", in_folder("current")).unwrap();
        } else {
            std::fs::write(home.file(), text("new")).unwrap();
        }
        gateway.signal(Signal::USR2);
        let refusal = if is_moved {
            "no process replaces this one, because it would run retries again"
        } else {
            "the new process ended before it could take over, this one keeps running"
        };
        gateway.logged(refusal).await;

        assert!(gateway.ask(&post(key)).await.is_replay());
        assert_eq!(upstream.executions(key), 1);
    }
}

#[tokio::test]
async fn a_process_with_other_keys_never_takes_over() {
    let upstream = upstream();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    home.change("scope: [X-Api-Key]", "scope: [Host]");

    gateway.signal(Signal::USR2);

    let refused =
        gateway.logged("no process replaces this one, because it would run retries again").await;
    let reason = refused["reason"].as_str().unwrap();
    assert!(reason.contains("route `charges` has another `scope`"), "{reason}");
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn a_process_with_its_keys_in_memory_is_not_replaced() {
    let upstream = upstream();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    gateway.signal(Signal::USR2);
    gateway.logged("the new process ended before it could take over, this one keeps running").await;

    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn a_signal_to_stop_reaches_both_processes_without_harm() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable();
    let (gateway, _home) = Gateway::start(&config).await;
    let mut slow = gateway.send(&post("slow")).await;
    upstream.received(1).await;
    let replacement = gateway.replace().await;

    gateway.signal(Signal::TERM);
    replacement.signal(Signal::TERM);
    upstream.go();

    assert_eq!(slow.answer().await.status, 201);
    drop(slow);
    assert_eq!(gateway.process_ended().await, 0);
    assert_eq!(gateway.exit_code().await, 0);
}

/// Like systemd with `oncegate.socket`.
#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn two_gateways_on_one_socket_and_one_file_never_decide_at_once() {
    let upstream = upstream();
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    let config = Config::to(upstream.address).durable().rules("in_progress: { wait: 1s }");
    let home = Home::new();
    let first = home.start_on(&config, &socket).await;
    assert_eq!(first.address, address);
    assert_eq!(first.ask(&post("k")).await.status, 201);

    let second = home.start_on(&config, &socket).await;

    // The file stays with the first, and each connection goes to either of them.
    let logged = second.logged("requests with keys wait until the ledger file is free").await;
    assert!(logged["reason"].as_str().unwrap().contains("in use by another process"), "{logged}");
    for _ in 0..20 {
        let retry = first.ask(&post("k")).await;
        assert!(retry.is_replay() || retry.code() == "ledger-unavailable", "{retry:?}");
        assert_eq!(first.ask(&get("/plain")).await.status, 201);
    }
    first.signal(Signal::TERM);
    assert_eq!(first.exit_code().await, 0);
    second.logged("ledger file is open").await;
    assert!(second.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn clients_wait_at_a_socket_of_systemd_until_the_next_start() {
    let upstream = upstream();
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = Config::to(upstream.address).durable();
    let home = Home::new();
    let gateway = home.start_on(&config, &socket).await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
    let mut client = Client::connect(socket.local_addr().unwrap()).await;
    client.send(&post("k")).await;

    let _gateway = home.start_on(&config, &socket).await;

    assert_eq!(client.answer().await.status, 201);
}
