//! The arguments of the command line.

use std::{net::SocketAddr, path::PathBuf};

use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;

use super::{
    address::AdminAddress,
    keys::{Keys, Name, Reload, Report},
    ledger::Ledger,
    request::RequestLine,
};
use crate::{init::Init, openapi::OpenApi, receipts::Receipts, rehearsal::Rehearse, trial::Try};

/// An HTTP reverse proxy that makes retries safe: each Idempotency-Key runs at most once.
#[derive(Debug, Parser)]
#[command(name = "oncegate", version, propagate_version = true)]
pub(super) struct Arguments {
    #[command(subcommand)]
    pub(super) command: Command,
}

// `--help` lists them in this order, in which a new user needs them.
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run a gateway with a sample payment API, and print commands to try.
    ///
    /// Needs no configuration file and no other server. Without `--zookeeper`, everything stays in memory
    /// and on loopback.
    Demo(Demo),
    /// Write a first configuration file. Asks a few questions, unless the options answer them.
    ///
    /// With `--openapi`, protects the operations that declare a key.
    ///
    /// Never changes a file. For one that exists, prints the edits that add the recipe.
    ///
    /// Exits with 0 if it wrote the file or printed the edits, 1 if the file can't be written, and 2 if an
    /// answer is wrong, or the file exists and no recipe can be added.
    Init(Box<Init>),
    /// Check a configuration file. Prints all errors, or all warnings.
    ///
    /// With `--openapi`, also lists the operations whose key is not protected, and those that need a key
    /// but declare none.
    ///
    /// Exits with 0 if the file is valid, 1 if there is such an operation, 2 if a file has errors.
    Check {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// Print the route of a request like 'POST /v1/charges', and where its key and caller come
        /// from. Write a URL to name a host. Exits with 1 if the gateway would refuse the request.
        #[arg(long, value_name = "REQUEST", conflicts_with = "openapi")]
        request: Option<RequestLine>,
        #[command(flatten)]
        api: OpenApi,
    },
    /// Show which duplicates of a request a configuration stops.
    ///
    /// Runs the gateway with the file's routes, a ledger in memory and a stand-in for the API. Sends the
    /// request as a retry, a double click and in other ways, and counts how often the API gets it.
    /// Connects to nothing, and opens no port.
    ///
    /// Exits with 0 if `retry`, `at_once`, `hang_up` and `again` each run exactly once, 1 if one doesn't, 2
    /// if the configuration or a request has errors.
    Try(Try),
    /// Create a ledger, move its keys to another one, or continue after a loss.
    ///
    /// Exits with 0 on success, 1 if the change is refused, 2 if the configuration or the command line
    /// has errors.
    #[command(subcommand)]
    Ledger(Ledger),
    /// Examine the ledger, the APIs and the verifiers of a configuration.
    ///
    /// Connects to each server like the gateway and prints the results: `ok`, `warn` if something
    /// works but could be better, and `FAIL` if it doesn't work. For a ZooKeeper ensemble, it checks
    /// every server and its version, the quorum, the session timeout, the credentials and access
    /// rights, quotas, response times, clocks, and the size of packets. For PostgreSQL, Redis and etcd,
    /// it checks every server, its durability and size, and the sessions of the gateways.
    ///
    /// A last line, on standard error, counts the failures, the warnings, and the settings that
    /// you must check yourself.
    ///
    /// It is safe to run while gateways are working. It only writes a few short-lived nodes of its
    /// own, and removes them even if it is stopped.
    ///
    /// Exits with 0 if there is no `FAIL`, 1 if there is one or the command was stopped, 2 if the
    /// configuration has errors.
    #[command(verbatim_doc_comment)]
    Doctor {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
    },
    /// Run the gateway. SIGTERM drains and stops it, SIGHUP reloads the file, and SIGUSR2 replaces the
    /// process without closing its port.
    ///
    /// Exits with 0 after it was stopped, 2 if the configuration has errors, 1 if it can't start.
    Serve {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// Create the ledger if it is missing at the start. A lost ledger then looks like a new
        /// one, so leave this flag out after the first start, or set `ledger.id`.
        #[arg(long)]
        init: bool,
    },
    /// Ask a running gateway whether it is ready, for a container's HEALTHCHECK.
    ///
    /// Exits with 0 if it is ready, 1 if it isn't or doesn't respond.
    Health {
        #[command(flatten)]
        address: AdminAddress,
        /// Succeed also while the ledger is unavailable. Use it if a failure replaces the gateway, which
        /// then can't write back what a failover has lost.
        #[arg(long)]
        exclude_ledger: bool,
    },
    /// Let a running gateway reload its configuration file, and print its verdict.
    ///
    /// Needs the role `decider`. Finds the gateway and the token like `oncegate keys`.
    ///
    /// Exits with 0 if the file is in effect, 1 if the gateway refuses it or doesn't respond, 2 if
    /// the command line is wrong.
    Reload(Reload),
    /// Run a configuration in front of a test system, to rehearse the switch to protection.
    ///
    /// Each watched route protects, and the ledger is in memory. Prints the drills, a line for each
    /// protected request, and a loud line if a key reaches the API a second time. Runs until Ctrl-C.
    ///
    /// Never opens the file's ledger or record store, and sends nothing to the file's upstreams. Runs no
    /// probe, no health check and no tracing. Calls the verifiers of the routes, and names them.
    ///
    /// Exits with 0 after it was stopped, 1 if it can't start, 2 if the configuration has errors, an
    /// upstream has no URL, or a URL leads to an address that the file has.
    Rehearse(Rehearse),
    /// List and show keys, and decide about keys with an unknown outcome.
    ///
    /// All commands except `path` and `rebind` call the API on a gateway's admin address. They take an
    /// operator's token from the environment variable `ONCEGATE_ADMIN_TOKEN`, or else from the file that
    /// `ONCEGATE_ADMIN_TOKEN_FILE` names.
    ///
    /// Without these, they use the token in the configuration file, if it has exactly one. Without
    /// `--admin`, they use its admin address. Unless `--config` names the file, that address must be on
    /// loopback or `0.0.0.0`, and the file's token goes to no other address.
    ///
    /// Exits with 0 on success, 1 if the gateway refuses, finds nothing or doesn't respond, 2 if
    /// the command line is wrong. `find` has exit codes of its own.
    #[command(subcommand)]
    Keys(Keys),
    /// Show whether requests succeed, which were held back, and what `mode: watch` has counted.
    ///
    /// Adds up the counts of all gateways that share the ledger. They can be a minute old.
    ///
    /// Exits with 0 on success, 1 if the gateway doesn't respond, 2 if the command line is wrong.
    Report(Report),
    /// Try the `probe` of a route with a key, and print what it would conclude.
    ///
    /// Asks the API like the gateway, and changes nothing. With `--scope-from`, it also checks whose
    /// operation the API returns.
    ///
    /// Exits with 0 if the response fits, 1 if it doesn't, 2 if the configuration or the command
    /// line has errors.
    Probe {
        #[command(flatten)]
        name: Name,
        /// The value of the reference, if the `probe` searches by `{ref.NAME}`.
        #[arg(long, value_name = "VALUE")]
        reference: Option<String>,
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
    },
    /// Test an API for `idempotency.receipts`.
    #[command(subcommand)]
    Receipts(Receipts),
    /// Set up the record store in PostgreSQL, or stop using it.
    ///
    /// Exits with 0 on success, 1 if the change is refused, 2 if the configuration has errors.
    #[command(subcommand)]
    Records(Records),
    /// Print the JSON Schema of the configuration file, for editors.
    Schema,
    /// Print a script that completes commands and options in a shell.
    Completions { shell: Shell },
    /// Print the manual page.
    Man,
}

