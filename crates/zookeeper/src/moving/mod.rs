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

use self::{patience::patiently, site::Site, source::Export, target::Import};
use super::{
    examine::versions::ensure_recent_servers,
    key_rules::count_keys,
    paths::Layout,
    session::{
        client::Client,
        error::OpenError,
        id,
        prepare::{create_root, prepare, refused},
        request_error::ServerError,
        strays::visit,
    },
    settings::Settings,
};

/// Creates the nodes unless they exist, and returns the id.
pub(crate) async fn init(settings: &Settings, importing: bool) -> Result<Uuid, BoxError> {
    // Servers that have just started can take seconds for their first writes.
    let (client, layout) = patiently(|| visit(settings)).await?;
    let id = patiently(|| create_ledger(&client, &layout, settings, importing)).await?;
    Ok(id.ok_or(Refusal::NoLedger)?)
}

/// After a failure, the next call creates the rest.
async fn create_ledger(
    client: &Client,
    layout: &Layout,
    settings: &Settings,
    importing: bool,
) -> Result<Option<Uuid>, OpenError> {
    ensure_recent_servers(client, layout, settings).await?;
    if importing && settings.key_rules.id.required.is_none() {
        mark_importing_if_new(client, layout).await?;
    }
    prepare(client, layout).await?;
    id::read(client, layout).await
}

async fn mark_importing_if_new(client: &Client, layout: &Layout) -> Result<(), OpenError> {
    let failed = |error| OpenError::root(layout, &error);
    match client.get(layout.root()).await {
        Ok(Some(_)) => {}
        Ok(None) => create_root(client, layout).await?,
        Err(error) => return Err(refused(client, layout, &error).await),
    }
    // A gateway stores its rules before it takes a key, and by version, too.
    if let Some(root) = client.get(layout.root()).await.map_err(failed)?
        && root.data.is_empty()
        && count_keys(client, layout).await.map_err(failed)? == 0
    {
        let mark = marked::write(Phase::Importing, b"");
        match client.replace(layout.root(), &mark, root.stat.version).await {
            Err(error) if error.is_refused_with(&ServerError::BadVersion) => {}
            replaced => replaced.map_err(failed)?,
        }
    }
    Ok(())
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
