//! Asks three questions and writes a first configuration file.

use std::{
    env,
    fs::File,
    io::{self, Write},
    path::{Path, PathBuf},
};

use clap::Args;

use crate::config::{self, Environment, FirstConfig};

#[derive(Args, Debug)]
pub(super) struct Init {
    /// The URL of your API, like `http://127.0.0.1:9000`.
    #[arg(long, value_name = "URL")]
    upstream: Option<String>,
    /// The path of the requests that must not run twice, like `/v1/charges`.
    #[arg(long, value_name = "PATH")]
    path: Option<String>,
    /// The header that identifies the caller, like `X-Api-Key`.
    #[arg(long, value_name = "HEADER")]
    caller: Option<String>,
    /// The new file.
    #[arg(long, value_name = "FILE", default_value = "oncegate.yaml")]
    config: PathBuf,
}

/// Why there is no new file.
#[derive(Debug, thiserror::Error)]
pub(super) enum InitError {
    #[error("{flag}: {mistake}")]
    Mistake { flag: &'static str, mistake: String },
    #[error("{0} is missing; without a terminal, write it on the command line")]
    Unanswered(&'static str),
    #[error("{0} exists already; name another file with --config")]
    Exists(String),
    #[error("could not write {file}")]
    Unwritable { file: String, source: io::Error },
}

/// A question, and the flag that answers it. The example is valid, so that each answer can be checked before
/// the next question.
struct Question {
    text: &'static str,
    flag: &'static str,
    example: &'static str,
}

/// Where an answer belongs.
type Field = fn(&mut FirstConfig) -> &mut String;

const UPSTREAM: Question =
    Question { text: "Where is your API?", flag: "--upstream", example: "http://127.0.0.1:9000" };

const PATH: Question = Question {
    text: "Which path has the requests that must not run twice?",
    flag: "--path",
    example: "/v1/charges",
};

const CALLER: Question = Question {
    text: "Which header identifies the caller?",
    flag: "--caller",
    example: "X-Api-Key",
};

/// Writes the file, and returns what to do next. `ask` shows a text and returns a line, or `None` without
/// a terminal.
pub(super) fn run(
    arguments: &Init,
    environment: &dyn Environment,
    ask: &dyn Fn(&str) -> Option<String>,
) -> Result<String, InitError> {
    let file = &arguments.config;
    // Checked before the questions, so that no answer is lost.
    if file.symlink_metadata().is_ok() {
        return Err(InitError::Exists(file.display().to_string()));
    }
    let mut first = FirstConfig {
        upstream: UPSTREAM.example.to_owned(),
        path: PATH.example.to_owned(),
        caller: CALLER.example.to_owned(),
    };
    let questions: [(Question, &Option<String>, Field); 3] = [
        (UPSTREAM, &arguments.upstream, |first| &mut first.upstream),
        (PATH, &arguments.path, |first| &mut first.path),
        (CALLER, &arguments.caller, |first| &mut first.caller),
    ];
    for (question, flag, field) in questions {
        let mut remark = String::new();
        loop {
            let answer = flag.clone().or_else(|| question.ask(&remark, ask));
            *field(&mut first) = answer.ok_or(InitError::Unanswered(question.flag))?;
            let Some(mistake) = first.mistake(environment) else { break };
            if flag.is_some() {
                return Err(InitError::Mistake { flag: question.flag, mistake });
            }
            remark = format!("{mistake}\n");
        }
    }
    // If the folder can't be named, the path stays relative and gets a warning below.
    let text = env::current_dir().ok().and_then(|folder| first.text_in(&folder));
    write(file, &text.unwrap_or_else(|| first.text()))?;
    let warnings = config::Setup::load(file, environment).map(|loaded| loaded.warnings);
    let warnings = config::render_warnings(&warnings.unwrap_or_default());
    let (program, file) = (program(), file.display());
    Ok(format!("{warnings}wrote {file}; start the gateway:\n\n  {program} serve --config {file}\n"))
}

/// The program as it was called, because it may not be in `PATH`.
fn program() -> String {
    env::args_os().next().map_or_else(|| "oncegate".into(), |name| name.display().to_string())
}

/// Never replaces a file, even if it appeared just now.
fn write(file: &Path, text: &str) -> Result<(), InitError> {
    let written = File::create_new(file).and_then(|mut new| new.write_all(text.as_bytes()));
    written.map_err(|source| {
        let file = file.display().to_string();
        if source.kind() == io::ErrorKind::AlreadyExists {
            InitError::Exists(file)
        } else {
            InitError::Unwritable { file, source }
        }
    })
}

// === impl Question ===

impl Question {
    /// An empty line means the example.
    fn ask(&self, remark: &str, ask: &dyn Fn(&str) -> Option<String>) -> Option<String> {
        let answer = ask(&format!("{remark}{} [{}] ", self.text, self.example))?;
        Some(if answer.is_empty() { self.example.to_owned() } else { answer })
    }
}
