//! Moves keys out of the file, and into it.
//!
//! Each step has the file's lock, so nobody else reads or writes meanwhile. A gateway that finds the
//! file sealed or importing releases it, and looks again every second.

mod file;
mod source;
mod target;

use oncegate_core::BoxError;
use oncegate_ledger::{
    BoxFuture,
    transfer::{Contents, Phase, Source, Standing, Target, Transfer},
};
use uuid::Uuid;

use self::{file::LedgerFile, source::Export, target::Import};
use super::{
    settings::{Durability, Settings},
    store::file::{Check, check, id::of_used},
};

/// Creates the file unless it exists, and returns its id.
pub(crate) async fn init(settings: &Settings, importing: bool) -> Result<Uuid, BoxError> {
    if !importing
        && let Durability::Fsync { path } = &settings.durability
        && let (Ok(Check::InUse), Some(id)) = (check(path), of_used(path))
    {
        settings.key_rules.id.check(Some(id))?;
        return Ok(id);
    }
    let file = LedgerFile::create(settings).await?;
    if importing && settings.key_rules.id.required.is_none() && file.is_unused()? {
        file.set_phase(Phase::Importing)?;
    }
    Ok(file.standing.id)
}

impl Transfer for Settings {
    fn standing(&self) -> BoxFuture<'_, Result<Standing, BoxError>> {
        Box::pin(async { Ok(LedgerFile::open(self).await?.standing) })
    }

    fn seal(&self, target: Uuid) -> BoxFuture<'_, Result<(Contents, Box<dyn Source>), BoxError>> {
        Box::pin(async move {
            let file = LedgerFile::open(self).await?;
            file.set_phase(file.standing.sealed_for(target)?)?;
            let (id, rules) = (file.standing.id, file.rules.clone());
            let contents = Contents { id, rules, keys: Some(file.store.indexed()?) };
            Ok((contents, Box::new(Export::new(file, self)) as _))
        })
    }

    fn import(&self, id: Uuid) -> BoxFuture<'_, Result<Box<dyn Target>, BoxError>> {
        Box::pin(async move {
            let file = LedgerFile::open(self).await?;
            file.standing.ensure_importing(id)?;
            file.store.clear()?;
            Ok(Box::new(Import::new(file, self)) as _)
        })
    }

    fn abandon(&self, id: Uuid) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(async move {
            let file = LedgerFile::open(self).await?;
            file.set_phase(file.standing.abandoned(id)?)
        })
    }

    fn unseal(&self, target: Uuid) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(async move {
            let file = LedgerFile::open(self).await?;
            file.set_phase(file.standing.unsealed(target)?)
        })
    }
}
