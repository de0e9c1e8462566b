//! Which replies renew a lease. The sessions send no heartbeats, so only a test's own writes count.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{BootInstant, Clock, Timestamp},
    telemetry::ensemble::{Operation, OperationMetrics},
};
use tokio::time::sleep;
use zookeeper_client::CreateMode;

use crate::{
    memory::{Fault, Servers},
    session::{
        Opened, Session,
        client::{Client, Op},
        connect::{Connected, connect},
        op::ANY_VERSION,
        request_error::RequestError,
        time::ServerTime,
        witness::{Fence, Witness},
    },
    tests::harness::settings_with,
};

/// With these two, a write renews the lease for 22 seconds, once another is sent 1.5 seconds after its reply.
const TIMEOUT: Duration = Duration::from_secs(24);
const TICK: Duration = Duration::from_secs(2);

/// Longer than the caller of a transaction waits, but so short that the session keeps its connection.
const LATE: Fault = Fault::Slow { host: 0, by: Duration::from_secs(4) };

/// All times are in seconds after the start.
struct World {
    servers: Servers,
    clock: Clock,
    start: BootInstant,
}

impl World {
    fn new() -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
        let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
        Self { servers, start: clock.boot(), clock }
    }

    /// A session whose first lease ends at 22.
    async fn open(&self, slot: usize) -> Session {
        let mut settings = settings_with("/dedup", Servers::addresses(0), self.clock.clone());
        (settings.ensemble.session_timeout, settings.ensemble.tick_time) = (TIMEOUT, TICK);
        let Connected { link, terms, acls, .. } =
            connect(&settings, &settings.ensemble.servers, None).await.unwrap();
        let (id, client) = (link.session_id, Client::new(link, acls, OperationMetrics::new()));
        let path = format!("/witness-{slot}");
        client.create(&path, b"", CreateMode::Persistent).await.unwrap();
        let session = Session::new(Opened {
            id,
            slot,
            client,
            heartbeat_path: String::new(),
            heartbeat: Vec::new(),
            candidate: None,
            terms,
            fence: Fence::new(Witness::new(path.clone(), 0).into(), Op::Check { path }),
            requested_at: self.start,
            clock: self.clock.clone(),
            time: Arc::new(ServerTime::new(self.clock.clone())),
        });
        session.standing.lock().review(self.clock.boot());
        assert_eq!(self.lease_end(&session), Some(22));
        session
    }

    async fn wait_until(&self, second: u64) {
        sleep(self.start.after(Duration::from_secs(second)).since(self.clock.boot())).await;
    }

    async fn write_at(&self, second: u64, session: &Session) -> Result<(), RequestError> {
        self.write_to("/", second, session).await
    }

    async fn write_to(
        &self,
        path: &str,
        second: u64,
        session: &Session,
    ) -> Result<(), RequestError> {
        self.wait_until(second).await;
        let op = Op::SetData { path: path.to_owned(), data: Vec::new(), version: ANY_VERSION };
        session.transact(Operation::MultiBegin, vec![op]).await.map(drop)
    }

    /// Returns a second after the late reply.
    async fn write_late_at(&self, second: u64, session: &Session) {
        self.wait_until(second).await;
        self.servers.cause(LATE);
        let written = self.write_at(second, session).await;
        assert!(matches!(written, Err(RequestError::InDoubt(_))), "{written:?}");
        self.servers.heal(LATE);
        self.wait_until(second + 5).await;
    }

    /// `None` if the lease has ended.
    fn lease_end(&self, session: &Session) -> Option<u64> {
        let left = Some(session.lease_left()).filter(|left| !left.is_zero())?;
        Some(self.clock.boot().after(left).since(self.start).as_secs())
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_with_a_late_reply_renews_the_lease_from_its_send_once_a_later_one_proves_it() {
    let world = World::new();
    let session = world.open(0).await;
    world.write_late_at(2, &session).await;
    assert_eq!(world.lease_end(&session), Some(22));
    world.write_at(8, &session).await.unwrap();
    assert_eq!(world.lease_end(&session), Some(24));
}

#[tokio::test(start_paused = true)]
async fn a_write_with_a_late_reply_proves_an_earlier_one_but_only_of_its_own_session() {
    let world = World::new();
    let (session, other) = (world.open(0).await, world.open(1).await);
    for session in [&session, &other] {
        world.write_at(2, session).await.unwrap();
    }
    world.write_late_at(4, &session).await;
    assert_eq!([&session, &other].map(|it| world.lease_end(it)), [Some(24), Some(22)]);
}

#[tokio::test(start_paused = true)]
async fn a_late_reply_does_not_revive_a_lease_that_has_ended() {
    let world = World::new();
    let session = world.open(0).await;
    world.write_at(17, &session).await.unwrap();
    world.write_late_at(19, &session).await;
    assert_eq!(world.lease_end(&session), None);
}

#[tokio::test(start_paused = true)]
async fn a_refused_write_neither_renews_the_lease_nor_proves_another() {
    let world = World::new();
    let session = world.open(0).await;
    world.write_at(2, &session).await.unwrap();
    world.write_to("/absent", 4, &session).await.unwrap_err();
    assert_eq!(world.lease_end(&session), Some(22));
    world.write_at(6, &session).await.unwrap();
    assert_eq!(world.lease_end(&session), Some(24));
}

#[tokio::test(start_paused = true)]
async fn a_reply_from_servers_that_have_lost_data_counts_for_nothing() {
    let world = World::new();
    let session = world.open(0).await;
    let backup = world.servers.backup();
    world.write_at(2, &session).await.unwrap();
    let give_up_at = session.standing.lock().give_up_at();
    world.servers.restore(backup);
    world.write_at(6, &session).await.unwrap_err();
    assert!(session.fence.witness.went_back().is_some());
    assert_eq!(world.lease_end(&session), None);
    assert_eq!(session.standing.lock().give_up_at(), give_up_at);
}
