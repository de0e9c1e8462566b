//! Says what to do after `init`, with commands that can be pasted.

use std::{
    env,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

use super::{
    Init,
    draft::Draft,
    kind::Kind,
    login,
    outcome::Outcome,
    platform::Target,
    printout::Printout,
    recipe::{Addition, FirstSite, FirstStore, FirstVerifier},
    shadow,
    shell::shell_word,
};
use crate::config::{DEFAULT_FILE, Setup, on_this_machine};

const TEST_HEALTH: &str = "the health check, because a failing one refuses all payments";

/// Another user's file would be closed to the gateway.
const CREATE_LEDGER: &str = "create the ledger once, as the gateway's user";

/// Where a command without `--admin` looks for the gateway.
const USUAL_ADMIN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9090);

/// What the new routes do at first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    /// They protect the user's own API, whose clients may not be ready for that.
    OwnApi,
    /// They protect the calls to a provider, or an API that has no clients yet.
    Ready,
    /// They only watch, and have all settings for protection.
    Shadow,
    /// They are those of the recipe `watch`, which lacks some of these settings.
    Watch,
}

pub(super) struct Next {
    /// This and `file` are quoted for a shell.
    program: String,
    file: String,
    /// The folder of the secrets.
    private: PathBuf,
    /// The file on this machine, also if the gateway runs in a container.
    written: String,
    start: Start,
    /// The option that names the file, unless commands find it by themselves.
    config: String,
    /// The option with which an operator's command finds the gateway, or nothing.
    admin: String,
    target: Option<Target>,
}

// === impl Next ===

impl Next {
    pub(super) fn new(arguments: &Init, kind: Option<Kind>, is_live: Option<bool>) -> Self {
        let (file, target) = (arguments.config.as_path(), arguments.target);
        let start = match kind {
            _ if is_live == Some(true) => Start::Shadow,
            _ if is_live == Some(false) => Start::Ready,
            Some(Kind::Watch) => Start::Watch,
            Some(kind) if kind.is_provider() => Start::Ready,
            Some(_) | None => Start::OwnApi,
        };
        let read = target.map_or(file, |_| Path::new(Target::FILE));
        let quoted = shell_word(&read.to_string_lossy());
        let is_default = read == Path::new(DEFAULT_FILE);
        let config = if is_default { String::new() } else { format!(" --config {quoted}") };
        let next = Self {
            program: target.map_or_else(|| shell_word(&program()), |it| it.program().to_owned()),
            file: quoted,
            private: file.with_file_name(FirstStore::PRIVATE),
            written: shell_word(&file.to_string_lossy()),
            start,
            config,
            admin: String::new(),
            target,
        };
        next.with_admin(arguments.addresses.admin.unwrap_or(USUAL_ADMIN))
    }

    /// Lets the commands reach a gateway whose file has this admin address.
    pub(super) fn with_admin(self, address: SocketAddr) -> Self {
        let address = on_this_machine(address);
        let admin = match self.target {
            // A container has the token in a variable.
            Some(_) if address == USUAL_ADMIN => String::new(),
            Some(_) => format!(" --admin {}", shell_word(&format!("http://{address}"))),
            None if address.ip().is_loopback() => self.config.clone(),
            None => format!(" --config {}", self.file),
        };
        Self { admin, ..self }
    }

    pub(super) fn is_shadow(&self) -> bool {
        self.start == Start::Shadow
    }

    /// The warnings and notes that come before the steps.
    pub(super) fn notes(draft: &Draft<'_>, outcome: Outcome) -> String {
        let mut notes = draft.notes.clone();
        notes.extend(draft.verifier.as_ref().and_then(login::warning));
        notes += &outcome.notes(&shell_word(&program()));
        if draft.verifier.as_ref().is_some_and(FirstVerifier::needs_secret) {
            let variable = FirstVerifier::CLIENT_SECRET;
            notes.extend(["note: set ", variable, " to the client's secret\n"]);
        }
        notes
    }

    /// The notes that can wait until after the steps.
    pub(super) fn remarks(&self, draft: &Draft<'_>) -> String {
        let mut remarks = draft.remarks.clone();
        if draft.verifier.is_some() {
            remarks.extend(["note: `", &self.doctor(), "` tries the verifier\n"]);
        }
        remarks
    }

