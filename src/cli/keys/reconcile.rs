//! Runs `oncegate keys reconcile`.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use clap::Args;
use oncegate_core::settings::is_name;

use super::{Failed, Output, source::Source};
use crate::{
    cli::Exit,
    init::shell_word,
    reconcile::{
        Blank, Millis, Outcome, PROVIDER_ONLY, Plan, RELEASE, RELEASE_5XX, RESOLVE, Run, Sources,
        Window, blank_file, read_time, remove_earlier,
    },
};

const DEFAULT_FOLDER: &str = "reconciled";

const BEFORE_PROVIDER_ONLY: &str = "\
# First record each order in the shop, and fill in `status` and `body` with the shop's response.
# Or fill in 402, and refund only after this command: see docs/runbook.md#oncegateretryoverdue.
# Never release these keys. The next run of `reconcile` deletes this file, so keep a copy of your work.";

#[derive(Args, Debug)]
pub(crate) struct Reconcile {
    #[command(flatten)]
    source: Source,
    /// A CSV file of payments, with its name in `reconcile.yaml`. Several files with one name are one export.
    #[arg(long = "export", value_name = "NAME=FILE", value_parser = export)]
    exports: Vec<(String, PathBuf)>,
    /// A separate count of an export's rows at its source, like `SELECT COUNT(*)`. Never count the file's rows.
    #[arg(long, value_name = "NAME=COUNT", value_parser = rows)]
    rows: Vec<(String, usize)>,
    /// The file that names each route's exports and their columns.
    #[arg(long, value_name = "FILE", default_value = "reconcile.yaml")]
    file: PathBuf,
    /// The folder for the results. Each run first deletes the earlier ones.
    #[arg(long, value_name = "FOLDER", default_value = DEFAULT_FOLDER)]
    out: PathBuf,
    /// Only judge the keys from this time on, like `2026-12-30T06:00:00Z`.
    #[arg(long, value_name = "TIME", value_parser = time)]
    from: Option<Millis>,
    /// Only judge the keys before this time.
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<Millis>,
}

fn named(text: &str) -> Option<(String, &str)> {
    let (name, value) =
        text.split_once('=').filter(|(name, value)| is_name(name) && !value.is_empty())?;
    Some((name.to_owned(), value))
}

fn export(text: &str) -> Result<(String, PathBuf), &'static str> {
    named(text)
        .map(|(name, file)| (name, file.into()))
        .ok_or("write a name and a file, like `shop=shop.csv`")
}

fn rows(text: &str) -> Result<(String, usize), &'static str> {
    let counted = named(text).and_then(|(name, count)| Some((name, count.trim().parse().ok()?)));
    counted.ok_or("write a name and a whole number, like `shop=5210`")
}

fn time(text: &str) -> Result<Millis, &'static str> {
    read_time(text.trim()).ok_or("write a time with its zone, like `2026-12-30T06:00:00Z`")
}

/// Call this if the command line has a mistake. It must leave no old file for the next command, either.
pub(in crate::cli) fn remove_results_of(words: impl Iterator<Item = OsString>) {
    let words: Vec<_> = words.map(|word| word.to_string_lossy().into_owned()).collect();
    let [command, action, options @ ..] = &words[..] else { return };
    if command != "keys" || action != "reconcile" {
        return;
    }
    let separate = options.iter().skip_while(|word| *word != "--out").nth(1).map(String::as_str);
    let folder = separate.or_else(|| options.iter().find_map(|word| word.strip_prefix("--out=")));
    let inputs: Vec<_> = options.iter().flat_map(|word| word.split('=')).map(Path::new).collect();
    // The user is about to see an error anyway.
    drop(remove_earlier(Path::new(folder.unwrap_or(DEFAULT_FOLDER)), &inputs));
}

