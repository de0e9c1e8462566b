//! Reads the next page of a range of rows.

use std::sync::Arc;

use bytes::Bytes;
use oncegate_ledger::LedgerError;
use tokio::time::Instant;

use crate::{
    core::Core,
    session::lane::View,
    store::{Row, connection::Pages},
    trouble::Trouble,
};

/// The view of any lane. Waits for one if no lane is ready.
pub(crate) async fn any_view(core: &Core) -> Result<Arc<View>, LedgerError> {
    match core.usable() {
        Ok(view) => Ok(view),
        Err(_) => core.view(0, Instant::now() + core.settings.timeout).await,
    }
}

/// Holds the side connection for one page only.
pub(crate) async fn next(
    core: &Core,
    view: &View,
    pages: &mut Pages,
) -> Result<Option<Vec<(Bytes, Row)>>, LedgerError> {
    Ok(pages.next(&mut *core.side(view).await?).await.map_err(Trouble::from)?)
}
