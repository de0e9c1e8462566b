//! Starting on a store that is not ready, and the commands that change a ledger.

use oncegate_ledger::{
    CurrentRules, Severity,
    suite::requests::{answer, begin, completed, executing, owner, request, unknown},
    transfer::{Item, Opening, Transfer},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::harness::{SECOND, World, open};
use crate::{
    Settings, examine, init, inventory,
    store::rows::{HEAD, KEYS},
};

async fn failures(settings: &Settings) -> String {
    let findings = examine(settings, &CancellationToken::new()).await;
    findings.into_iter().filter(|it| it.severity == Severity::Fail).map(|it| it.detail).collect()
}

async fn export(source: &World, target: Uuid) -> (Vec<Item>, Opening) {
    let (contents, mut source) = source.settings().seal(target).await.unwrap();
    let mut items = Vec::new();
    while let Some(page) = source.next().await.unwrap() {
        items.extend(page);
    }
    (
        items,
        Opening {
            source: contents.id,
            rules: contents.rules,
            token: source.finish().await.unwrap(),
        },
    )
}

#[tokio::test(start_paused = true)]
async fn a_gateway_waits_for_init_which_can_run_twice_at_once() {
    let world = World::empty();
    let gateway = world.gateway().await;
    assert!(gateway.trouble().contains("ledger init") && gateway.trouble().contains("--init"));

    let settings = world.settings();
    let (one, other) = tokio::join!(init(&settings, false), init(&settings, false));

    assert_eq!(one.unwrap(), other.unwrap());
    owner(begin(&gateway.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn with_a_ledger_id_nothing_is_created_and_no_other_ledger_is_used() {
    let world = World::empty();
    let pinned =
        Settings { key_rules: CurrentRules::for_ledger(Some(Uuid::new_v4())), ..world.settings() };
    assert!(init(&pinned, false).await.unwrap_err().to_string().contains("there is no ledger"));
    assert!(open(pinned.clone()).await.unwrap_err().contains("there is no ledger"));

    let id = init(&world.settings(), false).await.unwrap().to_string();

    assert!(open(pinned.clone()).await.unwrap_err().contains(&id));
    assert!(failures(&pinned).await.contains(&id));
}

#[tokio::test(start_paused = true)]
async fn a_newer_format_is_refused() {
    let world = World::new().await;
    world.cluster.servers()[0].rows.get_mut(&HEAD).unwrap().value = r#"{"format":2}"#.into();

    assert!(open(world.settings()).await.unwrap_err().contains("a newer oncegate"));
    assert!(failures(&world.settings()).await.contains("a newer oncegate"));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_becomes_unsafe_gets_no_new_keys_but_their_answers() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let hold = executing(&gateway.ledger, request(1)).await;
    world.cluster.servers()[0].status.unsafe_settings = vec!["fsync is off".to_owned()];
    sleep(2 * SECOND).await;

    let refused = gateway.ledger.begin(request(2)).await.unwrap_err();

    assert!(refused.to_string().contains("fsync is off"), "{refused}");
    hold.commit(answer("receipt")).await.unwrap();
    assert!(open(world.settings()).await.unwrap_err().contains("fsync is off"));
    assert!(failures(&world.settings()).await.contains("fsync is off"));
}

#[tokio::test(start_paused = true)]
async fn rules_are_rebound_only_once_no_gateway_runs() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let _hold = executing(&gateway.ledger, request(1)).await;
    assert!(inventory(&world.settings()).await.unwrap_err().to_string().contains("still running"));

    gateway.shared.stop();

    let inventory = inventory(&world.settings()).await.unwrap();
    assert_eq!((inventory.keys, inventory.unknown), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_command_lists_the_keys_without_a_response_while_gateways_run() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let _running = executing(&gateway.ledger, request(1)).await;
    let lost = executing(&gateway.ledger, request(2)).await;
    lost.abandon(oncegate_core::domain::Cause::HolderGone).await.unwrap();
    executing(&gateway.ledger, request(3)).await.commit(answer("paid")).await.unwrap();

    assert_eq!(crate::operator::admin::open_keys(&world.settings()).await.unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_move_stops_the_source_and_opens_the_target_with_higher_tokens() {
    let (source, target) = (World::new().await, World::empty());
    let id = init(&target.settings(), true).await.unwrap();
    let (old, new) = tokio::join!(source.gateway(), target.gateway());
    for key in 0..200 {
        executing(&old.ledger, request(key)).await.commit(answer("receipt")).await.unwrap();
    }
    let hold = executing(&old.ledger, request(200)).await;

    let (items, opening) = export(&source, id).await;
    assert!(!hold.gate().is_leased() && old.trouble().contains("sealed"));
    let mut import = target.settings().import(id).await.unwrap();
    import.write(items).await.unwrap();
    assert!(new.trouble().contains("waits for an import"));
    import.open(opening).await.unwrap();

    assert_eq!(completed(begin(&new.ledger, request(199)).await).response, answer("receipt"));
    assert_eq!(unknown(begin(&new.ledger, request(200)).await).token, hold.token());
    assert!(owner(begin(&new.ledger, request(201)).await).token() > hold.token());
    target.settings().abandon(id).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn an_export_with_a_key_twice_in_one_page_is_refused() {
    let (source, target) = (World::new().await, World::empty());
    let id = init(&target.settings(), true).await.unwrap();
    let gateway = source.gateway().await;
    executing(&gateway.ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    let (mut items, _) = export(&source, id).await;
    items.extend(export(&source, id).await.0);

    let refused = target.settings().import(id).await.unwrap().write(items).await.unwrap_err();

    assert!(refused.to_string().contains("an item twice"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn a_second_import_clears_and_fences_the_first() {
    let (source, target) = (World::new().await, World::empty());
    let id = init(&target.settings(), true).await.unwrap();
    let old = source.gateway().await;
    executing(&old.ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    let (items, opening) = export(&source, id).await;
    let mut first = target.settings().import(id).await.unwrap();
    first.write(items.clone()).await.unwrap();

    let mut second = target.settings().import(id).await.unwrap();

    first.write(items.clone()).await.unwrap_err();
    first.open(opening.clone()).await.unwrap_err();
    assert_eq!(target.count(KEYS), 0);
    let standby = target.cluster.backup();
    second.write(items).await.unwrap();
    target.cluster.fail_over_to(standby);
    assert!(second.open(opening).await.unwrap_err().to_string().contains("repeat"));
}

#[tokio::test(start_paused = true)]
async fn a_source_that_may_have_lost_keys_is_not_exported() {
    let source = World::new().await;
    let old = source.gateway().await;
    let standby = source.cluster.backup();
    executing(&old.ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    old.shared.stop();
    source.cluster.fail_over_to(standby);

    let refused = source.settings().seal(Uuid::new_v4()).await.err().unwrap();

    assert!(refused.to_string().contains("accept-loss"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn an_unsafe_store_without_a_ledger_is_refused_for_its_settings() {
    let world = World::empty();
    world.cluster.servers()[0].status.unsafe_settings = vec!["fsync is off".to_owned()];

    assert!(init(&world.settings(), false).await.unwrap_err().to_string().contains("fsync is off"));
    assert!(open(world.settings()).await.unwrap_err().contains("fsync is off"));
}

#[tokio::test(start_paused = true)]
async fn doctor_estimates_the_rate_of_all_keys_from_some_of_them() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    for key in 0..=255 {
        executing(&gateway.ledger, request(key)).await.commit(answer("receipt")).await.unwrap();
    }

    let findings = examine(&world.settings(), &CancellationToken::new()).await;

    let forecast = findings.iter().find(|it| it.subject == "forecast").unwrap();
    // 256 keys in the shortest span, which is a minute.
    assert!(forecast.detail.starts_with("at 4.2"), "{forecast:?}");
}