pub(super) async fn run(arguments: &Reconcile) -> Result<Output, Failed> {
    let Reconcile { source, exports, rows, file, out, from, until } = arguments;
    let inputs = exports.iter().map(|(_, path)| path).chain(&source.keys).chain([file]);
    remove_earlier(out, &inputs.map(PathBuf::as_path).collect::<Vec<_>>())
        .map_err(Failed::Usage)?;
    let plan = Plan::load(file).map_err(Failed::Usage)?;
    let sources = Sources::load(exports, rows).map_err(Failed::Usage)?;
    let Some(plan) = plan else { return blank(arguments, &sources).await };

    let window = Window { from: *from, until: *until };
    let run = Run { plan: &plan, sources: &sources, window, folder: out };
    let mut list = run.prepare().map_err(Failed::Usage)?;
    let served = match &source.keys {
        Some(_) if plan.has_all_timeouts() => Vec::new(),
        Some(_) => {
            source.routes().await.map_err(|(Failed::Usage(wrong) | Failed::Refused(wrong))| {
                Failed::Refused(format!(
                    "{wrong}\nWithout a gateway, each route needs its `request_timeout` in {}.",
                    file.display()
                ))
            })?
        }
        None => source.routes().await?,
    };
    source.fill(&mut list).await?;
    Ok(output(&run.finish(list, &served).map_err(Failed::Refused)?, arguments))
}

async fn blank(
    Reconcile { source, file, .. }: &Reconcile,
    sources: &Sources,
) -> Result<Output, Failed> {
    let mut blank = Blank::default();
    let served = if source.keys.is_some() { Vec::new() } else { source.routes().await? };
    for route in &served {
        blank.add_route(route);
    }
    let add_key = |key: &_| {
        blank.add_key(key);
        Ok(())
    };
    source.read(add_key).await?;
    let has_timeouts = served.iter().any(|route| route.request_timeout_seconds.is_some());
    let text = blank_file(&blank, sources, !has_timeouts).map_err(Failed::Refused)?;
    let note = format!(
        "{} is missing or empty, so this is a blank one. Fill it in, save it under that name, and run this again.\n",
        file.display(),
    );
    Ok(Output { text, note, exit: Exit::Usage })
}

fn output(outcome: &Outcome, arguments: &Reconcile) -> Output {
    let paragraphs = outcome.paragraphs.iter().filter(|lines| !lines.is_empty());
    let mut text: String =
        paragraphs.flat_map(|lines| [lines.join("\n"), "\n\n".to_owned()]).collect();
    text += if outcome.filled.is_empty() {
        "No key was changed.\n"
    } else {
        "No key was changed. To decide, run:\n\n"
    };
    for (name, action, reason) in [
        (RESOLVE, "resolve --answers", "paid in the shop"),
        (RELEASE, "release --ids", "in no export"),
        (RELEASE_5XX, "release --completed --ids", "in no export"),
        (PROVIDER_ONLY, "resolve --answers", "paid at the provider"),
    ] {
        if outcome.filled.contains(&name) {
            if name == PROVIDER_ONLY {
                text.extend([BEFORE_PROVIDER_ONLY, "\n"]);
            }
            let file = shell_word(&arguments.out.join(name).to_string_lossy());
            let address = arguments.source.address.options();
            text.extend([
                "oncegate keys ",
                action,
                " ",
                &file,
                " --reason '",
                reason,
                "'",
                &address,
                "\n",
            ]);
        }
    }
    let errors = outcome.errors.iter().flat_map(|error| ["oncegate: ", error, "\n"]);
    let gaps = outcome.gaps.iter().flat_map(|gap| ["warning: the list has a gap on ", gap, "\n"]);
    let exit = match outcome {
        Outcome { errors, .. } if !errors.is_empty() => Exit::Failure,
        Outcome { gaps, .. } if !gaps.is_empty() => Exit::Incomplete,
        Outcome { has_withheld: true, .. } => Exit::Withheld,
        Outcome { .. } => Exit::Success,
    };
    Output { text, note: errors.chain(gaps).collect(), exit }
}
