//! Checks and creates a new file, and reports what is in it.

use oncegate_core::settings::Environment;

use super::{
    Init,
    error::InitError,
    files::NewFiles,
    input::Input,
    ledger,
    next::Next,
    printout::Printout,
    production,
    recipe::{FirstConfig, FirstSite, mode},
    shadow,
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
    } else if ask.was_typed() {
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
    arguments: &Init,
    text: &str,
    site: FirstSite<'_>,
    is_production: bool,
    environment: &dyn Environment,
    next: &Next,
) -> Result<(Setup, Printout), InitError> {
    let file = &arguments.config;
    let mut files = NewFiles::next_to(file);
    ledger::create_secrets(site, &mut files)?;
    if is_production {
        production::create_token(arguments, &mut files)?;
    }
    let load = |text: &str| {
        Setup::parse(&file.display().to_string(), text.as_bytes(), environment).map_err(|errors| {
            InitError::Invalid(errors.iter().take(1).map(ToString::to_string).collect())
        })
    };
    let (mut loaded, text) = if next.is_shadow() {
        let (switched, watched) = (load(&mode::switched(text))?, mode::watched(text));
        if load(&watched)?.routes.iter().any(|route| route.idempotency.is_some()) {
            return Err(InitError::RecipeLacks("mode: watch".to_owned()));
        }
        (switched, watched)
    } else {
        (load(text)?, text.to_owned())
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
    if is_production {
        printout.steps.insert_str(0, next.watch_step());
    }
    // All routes have the same scope, and so the same warnings.
    loaded.warnings.dedup_by(|one, other| one.text() == other.text());
    Ok((loaded, printout))
}
