//! Runs clients that Debian packages.

use std::process::Stdio;

use oncegate_testing::{Gateway, needs, soon};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
};

/// A connection that `peer.py` controls frame by frame.
pub(super) struct Peer {
    _process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

/// Runs a program until it ends, and returns what it writes.
pub(super) async fn command(program: &str, arguments: &[&str]) -> String {
    needs("HTTP/2 clients");
    let mut command = Command::new(program);
    let output = soon(program, command.args(arguments).kill_on_drop(true).output()).await.unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text
}

// === impl Peer ===

impl Peer {
    pub(super) fn connect(gateway: &Gateway) -> Self {
        Self::accepting(gateway, 0)
    }

    /// Accepts only `window` bytes of each answer. With 0, it accepts all.
    pub(super) fn accepting(gateway: &Gateway, window: u32) -> Self {
        needs("HTTP/2 clients");
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/proxy/http2/peer.py");
        // Needs Debian's Python, because its library is a package of Debian.
        let mut process = Command::new("/usr/bin/python3")
            .args([script, &gateway.address.port().to_string(), &window.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let input = process.stdin.take().unwrap();
        let output = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { _process: process, input, output }
    }

    /// Evaluates an expression of `peer.py`.
    pub(super) async fn run(&mut self, expression: &str) -> Value {
        self.input.write_all(format!("{expression}\n").as_bytes()).await.unwrap();
        let line = soon(expression, self.output.next_line()).await.unwrap();
        let mut result: Value = serde_json::from_str(&line.expect("a result")).unwrap();
        match result.get_mut("ok") {
            Some(value) => value.take(),
            None => panic!("{expression}: {result}"),
        }
    }
}