    /// The first step for a file of `--production`. Empty if the file needs no shadow mode.
    pub(super) fn watch_step(&self) -> &'static str {
        if self.start == Start::OwnApi { shadow::FOR_LIVE_API } else { "" }
    }

    /// The steps for any other file on this machine. Their first sentence has the result.
    pub(super) fn after_writing(&self, site: FirstSite<'_>) -> Printout {
        let (Self { program, file, config, .. }, private) = (self, self.private.display());
        let secrets = if site.store.is_some() {
            format!("its secrets into {private}; back them up, and give each gateway a copy")
        } else if site.has_key_secret() {
            format!("its secrets into {private}; back them up")
        } else {
            format!("a token for operators into {private}")
        };
        let (check, doctor) = match (site.health, site.store) {
            (Some(_), _) => (format!("test {TEST_HEALTH}, "), format!("  {}\n", self.doctor())),
            (None, Some(_)) => ("check the servers, ".to_owned(), format!("  {}\n", self.doctor())),
            (None, None) => (String::new(), String::new()),
        };
        let steps = format!(
            "wrote {file}, and {secrets}
{CREATE_LEDGER}, {check}and start the gateway:

  {program} ledger init{config}
{doctor}  {program} serve{config}

{}{}",
            self.console_token(),
            self.last()
        );
        Printout { steps, ..Printout::default() }
    }

    /// The steps for a file of `--production` on this machine, which says what `setup` has.
    pub(super) fn for_production(&self, setup: &Setup) -> Printout {
        let (Self { program, file, config, .. }, private) = (self, self.private.display());
        let mut variables = String::new();
        for (name, address) in [("LISTEN", setup.listen.address), ("ADMIN", setup.admin.address)] {
            if address.ip().is_loopback() {
                variables.extend([format!("{name}=0.0.0.0:{} ", address.port())]);
            }
        }
        let open = if variables.is_empty() {
            String::new()
        } else {
            format!(
                "to let other machines connect, start it as `{variables}{program} serve{config}`\n"
            )
        };
        let result = format!(
            "wrote {file}, and its secrets into {private}; back them up, and give each gateway a copy\n"
        );
        let steps = format!(
            "create the ledger once, check the servers, and start each gateway:

  {program} ledger init{config}
  {program} doctor{config}
  {program} serve{config}

{open}Prometheus reads /metrics at the admin address without a token; an operator's commands find theirs in the file:

  {}

{}{}",
            self.unknown_keys(),
            self.console_token(),
            self.last()
        );
        Printout { result, steps, ..Printout::default() }
    }

    /// The same for a container, whose commands find the token by themselves.
    pub(super) fn production_checks(&self) -> String {
        format!(
            "check the servers, and try an operator's command; in the container, it uses the token from {}:

  {}
  {}

",
            self.private.join(FirstStore::ADMIN_TOKEN).display(),
            self.doctor(),
            self.unknown_keys()
        )
    }

    fn console_token(&self) -> String {
        let token = self.private.join(FirstStore::ADMIN_TOKEN);
        format!("the console at the admin address asks for the token in {}\n\n", token.display())
    }

    fn unknown_keys(&self) -> String {
        format!("{} keys list --state unknown{}", self.program, self.admin)
    }

    /// For a container, in which `doctor` can only run after the start. Empty without a health check.
    pub(super) fn health_step(&self, site: FirstSite<'_>) -> String {
        let step = site.health.map(|_| format!("test {TEST_HEALTH}:\n\n  {}\n\n", self.doctor()));
        step.unwrap_or_default()
    }

    fn doctor(&self) -> String {
        format!("{} doctor{}", self.program, self.config)
    }

    pub(super) fn after_edits(
        &self,
        addition: &Addition,
        site: FirstSite<'_>,
        mut notes: String,
    ) -> String {
        let Self { program, file, config, admin, .. } = self;
        let mut steps = addition.edits.clone();
        let word = |path: &Path| shell_word(&path.to_string_lossy());
        let secrets = addition.secrets.iter().map(|name| self.private.join(name));
        let commands: Vec<_> = secrets
            .filter(|secret| !secret.exists())
            .map(|secret| {
                let (folder, secret) = (word(&self.private), word(&secret));
                format!("(umask 077 && set -C && mkdir -p {folder} && openssl rand -base64 32 >{secret})\n")
            })
            .collect();
        if !commands.is_empty() {
            let what = "Create the secrets, back them up, and keep them out of version control";
            steps.push(format!("{what}:\n\n  {}", commands.join("  ")));
        }
        if site.health.is_some() {
            steps.push(format!("Test {TEST_HEALTH}:\n\n  {}\n", self.doctor()));
        }
        let check = format!("{program} check{config}");
        steps.push(if addition.needs_restart {
            format!("Check the file. Then stop each gateway, and start it with the new variable:\n\n  {check}\n")
        } else {
            format!("Check the file, and reload each gateway:\n\n  {check}\n  {program} reload{admin}\n")
        });
        for (usual, free) in &addition.variables {
            notes = notes.replace(usual, free);
        }
        if self.start == Start::OwnApi {
            notes += shadow::FOR_LIVE_PATH;
        }
        let last =
            if self.is_shadow() { shadow::steps_for_routes(&self.report()) } else { self.last() };
        let steps = steps.iter().zip(1..).map(|(step, number)| format!("{number}. {step}\n"));
        format!(
            "{}{notes}{file} exists, and was not changed; to add the recipe, take these steps in order:\n\n{}{last}",
            addition.notes,
            steps.collect::<Vec<_>>().concat(),
        )
    }

    fn report(&self) -> String {
        format!("{} report{}", self.program, self.admin)
    }

    pub(super) fn last(&self) -> String {
        let Self { program, config, .. } = self;
        if self.is_shadow() {
            return shadow::steps_for_file(&self.report(), &self.written, self.target);
        }
        if self.start == Start::Watch {
            return format!(
                "this protects nothing yet; after some days of traffic, see what repeats:\n\n  {}\n",
                self.report()
            );
        }
        // A container sees no file of the host.
        let input = if self.target.is_some() { "- <" } else { "" };
        format!(
            "to see which duplicates it stops, save a real request or its curl command as pay.http, and run:

  {program} try{config} --request {input}pay.http
"
        )
    }
}

/// The program as it was called, because it may not be in `PATH`.
fn program() -> String {
    env::args_os().next().map_or_else(|| "oncegate".into(), |name| name.display().to_string())
}
