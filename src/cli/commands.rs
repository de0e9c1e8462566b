//! Runs each command, and prints its result.

use std::{
    env,
    error::Error,
    fmt::Display,
    fs,
    io::{self, IsTerminal},
    os::unix::fs::MetadataExt,
    path::Path,
};

use oncegate_core::{settings::ProcessEnvironment, telemetry::Chain};
use oncegate_databases::drivers::postgres;
use oncegate_ledger::{backend::Backend, transfer::MoveError};
use oncegate_zookeeper::record_store as records;
use tokio::runtime::Runtime;

use super::{
    Exit,
    address::AdminAddress,
    arguments,
    keys::{self, Name, Output},
    ledger::{Ledger, UnsealTarget},
    moving, probe,
    request::RequestLine,
    say,
};
use crate::{
    admin, app,
    config::{self, ConfigError, Setup},
    doctor,
    init::{self, Init},
    openapi::OpenApi,
    receipts::{self, Receipts},
    trial::{TrialError, Try},
};

pub(super) fn init(arguments: &Init) -> Exit {
    let folder = env::current_dir().unwrap_or_default();
    match init::run(arguments, &folder, &ProcessEnvironment, &question, &has_line) {
        Ok(text) => print(text),
        Err(error) if error.is_usage() => misused(Chain(&error)),
        Err(error) => failed(Chain(&error)),
    }
}

pub(super) fn check(file: &Path, api: &OpenApi) -> Exit {
    // systemd sets this for `ExecReload`.
    let loaded =
        Setup::load(file, &ProcessEnvironment).and_then(|setup| match env::var("MAINPID") {
            // An older gateway accepts the dangers, and its reload may be an emergency.
            Ok(gateway) if !runs_this_binary(&gateway) => Ok(setup),
            Ok(_) | Err(_) => setup.without_dangers(),
        });
    say(io::stdout(), config::Report::of(file, &loaded).text);
    let Ok(loaded) = loaded else { return Exit::Usage };
    match api.load() {
        Ok(None) => Exit::Success,
        Ok(Some(api)) => print_report(&api.audit(&loaded)),
        Err(error) => misused(error),
    }
}

/// False if that is unknown.
fn runs_this_binary(pid: &str) -> bool {
    let binary = |pid| fs::metadata(format!("/proc/{pid}/exe")).ok().map(|it| (it.dev(), it.ino()));
    binary(pid).is_some_and(|other| Some(other) == binary("self"))
}

pub(super) fn request(file: &Path, request: &RequestLine) -> Exit {
    let (text, exit) = match Setup::load(file, &ProcessEnvironment).map(|it| request.explain(&it)) {
        Ok(Ok(route)) => (route, Exit::Success),
        Ok(Err(refusal)) => (refusal, Exit::Failure),
        Err(errors) => (config::render_errors(&errors), Exit::Usage),
    };
    say(io::stdout(), text);
    exit
}

pub(super) fn trial(command: &Try) -> Exit {
    match command.run() {
        Ok(report) => print_report(&report),
        Err(TrialError::Config(errors)) => invalid(&errors),
        Err(error @ (TrialError::Usage(_) | TrialError::SecretMissing(_))) => misused(error),
        Err(error @ (TrialError::Runtime(_) | TrialError::Ledger(_) | TrialError::Stuck(_))) => {
            failed(Chain(&error))
        }
    }
}

pub(super) fn doctor(setup: &Setup, file: &Path) -> Exit {
    let runtime = Runtime::new();
    let examined = runtime.and_then(|runtime| runtime.block_on(doctor::examine(setup)));
    match examined {
        Ok(mut findings) => {
            findings.insert(0, doctor::configuration(file, setup));
            let exit = print_report(&doctor::report(&findings));
            // Scripts expect a finding in each line of standard output.
            say(io::stderr(), doctor::summary(&findings));
            exit
        }
        Err(error) => failed(Chain(&error)),
    }
}

