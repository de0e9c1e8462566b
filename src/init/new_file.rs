//! Checks and creates a new file, and reports what is in it.

use std::path::Path;

use oncegate_core::settings::{Environment, Name, Warning};

use super::{
    consent::{self, Findings},
    draft::Draft,
    error::InitError,
    files::NewFiles,
    input::Input,
    ledger,
    next::Next,
    printout::Printout,
    recipe::{FirstConfig, FirstSite, mode, with_allowed},
    shadow, token,
};
use crate::{
    config::{self, Setup},
    openapi::Api,
};

/// The warnings about a new file, and the notes about its routes.
pub(super) fn report(
    loaded: &Setup,
    described: Option<&(&Api, FirstConfig)>,
    is_shadow: bool,
    ask: &Input<'_>,
) -> String {
    let mut report = config::render_warnings(&loaded.warnings);
    if let Some((api, answers)) = described {
        report
            .extend(api.callers().advice(&answers.caller).iter().map(|it| format!("note: {it}\n")));
        if is_shadow {
            report.extend([&api.audit_before_switch(&loaded.config), shadow::OPENAPI_NOTE]);
        } else {
            report += &api.audit(&loaded.config).text;
        }
    } else if ask.has_asked() {
        let note = loaded.note_refused(|_| true);
        report += &if is_shadow { shadow::after_the_switch(&note) } else { note };
    }
    report
}

/// Creates the file and its secrets. Returns what the file says, and the next steps.
///
/// In shadow mode, it returns what the file will say after the switch, because some errors and warnings
/// only apply to protected routes.
pub(super) fn write(
    draft: &Draft<'_>,
    text: &str,
    site: FirstSite<'_>,
    is_production: bool,
    next: &Next,
) -> Result<(Setup, Printout), InitError> {
    let Draft { arguments, environment, .. } = *draft;
    let file = &arguments.config;
    let create_secrets = || -> Result<NewFiles<'_>, InitError> {
        let mut files = NewFiles::next_to(file);
        ledger::create_secrets(site, &mut files)?;
        token::create(arguments.target, &mut files)?;
        Ok(files)
    };
    let load = |text: &str| load(file, text, environment);
    let text = &token::add(text, is_production, arguments.target);
    let is_watched = next.is_shadow() || mode::protected(text) != *text;
    let allowed = consent::get(draft, is_watched, |allowed| {
        // The file only loads with its secrets. But Ctrl-C at a question must leave none behind.
        let _trial_secrets = create_secrets()?;
        Ok(findings(load(&mode::protected(&with_allowed(text, allowed)))?, site))
    })?;
    let files = create_secrets()?;
    let kept = files.note_of_kept();
    let text = &with_allowed(text, &allowed);
    let (mut loaded, text) = if next.is_shadow() {
        let (switched, watched) = (load(&mode::switched(text))?, mode::watched(text));
        if load(&watched)?.routes.iter().any(|route| route.idempotency.is_some()) {
            return Err(InitError::RecipeLacks("mode: watch".to_owned()));
        }
        (switched, watched)
    } else {
        (load(text)?, text.clone())
    };
    let mut printout = if let Some(target) = arguments.target {
        let mut printout = target.write(&text, &loaded, is_production, &arguments.chart, files)?;
        let checks = if is_production { next.production_checks() } else { next.health_step(site) };
        printout.steps.extend(["\n", &checks, &next.last()]);
        printout
    } else {
        files.finish(&text)?;
        if is_production { next.for_production(&loaded) } else { next.after_writing(site) }
    };
    printout.changes += &kept;
    if is_production {
        printout.steps.insert_str(0, next.watch_step());
    }
    // All routes have the same scope, and so the same warnings.
    loaded.warnings.dedup_by(|one, other| one.text() == other.text());
    Ok((loaded, printout))
}

fn load(file: &Path, text: &str, environment: &dyn Environment) -> Result<Setup, InitError> {
    Setup::parse(&file.display().to_string(), text.as_bytes(), environment).map_err(|errors| {
        InitError::Invalid(errors.iter().take(1).map(ToString::to_string).collect())
    })
}

fn findings(loaded: Setup, site: FirstSite<'_>) -> Findings {
    let mut warnings: Vec<_> = loaded.warnings.iter().filter_map(Warning::name).collect();
    // Only `ledger init` can ask the servers for their version.
    if site.store.is_some_and(|store| store.kind == "zookeeper") {
        warnings.push(Name::ZooKeeperVersion.as_str());
    }
    let warnings = warnings.into_iter().map(str::to_owned).collect();
    Findings::new(loaded.dangers, warnings)
}
