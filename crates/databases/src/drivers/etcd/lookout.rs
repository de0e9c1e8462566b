//! Asks all members which cluster they belong to, and keeps a process away from those that have left.

use std::time::Duration;

use oncegate_ledger::frozen;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    Settings,
    clusters::{Member, Standing, disagreement},
    layout::{Layout, row},
    link::Link,
    messages::{Get, ListMembers, MemberStatus},
};
use crate::{
    drivers::{
        dial::CONNECT_TIMEOUT,
        targets::{Target, resolve},
    },
    store::{
        StoreError,
        rows::{HEAD, Head},
    },
};

/// Between two surveys.
const INTERVAL: Duration = Duration::from_secs(3);

/// How long a host that hangs delays the first connection to a cluster of several.
const START_PATIENCE: Duration = Duration::from_millis(750);

/// Needs no leader, and logs in only if the member demands it. `None` if the member refuses, as a
/// learner does, or if it was removed.
async fn ask(link: &mut Link, name: String) -> Result<Option<Member>, StoreError> {
    let Ok(status) = link.try_call(&MemberStatus {}).await? else { return Ok(None) };
    let Ok(list) = link.try_call(&ListMembers {}).await? else { return Ok(None) };
    let mut members: Vec<_> = list.members.iter().map(|it| it.id).collect();
    members.sort_unstable();
    let (cluster, id) = (status.header.cluster_id, status.header.member_id);
    let leader = Some(status.leader).filter(|it| members.contains(it));
    Ok(members.contains(&id).then_some(Member {
        name,
        cluster,
        id,
        leader,
        members,
        has_ledger: None,
    }))
}

/// Connects again if the kept link fails, because the member may have restarted.
async fn visit(
    settings: Settings,
    target: Target,
    kept: Option<Link>,
) -> Option<(Option<Member>, (Target, Link))> {
    if let Some(mut link) = kept
        && let Ok(member) = ask(&mut link, target.to_string()).await
    {
        return Some((member, (target, link)));
    }
    let mut link = Link::reach(&settings, target.host.clone(), &[target.address]).await.ok()?;
    Some((ask(&mut link, target.to_string()).await.ok()?, (target, link)))
}

/// Returns the members that respond, with twins of their `links`. Dropping the future only closes the links.
async fn survey(
    settings: &Settings,
    links: &mut Vec<(Target, Link)>,
    patience: Duration,
) -> Vec<(Member, Link)> {
    loop {
        tokio::select! {
            biased;
            // The cluster would seem to be gone, and a member that has left it would be used.
            () = frozen() => {}
            all = visit_all(settings, links, patience) => return all,
        }
    }
}

/// Asks each address of each host at once.
async fn visit_all(
    settings: &Settings,
    links: &mut Vec<(Target, Link)>,
    patience: Duration,
) -> Vec<(Member, Link)> {
    let (mut kept, mut visits) = (std::mem::take(links), JoinSet::new());
    let lookup = |host: String| async move { timeout(patience, resolve(&host)).await };
    let mut lookups: JoinSet<_> = settings.hosts.iter().cloned().map(lookup).collect();
    let deadline = Instant::now() + patience;
    while let Some(targets) = lookups.join_next().await {
        for target in targets.into_iter().flatten().flatten().flatten() {
            let link = kept.iter().position(|it| it.0 == target).map(|at| kept.swap_remove(at).1);
            visits.spawn(timeout_at(deadline, visit(settings.clone(), target, link)));
        }
    }
    let mut all = Vec::new();
    for (member, link) in visits.join_all().await.into_iter().flatten().flatten() {
        all.extend(member.map(|it| (it, link.1.twin())));
        links.push(link);
    }
    all.sort_by(|a, b| a.0.name.cmp(&b.0.name));
    all
}

