//! Runs `curl`, as a client that knows nothing of this project.

use std::{net::SocketAddr, path::Path};

use tokio::process::Command;

use super::soon;
use crate::certificates::{Authority, Signed};

/// A command. It trusts no authority until it is given one.
#[derive(Clone, Debug)]
pub struct Curl {
    address: SocketAddr,
    arguments: Vec<String>,
}

/// What it printed.
#[derive(Debug)]
pub struct Printed {
    /// 0 without an answer.
    pub status: u16,
    /// Heads and body, or an error.
    pub text: String,
}

// === impl Curl ===

impl Curl {
    pub fn new(address: SocketAddr) -> Self {
        let arguments = ["-sSi", "--max-time", "20", "-w", "\n%{http_code}"];
        Self { address, arguments: arguments.map(str::to_owned).to_vec() }
    }

    pub fn with(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(ToString::to_string));
        self
    }

    fn file(self, option: &str, path: &Path) -> Self {
        self.with(&[option, path.to_str().unwrap()])
    }

    pub fn trust(self, ca: &Authority) -> Self {
        self.file("--cacert", &ca.certificate())
    }

    pub fn identity(self, own: &Signed) -> Self {
        self.file("--cert", &own.certificate).file("--key", &own.private_key)
    }

    /// Sends a protected request of the caller `alice`.
    pub async fn pay(&self, key: &str) -> Printed {
        let key = format!("Idempotency-Key: {key}");
        let request = self.clone().with(&["-H", &key, "-H", "X-Api-Key: alice", "-d", "amount=5"]);
        request.ask("https", "/v1/charges").await
    }

    pub async fn ask(&self, scheme: &str, target: &str) -> Printed {
        let url = format!("{scheme}://{}{target}", self.address);
        let command = Command::new("curl").args(&self.arguments).arg(url).output();
        let output = soon("the end of curl", command).await.unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let (text, status) = printed.rsplit_once('\n').unwrap();
        let text = format!("{text}{}", String::from_utf8_lossy(&output.stderr));
        Printed { status: status.parse().unwrap(), text }
    }
}

// === impl Printed ===

impl Printed {
    pub fn is_replay(&self) -> bool {
        self.text.to_lowercase().contains("idempotent-replayed: true")
    }
}
