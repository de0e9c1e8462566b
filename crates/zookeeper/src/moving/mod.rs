//! Moves keys out of an ensemble and its record store, and into them.
//!
//! The root has the phase in front of its rules, so no gateway gets a new session unless the ledger is
//! open. A seal also raises the version of `history`, which each transaction of a session checks. So
//! it ends all sessions, and no key changes after it.

mod patience;
mod site;
mod source;
mod target;

use oncegate_core::BoxError;
use oncegate_ledger::{
    BoxFuture,
    transfer::{Contents, Phase, Refusal, Source, Standing, Target, Transfer, marked},
};
use uuid::Uuid;

use self::{site::Site, source::Export, target::Import};
use super::{
    examine::versions::ensure_recent_servers,
    key_rules::count_keys,
    session::{
        id,
        prepare::{create_root, prepare, refused},
        request_error::ServerError,
        strays::visit,
    },
    settings::Settings,
};

/// Creates the nodes unless they exist, and returns the id.
pub(crate) async fn init(settings: &Settings, importing: bool) -> Result<Uuid, BoxError> {
    let (client, layout) = visit(settings).await?;
    ensure_recent_servers(&client, &layout, settings).await?;
    if importing && settings.key_rules.id.required.is_none() {
        match client.get(layout.root()).await {
            Ok(Some(_)) => {}
            Ok(None) => create_root(&client, &layout).await?,
            Err(error) => return Err(refused(&client, &layout, &error).await.into()),
        }
        // A gateway stores its rules before it takes a key, and by version, too.
        if let Some(root) = client.get(layout.root()).await?
            && root.data.is_empty()
            && count_keys(&client, &layout).await? == 0
        {
            let mark = marked::write(Phase::Importing, b"");
            match client.replace(layout.root(), &mark, root.stat.version).await {
                Err(error) if error.is_refused_with(&ServerError::BadVersion) => {}
                replaced => replaced?,
            }
        }
    }
    prepare(&client, &layout).await?;
    Ok(id::read(&client, &layout).await?.ok_or(Refusal::NoLedger)?)
}

impl Transfer for Settings {
    fn standing(&self) -> BoxFuture<'_, Result<Standing, BoxError>> {
        Box::pin(async { Ok(Site::open(self).await?.read().await?.standing) })
    }

    fn seal(&self, target: Uuid) -> BoxFuture<'_, Result<(Contents, Box<dyn Source>), BoxError>> {
        Box::pin(async move {
            let (contents, export) = Export::start(Site::open(self).await?, target).await?;
            Ok((contents, Box::new(export) as _))
        })
    }

    fn import(&self, id: Uuid) -> BoxFuture<'_, Result<Box<dyn Target>, BoxError>> {
        Box::pin(
            async move { Ok(Box::new(Import::start(Site::open(self).await?, id).await?) as _) },
        )
    }

    fn abandon(&self, id: Uuid) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(async move { Site::open(self).await?.change(|now| now.abandoned(id)).await })
    }

    fn unseal(&self, target: Uuid) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(async move { Site::open(self).await?.change(|now| now.unsealed(target)).await })
    }
}
