//! What the root node says: the gateways' [`KeyRules`], and which ledger this is. A gateway with
//! conflicting rules gets no first session.

use std::sync::Arc;

use futures_util::future::join_all;
use oncegate_ledger::{
    Inventory, KEYS_WITHOUT_RULES, KeyRules, MAX_RULES_BYTES, stored_rules::Amendment,
    transfer::marked,
};

use super::{
    paths::Layout,
    session::{
        Session,
        client::{Client, Node},
        creation::visit_existing,
        error::OpenError,
        id,
        request_error::{RequestError, ServerError},
        strays::visit,
        time::ServerTime,
    },
    settings::Settings,
    throttled::unthrottled,
};

/// The stored rules, and what must replace them.
pub(super) struct Renewal {
    /// Empty in a new root, and in one of a version that stored no rules.
    pub(super) stored: Vec<u8>,
    version: i32,
    pub(super) text: Vec<u8>,
}

/// Why the rules could not be replaced.
#[derive(Debug, thiserror::Error)]
pub enum RebindError {
    #[error("no session with the ensemble")]
    Open(#[from] OpenError),
    #[error("{0} is still running; stop all gateways of this ledger first")]
    Running(String),
    #[error("could not replace the rules: {0}")]
    Refused(String),
}

/// Stores the rules of this gateway, unless they conflict with the stored ones.
pub(super) async fn agree(
    client: &Client,
    layout: &Layout,
    rules: &dyn KeyRules,
    time: &ServerTime,
) -> Result<(), OpenError> {
    let failed = |error| OpenError::root(layout, &error);
    loop {
        let Renewal { stored, version, text } = renewal(client, layout, rules, time).await?;
        let keys =
            if stored.is_empty() { count_keys(client, layout).await.map_err(failed)? } else { 0 };
        if stored != text {
            match client.replace(layout.root(), &text, version).await {
                // Another gateway was faster.
                Err(error) if error.is_refused_with(&ServerError::BadVersion) => continue,
                replaced => replaced.map_err(failed)?,
            }
        }
        if keys > 0 {
            tracing::warn!(keys, "{KEYS_WITHOUT_RULES}");
        }
        rules.follow(&text, time.last_expiry());
        return Ok(());
    }
}

/// Stores the rules of any reload that came while `session` was opening with the rules `agreed`. A reload only
/// pauses the sessions that are open, so this one would give out keys under rules that nobody has checked.
pub(super) async fn agree_reloaded(
    session: &Session,
    layout: &Layout,
    settings: &Settings,
    mut agreed: Option<Arc<dyn KeyRules>>,
    time: &ServerTime,
) -> Result<(), OpenError> {
    while let Some(rules) = settings.key_rules.get()
        && !agreed.is_some_and(|agreed| Arc::ptr_eq(&agreed, &rules))
    {
        agree(&session.client, layout, &*rules, time).await?;
        session.root.forget_if(|_| true);
        agreed = Some(rules);
    }
    Ok(())
}

/// Reads the stored rules. Fails if this gateway can't use a ledger with them.
pub(super) async fn renewal(
    client: &Client,
    layout: &Layout,
    rules: &dyn KeyRules,
    time: &ServerTime,
) -> Result<Renewal, OpenError> {
    let stored = client.get(layout.root()).await;
    let stored = stored.map_err(|error| OpenError::root(layout, &error))?;
    let (stored, version) = stored.map_or((Vec::new(), 0), |it| (it.data, it.stat.version));
    ensure_open(client, layout, &stored).await?;
    let text = match &stored[..] {
        [] => rules.text(),
        stored => rules
            .replace(stored, time.last_expiry(), time.retention_start())
            .map_err(|conflicts| OpenError::Keys { conflicts })?,
    };
    if text.len() > MAX_RULES_BYTES.max(stored.len()) {
        let reason = format!(
            "with the removed and changed routes whose keys are still stored, the key rules take {} \
             bytes, and the limit is {MAX_RULES_BYTES}; change fewer routes until these keys have expired",
            text.len()
        );
        return Err(OpenError::Root { root: layout.root().to_owned(), reason, is_final: true });
    }
    Ok(Renewal { stored, version, text })
}

/// Fails if the `stored` rules show that the ledger is sealed or waits for an import. That is not final:
/// the gateway starts, and serves once the ledger opens.
pub(super) async fn ensure_open(
    client: &Client,
    layout: &Layout,
    stored: &[u8],
) -> Result<(), OpenError> {
    if !marked::is_marked(stored) {
        return Ok(());
    }
    let (id, root) = (id::read(client, layout).await?, layout.root().to_owned());
    marked::ensure_open(id.unwrap_or_default(), stored).map_err(|refusal| OpenError::Root {
        root,
        reason: refusal.to_string(),
        is_final: false,
    })
}

/// Reads the root for a change of its rules.
async fn open_root(client: &Client, layout: &Layout) -> Result<Option<Node>, RebindError> {
    let Some(root) = client.get(layout.root()).await.map_err(refused)? else { return Ok(None) };
    let open = ensure_open(client, layout, &root.data).await;
    open.map_err(|error| RebindError::Refused(error.to_string()))?;
    Ok(Some(root))
}

/// Counts the nodes of keys, without reading them.
pub(super) async fn count_keys(client: &Client, layout: &Layout) -> Result<u64, RequestError> {
    let shards = (0..Layout::SHARDS).map(|it| count_children(client, layout.shard(it)));
    join_all(shards).await.into_iter().sum()
}

async fn count_children(client: &Client, path: String) -> Result<u64, RequestError> {
    let stat = unthrottled(|| client.exists(&path)).await?;
    Ok(stat.map_or(0, |stat| stat.num_children.unsigned_abs().into()))
}

/// Counts the keys in ZooKeeper, for a [`rebind`]. Refused while a gateway is running.
pub(crate) async fn inventory(settings: &Settings) -> Result<Inventory, RebindError> {
    let (client, layout) = visit_stopped(settings).await?;
    let root = open_root(&client, &layout).await?;
    let keys = count_keys(&client, &layout).await.map_err(refused)?;
    let unknown = count_children(&client, layout.hints()).await.map_err(refused)?;
    client.close();
    Ok(Inventory { rules: root.map_or_default(|it| it.data), keys, unknown })
}

/// Whether the ledger has no key and no record store.
pub(crate) async fn is_empty(settings: &Settings) -> Result<bool, RebindError> {
    let (client, layout) = visit(settings).await?;
    let keys = count_keys(&client, &layout).await.map_err(refused)?;
    // Other gateways can have a record store that these settings lack.
    let moved = client.exists(&layout.moved()).await.map_err(refused)?;
    client.close();
    Ok(keys == 0 && moved.is_none() && settings.records.is_none())
}

async fn visit_stopped(settings: &Settings) -> Result<(Client, Layout), RebindError> {
    let (client, layout) = visit_existing(settings).await?;
    let gateways = client.children(&layout.gateways()).await.map_err(refused)?;
    match gateways.unwrap_or_default().into_iter().next() {
        Some(running) => Err(RebindError::Running(running)),
        None => Ok((client, layout)),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
fn refused(error: RequestError) -> RebindError {
    RebindError::Refused(error.explained())
}

/// Replaces the stored rules, whatever they are. Refused while a gateway is running.
pub async fn rebind(settings: &Settings, rules: &dyn KeyRules) -> Result<(), RebindError> {
    let (client, layout) = visit_stopped(settings).await?;
    let root = open_root(&client, &layout).await?;
    if let Some(root) = root {
        client.replace(layout.root(), &rules.text(), root.stat.version).await.map_err(refused)?;
    }
    client.close();
    Ok(())
}

/// Changes the stored rules, also while gateways are running.
pub(crate) async fn amend_rules(
    settings: &Settings,
    amend: Amendment<'_>,
) -> Result<(), RebindError> {
    let (client, layout) = visit_existing(settings).await?;
    while let Some(root) = open_root(&client, &layout).await?
        && !root.data.is_empty()
        && let Some(text) = amend(&root.data)
    {
        match client.replace(layout.root(), &text, root.stat.version).await {
            Ok(()) => break,
            Err(error) if error.is_refused_with(&ServerError::BadVersion) => {}
            Err(error) => return Err(refused(error)),
        }
    }
    client.close();
    Ok(())
}

/// Identifies the ledger of `settings` among those with the same root in other ensembles. `None` if it has
/// no root yet.
pub async fn identity(settings: &Settings) -> Result<Option<String>, OpenError> {
    let (client, layout) = visit(settings).await?;
    let identity = identity_for(&client, &layout).await;
    client.close();
    identity.map_err(|error| OpenError::root(&layout, &error))
}

/// The same with an open session.
pub(super) async fn identity_for(
    client: &Client,
    layout: &Layout,
) -> Result<Option<String>, RequestError> {
    let root = client.exists(layout.root()).await?;
    // New ensembles often have equal transaction ids.
    Ok(root.map(|root| format!("{:x} at {}", root.czxid, root.ctime)))
}
