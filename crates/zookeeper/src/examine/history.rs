//! Checks whether the ledger has lost data.

use oncegate_ledger::Finding;

use crate::{
    paths::Layout,
    session::{client::Client, history::Head},
};

/// `None` if no loss was ever noticed.
pub(super) async fn loss(client: &Client, layout: &Layout) -> Option<Finding> {
    const SUBJECT: &str = "data loss";
    let head = match Head::read(client, layout).await {
        Ok(head) => head,
        Err(error) => return Some(Finding::fail(SUBJECT, error.to_string())),
    };
    Some(match head.trouble() {
        Some(trouble) => Finding::fail(SUBJECT, trouble),
        None => Finding::ok(SUBJECT, format!("accepted at {}", head.accepted_loss?)),
    })
}
