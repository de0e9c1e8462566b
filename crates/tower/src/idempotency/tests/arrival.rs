//! A request without a key is judged by its arrival, however slow the ledger is.

use oncegate_core::domain::{KeyId, KeyPart, KeySources, Record, Retention};
use oncegate_ledger::{Begin, Begun, BoxFuture, Candidates, KeyRules, Ledger, LedgerError, Side};
use tokio::time::{Instant, sleep};

use super::*;

/// Each look-up of a request takes two windows.
#[derive(Debug)]
struct Slow(Embedded);

const WINDOW: Duration = Duration::from_secs(2);

impl Ledger for Slow {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        self.0.begin(begin)
    }

    fn begin_either(&self, ids: Candidates) -> BoxFuture<'_, Result<(Side, Begun), LedgerError>> {
        Box::pin(async move {
            sleep(2 * WINDOW).await;
            // Until the switch, new keys get their previous ids.
            Ok(match ids.previous {
                Some(previous) => (Side::Previous, self.0.begin(previous).await?),
                None => (Side::Current, self.0.begin(ids.current).await?),
            })
        })
    }

    fn completed(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Arc<Record>>, LedgerError>> {
        self.0.completed(key)
    }

    fn remaining(&self, record: &Record) -> Duration {
        self.0.remaining(record)
    }

    fn may_have_since(
        &self,
        key: KeyId,
        arrival: Instant,
    ) -> BoxFuture<'_, Result<bool, LedgerError>> {
        Box::pin(async move {
            sleep(2 * WINDOW).await;
            self.0.may_have_since(key, arrival).await
        })
    }

    fn change_rules(&self, rules: Arc<dyn KeyRules>) -> BoxFuture<'_, Result<(), BoxError>> {
        self.0.change_rules(rules)
    }

    fn health(&self) -> Result<(), LedgerError> {
        self.0.health()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.0.close()
    }
}

/// A route whose ledger is slow, and still gives new keys their previous ids.
pub(super) fn before_the_switch() -> World {
    let mut world = World::new();
    let clock = Clock::following_tokio(Timestamp::from_millis(1_700_000_000_000));
    let settings = embedded::Settings { clock: clock.clone(), ..embedded::Settings::memory() };
    let ledger = Slow(Embedded::with_latency(&settings, Duration::from_millis(1)));
    let limits =
        Limits { max_waiters_per_key: 1, replay_cache: 0, stored: StoredLimits::default() };
    world.shared.arbiter = Arbiter::new(Arc::new(ledger), limits, clock);
    world
}

/// A route that has just run this form.
async fn after_a_form() -> (World, Request<Full<Bytes>>) {
    let mut world = before_the_switch();
    let retention = Retention { completed: WINDOW, unknown: Some(WINDOW) };
    let recipe = Recipe::clone(&world.settings.recipe);
    world.settings.keyless = Some(Keyless::new(retention, &world.settings.policy, recipe));
    let mut form = keyed("k", r#"{"order":"7"}"#);
    form.headers_mut().remove("idempotency-key");
    world.send(form.clone()).await;
    (world, form)
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_is_replayed_although_its_window_ends_during_the_look_up() {
    let (mut world, form) = after_a_form().await;
    world.settings.mode = Mode::Retire;

    let duplicate = world.send(form.clone()).await;
    assert_eq!((world.calls(), duplicate.extensions().get()), (1, Some(&Outcome::Replayed)));

    let later = world.send(form).await;
    assert_eq!((world.calls(), later.extensions().get()), (2, Some(&Outcome::Passed)));
}

#[tokio::test(start_paused = true)]
async fn the_arrival_also_counts_if_only_the_previous_id_has_no_key() {
    for mode in [Mode::Protect, Mode::Retire] {
        let (mut world, form) = after_a_form().await;
        let settings = &mut world.settings;
        settings.key_from = Some(KeySources::new(vec![KeyPart::parse("/order").unwrap()]));
        settings.previous = Some(PreviousRules { scope: settings.scope.clone(), secret: None });
        (settings.mode, settings.order.ignores_client_key, settings.order.leaves_header) =
            (mode, true, true);

        let duplicate = world.send(form).await;
        assert_eq!((world.calls(), duplicate.extensions().get()), (1, Some(&Outcome::Replayed)));
    }
}
