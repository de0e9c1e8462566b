//! Runs the steps of a move to another ledger, shows their progress, and says how to go on.

use std::io::{BufWriter, stderr, stdin, stdout};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use oncegate_core::{domain::Clock, telemetry::Chain};
use oncegate_ledger::{
    backend::Backend,
    transfer::{self, LargeBodies, MoveError, Phase, Refusal, Tally},
};
use rustix::fs::{FileType, fstat};
use uuid::Uuid;

use super::say;

/// Why a step failed, and what that leaves behind.
#[derive(Debug, thiserror::Error)]
#[error("{}{next}", Chain(.error))]
pub(super) struct Failed {
    error: MoveError,
    next: &'static str,
}

const OUTPUT_BUFFER_BYTES: usize = 64 * 1024;

pub(super) async fn init(ledger: &dyn Backend, importing: bool) -> Result<String, MoveError> {
    let lacked_file = ledger.lacks_file();
    let id = ledger.init(importing).await?;
    if let Some(warning) = oncegate_zookeeper::unread_versions(ledger).await {
        say(stderr(), format!("warning: {warning}\n"));
    }
    if importing {
        ledger.standing().await?.ensure_importing(id)?;
    } else if lacked_file {
        // A volume that is not mounted looks like a first start.
        let note = format!(
            "note: created an empty ledger in {}. If a gateway has run before, first mount its \
             volume or correct the path, or every retry runs again.\n",
            ledger.place()
        );
        say(stderr(), &note);
    }
    Ok(format!("{id}\n"))
}

/// Writes the export to standard output.
pub(super) async fn export(source: &dyn Backend, target: Uuid) -> Result<String, Failed> {
    // In a pipeline, the import draws on the same terminal.
    let is_piped = fstat(stdout()).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_fifo());
    let bar = if is_piped { ProgressBar::hidden() } else { bar("exporting") };
    let output = BufWriter::with_capacity(OUTPUT_BUFFER_BYTES, stdout().lock());
    match transfer::export((source, source.rules()), target, output, |tally| show(&bar, tally))
        .await
    {
        Ok(tally) => Ok(format!("exported {}; the ledger is sealed for {target}\n", keys(&tally))),
        Err(error @ MoveError::Stream(_)) => Err(Failed {
            error,
            next: "\nThe ledger keeps all keys, and stays sealed. Repeat the export, or cancel the \
                   move with `oncegate ledger unseal`.",
        }),
        Err(error) => Err(Failed { error, next: "" }),
    }
}

/// Reads the export from standard input.
pub(super) async fn import(target: &dyn Backend, drops_bodies: bool) -> Result<String, Failed> {
    let large_bodies = if drops_bodies { LargeBodies::Drop } else { LargeBodies::Refuse };
    let (bar, now) = (bar("importing"), Clock::system().wall());
    let progress = |tally: &Tally| show(&bar, tally);
    let imported =
        transfer::import((target, target.rules()), stdin().lock(), large_bodies, now, progress);
    match imported.await {
        Ok(None) => Ok("this move has ended already; nothing was changed\n".to_owned()),
        Ok(Some(tally)) => {
            let dropped = match tally.dropped {
                0 => String::new(),
                dropped => format!(", {dropped} of them without their responses"),
            };
            Ok(format!("imported {}{dropped}; the ledger is open\n", keys(&tally)))
        }
        Err(error @ MoveError::Refused(_)) => Err(Failed { error, next: "" }),
        Err(error) => Err(Failed {
            error,
            next: "\nThe old ledger keeps all keys, and the new one opens only after a whole import. \
                   It is safe to repeat the export and the import.",
        }),
    }
}

pub(super) async fn unseal(source: &dyn Backend, target: &dyn Backend) -> Result<String, Failed> {
    match transfer::unseal(source, target).await {
        Ok(true) => Ok("the old ledger is open again, and the new one is sealed for good\n".into()),
        Ok(false) => Ok(NOT_SEALED.to_owned()),
        Err(error) => {
            let refusal = if let MoveError::Ledger(it) = &error { it.downcast_ref() } else { None };
            let next = if let Some(Refusal::WasOpen(_)) = refusal {
                "\nThe old ledger stays sealed. To go back, move the keys to a new ledger of its kind."
            } else {
                ""
            };
            Err(Failed { error, next })
        }
    }
}

pub(super) async fn unseal_alone(source: &dyn Backend, target: Uuid) -> Result<String, MoveError> {
    if let Phase::Open { .. } = source.standing().await?.phase {
        return Ok(NOT_SEALED.to_owned());
    }
    source.unseal(target).await?;
    Ok(format!("the ledger is open again; never use the ledger {target} or an export for it\n"))
}

const NOT_SEALED: &str = "the ledger is not sealed; nothing was changed\n";

fn keys(tally: &Tally) -> String {
    format!("{} keys ({} completed, {} unknown)", tally.keys(), tally.completed, tally.unknown)
}

/// Draws on standard error, if that is a terminal.
fn bar(verb: &'static str) -> ProgressBar {
    let style = style("{spinner} {prefix} {human_pos} keys, {elapsed}");
    let bar = ProgressBar::no_length().with_style(style).with_prefix(verb);
    bar.with_finish(ProgressFinish::AndClear)
}

fn show(bar: &ProgressBar, tally: &Tally) {
    if let (None, Some(expected)) = (bar.length(), tally.expected) {
        bar.set_length(expected);
        bar.set_style(style("{prefix} {wide_bar} {human_pos}/{human_len} keys, {eta} left"));
    }
    bar.set_position(tally.keys() + tally.aliases);
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the templates are fixed and valid")
}
