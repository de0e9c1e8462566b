//! Erases the response of one key.

use super::{
    Confirm, Failed, Output, advice::Routes, arguments::Erasure, client, decide::ask, input, table,
};
use crate::admin::types::{Erase, Key, State};

pub(super) async fn erase(erasure: &Erasure, confirm: Confirm<'_>) -> Result<Output, Failed> {
    let Erasure { api, id, reason, actor, yes } = erasure;
    let client = client(api)?;
    let key: Key = client.get(&format!("/keys/{id}")).await?.read()?;
    let routes = Routes::read(&client).await?;
    // The gateway refuses all other keys, and says why.
    if !yes && key.state == State::Completed {
        let text =
            format!("{}\nRetries will not get this response anymore. Erase it?", table::key(&key));
        // Without a terminal, nobody is asked.
        if let Err(refused @ Failed::Refused(_)) = ask(confirm, &text) {
            return Err(refused);
        }
    }
    let actor = Some(actor.clone().unwrap_or_else(input::user));
    let wanted = Erase { reason: reason.clone(), actor };
    let reply = client.post(&format!("/keys/{}/erase", key.id), &wanted).await?;
    Output::decided(api, &reply, &routes)
}
