//! Builds a layer with the clock and the store of a simulation.

use std::sync::Arc;

use oncegate_ledger::{LedgerError, Operator, backend::Backend};

use super::{builder::Builder, options::Error, service::IdempotencyLayer};
use crate::{
    common::Surroundings,
    idempotency::{self, Protection},
    key_rules::shared::SharedRules,
};

#[doc(hidden)]
impl Builder {
    /// Like [`build`](Self::build). `adjust` can set what only a gateway's settings offer.
    pub async fn build_in(
        self,
        around: &Surroundings<'_>,
        adjust: impl FnOnce(&mut Protection),
    ) -> Result<IdempotencyLayer, Error> {
        let mut settings = self.options.read(&self.name)?;
        adjust(&mut settings.route.1);
        IdempotencyLayer::open(&settings, around).await
    }

    /// Gives a layer on a shared ledger these settings for its route, as a gateway's reload does. Its clones
    /// keep the old ones. `gateway` is its id with the suffix.
    pub async fn reload_in(
        self,
        mut layer: IdempotencyLayer,
        gateway: &str,
        adjust: impl FnOnce(&mut Protection),
    ) -> Result<IdempotencyLayer, Error> {
        let mut settings = self.options.read(&self.name)?;
        adjust(&mut settings.route.1);
        let plan = settings.plan();
        let rules = SharedRules::of(plan.key_rule_set());
        layer.disputes = Arc::new(rules.disputes());
        layer.ledger.change_rules(Arc::new(rules)).await.map_err(|error| Error::of(&*error))?;
        let rule_names = plan.key_rule_set().rule_names().into_iter().flatten().next();
        let protection = Protection { rule_names, ..settings.protection().clone() };
        let shared = plan.shared(layer.arbiter.clone(), gateway.into());
        layer.layer = idempotency::ProtectLayer::new(shared, protection);
        Ok(layer)
    }

    /// The ledger, for a command.
    pub fn backend_in(&self, around: &Surroundings<'_>) -> Result<Box<dyn Backend>, Error> {
        let settings = self.options.read(&self.name)?;
        let plan = settings.plan();
        Ok(plan.construct(plan.new_gateway_id(), around).0)
    }
}

#[doc(hidden)]
impl IdempotencyLayer {
    /// What a gateway's readiness check would show.
    pub fn health(&self) -> Result<(), LedgerError> {
        self.ledger.health()
    }

    /// What a gateway's admin API would use.
    pub fn operator(&self) -> &dyn Operator {
        &*self.unknown_keys().operator
    }
}
