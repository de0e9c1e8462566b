//! Fits a finished first configuration to the container image or the Helm chart.

mod chart;
mod docker;
mod helm;
mod needs;

use std::{fs, path::Path};

use clap::ValueEnum;

use self::needs::Needs;
pub(super) use self::{chart::Chart, docker::DATA as DOCKER_DATA};
use super::{error::InitError, files::NewFiles, printout::Printout, recipe::FirstStore};
use crate::config::Setup;

/// Where the gateway will run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Target {
    /// A file for the container image, and the `docker run` command.
    Docker,
    /// Values for the Helm chart, and the `kubectl` and `helm` commands.
    Helm,
}

/// The folder of the configuration in a container.
const CONFIG_FOLDER: &str = "/etc/oncegate";

/// The copy of a verifier's `jwks` file, among the secrets.
const JWKS: &str = "jwks.json";

// === impl Target ===

impl Target {
    /// The configuration in a container.
    pub(super) const FILE: &str = "/etc/oncegate/oncegate.yaml";

    /// The folder of an embedded ledger in a container.
    pub(super) const DATA: &str = "/var/lib/oncegate";

    /// The command that runs the program beside the running gateway.
    pub(super) fn program(self) -> &'static str {
        match self {
            Self::Docker => "docker exec -i oncegate oncegate",
            Self::Helm => "kubectl exec -i deployment/oncegate -- oncegate",
        }
    }

    /// Whether the gateway of this file shares the host's network, and so listens on its loopback.
    pub(super) fn is_on_loopback(self, text: &str, store: Option<&FirstStore>) -> bool {
        self == Self::Docker && Needs::before_secrets(text, store).local_host().is_some()
    }

    /// Writes the file, and returns what to do next. `text` has its ledger in [`Self::DATA`], and
    /// `setup` is what it says. No line moves, so the warnings of `setup` stay right.
    pub(super) fn write(
        self,
        text: &str,
        setup: &Setup,
        is_production: bool,
        chart: &Chart,
        mut files: NewFiles<'_>,
    ) -> Result<Printout, InitError> {
        let needs = Needs { is_production, ..Needs::of(text, setup) };
        let (text, note) = match &needs.jwks {
            Some(jwks) => with_copied_keys(text, jwks, &mut files)?,
            None => (text.to_owned(), String::new()),
        };
        let mut printout = match self {
            Self::Docker => docker::write(&text, &needs, files)?,
            Self::Helm => helm::write(&text, &needs, chart, files)?,
        };
        printout.remarks += &note;
        Ok(printout)
    }
}

/// Why the gateway couldn't reach `address`, which is a URL or a list of servers.
pub(super) fn mistake(target: Option<Target>, address: &str) -> Option<String> {
    let local = needs::hosts(address).find(|host| needs::is_local(host));
    local.filter(|_| target == Some(Target::Helm)).map(|host| helm::unreachable(&host))
}

/// A container sees no other file than the configuration and its secrets.
fn with_copied_keys(
    text: &str,
    jwks: &str,
    files: &mut NewFiles<'_>,
) -> Result<(String, String), InitError> {
    let keys = fs::read_to_string(Path::new(jwks))
        .map_err(|error| InitError::Mistake { flag: "--jwks", mistake: error.to_string() })?;
    files.given_secret(JWKS, &keys)?;
    let line = format!("      jwks: {CONFIG_FOLDER}/{}/{JWKS}", FirstStore::PRIVATE);
    let copy = files.private().join(JWKS);
    let note =
        format!("note: the gateway reads {}, a copy of {jwks}; keep it current\n", copy.display());
    Ok((with_line(text, "      jwks:", |_| line.clone()), note))
}

/// Changes each line that begins with `start`.
fn with_line(text: &str, start: &str, change: impl Fn(&str) -> String) -> String {
    let changed = |line: &str| if line.starts_with(start) { change(line) } else { line.to_owned() };
    text.lines().map(|line| changed(line) + "\n").collect()
}

/// Changes the line with the address for clients, in either form of `listen`.
fn with_listen_address(text: &str, change: impl Fn(&str) -> String) -> String {
    let start = if text.contains("\nlisten: {") { "listen:" } else { "  address: " };
    // `admin` comes later, and can have such a line, too.
    let Some(line) = text.lines().find(|line| line.starts_with(start)) else {
        return text.to_owned();
    };
    text.replacen(line, &change(line), 1)
}

/// A command with one part on each line.
fn command(parts: &[String]) -> String {
    format!("  {}\n", parts.join(" \\\n    "))
}

/// The sentence that says which files are new.
fn wrote(files: &NewFiles<'_>) -> String {
    let file = files.configuration().display();
    format!("wrote {file}, and its secrets into {}; back them up\n", files.private().display())
}