#[derive(Args, Debug)]
pub(super) struct Demo {
    /// The gateway's address.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    pub(super) listen: SocketAddr,
    /// The address of the sample payment API.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:9000")]
    pub(super) api: SocketAddr,
    /// The address for metrics, health checks and the operator's API.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:9090")]
    pub(super) admin: SocketAddr,
    /// Speak HTTPS and HTTP/2, with a certificate made for this demo.
    #[arg(long)]
    pub(super) tls: bool,
    /// Send a little varied traffic, so that the console has something to show.
    #[arg(long, conflicts_with = "tls")]
    pub(super) traffic: bool,
    /// Store the keys in these ZooKeeper servers, like `zk1:2181,zk2:2181`, under a new root. The demo
    /// deletes that root when it stops.
    #[arg(long, value_name = "SERVERS")]
    pub(super) zookeeper: Option<crate::demo::zookeeper::Ensemble>,
}

#[derive(Debug, Subcommand)]
pub(super) enum Records {
    /// Print the SQL that creates or upgrades the schema.
    ///
    /// Read it, then let the owner of the database run it. Gateways never run it.
    Schema {
        /// The version of the schema that the database has.
        #[arg(long, value_name = "VERSION", default_value_t = 0)]
        from: usize,
        /// Print the function that `oncegate keys erase` needs instead.
        #[arg(long, conflicts_with = "from")]
        erase: bool,
    },
    /// Let gateways without `ledger.records` start again.
    ///
    /// First write `move: false` into `ledger.records`, restart the gateways, and wait for the longest
    /// retention. The command refuses while PostgreSQL has a response that has not expired.
    Leave {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
    },
    /// Go on although PostgreSQL has lost responses, for example after a restore.
    ///
    /// Retries of the lost requests run again. First run `oncegate doctor`, and try to bring the data back.
    AcceptLoss {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// The reason. It is stored with the decision.
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
}
