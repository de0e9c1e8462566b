//! What gateways and commands do about a missing ledger without `create: true`, on servers in memory.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::{
    Creation, Ledger,
    backend::Backend,
    suite::requests::{answer, begin, completed, executing, request},
};
use tokio::time::sleep;

use super::harness::{TICK, poll_interval, settings_with};
use crate::{
    Settings, ZooKeeper,
    memory::{Backup, Fault, Servers},
    paths::Layout,
};

const ROOT: &str = "/pay/dedup";
const NO_QUORUM: [Fault; 2] = [Fault::Killed { server: 0 }, Fault::Killed { server: 1 }];

/// Long enough for a session to end, and for several attempts to open the next.
const LONG: Duration = Duration::from_mins(1);

struct World {
    servers: Servers,
    clock: Clock,
    empty: Backup,
}

// === impl World ===

impl World {
    fn new() -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
        // With latency, a test can look between two writes.
        let servers = Servers::start(1, clock.clone(), TICK, Duration::from_millis(5));
        Self { empty: servers.backup(), servers, clock }
    }

    fn settings(&self, host: usize, creation: Creation) -> Settings {
        let mut settings = settings_with(ROOT, Servers::addresses(host), self.clock.clone());
        settings.creation = creation;
        settings
    }

    async fn gateway(&self, host: usize, creation: Creation) -> Arc<dyn Ledger> {
        Arc::new(ZooKeeper::open(self.settings(host, creation)).await.unwrap())
    }

    /// Starts a gateway during an outage, so that it waits instead of failing.
    async fn waiting_gateway(&self, host: usize, creation: Creation) -> Arc<dyn Ledger> {
        for fault in NO_QUORUM {
            self.servers.cause(fault);
        }
        let gateway = self.gateway(host, creation).await;
        for fault in NO_QUORUM {
            self.servers.heal(fault);
        }
        sleep(LONG).await;
        gateway
    }

    fn command(&self) -> Settings {
        self.settings(2, Creation::Never)
    }

    fn wipe(&self) {
        self.servers.restore(self.empty);
    }

    /// Whether not even the parent of the root exists.
    fn is_empty(&self) -> bool {
        self.servers.node("/pay").is_none()
    }

    fn is_stopped(&self) -> bool {
        let history = self.servers.node(&Layout::new(ROOT).history());
        history.is_some_and(|(data, _)| String::from_utf8_lossy(&data).contains(r#""stopped":""#))
    }

    /// Waits until the ledger exists, and checks that it is stopped from that moment.
    async fn ledger_appears_stopped(&self) {
        let appears = async {
            while self.servers.node(&Layout::new(ROOT).shard(0)).is_none() {
                sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(LONG, appears).await.expect("a gateway writes a ledger");
        assert!(self.is_stopped(), "the ledger was open for a moment");
    }
}

async fn pay(gateway: &Arc<dyn Ledger>, key: u8) {
    let opens = async {
        while gateway.health().is_err() {
            poll_interval().await;
        }
    };
    tokio::time::timeout(LONG, opens).await.expect("the ledger opens");
    executing(gateway, request(key)).await.commit(answer("paid")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn without_a_ledger_no_start_and_no_command_but_init_creates_a_node() {
    let world = World::new();
    let error = ZooKeeper::open(world.settings(0, Creation::Never)).await.unwrap_err().to_string();
    let words = [ROOT, &Servers::addresses(0)[0], "right?", "wiped?", "ledger init"];
    assert!(words.map(|word| error.find(word).expect(word)).is_sorted(), "{error}");

    let command = world.command();
    let error = command.accept_loss("wiped").await.unwrap_err().to_string();
    assert!(error.contains("stop the waiting gateways"), "{error}");
    assert!(command.inventory().await.is_err());
    assert!(command.amend_rules(&|_: &[u8]| None).await.is_err());
    assert!(world.is_empty());

    command.init(false).await.unwrap();
    pay(&world.gateway(0, Creation::Never).await, 1).await;
    completed(begin(&world.gateway(1, Creation::Never).await, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_starts_during_an_outage_waits_for_the_ledger() {
    let world = World::new();
    let gateway = world.waiting_gateway(0, Creation::Never).await;
    assert!(gateway.begin(request(1)).await.is_err());
    assert!(world.is_empty());

    world.command().init(false).await.unwrap();
    pay(&gateway, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_loses_its_ledger_writes_one_that_is_never_open() {
    let world = World::new();
    world.command().init(false).await.unwrap();
    let gateway = world.gateway(0, Creation::Never).await;
    // The second wipe also takes the acceptance of the first.
    for key in [1, 2] {
        pay(&gateway, key).await;
        world.wipe();
        world.ledger_appears_stopped().await;
        let late = world.gateway(1, Creation::Never).await;
        for ledger in [&gateway, &late] {
            assert!(ledger.begin(request(key)).await.is_err());
        }

        world.command().accept_loss("wiped").await.unwrap();
        pay(&late, 10 + key).await;
        late.close().await;
    }
    pay(&gateway, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_start_with_init_creates_one_open_ledger_even_after_an_outage() {
    let world = World::new();
    let gateway = world.waiting_gateway(0, Creation::AtStart).await;
    pay(&gateway, 1).await;

    world.wipe();
    world.ledger_appears_stopped().await;
    assert!(gateway.begin(request(1)).await.is_err());
}

/// Such a gateway has written nothing whose loss it could notice.
#[tokio::test(start_paused = true)]
async fn a_gateway_that_waits_for_an_import_opens_no_ledger_after_a_wipe() {
    let world = World::new();
    world.command().init(true).await.unwrap();
    let gateway = world.gateway(0, Creation::Never).await;
    assert!(gateway.health().is_err());

    world.wipe();
    world.ledger_appears_stopped().await;
    sleep(LONG).await;
    assert!(gateway.begin(request(1)).await.is_err());
}
