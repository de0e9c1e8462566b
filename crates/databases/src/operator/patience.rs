//! Repeats the calls of a move, so that a broken connection doesn't end a long one.

use std::time::Duration;

use bytes::Bytes;
use oncegate_core::BoxError;
use tokio::time::sleep;

use crate::{
    store::{
        Row, StoreError,
        connection::{Connection, Contact, Pages},
    },
    trouble::Trouble,
};

/// Counts the failures of one call.
#[derive(Debug, Default)]
pub(super) struct Patience {
    failures: u32,
}

/// After this many failures, a call is not repeated.
const MAX_FAILURES: u32 = 5;

/// The pause after the first failure. It doubles with each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

pub(super) fn new_server() -> BoxError {
    "the store's server has restarted or failed over; repeat the command".into()
}

/// Reads the next page from the server of `contact`.
pub(super) async fn next_page(
    connection: &mut Connection,
    contact: &Contact,
    pages: &mut Pages,
) -> Result<Option<Vec<(Bytes, Row)>>, BoxError> {
    let mut patience = Patience::default();
    loop {
        match pages.next(connection).await {
            Ok(page) => return Ok(page),
            Err(error) => patience.reconnect(connection, contact, error).await?,
        }
    }
}

// === impl Patience ===

impl Patience {
    /// Prepares another try of a call that has failed with `error`. Fails unless the server of `contact` replies
    /// again, because another one can lack keys.
    pub(super) async fn reconnect(
        &mut self,
        connection: &mut Connection,
        contact: &Contact,
        mut error: StoreError,
    ) -> Result<(), BoxError> {
        while matches!(error, StoreError::Unavailable(_)) && self.failures < MAX_FAILURES {
            sleep(FIRST_PAUSE * 2_u32.pow(self.failures)).await;
            self.failures += 1;
            match connection.ensure_at(&contact.server).await {
                Ok(()) => return Ok(()),
                Err(Trouble::Store(next)) => error = next,
                Err(_) => return Err(new_server()),
            }
        }
        Err(error.into())
    }
}
