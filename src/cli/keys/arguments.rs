//! The arguments of `oncegate keys`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, builder::NonEmptyStringValueParser};
use http::{HeaderName, HeaderValue};
use oncegate_core::{domain::KeyId, header_value};

use super::{filter::Filter, paid_twice::PaidTwice, reconcile::Reconcile};
use crate::{admin::check_id_to_decide, cli::address::AdminAddress};

#[derive(Debug, Subcommand)]
pub(crate) enum Keys {
    /// List keys. Their order depends on the ledger.
    ///
    /// A list that fails exits with 1. It leaves JSON unfinished, and prints no table or CSV. While it
    /// reads a long table or CSV, it keeps the rows in a temporary file, in the folder that `TMPDIR` names.
    List {
        #[command(flatten)]
        api: ApiArguments,
        /// Only keys in this state.
        #[arg(long)]
        state: Option<State>,
        #[command(flatten)]
        filter: Filter,
        /// The maximum number of keys.
        #[arg(long, value_name = "COUNT", default_value_t = 100,
              value_parser = clap::value_parser!(u64).range(1..))]
        limit: u64,
        /// Continue a list, from the place that its last line names.
        #[arg(long, value_name = "PLACE")]
        after: Option<String>,
        /// Print CSV for a spreadsheet. `resolve --answers` and `release --ids` read it.
        #[arg(long, conflicts_with = "json")]
        csv: bool,
    },
    /// Show one key.
    Show {
        #[command(flatten)]
        api: ApiArguments,
        /// The key id, or its first digits.
        #[arg(value_parser = key_id)]
        id: String,
    },
    /// Find the keys whose name or reference equals a text, for all callers and routes.
    ///
    /// Reads the whole ledger, and Ctrl-C stops it. Finds completed keys on routes with `store_key: always`.
    /// Exits with 0 if a key matches, 3 if none does, and 4 if none matches but the search is incomplete.
    /// Near matches, like `ORD-42` for `ord-0042`, are listed apart, and don't change the exit code.
    /// Neither do keys that have the text only as their amount or their `caller`.
    Find {
        #[command(flatten)]
        api: ApiArguments,
        /// A key, a part of a joined key, or the value of a reference, like an order's number.
        text: String,
        /// Print CSV for a spreadsheet.
        #[arg(long, conflicts_with = "json")]
        csv: bool,
    },
    /// Find a key as its client wrote it, and show it.
    Lookup {
        #[command(flatten)]
        api: ApiArguments,
        #[command(flatten)]
        name: Name,
    },
    /// Compute the place of a key in the ledger. Needs no running gateway.
    ///
    /// Needs the same environment variables as the gateway, because `key_secret` changes the result.
    /// With `previous_scope` or `previous_key_secret`, a second line has the previous place.
    Path {
        /// The configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        #[command(flatten)]
        name: Name,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Let gateways use a ledger after a change of `key_secret` or of the routes' keys.
    ///
    /// Stop all gateways first, and wait until the clients have stopped to repeat older requests. A
    /// retry of a request that ran before the change runs again. Prints how many keys that can affect, and
    /// asks first at a terminal. Refuses while paid orders or keys under previous ids could run again, and
    /// names the date on which they expire.
    Rebind {
        /// The new configuration file.
        #[arg(long, value_name = "FILE", default_value = crate::config::DEFAULT_FILE)]
        config: PathBuf,
        /// Don't ask.
        #[arg(long)]
        yes: bool,
        /// Only end the wait for `previous_scope` and `previous_key_secret`, so that you can remove them.
        /// With a shared ledger, the gateways can keep running.
        #[arg(long)]
        forget_previous: bool,
        /// Also forget such orders and keys. Each of them can then be paid again.
        #[arg(long)]
        force: bool,
    },
    /// Store a response for a key with an unknown outcome. Every retry then gets it.
    ///
    /// First look up at the API what happened. Shows the response and asks before it stores it.
    Resolve {
        #[command(flatten)]
        api: ApiArguments,
        /// The key id, or its first digits.
        #[arg(value_parser = id_to_decide, required_unless_present = "answers")]
        id: Option<String>,
        /// A file with many keys. Each line is `ID TOKEN: STATUS BODY`, where `TOKEN` is the fencing token
        /// of the attempt that you looked at. Or the table of `list --csv`, with `status` and `body` filled
        /// in. Its optional column `response_headers` has one header on each line. `-` reads standard input.
        #[arg(long, value_name = "FILE", conflicts_with_all = ["id", "status", "body", "no_body"])]
        answers: Option<PathBuf>,
        #[command(flatten)]
        answer: Answer,
        #[command(flatten)]
        decision: Decision,
    },
    /// Release a key with an unknown outcome, or a stored failure. The next request with it runs.
    ///
    /// First look up at the API what happened. If the operation ran after all, it will run twice.
    /// Shows the key and asks before it releases it.
    ///
    /// If the route's probe has found something for the key, or its last question failed, the release needs
    /// a confirmation. `--yes` gives it for a single id, but for no key of a list.
    ///
    /// If the provider has a charge that your database lacks, don't release the key, not even after a refund.
    /// The provider would replay the refunded charge as a success. Use `keys resolve` instead, as
    /// docs/runbook.md#oncegateretryoverdue describes.
    Release {
        #[command(flatten)]
        api: ApiArguments,
        /// The key id, or its first digits.
        #[arg(value_parser = id_to_decide, required_unless_present_any = ["ids", "not_found", "status"])]
        id: Option<String>,
        #[command(flatten)]
        released: Released,
        #[command(flatten)]
        filter: Filter,
        /// Remove a lock whose holder can't be working any more. The outcome of the key is then
        /// unknown. Not with an embedded ledger.
        #[arg(long, requires = "id", conflicts_with = "completed")]
        force: bool,
        #[command(flatten)]
        decision: Decision,
    },
    /// Compare unknown keys and stored 5xx with CSV exports of payments. Changes no key.
    ///
    /// Writes the files for `resolve` and `release`, and lists the customers who were charged behind an error.
    /// Without `reconcile.yaml`, it prints a blank one. Exits with 3 if a doubt about an export keeps a route
    /// from releasing keys, and with 4 if stored 5xx of the window have expired.
    Reconcile(Reconcile),
    /// List the orders that one caller may have paid twice on one route. Changes no key.
    ///
    /// Reads the whole ledger. Exits with 4 if some keys that may have paid have no order.
    PaidTwice(PaidTwice),
    /// Remove the stored response of a key. The key stays used, so its retries get 409 and don't run.
    ///
    /// Shows the key and asks first at a terminal. It is safe to run again.
    Erase(Erasure),
}

