//! Takes all that belongs to production out of a configuration.

use std::time::Duration;

use oncegate_core::{
    domain::Secret,
    tls::{Files, Side, Version},
};
use oncegate_tower::idempotency::Protection;

use super::test_system::TestSystem;
use crate::{
    admin::Operators,
    app::Addresses,
    config::{Config, Setup, Upstream},
    gateway::proxy::Tls,
    telemetry::log::Format,
};

/// A rehearsal replaces these sections, so their warnings and dangers don't apply. Neither does a warning
/// about a name in `allow` that only they need.
const REPLACED: [&str; 6] = ["listen", "admin", "ledger", "upstreams", "tracing", "allow"];

/// Refuses a file if this machine lacks a field for which a rehearsal can't use a stand-in.
pub(super) fn refuse_stand_ins(file: &Config, lacking: &[String]) -> Result<(), String> {
    for field in lacking {
        let need = match field.split('.').collect::<Vec<_>>()[..] {
            ["upstreams", .., "endpoints"] => "tell the test system from production",
            ["verifiers", name, ..] if is_used(file, name) => "verify callers",
            ["listen", "tls"] if needs_certificates(file) => "read the certificates of callers",
            _ => continue,
        };
        return Err(format!(
            "can't {need}, because `{field}` needs a variable or a file that this machine lacks; \
             `oncegate check` names it"
        ));
    }
    Ok(())
}

/// `systems` has one for each upstream. Only `token` opens the operator's API.
pub(super) fn isolated(
    mut setup: Setup,
    systems: &[TestSystem],
    addresses: Addresses,
    token: &str,
) -> Setup {
    let applies = |field: &str| !REPLACED.iter().any(|section| field.starts_with(section));
    setup.warnings.retain(|warning| applies(warning.field()));
    setup.dangers.retain(|danger| applies(danger.error.field()));
    setup.is_in_deployment = false;

    let config = &mut setup.config;
    config.keep_keys_in_memory();
    for (upstream, system) in config.upstreams.iter_mut().zip(systems) {
        point_at(upstream, system);
    }
    for rules in config.routes.iter_mut().filter_map(|route| route.idempotency.as_mut()) {
        rules.remove_probe();
    }
    let used = config.verifiers.iter().filter(|verifier| is_used(config, verifier.name()));
    config.verifiers = used.cloned().collect();
    config.tracing = None;

    config.listen.address = addresses.public;
    config.listen.proxy_protocol = false;
    if !needs_certificates(config) {
        config.listen.tls = None;
    }
    config.drain_delay = Duration::ZERO;
    config.admin.address = addresses.admin;
    config.admin.token = Some(Secret::new(token.as_bytes()));
    config.admin_tls = None;
    config.operators = Operators::default();
    // The log must not hide the lines about requests.
    config.log.level = tracing::Level::WARN;
    config.log.format = Format::Text;
    setup
}

/// Keeps how the upstream is called, like its timeouts. Keeps nothing that names or opens production.
fn point_at(upstream: &mut Upstream, system: &TestSystem) {
    let settings = &mut upstream.settings;
    settings.endpoints = vec![system.endpoint.clone()];
    settings.health = None;
    let section = format!("upstreams.{}.tls", settings.name).into();
    settings.tls = system.is_secure.then(|| Tls {
        files: Files { section, side: Side::Client, ca: None, identity: None },
        server_name: None,
        min_version: Version::default(),
    });
    upstream.rewrite.base_path = system.base_path.clone();
}

fn protections(config: &Config) -> impl Iterator<Item = &Protection> {
    config.routes.iter().filter_map(|route| route.idempotency.as_ref())
}

/// Whether a route has this verifier.
pub(super) fn is_used(config: &Config, verifier: &str) -> bool {
    protections(config).filter_map(|rules| rules.verifier.as_ref()).any(|it| it.name() == verifier)
}

/// Whether a route names its callers by their certificates.
fn needs_certificates(config: &Config) -> bool {
    protections(config).any(|rules| rules.scope.certificate_names().next().is_some())
}
