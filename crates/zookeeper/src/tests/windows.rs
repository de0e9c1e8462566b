//! The confirmed stamps of requests without a key, on servers in memory.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::{
    Begin, Ended, Ledger,
    suite::{
        requests::{answer, begin, completed, executing, owner},
        stalls::{
            self, KEPT_IF_REFUSED, STALL, WINDOW, click, form, form_blocking, is_replayed_for,
        },
    },
};
use tokio::{join, time::sleep};

use super::harness::{AT_ONCE, TICK, settings_with, stamped_key};
use crate::{
    ZooKeeper,
    memory::{Fault, Servers},
    paths::Layout,
    record_store::memory::Memory,
};

const ROOT: &str = "/dedup";

struct World {
    servers: Servers,
    clock: Clock,
    records: Option<Arc<Memory>>,
}

impl World {
    fn new() -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
        Self {
            servers: Servers::start(1, clock.clone(), TICK, Duration::ZERO),
            clock,
            records: None,
        }
    }

    async fn gateway(&self, host: usize) -> Arc<dyn Ledger> {
        let mut settings = settings_with(ROOT, Servers::addresses(host), self.clock.clone());
        settings.records = self.records.clone().map(|store| (store as _, AT_ONCE));
        Arc::new(ZooKeeper::open(settings).await.unwrap())
    }

    async fn first(&self) -> Arc<dyn Ledger> {
        self.gateway(0).await
    }

    async fn second(&self) -> Arc<dyn Ledger> {
        self.gateway(1).await
    }

    /// Cuts the first gateway off before it knows that its next write of the form is applied.
    async fn cut_for(&self, time: Duration) {
        stamped_key(&self.servers, ROOT, &form().key).await;
        self.servers.cause(Fault::CutOff { host: 0 });
        sleep(time).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_ends_a_confirmed_window_on_time() {
    let world = World::new();
    let first = world.first().await;
    let ended = executing(&first, form()).await.commit(answer("paid")).await.unwrap();
    let Ended::Completed(sent) = ended else { panic!("{ended:?}") };
    sleep(WINDOW * 2 / 3).await;

    let second = world.second().await;

    let (_, stat) = world.servers.node(&Layout::new(ROOT).key(&form().key).record).unwrap();
    assert_eq!(stat.version, 2, "the response and one confirmation");
    assert_eq!(completed(begin(&second, form()).await).expires_at, sent.expires_at);
    sleep(WINDOW / 2).await;
    owner(begin(&second, form()).await);
}

#[tokio::test(start_paused = true)]
async fn a_response_whose_reply_was_lost_leaves_no_lock() {
    for cut in [TICK, 6 * TICK, 12 * TICK, STALL] {
        let world = World::new();
        let first = world.first().await;
        let hold = executing(&first, form()).await;
        let outage = async {
            world.cut_for(cut).await;
            world.servers.heal(Fault::CutOff { host: 0 });
        };
        drop(join!(biased; outage, hold.commit(answer("paid"))));
        sleep(WINDOW / 2).await;

        let second = world.second().await;

        completed(begin(&second, form()).await);
        sleep(WINDOW + STALL).await;
        owner(begin(&second, form()).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_keeps_a_late_response_that_its_writer_has_not_confirmed() {
    let world = World::new();
    let first = world.first().await;
    let hold = executing(&first, form()).await;
    join!(biased; world.cut_for(STALL), hold.commit(answer("paid"))).1.unwrap_err();

    let second = world.second().await;

    completed(begin(&second, form()).await);
}

#[tokio::test(start_paused = true)]
async fn a_response_whose_client_got_an_error_outlasts_its_window() {
    refused_responses_are_kept(&KEPT_IF_REFUSED[..2]).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_response_whose_client_got_an_error_is_kept_for_an_hour_at_most() {
    refused_responses_are_kept(&KEPT_IF_REFUSED[2..]).await;
}

async fn refused_responses_are_kept(cases: &[(Duration, Duration)]) {
    for &(unknown, kept) in cases {
        let world = World::new();
        let first = world.first().await;
        let hold = executing(&first, form_blocking(unknown)).await;
        join!(biased; world.cut_for(STALL), hold.commit(answer("paid"))).1.unwrap_err();
        world.servers.heal(Fault::CutOff { host: 0 });
        sleep(WINDOW / 6).await;

        is_replayed_for(&world.second().await, kept).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_is_stored_after_a_lost_lock_outlasts_its_window() {
    let (world, (unknown, kept)) = (World::new(), KEPT_IF_REFUSED[1]);
    let first = world.first().await;
    let hold = executing(&first, form_blocking(unknown)).await.reacquire().await.unwrap();

    hold.commit(answer("paid")).await.unwrap();

    is_replayed_for(&first, kept).await;
}

#[tokio::test(start_paused = true)]
async fn a_response_that_its_client_has_got_is_only_kept_for_its_window() {
    let world = World::new();
    let first = world.first().await;

    executing(&first, form_blocking(100 * WINDOW)).await.commit(answer("paid")).await.unwrap();

    is_replayed_for(&first, WINDOW).await;
}

#[tokio::test(start_paused = true)]
async fn a_second_click_gets_the_response_although_a_dead_gateway_has_held_its_lock_for_longer() {
    for records in [None, Some(Arc::new(Memory::new()))] {
        let world = World { records, ..World::new() };
        let (dying, other) = (world.first().await, world.second().await);
        let brief = |mut request: Begin| {
            request.retention.completed = 4 * TICK;
            request
        };
        let hold = executing(&dying, brief(form())).await;

        let (second, ..) = join!(biased; begin(&other, brief(click())), async {
            sleep(TICK).await;
            join!(biased; world.cut_for(TICK), hold.commit(answer("paid")))
        });

        assert_eq!(completed(second).response, answer("paid"));
        owner(begin(&other, brief(click())).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_form_is_judged_by_its_arrival() {
    for records in [None, Some(Arc::new(Memory::new()))] {
        let world = World { records, ..World::new() };
        stalls::a_form_is_judged_by_its_arrival(&world.first().await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_appears_late_is_kept_from_then_on_although_its_intent_came_in_time() {
    let (world, lag) = (World::new(), 5 * TICK);
    let (first, second) = (world.first().await, world.second().await);
    let hold = executing(&first, stalls::brief(1)).await;
    sleep(WINDOW / 6).await;
    let lags = [0, 1, 2].map(|server| Fault::Lagging { server, by: lag });
    for fault in lags {
        world.servers.cause(fault);
    }

    let _commit = tokio::spawn(hold.commit(answer("paid")));
    sleep(TICK / 5).await;
    // The writer learns nothing of its write, so it can't renew the stamp.
    world.servers.cause(Fault::CutOff { host: 0 });
    for fault in lags {
        world.servers.heal(fault);
    }
    sleep(WINDOW + lag / 2).await;

    completed(begin(&second, stalls::brief(1)).await);
    sleep(WINDOW / 2).await;
    owner(begin(&second, stalls::brief(1)).await);
}
