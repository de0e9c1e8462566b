//! The settings of a layer. It joins the sections that it has in common with a gateway.

use std::time::Duration;

use oncegate_core::{
    domain::Secret,
    section,
    settings::{
        Diagnostics, Field, Presence, Shape, Value, Warnings,
        forms::{NAME, TIMEOUT},
        tree::Node,
    },
    telemetry::KeyNaming,
};
use oncegate_ledger::codec::AnswerSecrets;
use uuid::Uuid;

use crate::{
    common::{
        self, Host, Ledger, Lending, Limits, Plan, read_answer_secrets, read_pause, read_previous,
    },
    idempotency::{
        OpensGate, Program, Protection, RouteVerifier,
        section::{
            RouteParts,
            protection::{self, USUAL_METHODS},
            route::{ERRORS, METHODS, has_error_pages, read_method, refuse_certificates},
            warnings::RouteWarnings,
        },
    },
    key_rules::RouteView,
    routing::{Matcher, pattern::PathPattern},
};

section! {
    fn read(file, route: Option<(Matcher, Protection)>, lending: Lending);

    #[derive(Debug)]
    pub(super) struct LayerSettings {
        gateway_id: String = Field { presence: Presence::Default("layer"), ..common::GATEWAY_ID }
            => file.get("gateway_id").and_then(|id| id.name()),
        ledger: Ledger = common::LEDGER => Ledger::read(file),
        ledger_id: Option<Uuid> => file.get("ledger").map(|it| Ledger::read_id(&it)),
        limits: Limits = common::LIMITS => read_limits(file, route.as_ref().map(|it| &it.1)),
        lending: Lending => Some(lending),
        key_secret: Option<Secret> = common::KEY_SECRET,
        answer_secrets: AnswerSecrets = common::ANSWER_SECRETS => read_answer_secrets(file),
        drain_timeout: Duration = Field::default("drain_timeout", "40s", TIMEOUT, ""),
        pub(super) route: (Matcher, Protection) = ROUTE_NAME; METHODS; ERRORS; IDEMPOTENCY => route,
        pub(super) has_error_pages: bool => Some(has_error_pages(file)),
        others: Matcher => Some(everything(None)),
    }
    also [common::ALLOW, common::PREVIOUS_KEY_SECRET]
}

const ROUTE_NAME: Field = Field::mandatory("name", Shape::Text(NAME), "");

const IDEMPOTENCY: Field = Field::mandatory("idempotency", Shape::Section(Protection::FIELDS), "");

/// The stored key rules have a route of this name for the requests that pass through. With it, the
/// ledger notices when a method loses its protection.
const OTHERS: &str = "other-methods";

/// Returns `None` if the settings have errors.
pub(super) fn read(
    tree: &Node,
    lending: Lending,
    diagnostics: &Diagnostics<'_>,
) -> Option<LayerSettings> {
    let file = Value::root(tree, diagnostics);
    let section = file.get("idempotency")?;
    let mut settings = LayerSettings::read(&file, read_route(&file, &section), lending)?;
    let rules = &mut settings.route.1;
    read_previous(&file, settings.key_secret.as_ref(), [(&mut *rules, section.clone(), true)]);
    // A layer has no `request_timeout`, but its requests must fit into a drain.
    read_pause(rules, &section, &settings.ledger, settings.drain_timeout);
    rules.heals_within = settings.ledger.heals_within(settings.drain_timeout);
    let right = "check them in your program, and insert their names as `Claims`";
    refuse_certificates(
        rules,
        &section,
        "needs certificates of clients, which only the gateway sees",
        right,
    );
    settings.plan().check(&section, [section.clone()]);
    Some(settings)
}

fn read_route(file: &Value<'_>, section: &Value<'_>) -> Option<(Matcher, Protection)> {
    let name = file.get("name").and_then(|name| match name.text()? {
        OTHERS => name.is_not("is reserved", "write another name"),
        _ => name.name(),
    });
    let methods = file.optional("methods", |methods| methods.each(read_method));
    let matching = methods.map(|it| everything(Some(it.unwrap_or(USUAL_METHODS.into()))));
    let errors = file.choice("errors");
    let parts = RouteParts {
        name: name.as_deref().unwrap_or_default(),
        matching: matching.as_ref(),
        errors: errors.unwrap_or_default(),
        upstream: None,
        verifiers: Some(&[RouteVerifier::new(Program)]),
        longest_lease: Duration::ZERO,
    };
    let rules = Protection { opens_gate: OpensGate::Layer, ..protection::read(section, &parts)? };
    Some((matching?, rules))
}

fn read_limits(file: &Value<'_>, rules: Option<&Protection>) -> Option<Limits> {
    Limits::read(&file.get("limits")?, rules?.max_buffered())
}

fn everything(methods: Option<Vec<http::Method>>) -> Matcher {
    Matcher { host: None, paths: [PathPattern::prefix("/")].into(), methods }
}

// === impl LayerSettings ===

impl LayerSettings {
    pub(super) fn protection(&self) -> &Protection {
        &self.route.1
    }

    pub(super) fn plan(&self) -> Plan<'_> {
        let (matching, rules) = &self.route;
        let own =
            RouteView { name: &rules.route, matching, protection: Some(rules), watched: None };
        let others =
            RouteView { name: OTHERS, matching: &self.others, protection: None, watched: None };
        Plan {
            gateway_id: &self.gateway_id,
            ledger: &self.ledger,
            ledger_id: self.ledger_id,
            creates_file: false,
            limits: &self.limits,
            lending: self.lending,
            host: Host::Program,
            key_secret: self.key_secret.as_ref(),
            answer_secrets: &self.answer_secrets,
            routes: vec![own, others],
            drain: self.drain_timeout,
            is_in_deployment: false,
        }
    }

    pub(super) fn warn(&self, warnings: &mut Warnings<'_>) {
        self.plan().warn(warnings, "");
        let mut route = RouteWarnings { all: warnings, section: &["idempotency"] };
        route.weaknesses(self.protection(), None, KeyNaming::default());
        route.storage(self.protection(), self.key_secret.is_some());
    }
}

#[cfg(test)]
mod tests {
    use crate::layer::IdempotencyLayer;

    #[test]
    fn a_layer_drains_for_40_seconds_and_has_a_breaker_if_it_has_callers() {
        let layer = IdempotencyLayer::builder("pay").memory();
        let with_callers = layer.clone().scope(["x-api-key"]);
        for (builder, has_breaker) in [
            (with_callers.clone(), true),
            (with_callers.set("idempotency.circuit_breaker", false), false),
            (layer.set("idempotency.scope", "none").set("allow", "scope-none"), false),
        ] {
            let settings = builder.options.read(&builder.name).unwrap();
            assert_eq!(settings.protection().circuit_breaker.is_some(), has_breaker);
            assert_eq!(settings.drain_timeout.as_secs(), 40);
        }
    }
}
