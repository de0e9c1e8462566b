//! Runs the page's commands in a folder that stands for one machine.

use std::{
    fs::{self, File},
    net::{Ipv4Addr, SocketAddr},
    process::{self, Child, Command, Stdio},
};

use oncegate_testing::{Home, eventually};
use tokio::net::TcpStream;

use crate::production::shell;

/// Where nginx connects from.
pub(super) const BALANCER: &str = "127.0.0.2";

pub(super) struct Machine {
    pub(super) home: Home,
    pub(super) listen: SocketAddr,
    pub(super) admin: SocketAddr,
    /// Each address of the page, and the one in its place.
    pub(super) addresses: Vec<(&'static str, String)>,
}

/// A command that runs until it is dropped.
pub(super) struct Running(Child);

// === impl Machine ===

impl Machine {
    /// Has a loopback address of its own. Other programs often listen on the page's ports, on all addresses.
    pub(super) fn new(number: u8) -> Self {
        let [_, high, middle, low] = process::id().to_be_bytes();
        let host = Ipv4Addr::new(127, high | 0x80, middle, low);
        let address = |port| SocketAddr::from((host, port + u16::from(number)));
        Self {
            home: Home::new(),
            listen: address(8740),
            admin: address(8750),
            addresses: Vec::new(),
        }
    }

    fn localised(&self, commands: &str) -> String {
        let own =
            [("0.0.0.0:8080", self.listen.to_string()), ("0.0.0.0:9090", self.admin.to_string())];
        let addresses = own.iter().chain(&self.addresses);
        addresses.fold(commands.to_owned(), |text, (shown, own)| text.replace(shown, own))
    }

    /// Returns whether the commands have succeeded, and all that they have printed.
    pub(super) async fn try_to_run(&self, commands: &str) -> (bool, String) {
        // The file takes its admin address from this variable.
        let script = format!(
            "export ADMIN={} PATH=\"$(dirname \"$PROGRAM\"):$PATH\"\n\
             scp() {{ cp \"$@\"; }}\n\
             curl() {{ command curl --interface {BALANCER} \"$@\"; }}\n{}",
            self.admin,
            self.localised(commands)
        );
        shell(&self.home, &script).await
    }

    pub(super) async fn run(&self, commands: &str) -> String {
        let (has_succeeded, printed) = self.try_to_run(commands).await;
        assert!(has_succeeded, "{commands}\n{printed}");
        printed
    }

    /// Starts a command in another terminal, and waits until it listens on `address`.
    pub(super) async fn start(&self, command: &str, address: SocketAddr) -> Running {
        let path = self.home.path().join(format!("{}.log", address.port()));
        let log = File::create(&path).unwrap();
        let script =
            format!("PATH=\"$(dirname \"$0\"):$PATH\"; exec env {}", self.localised(command));
        let mut terminal = Command::new("sh");
        terminal.args(["-c", &script, env!("CARGO_BIN_EXE_oncegate")]);
        terminal.current_dir(self.home.path()).stdin(Stdio::null());
        let mut running =
            Running(terminal.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());
        eventually(command, async || {
            let has_ended = running.0.try_wait().unwrap().is_some();
            assert!(!has_ended, "{command}\n{}", fs::read_to_string(&path).unwrap());
            TcpStream::connect(address).await.is_ok()
        })
        .await;
        running
    }
}

// === impl Running ===

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended by itself.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}
