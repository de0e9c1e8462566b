//! The parts of etcd's gRPC messages that the ledger uses. The tags are those of its `rpc.proto`.
//!
//! The cases of a `oneof` are optional fields here, which have the same encoding.

use prost::Message;

/// A request, with its method and its reply.
pub(super) trait Call: Message {
    const PATH: &'static str;
    type Reply: Message + Default;
}

/// What every reply starts with.
#[derive(Message)]
pub(super) struct AnyReply {
    #[prost(message, required, tag = "1")]
    pub(super) header: Header,
}

#[derive(Message)]
pub(super) struct Header {
    #[prost(uint64, tag = "1")]
    pub(super) cluster_id: u64,
    #[prost(uint64, tag = "2")]
    pub(super) member_id: u64,
    #[prost(uint64, tag = "3")]
    pub(super) revision: u64,
}

#[derive(Message)]
pub(super) struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) mod_revision: u64,
    #[prost(bytes = "vec", tag = "5")]
    pub(super) value: Vec<u8>,
}

/// A linearizable read of `key`, or of all keys from there to before `end`.
#[derive(Message)]
pub(super) struct Get {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) end: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) limit: u64,
    /// 0 is the latest.
    #[prost(uint64, tag = "4")]
    pub(super) revision: u64,
    #[prost(int32, tag = "5")]
    pub(super) sort_order: i32,
}

#[derive(Message)]
pub(super) struct GetReply {
    #[prost(message, required, tag = "1")]
    pub(super) header: Header,
    #[prost(message, repeated, tag = "2")]
    pub(super) found: Vec<KeyValue>,
    /// The keys in the range, also beyond the limit.
    #[prost(uint64, tag = "4")]
    pub(super) count: u64,
}

#[derive(Message)]
pub(super) struct Put {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
}

#[derive(Message)]
pub(super) struct Delete {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
}

#[derive(Message)]
pub(super) struct Compare {
    #[prost(int32, tag = "1")]
    result: i32,
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    #[prost(uint64, optional, tag = "6")]
    mod_revision: Option<u64>,
    #[prost(bytes = "vec", optional, tag = "7")]
    value: Option<Vec<u8>>,
}

#[derive(Message)]
pub(super) struct Operation {
    #[prost(message, optional, tag = "1")]
    get: Option<Get>,
    #[prost(message, optional, tag = "2")]
    put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    delete: Option<Delete>,
    #[prost(message, optional, tag = "4")]
    txn: Option<Txn>,
}

#[derive(Message)]
pub(super) struct OperationReply {
    #[prost(message, optional, tag = "1")]
    pub(super) get: Option<GetReply>,
    #[prost(message, optional, tag = "4")]
    pub(super) txn: Option<TxnReply>,
}

#[derive(Message)]
pub(super) struct Txn {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<Operation>,
    #[prost(message, repeated, tag = "3")]
    pub(super) failure: Vec<Operation>,
}

#[derive(Message)]
pub(super) struct TxnReply {
    #[prost(message, required, tag = "1")]
    pub(super) header: Header,
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
    #[prost(message, repeated, tag = "3")]
    pub(super) replies: Vec<OperationReply>,
}

#[derive(Message)]
pub(super) struct MemberStatus {}

#[derive(Message)]
pub(super) struct StatusReply {
    #[prost(message, required, tag = "1")]
    pub(super) header: Header,
    #[prost(string, tag = "2")]
    pub(super) version: String,
    #[prost(uint64, tag = "3")]
    pub(super) file_size: u64,
    /// 0 if the member knows none.
    #[prost(uint64, tag = "4")]
    pub(super) leader: u64,
    /// Includes the alarms of the cluster.
    #[prost(string, repeated, tag = "8")]
    pub(super) errors: Vec<String>,
    #[prost(uint64, tag = "9")]
    pub(super) size_in_use: u64,
    #[prost(bool, tag = "10")]
    pub(super) is_learner: bool,
    /// 0 before etcd 3.6.
    #[prost(uint64, tag = "12")]
    pub(super) quota: u64,
}

#[derive(Message)]
pub(super) struct ListMembers {}

#[derive(Message)]
pub(super) struct MembersReply {
    #[prost(message, repeated, tag = "2")]
    pub(super) members: Vec<Member>,
}

#[derive(Message)]
pub(super) struct Member {
    #[prost(uint64, tag = "1")]
    pub(super) id: u64,
    #[prost(bool, tag = "5")]
    pub(super) is_learner: bool,
}

/// Never log it.
#[derive(Message)]
pub(super) struct Login {
    #[prost(string, tag = "1")]
    pub(super) user: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) password: Vec<u8>,
}

/// Never log it.
#[derive(Message)]
pub(super) struct LoginReply {
    #[prost(string, tag = "2")]
    pub(super) token: String,
}

/// A value of [`Get::sort_order`].
pub(super) const DESCENDING: i32 = 2;

impl Call for Get {
    const PATH: &'static str = "/etcdserverpb.KV/Range";
    type Reply = GetReply;
}

impl Call for Txn {
    const PATH: &'static str = "/etcdserverpb.KV/Txn";
    type Reply = TxnReply;
}

impl Call for MemberStatus {
    const PATH: &'static str = "/etcdserverpb.Maintenance/Status";
    type Reply = StatusReply;
}

impl Call for ListMembers {
    const PATH: &'static str = "/etcdserverpb.Cluster/MemberList";
    type Reply = MembersReply;
}

impl Call for Login {
    const PATH: &'static str = "/etcdserverpb.Auth/Authenticate";
    type Reply = LoginReply;
}

// === impl StatusReply ===

impl StatusReply {
    pub(super) fn has_no_space(&self) -> bool {
        self.errors.iter().any(|error| error.contains("NOSPACE"))
    }
}

// === impl Compare ===

impl Compare {
    const EQUAL: i32 = 0;
    const GREATER: i32 = 1;
    const LESS: i32 = 2;

    const MOD_REVISION: i32 = 2;
    const VALUE: i32 = 3;

    /// An absent key has revision 0.
    pub(super) fn revision(key: Vec<u8>, revision: u64) -> Self {
        let (result, target) = (Self::EQUAL, Self::MOD_REVISION);
        Self { result, target, key, mod_revision: Some(revision), value: None }
    }

    /// Excludes both bounds. Fails for an absent key.
    pub(super) fn value_between(key: &[u8], low: Vec<u8>, high: Vec<u8>) -> [Self; 2] {
        [(Self::GREATER, low), (Self::LESS, high)].map(|(result, bound)| Self {
            result,
            target: Self::VALUE,
            key: key.to_vec(),
            mod_revision: None,
            value: Some(bound),
        })
    }
}

// === impl Operation ===

impl Operation {
    pub(super) fn get(key: Vec<u8>, revision: u64) -> Self {
        Self { get: Some(Get { key, revision, ..Get::default() }), ..Self::default() }
    }

    pub(super) fn put(key: Vec<u8>, value: Vec<u8>) -> Self {
        Self { put: Some(Put { key, value }), ..Self::default() }
    }

    pub(super) fn delete(key: Vec<u8>) -> Self {
        Self { delete: Some(Delete { key }), ..Self::default() }
    }

    pub(super) fn txn(txn: Txn) -> Self {
        Self { txn: Some(txn), ..Self::default() }
    }
}
