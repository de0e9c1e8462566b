//! Sends one list of operations to real servers and to those in memory, and compares the replies.

use std::fmt::Debug;

use oncegate_core::domain::random_id;
use zookeeper_client::{Acls, CreateMode, MultiWriteResult, Stat};

use super::{SILENCE, Servers, create, dial, start};
use crate::{
    session::{
        link::wire::{DialError, Wire},
        op::Op,
    },
    tests::harness::servers,
};

/// The replies, without what differs between two ensembles.
struct Transcript {
    root: String,
    /// Other tests use the real servers, too, so only the order of transactions is compared.
    zxids: Vec<i64>,
    lines: Vec<String>,
}

// === impl Transcript ===

impl Transcript {
    fn path(&self, below: &str) -> String {
        format!("{}{below}", self.root)
    }

    fn note(&mut self, what: &str, reply: impl Debug) {
        self.lines.push(format!("{what}: {reply:?}").replace(&self.root, ""));
    }

    fn stat(&mut self, wire: &dyn Wire, stat: Stat) -> Stat {
        let [czxid, mzxid, pzxid] = [stat.czxid, stat.mzxid, stat.pzxid].map(|zxid| {
            if !self.zxids.contains(&zxid) {
                self.zxids.push(zxid);
            }
            i64::try_from(self.zxids.iter().filter(|other| **other < zxid).count()).unwrap()
        });
        assert!(0 < stat.ctime && stat.ctime <= stat.mtime, "{stat:?}");
        let ephemeral_owner = i64::from(stat.ephemeral_owner == wire.session_id());
        Stat { czxid, mzxid, pzxid, ctime: 0, mtime: 0, ephemeral_owner, ..stat }
    }

    async fn create(&mut self, wire: &dyn Wire, below: &str, mode: CreateMode) {
        let created = create(wire, &self.path(below), mode).await;
        let created = created.map(|(path, stat)| (path, self.stat(wire, stat)));
        self.note(&format!("create {below}"), created);
    }

    async fn read(&mut self, wire: &dyn Wire, below: &str) {
        let path = self.path(below);
        let node = wire.get_data(&path).await.map(|(data, stat)| (data, self.stat(wire, stat)));
        let exists = wire.check_stat(&path).await.map(|stat| stat.is_some());
        let mut children = wire.get_children(&path).await;
        if let Ok(names) = &mut children {
            names.sort();
        }
        self.note(&format!("read {below}"), (node, exists, children));
    }

    async fn multi(&mut self, wire: &dyn Wire, ops: &[Op]) {
        let results = wire.multi(&mut ops.iter(), &Acls::anyone_all()).await;
        let shown = |result| {
            // Servers before 3.8.2 return no stat for most of these.
            if let MultiWriteResult::Create { path, .. } = result {
                path
            } else if let MultiWriteResult::SetData { stat } = result {
                format!("{:?}", self.stat(wire, stat))
            } else {
                format!("{result:?}")
            }
        };
        let results = results.map(|results| results.into_iter().map(shown).collect::<Vec<_>>());
        self.note("multi", results);
    }

    async fn single_writes(&mut self, wire: &dyn Wire) {
        for (below, mode) in [
            ("", CreateMode::Persistent),
            ("", CreateMode::Persistent),
            ("/no/parent", CreateMode::Persistent),
            ("/s-", CreateMode::PersistentSequential),
            ("/e", CreateMode::Ephemeral),
            ("/e/child", CreateMode::Persistent),
            ("/c", CreateMode::Container),
            ("/c/l-", CreateMode::EphemeralSequential),
        ] {
            self.create(wire, below, mode).await;
        }
        for (below, version) in [("/e", 0), ("/e", 0), ("/e", -1), ("/no", 0)] {
            let stat = wire.set_data(&self.path(below), b"other data", version).await;
            let stat = stat.map(|stat| self.stat(wire, stat));
            self.note("set", stat);
        }
        for below in ["/c", "/no", "/s-0000000000"] {
            self.note("delete", wire.delete(&self.path(below)).await);
        }
        self.create(wire, "/s-", CreateMode::EphemeralSequential).await;
        for below in ["", "/e", "/c", "/no"] {
            self.read(wire, below).await;
        }
    }

