//! A move outlasts a broken connection, but neither another import nor another server.

use std::sync::Arc;

use oncegate_ledger::{
    suite::requests::{begin, request, unknown},
    transfer::{Item, Opening, Transfer},
};
use uuid::Uuid;

use super::{
    harness::{World, settings},
    memory::{Fault, Link},
};
use crate::{Settings, init, store::rows::KEYS};

/// The settings of a command, and its way to the servers.
fn command(world: &World) -> (Settings, Link) {
    let link = world.cluster.link();
    (settings(Arc::new(link.clone()), world.clock.clone()), link)
}

/// Exports a completed and an unknown key. `replies_until_loss` counts from the seal. Also returns whether a reply
/// was lost.
async fn export(id: Uuid, replies_until_loss: Option<usize>) -> (Vec<Item>, Opening, bool) {
    let world = World::new().await;
    let gateway = world.gateway().await;
    gateway.pay(1).await;
    gateway.give_up(2).await;
    gateway.ledger.close().await;
    let (settings, link) = command(&world);
    let (contents, mut source) = settings.seal(id).await.unwrap();
    link.plan().replies_until_loss = replies_until_loss;
    let mut items = Vec::new();
    while let Some(page) = source.next().await.unwrap() {
        items.extend(page);
    }
    let token = source.finish().await.unwrap();
    let is_lost = replies_until_loss.is_some() && link.plan().replies_until_loss.is_none();
    (items, Opening { source: contents.id, rules: contents.rules, token }, is_lost)
}

#[tokio::test(start_paused = true)]
async fn a_move_has_all_keys_whichever_reply_is_lost() {
    for replies in 0.. {
        let target = World::empty();
        let id = init(&target.settings(), true).await.unwrap();
        let (items, opening, is_lost_in_export) = export(id, Some(replies)).await;
        let (settings, link) = command(&target);
        let mut import = settings.import(id).await.unwrap();
        link.plan().replies_until_loss = Some(replies);

        import.write(items).await.unwrap();
        import.open(opening).await.unwrap();

        let gateway = target.gateway().await;
        gateway.replay(1).await;
        unknown(begin(&gateway.ledger, request(2)).await);
        if !is_lost_in_export && link.plan().replies_until_loss.is_some() {
            assert!(replies > 3, "a move has only {replies} calls");
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_import_whose_reply_is_lost_notices_that_another_has_taken_over() {
    let target = World::empty();
    let id = init(&target.settings(), true).await.unwrap();
    let (items, ..) = export(id, None).await;
    let ((settings, link), other) = (command(&target), target.settings());
    let mut first = settings.import(id).await.unwrap();
    link.plan().faults.push(Some(Fault::LostReply));

    let (written, second) = tokio::join!(biased; first.write(items), other.import(id));

    second.unwrap();
    assert!(written.unwrap_err().to_string().contains("taken over"));
    assert_eq!(target.count(KEYS), 0);
}

#[tokio::test(start_paused = true)]
async fn an_export_does_not_go_on_at_another_server() {
    let world = World::new().await;
    let (settings, link) = command(&world);
    let (_, mut source) = settings.seal(Uuid::new_v4()).await.unwrap();
    link.plan().replies_until_loss = Some(0);
    world.cluster.fail_over_to(world.cluster.backup());

    let refused = source.next().await.unwrap_err();

    assert!(refused.to_string().contains("failed over"), "{refused}");
}
