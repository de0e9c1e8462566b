//! The arguments of `oncegate ledger`.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(super) enum Ledger {
    /// Continue although ZooKeeper has lost keys, for example after a restore.
    ///
    /// Retries of the lost keys run again, so first try to bring the data back. With `ledger.records`,
    /// the ledger adopts that database and keeps its responses.
    AcceptLoss {
        /// The configuration file.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// The reason, as one line of up to 1000 bytes. It is stored with the decision.
        #[arg(long, value_name = "TEXT", value_parser = reason)]
        reason: String,
    },
}

const MAX_REASON_BYTES: usize = 1000;

fn reason(text: &str) -> Result<String, String> {
    let text = text.trim();
    if text.is_empty() || text.len() > MAX_REASON_BYTES || text.contains(char::is_control) {
        return Err(format!("write one line of 1 to {MAX_REASON_BYTES} bytes"));
    }
    Ok(text.to_owned())
}
