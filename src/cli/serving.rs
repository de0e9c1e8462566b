//! Runs the commands that start a gateway. They end even if nothing reads their output.
//!
//! A write to a full pipe blocks, and so does each write while the log's thread is blocked in one. So
//! every text here goes through [`say_with_timeout`]. Other commands wait for their reader, such as a pager.

use std::{
    fmt::Display,
    io::{self, Write},
    path::Path,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use oncegate_core::settings::ProcessEnvironment;

use super::{Exit, arguments, commands::run_to_end, say, trial_note::Trial};
use crate::{
    app,
    config::{self, Setup},
    demo,
    rehearsal::Rehearse,
};

/// How long the process waits for the reader of one text.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn serve(file: &Path, init: bool) -> Exit {
    let config = match Setup::load(file, &ProcessEnvironment).and_then(Setup::without_dangers) {
        Ok(config) => config,
        Err(errors) => {
            say_with_timeout(io::stderr, config::render_errors(&errors));
            return Exit::Usage;
        }
    };
    let if_missing = if init { app::IfMissing::Create } else { app::IfMissing::Default };
    let inherited = match app::Inherited::take() {
        Ok(inherited) => inherited,
        Err(error) => return failed(format!("could not take over the listening sockets: {error}")),
    };
    let (trial, mut note) = (Trial::of(&config), None);
    let served = run_to_end(async {
        let served = app::serve(config, Some(file), inherited, if_missing, |_addresses| ()).await;
        if let (Err(error), Some(trial)) = (&served, &trial) {
            note = trial.note(error).await;
        }
        served
    });
    let exit = served.map_or_else(failed, |()| Exit::Success);
    if let Some(note) = note {
        say_with_timeout(io::stderr, note);
    }
    exit
}

pub(super) fn demo(arguments: &arguments::Demo) -> Exit {
    let &arguments::Demo { listen, api, admin, tls, traffic, .. } = arguments;
    let settings = demo::Settings { listen, api, admin, tls, traffic };
    let print = |text: String| say_with_timeout(io::stdout, text);
    let served = match &arguments.zookeeper {
        Some(ensemble) => run_to_end(ensemble.run(settings, print)),
        None => run_to_end(demo::run(settings, print)),
    };
    served.map_or_else(failed, |()| Exit::Success)
}

pub(super) fn rehearse(command: &Rehearse) -> Exit {
    let mut refusal = None;
    let served = run_to_end(async {
        match command.prepare().await {
            Ok(rehearsal) => rehearsal.run(|text| say_with_timeout(io::stdout, text)).await,
            Err(refused) => {
                refusal = Some(refused);
                Ok(())
            }
        }
    });
    let Some(refusal) = refusal else { return served.map_or_else(failed, |()| Exit::Success) };
    say_with_timeout(io::stderr, refusal.text());
    Exit::Usage
}

/// Reports a wrong command line, which may be that of a gateway.
pub(super) fn misused(error: clap::Error) -> Exit {
    write_with_timeout(move || drop(error.print()));
    Exit::Usage
}

fn failed(text: impl Display) -> Exit {
    say_with_timeout(io::stderr, format!("oncegate: {text}\n"));
    Exit::Failure
}

/// Like [`say`], but waits for at most [`WRITE_TIMEOUT`].
fn say_with_timeout<W: Write + 'static>(stream: fn() -> W, text: String) {
    write_with_timeout(move || say(stream(), &text));
}

/// After the timeout, the write continues in the background until the process ends.
fn write_with_timeout(write: impl Fn() + Send + Sync + 'static) {
    let write = Arc::new(write);
    let (sender, written) = mpsc::channel();
    let in_background = Arc::clone(&write);
    let spawned = thread::Builder::new().name("output".into()).spawn(move || {
        in_background();
        sender.send(()).ok();
    });
    if spawned.is_ok() {
        written.recv_timeout(WRITE_TIMEOUT).ok();
    } else {
        // A limit on threads may be the very error to report.
        write();
    }
}
