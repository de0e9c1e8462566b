//! Parses the command line, runs the command and sets the exit code.

mod address;
mod arguments;
mod commands;
mod keys;
mod ledger;
mod manual;
mod moving;
mod probe;
mod request;
mod serving;
mod trial_note;

use std::{fmt::Display, io::Write, process::ExitCode};

use clap::Parser;

use self::{
    arguments::{Arguments, Command},
    commands::with_setup,
};
use crate::{captured, config};

/// The result of a command, for the shell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Exit {
    #[default]
    Success,
    /// The command failed.
    Failure,
    /// The configuration or the command line has errors.
    Usage,
    /// A search has seen all keys, and none matches.
    NotFound,
    /// A doubt about an export has kept a route from releasing keys.
    Withheld,
    /// A search has no match but has not seen all keys, or a list has a gap.
    Incomplete,
}

/// Runs the command in the arguments of this process.
pub fn main() -> ExitCode {
    let arguments = match Arguments::try_parse().map_err(captured::argument::without_request) {
        Ok(arguments) => arguments,
        Err(error) if error.use_stderr() => {
            keys::remove_results_of(std::env::args_os().skip(1));
            return serving::misused(error).into();
        }
        Err(help) => help.exit(),
    };
    let exit = match arguments.command {
        Command::Serve { config, init } => serving::serve(&config, init),
        Command::Init(init) => commands::init(&init),
        Command::Demo(demo) => serving::demo(&demo),
        Command::Check { config, request: Some(request), .. } => {
            commands::request(&config, &request)
        }
        Command::Check { config, api, .. } => commands::check(&config, &api),
        Command::Try(trial) => commands::trial(&trial),
        Command::Rehearse(rehearse) => serving::rehearse(&rehearse),
        Command::Schema => commands::print(config::schema()),
        Command::Doctor { config } => {
            with_setup(&config, |setup| commands::doctor(&setup, &config))
        }
        Command::Keys(keys) => commands::ask(keys::run(&keys, &commands::confirm)),
        Command::Probe { name, reference, config } => {
            with_setup(&config, |setup| commands::probe(&name, reference.as_deref(), &setup))
        }
        Command::Receipts(receipts) => commands::receipts(&receipts),
        Command::Reload(reload) => commands::ask(keys::reload(&reload)),
        Command::Report(report) => commands::ask(keys::report(&report)),
        Command::Ledger(ledger) => commands::ledger(&ledger),
        Command::Records(records) => commands::records(&records),
        Command::Completions { shell } => commands::print(manual::completions(shell)),
        Command::Man => commands::print(manual::page()),
        Command::Health { address, exclude_ledger } => commands::health(&address, exclude_ledger),
    };
    exit.into()
}

/// Ignores errors: a reader like `head` can close the output early.
fn say(mut to: impl Write, text: impl Display) {
    drop(write!(to, "{text}").and_then(|()| to.flush()));
}

// === impl Exit ===

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Success => Self::SUCCESS,
            Exit::Failure => Self::from(1),
            // The same code as clap uses for a wrong command line.
            Exit::Usage => Self::from(2),
            Exit::NotFound | Exit::Withheld => Self::from(3),
            Exit::Incomplete => Self::from(4),
        }
    }
}
