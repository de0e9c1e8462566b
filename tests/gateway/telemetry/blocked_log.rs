//! A gateway ends although nothing reads its output.

use std::{
    io::Write,
    net::TcpListener,
    os::{fd::OwnedFd, unix::net::UnixStream},
};

use oncegate_testing::{Config, Home, Upstream, soon};
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    net::UnixDatagram,
    process::{Child, Command},
};

const ANY_PORT: &str = "127.0.0.1:0";

/// A process whose first write to standard output or standard error blocks.
struct Blocked {
    process: Child,
    notifications: UnixDatagram,
    _reader: UnixStream,
    _home: Home,
}

/// Returns both ends of a socket that has no room for another byte.
fn full_socket() -> (UnixStream, OwnedFd) {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.write(b"\n").is_ok() {}
    writer.set_nonblocking(false).unwrap();
    (reader, writer.into())
}

// === impl Blocked ===

impl Blocked {
    /// `text` becomes the file `oncegate.yaml` in the folder of the process.
    fn start(arguments: &[&str], text: &str) -> Self {
        let (home, (reader, writer)) = (Home::new(), full_socket());
        home.save("oncegate.yaml", text);
        let systemd = home.path().join("notify");
        let notifications = UnixDatagram::bind(&systemd).unwrap();
        let process = Command::new(env!("CARGO_BIN_EXE_oncegate"))
            .args(arguments)
            .current_dir(home.path())
            .env("NOTIFY_SOCKET", systemd)
            .stdout(writer.try_clone().unwrap())
            .stderr(writer)
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        Self { process, notifications, _reader: reader, _home: home }
    }

    fn serve(text: &str) -> Self {
        Self::start(&["serve", "--config", "oncegate.yaml"], text)
    }

    async fn stop(self) -> Option<i32> {
        soon("the start", self.notifications.recv(&mut [0; 64])).await.unwrap();
        let pid = Pid::from_raw(self.process.id().unwrap().cast_signed()).unwrap();
        kill_process(pid, Signal::TERM).unwrap();
        self.exit_code().await
    }

    async fn exit_code(mut self) -> Option<i32> {
        soon("the end of the process", self.process.wait()).await.unwrap().code()
    }
}

#[tokio::test]
async fn a_stopped_gateway_exits() {
    let upstream = Upstream::start();
    assert_eq!(Blocked::serve(&Config::to(upstream.address).text("")).stop().await, Some(0));
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_gateway_that_cannot_start_exits_with_its_usual_code() {
    let (upstream, taken) = (Upstream::start(), TcpListener::bind(ANY_PORT).unwrap());
    let taken = taken.local_addr().unwrap().to_string();
    let text = Config::to(upstream.address).text("").replacen(ANY_PORT, &taken, 1);
    let demo = ["demo", "--listen", &taken, "--api", ANY_PORT, "--admin", ANY_PORT];
    let cases = [
        ("a port in use", Blocked::serve(&text), 1),
        ("a port of the demo in use", Blocked::start(&demo, ""), 1),
        ("an invalid file", Blocked::serve("no: such setting"), 2),
        ("an unknown flag", Blocked::start(&["serve", "--no-such-flag"], ""), 2),
    ];
    for (case, process, code) in cases {
        assert_eq!(process.exit_code().await, Some(code), "{case}");
    }
}
