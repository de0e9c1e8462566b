//! Reads all keys one by one, from a gateway or from a saved list.

use std::path::PathBuf;

use clap::Args;

use super::{Failed, client_at, pages::Pages};
use crate::{
    admin::types::{Key, Route, Status},
    cli::address::AdminAddress,
    reconcile::{List, read_saved},
};

#[derive(Args, Debug)]
pub(crate) struct Source {
    #[command(flatten)]
    pub(super) address: AdminAddress,
    /// Read the saved output of `keys list --json`, in place of the gateway's keys. It needs all states and routes.
    #[arg(long, value_name = "FILE")]
    pub(super) keys: Option<PathBuf>,
}

// === impl Source ===

impl Source {
    pub(super) async fn fill(&self, list: &mut List) -> Result<(), Failed> {
        if let Some(Ok(saved)) = self.keys.as_ref().map(|file| file.metadata()) {
            list.reserve(saved.len());
        }
        self.read(|key| list.add(key)).await
    }

    /// Fails if any key is missing, which can be after the last call of `add`.
    pub(super) async fn read(
        &self,
        mut add: impl FnMut(&Key) -> Result<(), String>,
    ) -> Result<(), Failed> {
        if let Some(file) = &self.keys {
            return read_saved(file, add).map_err(Failed::Refused);
        }
        let mut pages = Pages::new(client_at(&self.address)?, "", u64::MAX, None);
        while let Some(page) = pages.next::<Key>().await? {
            if !page.unreadable.is_empty() {
                let wrong = "the gateway could not read some keys; `oncegate keys list` names them, so repair those first";
                return Err(Failed::Refused(wrong.to_owned()));
            }
            page.keys.iter().try_for_each(&mut add).map_err(Failed::Refused)?;
        }
        Ok(())
    }

    pub(super) async fn routes(&self) -> Result<Vec<Route>, Failed> {
        Ok(client_at(&self.address)?.get("/status").await?.read::<Status>()?.routes)
    }
}
