//! Clocks that differ by over five minutes delay expiry, and one wrong clock never hastens it.

use std::time::Duration;

use oncegate_core::simulation::Random;
use oncegate_ledger::suite::{
    clocks::{DIFFERENCES, Payments, SteppedClock, any_error},
    requests::{answer, begin, completed, executing, owner, request},
    stalls::{brief, form},
};
use tokio::{join, time::sleep};

use super::harness::{Gateway, World};
use crate::store::rows::KEYS;

const SEEDS: u64 = 30;

/// Long enough for the gateways to compare their clocks, and for a sweep.
const NOTICE: Duration = Duration::from_secs(10);

/// A gateway whose clock is `difference` minutes ahead of a second clock.
struct Site {
    world: World,
    clocks: [SteppedClock; 2],
    difference: i64,
    gateway: Gateway,
    _other: Option<Gateway>,
}

impl Site {
    /// The second clock is the store's if that has one, and otherwise another gateway's, as with etcd.
    async fn start(difference: i64, store_has_clock: bool) -> Self {
        let (world, clocks) = (World::new().await, [SteppedClock::start(), SteppedClock::start()]);
        clocks[1].set_ahead(difference);
        let other = if store_has_clock { None } else { Some(open(&world, &clocks[0], None).await) };
        let gateway = open(&world, &clocks[1], store_has_clock.then_some(&clocks[0])).await;
        Self { world, clocks, difference, gateway, _other: other }
    }

    /// Steps both clocks to this many minutes after the start.
    async fn skip_to(&self, minutes: i64) {
        self.clocks[0].set_ahead(minutes);
        self.clocks[1].set_ahead(minutes + self.difference);
        sleep(NOTICE).await;
    }
}

async fn open(world: &World, own: &SteppedClock, store: Option<&SteppedClock>) -> Gateway {
    let opening = world.gateway_with(|settings, link| {
        settings.clock = own.clock.clone();
        link.plan().store_clock = store.map(|it| it.clock.clone());
    });
    opening.await
}

#[tokio::test(start_paused = true)]
async fn one_wrong_clock_expires_no_key_early_whatever_it_does() {
    for seed in 0..SEEDS {
        let (mut random, world) = (Random::new(seed), World::new().await);
        let (right, wrong) = (SteppedClock::start(), SteppedClock::start());
        wrong.set_ahead(any_error(&mut random));
        let (own, store) = match seed % 3 {
            0 => (&wrong, Some(&right)),
            1 => (&right, Some(&wrong)),
            _ => (&wrong, None),
        };
        let other = if store.is_some() { None } else { Some(open(&world, &right, None).await) };
        let (mut gateway, mut payments) = (open(&world, own, store).await, Payments::default());

        for _ in 0..8 {
            payments.add(&*gateway.ledger, &mut random).await;
            if random.percent(70) {
                wrong.set_ahead(any_error(&mut random));
            }
            if random.percent(30) {
                gateway.ledger.close().await;
                gateway = open(&world, own, store).await;
            }
            payments.assert_kept(&*gateway.ledger, seed).await;
            sleep(random.up_to(NOTICE)).await;
            for gateway in other.iter().chain([&gateway]) {
                payments.assert_kept(&*gateway.ledger, seed).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_window_ends_late_by_the_difference_and_by_its_excess() {
    for store_has_clock in [true, false] {
        for difference in DIFFERENCES {
            let site = Site::start(difference, store_has_clock).await;
            let ledger = &site.gateway.ledger;
            executing(ledger, form()).await.commit(answer("paid")).await.unwrap();
            sleep(NOTICE).await;

            let delay = 2 * difference.abs() - 5;
            site.skip_to(delay).await;
            completed(begin(ledger, form()).await);
            site.skip_to(delay + 1).await;
            owner(begin(ledger, form()).await);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_steps_ahead_sweeps_no_response_that_has_just_arrived() {
    const OUTAGE: Duration = Duration::from_mins(20);
    let site = Site::start(0, true).await;
    let dying = open(&site.world, &site.clocks[0], Some(&site.clocks[0])).await;
    let mut payment = brief(1);
    payment.retention.completed = Duration::from_mins(2);
    let hold = executing(&dying.ledger, payment).await;
    dying.link.plan().stall = Some(OUTAGE);
    join!(sleep(OUTAGE), async {
        hold.commit(answer("paid")).await.unwrap_err();
        dying.shared.stop();
    });
    site.gateway.ready().await;
    sleep(NOTICE).await;

    site.clocks[1].set_ahead(6);
    sleep(Duration::from_mins(1)).await;

    completed(begin(&site.gateway.ledger, brief(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_year_between_the_clocks_still_stops_the_sweep() {
    const YEAR: i64 = 365 * 24 * 60;
    for difference in [YEAR, -YEAR] {
        let mut site = Site::start(0, true).await;
        executing(&site.gateway.ledger, request(1)).await.commit(answer("paid")).await.unwrap();
        sleep(NOTICE).await;

        site.difference = difference;
        site.skip_to(30 * 24 * 60).await;

        assert_eq!(site.world.count(KEYS), 1);
        completed(begin(&site.gateway.ledger, request(1)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn new_payments_pass_on_the_third_day_although_the_clocks_differ() {
    for store_has_clock in [true, false] {
        for difference in DIFFERENCES {
            let site = Site::start(difference, store_has_clock).await;
            for (key, hour) in (0..).zip((8..=72).step_by(8)) {
                // The store holds the keys of two days.
                let is_full = site.world.count(KEYS) >= 6;
                site.world.cluster.servers()[0].is_full = is_full;
                let hold = executing(&site.gateway.ledger, request(key)).await;
                hold.commit(answer("paid")).await.unwrap();
                site.skip_to(hour * 60).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_latest_time_is_that_of_the_clock_that_is_ahead() {
    for difference in DIFFERENCES {
        let site = Site::start(difference, true).await;
        sleep(NOTICE).await;

        let ahead = site.clocks[usize::from(difference > 0)].clock.wall();
        let latest = site.gateway.ledger.latest_time().unwrap();
        assert!(latest.as_millis().abs_diff(ahead.as_millis()) < 1000, "{difference}");
    }
}