pub(super) fn probe(name: &Name, reference: Option<&str>, config: &Setup) -> Exit {
    let name = match keys::key_name(name) {
        Ok(name) => name,
        Err(keys::Failed::Usage(text) | keys::Failed::Refused(text)) => return misused(text),
    };
    let route = config.routes.iter().find(|route| route.name == name.route);
    let rule = route.and_then(|route| route.idempotency.as_ref()?.probe.as_ref());
    match (rule.map(|rule| rule.target.reference()), reference) {
        (Some(Some(name)), None) => {
            return misused(format!(
                "the `probe` searches by `{name}`; give its value with --reference"
            ));
        }
        (Some(None), Some(_)) => {
            return misused("the `probe` searches by the key; leave --reference out");
        }
        _ => {}
    }
    let mut exit = Exit::Failure;
    with_runtime(async {
        let judged = app::probe_key(config, &name, reference).await;
        exit = match &judged {
            Ok(judgement) if probe::fits(judgement) => Exit::Success,
            Err(error) if error.is_usage() => Exit::Usage,
            Ok(_) | Err(_) => Exit::Failure,
        };
        judged.map(|judgement| say(io::stdout(), probe::table(&judgement)))
    });
    exit
}

pub(super) fn receipts(command: &Receipts) -> Exit {
    let plan = match command.plan() {
        Ok(plan) => plan,
        Err(text) => return misused(text),
    };
    say(io::stderr(), plan.notice());
    let mut exit = Exit::Failure;
    with_runtime(async {
        exit = print_report(&doctor::report(&receipts::verify(&plan).await));
        Ok::<_, io::Error>(())
    });
    exit
}

pub(super) fn print(text: impl Display) -> Exit {
    say(io::stdout(), text);
    Exit::Success
}

pub(super) fn health(address: &AdminAddress, excludes_ledger: bool) -> Exit {
    let target = match address.find() {
        Ok(target) => target,
        Err(text) => return misused(text),
    };
    let checked = run_to_end(admin::check_health(&target.url, target.tls, excludes_ledger));
    match (checked, target.why_usual) {
        (Ok(()), _) => Exit::Success,
        (Err(error), None) => failed(error),
        (Err(error), Some(reason)) => failed(format_args!("{error}\nnote: {reason}")),
    }
}

pub(super) fn ledger(command: &Ledger) -> Exit {
    match command {
        Ledger::Init { config, importing } => {
            change(config, async |backend| moving::init(backend, *importing).await)
        }
        Ledger::Schema => print(postgres::SCHEMA),
        Ledger::Export { .. } if io::stdout().is_terminal() => {
            misused("an export is binary; pipe it into `oncegate ledger import`, or into a file")
        }
        Ledger::Export { config, seal_for } => change(config, async |backend| {
            say(io::stderr(), moving::export(backend, *seal_for).await?);
            Ok::<_, moving::Failed>("")
        }),
        Ledger::Import { .. } if io::stdin().is_terminal() => {
            misused("an import reads standard input; pipe `oncegate ledger export` into it")
        }
        Ledger::Import { config, drop_large_bodies } => {
            change(config, async |backend| moving::import(backend, *drop_large_bodies).await)
        }
        Ledger::Unseal { config, target } => unseal(config, target),
        Ledger::AcceptLoss { config, reason } => change(config, async |backend| {
            const NO_LOSS: &str = "warning: the ledger is not stopped, and no gateway has reported a loss; \
                this stops all payments for a session timeout, and aborts running calls\n";
            if let Some(losses) = backend.losses().await {
                say(io::stdout(), losses);
            } else {
                say(io::stderr(), NO_LOSS);
                if confirm("Continue?") == Some(false) {
                    return Err(MoveError::Ledger("nothing was changed".into()));
                }
            }
            let text = "the gateways accept keys within seconds; retries of lost keys run again\n";
            Ok::<_, MoveError>(format!("{}\n{text}", backend.accept_loss(reason).await?))
        }),
    }
}

fn unseal(file: &Path, UnsealTarget { target, without_target }: &UnsealTarget) -> Exit {
    match (target, without_target) {
        (Some(target), _) => with_setup(target, |target| {
            change(file, async |source| moving::unseal(source, &*target.plan().backend()).await)
        }),
        (None, Some(id)) => change(file, async |source| moving::unseal_alone(source, *id).await),
        (None, None) => misused("name the configuration of the new ledger with --target"),
    }
}

pub(super) fn with_setup(file: &Path, run: impl FnOnce(Setup) -> Exit) -> Exit {
    Setup::load(file, &ProcessEnvironment).map_or_else(|errors| invalid(&errors), run)
}

