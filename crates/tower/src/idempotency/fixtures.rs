//! Settings for tests that have no configuration file. They don't follow the file's defaults.

use std::{sync::Arc, time::Duration};

use http::HeaderName;
use oncegate_core::{
    domain::{AcceptedKeys, BodyMode, CallerRule, Clock, KeyFormat, Recipe, Retention},
    telemetry::{KeyNaming, trace::Tracer},
};
use oncegate_ledger::{Ledger, Takeover};
use uuid::Uuid;

use super::{
    FairSemaphore, OrderRules,
    section::protection::{OpensGate, Protection, USUAL_METHODS},
    settings::Shared,
};
use crate::{
    arbiter::{self, Arbiter, Policy, Quota, Responses, StoredLimits},
    message::{ErrorFormat, problem::IDEMPOTENCY_KEY},
    probe,
};

const MIB: u64 = 1024 * 1024;

impl Shared {
    pub fn for_tests(ledger: Arc<dyn Ledger>) -> Self {
        let limits = arbiter::Limits {
            max_waiters_per_key: 100,
            replay_cache: 64 * MIB,
            stored: StoredLimits::default(),
        };
        Self {
            arbiter: Arbiter::new(ledger, limits, Clock::system()),
            in_flight: Quota::new(10_000, 1_000),
            buffered: Quota::new(512 * MIB, 128 * MIB),
            hashing: FairSemaphore::default(),
            body_timeout: Self::BODY_TIMEOUT,
            gateway: Uuid::new_v4().to_string().into(),
            secret: None,
            key_naming: KeyNaming::default(),
            inquiry: None,
            tracer: Tracer::default(),
            tally: None,
        }
    }
}

impl Protection {
    pub fn for_tests(route: &str, scope: CallerRule) -> Self {
        let retention = Retention {
            completed: Duration::from_hours(24),
            unknown: Some(Duration::from_hours(7 * 24)),
        };
        Self {
            route: Arc::from(route),
            mode: super::Mode::Protect,
            namespace: Arc::from(route),
            scope,
            methods: USUAL_METHODS.into(),
            header: IDEMPOTENCY_KEY,
            verifier: None,
            key_from: None,
            order: OrderRules::default(),
            keyless: None,
            ends_keyless: false,
            required: true,
            key: AcceptedKeys { max_length: 255, format: KeyFormat::Any },
            recipe: Arc::new(Recipe::new(BodyMode::Raw, Vec::new(), true)),
            implies_authorization: false,
            policy: Arc::new(Policy {
                takeover: Takeover::Never,
                retention,
                responses: Arc::new(Responses::default()),
                settles_within: None,
            }),
            pauses_within: None,
            heals_within: None,
            wait: Some(Duration::from_secs(10)),
            max_request_body: 1024 * 1024,
            max_stored_body: 64 * 1024,
            store_key: false,
            keeps_name: false,
            probe: None,
            probe_options: probe::Options::default(),
            expect_continue: None,
            receipts: None,
            resend_limits: None,
            references: None,
            forward_key: true,
            replay_header: HeaderName::from_static("idempotent-replayed"),
            drop_headers: Vec::new(),
            echo_headers: Vec::new(),
            replay_cookies: false,
            circuit_breaker: None,
            response_rules: Vec::new(),
            errors: ErrorFormat::default(),
            reused_status: None,
            opens_gate: OpensGate::Layer,
            previous: None,
            rule_names: None,
        }
    }
}
