//! Erases the response of one key.

use serde_json::json;

use super::{Confirm, Failed, Output, arguments::Erasure, client, decide::ask, input, table};

pub(super) async fn erase(erasure: &Erasure, confirm: Confirm<'_>) -> Result<Output, Failed> {
    let Erasure { api, id, reason, actor, yes } = erasure;
    let client = client(api)?;
    let key = client.get(&format!("/keys/{id}")).await?;
    // The gateway refuses all other keys, and says why.
    if !yes && key["state"] == "completed" {
        let text =
            format!("{}\nRetries will not get this response anymore. Erase it?", table::key(&key));
        // Without a terminal, nobody is asked.
        if let Err(refused @ Failed::Refused(_)) = ask(confirm, &text) {
            return Err(refused);
        }
    }
    let wanted = json!({ "reason": reason, "actor": actor.clone().unwrap_or_else(input::user) });
    let key = client.post(&format!("/keys/{}/erase", table::word(&key["id"])), &wanted).await?;
    Ok(Output::decided(api, &key))
}