    async fn transactions(&mut self, wire: &dyn Wire) {
        let [key, record, lock] = ["/k", "/k/r", "/k/l-0000000000"].map(|it| self.path(it));
        let set = |version| Op::SetData { path: record.clone(), data: vec![1], version };
        let delete = |path: &String, version| Op::Delete { path: path.clone(), version };
        let begin = [
            Op::CreateContainer { path: key.clone() },
            Op::CreateLock { prefix: self.path("/k/l-"), data: vec![2] },
            Op::Create { path: record.clone(), data: vec![3] },
        ];
        for ops in [
            &begin[..],
            &begin,
            &[set(0), Op::CheckVersion { path: record.clone(), version: 1 }, set(1)],
            &[begin[1].clone(), delete(&lock, None), set(0)],
            &[begin[1].clone(), Op::Check { path: lock.clone() }],
            &[delete(&lock, Some(1))],
            &[delete(&record, Some(2)), delete(&key, None)],
            &[delete(&lock, None), delete(&self.path("/k/l-0000000002"), Some(0)), set(-1)],
            &[Op::Check { path: lock.clone() }, set(-1)],
            &[delete(&record, None), delete(&key, None)],
            &begin,
        ] {
            self.multi(wire, ops).await;
            for below in ["/k", "/k/r"] {
                self.read(wire, below).await;
            }
        }
    }
}

async fn transcript(addresses: &[String]) -> Vec<String> {
    let root = format!("/test-{}", random_id().simple());
    let mut seen = Transcript { root, zxids: Vec::new(), lines: Vec::new() };
    let (wire, other) = (dial(&addresses[0]).await, dial(&addresses[1]).await);
    seen.single_writes(&*wire).await;
    seen.transactions(&*wire).await;

    seen.create(&*other, "/other", CreateMode::Ephemeral).await;
    let mut own = wire.list_ephemerals(&seen.root).await.unwrap();
    own.sort();
    seen.note("ephemerals", own);
    seen.note("watch", other.get_and_watch_data(&seen.path("/no")).await.map(drop));
    let (.., changed) = other.get_and_watch_data(&seen.path("/k/r")).await.unwrap();
    let (.., deleted) = other.get_and_watch_data(&seen.path("/e")).await.unwrap();
    wire.set_data(&seen.path("/k/r"), b"", -1).await.unwrap();
    changed.await;

    // A session keeps its nodes at another server, and the first one can't write for it anymore.
    let dialer = wire.dialer();
    let moved = dialer.dial(&addresses[2], SILENCE).await.unwrap();
    seen.note("same session", moved.session_id() == wire.session_id());
    seen.note("late write fails", wire.delete(&seen.path("/e")).await.is_err());
    seen.note("old wire", wire.ended().await);
    seen.read(&*moved, "/e").await;

    let ended = moved.ended();
    drop(moved);
    seen.note("closed wire", ended.await);
    deleted.await;
    for below in ["", "/e", "/k"] {
        seen.read(&*other, below).await;
    }
    let resumed = dialer.dial(&addresses[0], SILENCE).await;
    let Err(DialError::Server(refusal)) = resumed else { panic!("{resumed:?}") };
    seen.note("resumed after its end", refusal);
    seen.lines
}

#[tokio::test]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn the_servers_in_memory_reply_as_real_ones_do() {
    let real = transcript(&servers()).await;
    let _servers = start();
    let imitated = transcript(&Servers::addresses(0)).await;
    assert_eq!(imitated.len(), real.len());
    for (imitated, real) in imitated.iter().zip(&real) {
        assert_eq!(imitated, real);
    }
}