/// Finds out which members have the ledger. That needs a login, so it asks only if the choice depends on it.
async fn look_for_ledger(settings: &Settings, found: Vec<(Member, Link)>) -> Vec<Member> {
    let (mut all, links): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    if disagreement(&all).is_none() && !all.iter().any(|it| settings.known.is_empty(it)) {
        return all;
    }
    let mut reads = JoinSet::new();
    for (at, mut link) in links.into_iter().enumerate().filter(|it| all[it.0].leader.is_some()) {
        let head = Get { key: Layout::new(&settings.prefix).row_key(&HEAD), ..Get::default() };
        reads.spawn(timeout(CONNECT_TIMEOUT, async move { (at, link.call(&head).await) }));
    }
    for (at, reply) in reads.join_all().await.into_iter().flatten() {
        all[at].has_ledger =
            reply.ok().and_then(|it| match (it.found.first(), settings.known.own_ledger()) {
                (Some(head), Some(own)) => Some(Head::decode(&row(head)?.value).ok()?.id == own),
                (head, _) => Some(head.is_some()),
            });
    }
    all
}

/// Fails if the members that respond belong to different clusters.
pub(super) async fn ensure_one_cluster(settings: &Settings) -> Result<(), StoreError> {
    let mut links = Vec::new();
    let all = look_for_ledger(settings, survey(settings, &mut links, CONNECT_TIMEOUT).await).await;
    disagreement(&all).map_or(Ok(()), |text| Err(StoreError::Unusable(text)))
}

/// Fails if a member is alone while a host is silent, because the ledger may be there.
pub(super) async fn ensure_no_hidden_cluster(settings: &Settings) -> Result<(), StoreError> {
    let mut links = Vec::new();
    let all = survey(settings, &mut links, CONNECT_TIMEOUT).await;
    let silent = settings.hosts.iter().find(|host| links.iter().all(|it| it.0.host != **host));
    match (all.iter().map(|it| &it.0).find(|it| it.is_alone()), silent) {
        (Some(Member { name, .. }), Some(host)) => Err(StoreError::Unavailable(format!(
            "{name} is a cluster of its own, and {host} may have the ledger, but does not respond; \
             start it, or remove it from ledger.etcd.hosts if it never had one"
        ))),
        _ => Ok(()),
    }
}

/// Returns the link if its member can be used. Only a member of an unknown cluster needs a survey.
pub(super) async fn admit(
    settings: &Settings,
    target: &Target,
    mut link: Link,
) -> Result<Link, StoreError> {
    let Some(mut member) = ask(&mut link, target.to_string()).await? else { return Ok(link) };
    let (known, mut all) = (&settings.known, Vec::new());
    // Until the end, so that the next connection finds the result.
    let turn = if known.is_new(&member) { Some(known.turn.lock().await) } else { None };
    if turn.is_some() && known.is_new(&member) {
        let patience = if member.is_alone() { CONNECT_TIMEOUT } else { START_PATIENCE };
        let mut links = Vec::new();
        let mut found = survey(settings, &mut links, patience).await;
        found.push((member.clone(), link.twin()));
        all = look_for_ledger(settings, found).await;
        member.has_ledger = all.last().and_then(|it| it.has_ledger);
        known.learn(&all);
    }
    let reason = match known.admit(member, &all, &link) {
        Standing::Usable => return Ok(link),
        Standing::Stray => "has left its cluster; run `oncegate doctor`".to_owned(),
        Standing::Empty => {
            "lacks the ledger that another host has; run `oncegate doctor`".to_owned()
        }
        Standing::Early => "is alone, and the other members may come back".to_owned(),
        Standing::Disputed => {
            format!("is not used, because {}", disagreement(&all).unwrap_or_default())
        }
    };
    Err(StoreError::Unavailable(format!("{} {reason}", link.host)))
}

/// Never returns. Cancel safe.
pub(super) async fn watch(settings: &Settings) {
    // They stay open, because a login is slow.
    let mut links = Vec::new();
    loop {
        sleep(INTERVAL).await;
        let _turn = settings.known.turn.lock().await;
        let mut all = survey(settings, &mut links, CONNECT_TIMEOUT).await;
        // Behind a balancer, a survey may reach only a stray, while the links in use still work.
        let again = |(name, mut link): (String, Link)| async move {
            let member = timeout(CONNECT_TIMEOUT, ask(&mut link, name)).await.ok()?.ok()??;
            Some((member, link))
        };
        let asking: JoinSet<_> = settings.known.missed(&all).into_iter().map(again).collect();
        all.extend(asking.join_all().await.into_iter().flatten());
        settings.known.learn(&look_for_ledger(settings, all).await);
    }
}
