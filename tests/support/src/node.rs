//! Runs the scripts of tests/callers: real OAuth software, and the libraries of webhook senders.

use std::process::Stdio;

use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
};

use super::{in_repository, needs, soon};

/// A script that responds to each line of JSON with one. It ends when it is dropped.
pub struct NodeScript {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

// === impl NodeScript ===

impl NodeScript {
    pub fn start(script: &str) -> Self {
        needs("Node.js");
        let mut command = Command::new("node");
        command.current_dir(in_repository("tests/callers"));
        command.arg(script).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().unwrap();
        Self { lines: BufReader::new(process.stdout.take().unwrap()).lines(), process }
    }

    pub async fn call(&mut self, request: Value) -> Value {
        let input = self.process.stdin.as_mut().unwrap();
        input.write_all(format!("{request}\n").as_bytes()).await.unwrap();
        let line = soon("the script responds", self.lines.next_line()).await.unwrap();
        serde_json::from_str(&line.unwrap_or_else(|| panic!("the script ended at {request}")))
            .unwrap()
    }
}
