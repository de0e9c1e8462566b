//! Builds a layer with the clock and the store of a simulation.

use oncegate_ledger::{LedgerError, backend::Backend};

use super::{builder::Builder, options::Error, service::IdempotencyLayer};
use crate::{common::Surroundings, idempotency::Protection};

#[doc(hidden)]
impl Builder {
    /// Like [`build`](Self::build). `adjust` can set what only a gateway's settings offer.
    pub async fn build_in(
        self,
        around: &Surroundings<'_>,
        adjust: impl FnOnce(&mut Protection),
    ) -> Result<IdempotencyLayer, Error> {
        let (mut settings, _) = self.options.read(&self.name)?;
        adjust(&mut settings.route.1);
        IdempotencyLayer::open(&settings, around).await
    }

    /// The ledger, for a command.
    pub fn backend_in(&self, around: &Surroundings<'_>) -> Result<Box<dyn Backend>, Error> {
        let (settings, _) = self.options.read(&self.name)?;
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
}
