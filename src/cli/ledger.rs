//! The arguments of `oncegate ledger`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use uuid::Uuid;

#[derive(Debug, Subcommand)]
pub(super) enum Ledger {
    /// Create the ledger unless it exists, and print its id.
    ///
    /// It changes nothing if the ledger exists, so you can repeat it after a timeout, also while gateways
    /// are working. With `ledger.id`, it creates nothing.
    ///
    /// But if a ledger that had keys is missing, it creates an empty one, and each retry runs again. In that
    /// case, follow the runbook's steps after a wipe (docs/runbook.md#after-a-wipe-of-zookeeper).
    Init {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// Create it as the target of a move. Its gateways refuse keys until an import has ended.
        #[arg(long)]
        importing: bool,
    },
    /// Print the SQL that creates a ledger in PostgreSQL, for a gateway whose role may not.
    Schema,
    /// Seal the ledger, and write all its keys to standard output.
    ///
    /// Its gateways refuse keys from then on. The output contains the stored responses, so keep it
    /// secret. It is safe to run again with the same id.
    Export {
        /// The configuration file of the old ledger.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// The id that `oncegate ledger init --importing` printed for the new ledger.
        #[arg(long, value_name = "ID")]
        seal_for: Uuid,
    },
    /// Read an export from standard input, and open the ledger once all of it is stored.
    ///
    /// It is safe to run again.
    Import {
        /// The configuration file of the new ledger.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// Keep a key without its response if the body is too large for the new ledger. Its retries
        /// get 409 not-replayable.
        #[arg(long)]
        drop_large_bodies: bool,
    },
    /// Cancel a move: seal the new ledger for good, then open the old one again.
    ///
    /// Fails if the new ledger has ever been open.
    Unseal {
        /// The configuration file of the old ledger.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        #[command(flatten)]
        target: UnsealTarget,
    },
    /// Continue although a shared ledger has lost keys, for example after a restore or a failover.
    ///
    /// Retries of the lost keys run again, so first run `oncegate doctor`, and try to bring the data back.
    /// With `ledger.records`, the ledger adopts that database and keeps its responses.
    ///
    /// In PostgreSQL, Redis and etcd, it prints what is known to be lost. At a terminal, it asks before it
    /// stops a healthy ledger. It refuses while two servers take writes, or belong to different clusters.
    AcceptLoss {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// The reason, as one line of up to 1000 bytes. It is stored with the decision.
        #[arg(long, value_name = "TEXT", value_parser = reason)]
        reason: String,
    },
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(super) struct UnsealTarget {
    /// The configuration file of the new ledger.
    #[arg(long, value_name = "FILE")]
    pub(super) target: Option<PathBuf>,
    /// Don't ask the ledger with this id, because it is gone or the id was wrong. If it serves, now or
    /// later, keys can run twice.
    #[arg(long, value_name = "ID")]
    pub(super) without_target: Option<Uuid>,
}

const MAX_REASON_BYTES: usize = 1000;

fn reason(text: &str) -> Result<String, String> {
    let text = text.trim();
    if text.is_empty() || text.len() > MAX_REASON_BYTES || text.contains(char::is_control) {
        return Err(format!("write one line of 1 to {MAX_REASON_BYTES} bytes"));
    }
    Ok(text.to_owned())
}