fn print_report(report: &config::Report) -> Exit {
    say(io::stdout(), &report.text);
    if report.passes { Exit::Success } else { Exit::Failure }
}

fn invalid(errors: &[ConfigError]) -> Exit {
    say(io::stderr(), config::render_errors(errors));
    Exit::Usage
}

fn failed(text: impl Display) -> Exit {
    say(io::stderr(), format_args!("oncegate: {text}\n"));
    Exit::Failure
}

fn misused(text: impl Display) -> Exit {
    say(io::stderr(), format_args!("oncegate: {text}\n"));
    Exit::Usage
}

pub(super) fn records(command: &arguments::Records) -> Exit {
    match command {
        arguments::Records::Schema { erase: true, .. } => print(records::ERASE_SCHEMA),
        arguments::Records::Schema { from, .. } => {
            if let Some(sql) = records::schema(*from) {
                return print(sql);
            }
            let newest = records::SCHEMA_VERSION;
            misused(format_args!("the newest version of the schema is {newest}"))
        }
        arguments::Records::Leave { config } => change(config, async |backend| {
            oncegate_zookeeper::leave_records(backend)
                .await
                .map(|()| "gateways without `ledger.records` can start\n")
        }),
        arguments::Records::AcceptLoss { config, reason } => change(config, async |backend| {
            let text = "the gateways accept new keys again; retries of lost requests run again\n";
            oncegate_zookeeper::accept_record_loss(backend, reason).await.map(|()| text)
        }),
    }
}

/// Changes the ledger of a configuration, and prints the result.
fn change<T: Display, E: Error + 'static>(
    file: &Path,
    change: impl AsyncFnOnce(&dyn Backend) -> Result<T, E>,
) -> Exit {
    with_setup(file, |config| {
        with_runtime(async {
            say(io::stdout(), change(&*config.plan().backend()).await?);
            Ok::<_, E>(())
        })
    })
}

/// Shows a text and waits for a yes or a no. Returns `None` without a terminal.
pub(super) fn confirm(text: &str) -> Option<bool> {
    // Ctrl-D is a no. It must not look like a script, for which some commands go ahead.
    let has_terminal = io::stdin().is_terminal();
    let answer = question(&format!("{text} [y/N] "));
    has_terminal.then_some(matches!(answer.as_deref(), Some("y" | "Y" | "yes")))
}

/// Whether a terminal has a line that was not read yet.
fn has_line() -> bool {
    io::stdin().is_terminal() && rustix::io::ioctl_fionread(io::stdin()).is_ok_and(|it| it > 0)
}

/// Shows a text and waits for a line. Returns `None` without a terminal, or at the end of the input.
fn question(text: &str) -> Option<String> {
    if !io::stdin().is_terminal() {
        return None;
    }
    say(io::stderr(), text);
    let mut line = String::new();
    let length = io::stdin().read_line(&mut line).ok()?;
    (length > 0).then(|| line.trim().to_owned())
}

/// Asks a running gateway, and prints the result.
pub(super) fn ask(asking: impl Future<Output = Result<Output, keys::Failed>>) -> Exit {
    let done = match Runtime::new() {
        Ok(runtime) => runtime.block_on(asking),
        Err(error) => Err(keys::Failed::Refused(Chain(&error).to_string())),
    };
    match done {
        Ok(Output { text, note, exit }) => {
            say(io::stdout(), text);
            say(io::stderr(), note);
            exit
        }
        Err(keys::Failed::Usage(text)) => misused(text.trim_end()),
        Err(keys::Failed::Refused(text)) => failed(text),
    }
}

fn with_runtime<E: Error + 'static>(work: impl Future<Output = Result<(), E>>) -> Exit {
    run_to_end(work).map_or_else(failed, |()| Exit::Success)
}

/// Runs `work` in a new runtime. Returns the text of its error.
pub(super) fn run_to_end<E: Error + 'static>(
    work: impl Future<Output = Result<(), E>>,
) -> Result<(), String> {
    let runtime = Runtime::new().map_err(|error| Chain(&error).to_string())?;
    let done = runtime.block_on(work);
    // Doesn't wait for name lookups, which can take a minute and can't be cancelled.
    runtime.shutdown_background();
    done.map_err(|error| Chain(&error).to_string())
}