#[derive(Args, Debug)]
pub(crate) struct Erasure {
    #[command(flatten)]
    pub(super) api: ApiArguments,
    /// The key id, or its first digits.
    #[arg(value_parser = id_to_decide)]
    pub(super) id: String,
    /// The reason, for the audit log.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(super) reason: String,
    /// Your name, for the audit log. By default the name of the user.
    #[arg(long, value_name = "NAME")]
    pub(super) actor: Option<String>,
    /// Don't ask.
    #[arg(long)]
    pub(super) yes: bool,
}

/// The response that retries get.
#[derive(Args, Debug)]
pub(crate) struct Answer {
    /// The status of the response, from 200 to 599.
    #[arg(long, value_parser = clap::value_parser!(u16).range(200..=599), required_unless_present = "answers")]
    pub(super) status: Option<u16>,
    /// A header of the response. Can be repeated.
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = header)]
    pub(super) headers: Vec<(HeaderName, HeaderValue)>,
    /// A file with the body of the response. `-` reads standard input.
    #[arg(long, value_name = "FILE")]
    pub(super) body: Option<PathBuf>,
    /// The response has no body.
    #[arg(long, conflicts_with = "body")]
    pub(super) no_body: bool,
}

/// Which keys to release.
#[derive(Args, Debug)]
pub(crate) struct Released {
    /// Release the keys in this file. Each line is `ID TOKEN`, where `TOKEN` is the fencing token of the
    /// attempt that you looked at. Or rows of `list --csv`, with its header. `-` reads standard input.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["id", "not_found", "fencing_token"])]
    pub(super) ids: Option<PathBuf>,
    /// Release all unknown keys that the route's `probe` did not find at the API, if the API can't be
    /// working on them anymore.
    #[arg(long, conflicts_with_all = ["id", "fencing_token"])]
    pub(super) not_found: bool,
    /// Release completed keys in place of unknown ones: a stored 5xx, the 4xx of a first attempt, an order, or an event
    /// of a webhook. With `--status`, all keys that fit, except orders with a 2xx or 3xx. A 4xx or a 500 can follow a payment that has run.
    #[arg(long, conflicts_with = "not_found")]
    pub(super) completed: bool,
    /// With `--ids` or an exact `--status`, also release a 4xx other than 404 and 405. Orders and events don't need this.
    #[arg(long, requires = "completed")]
    pub(super) any_4xx: bool,
}

#[derive(Args, Debug)]
pub(crate) struct ApiArguments {
    #[command(flatten)]
    pub(super) address: AdminAddress,
    /// Print the API's JSON.
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Args, Debug)]
pub(crate) struct Name {
    /// The key from the request header, with or without quotes.
    pub(super) key: String,
    /// The route of the request.
    #[arg(long, value_name = "NAME")]
    pub(super) route: String,
    /// A file with the headers that identify the caller, one `Name: value` per line, or with a name of
    /// its certificate, like `certificate:uri: spiffe://example.org/shop`, and its claims, like
    /// `claim:sub: shop-1`, or cookies, like `cookie:sessionid: 7f3a`. `-` reads standard input.
    /// They are secret, and other users of this machine can read the command line.
    #[arg(long, value_name = "FILE")]
    pub(super) scope_from: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct Decision {
    /// The reason, for the audit log.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(super) reason: String,
    /// Your name, for the audit log. By default the name of the user.
    #[arg(long, value_name = "NAME")]
    pub(super) actor: Option<String>,
    /// The attempt that you looked at: the fencing token that `oncegate keys show` prints. If the key
    /// holds another attempt by now, nothing changes. By default, the attempt that it holds now.
    #[arg(long, value_name = "NUMBER")]
    pub(super) fencing_token: Option<u64>,
    /// Don't ask. For scripts.
    #[arg(long)]
    pub(super) yes: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum State {
    InProgress,
    Unknown,
    Completed,
}

/// For somebody who has written a client's key instead of its id.
pub(super) const FIND_THE_ID: &str =
    "to get the id of a client's key, use `oncegate keys find` or `oncegate keys lookup`";

fn key_id(text: &str) -> Result<String, String> {
    KeyId::range(text).map(|_| text.to_owned()).map_err(|error| format!("{error}; {FIND_THE_ID}"))
}

fn id_to_decide(text: &str) -> Result<String, String> {
    let id = key_id(text)?;
    check_id_to_decide(&id).map(|()| id)
}

/// Parses a line `Name: value`. The error doesn't contain the value, which may be secret.
pub(super) fn header(line: &str) -> Result<(HeaderName, HeaderValue), &'static str> {
    let (name, value) = line.split_once(':').ok_or("write a header as `Name: value`")?;
    let name = name.trim().parse().map_err(|_| "the text before the colon is not a header name")?;
    let value = value.trim_matches([' ', '\t']);
    let value =
        header_value(value).map_err(|_| "the text after the colon is not a header value")?;
    Ok((name, value))
}

// === impl State ===

impl State {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::InProgress => "in_progress",
            Self::Unknown => "unknown",
            Self::Completed => "completed",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_instead_of_an_id_leads_to_the_commands_that_find_it() {
        for command in ["show", "resolve", "release", "erase"] {
            let keys = Keys::augment_subcommands(clap::Command::new("keys"));
            let text =
                keys.try_get_matches_from(["keys", command, "order-1"]).unwrap_err().to_string();
            assert!(text.contains("keys find") && text.contains("keys lookup"), "{text}");
        }
    }
}
