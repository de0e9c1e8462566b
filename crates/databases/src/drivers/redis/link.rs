//! One connection to a Redis server, and the meaning of its errors.

use std::{collections::HashMap, fmt};

use oncegate_core::domain::Secret;
use oncegate_ledger::Attempts;
use redis::{
    AsyncConnectionConfig, Cmd, FromRedisValue, RedisConnectionInfo, RedisError, RedisResult,
    ScriptInvocation, aio::MultiplexedConnection, cmd,
};
use tokio_util::task::AbortOnDropHandle;

use super::{Durability, Settings, info::Info};
use crate::{
    drivers::{
        dial::{self, Transport},
        targets::Target,
    },
    store::StoreError,
};

/// Closes when it is dropped.
pub(super) struct Link {
    pub(super) host: String,
    connection: MultiplexedConnection,
    _task: AbortOnDropHandle<()>,
    is_broken: bool,
    /// What to check if the connection breaks before the first answer.
    hint: Option<String>,
}

/// With other values, a crash of the machine loses acknowledged writes.
const REQUIRED: [(&str, &str); 3] =
    [("appendonly", "yes"), ("appendfsync", "always"), ("no-appendfsync-on-rewrite", "no")];

const EVICTION: &str = "maxmemory-policy";

const LOGIN_REMEDY: &str = "correct ledger.redis.user and password";

// === impl Link ===

impl Link {
    /// Connects to a server of any role, and logs in.
    pub(super) async fn open(settings: &Settings, target: Target) -> Result<Self, StoreError> {
        let Target { host, address, .. } = target;
        let transport = Transport {
            section: "ledger.redis",
            tls: settings.tls.as_ref(),
            name_check: &settings.name_check,
            protocol: None,
            no_tls: "write the server's `tls-port` in ledger.redis.hosts",
        };
        let stream = transport.open_at(&host, &[address]).await?;
        // The caller limits the time of each call.
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let no_greeting = RedisConnectionInfo::default().set_skip_set_lib_name();
        let opened = MultiplexedConnection::new_with_config(&no_greeting, stream, config).await;
        let (connection, task) = opened.map_err(|error| dial::broken(&host, &error, None))?;
        let task = AbortOnDropHandle::new(tokio::spawn(task));
        let hint = Some(transport.hint());
        let mut link = Self { host, connection, _task: task, is_broken: false, hint };
        if settings.user.is_some() || settings.password.is_some() {
            link.log_in(settings).await?;
        }
        if settings.database != 0 {
            link.run::<()>(cmd("SELECT").arg(settings.database)).await?;
        }
        Ok(link)
    }

    async fn log_in(&mut self, settings: &Settings) -> Result<(), StoreError> {
        let mut attempts = Attempts::new(settings.password.as_ref());
        loop {
            let mut command = cmd("AUTH");
            command.arg(&settings.user).arg(attempts.secret().map_or(&[][..], Secret::expose));
            let reply: RedisResult<()> = command.query_async(&mut self.connection).await;
            let is_refused = reply.as_ref().is_err_and(|error| error.code() == Some("WRONGPASS"));
            if !(is_refused && attempts.fall_back(&self.host)) {
                return self.explained(reply);
            }
        }
    }

    /// Connects to a server that takes writes.
    pub(super) async fn open_primary(
        settings: &Settings,
        target: Target,
    ) -> Result<Self, StoreError> {
        let mut link = Self::open(settings, target).await?;
        let info = link.info().await?;
        info.check_primary(&link.host)?;
        link.check_cluster(&info, &settings.prefix).await.map(|()| link)
    }

    /// Fails for a cluster in which the ledger's keys can be on several servers, or move between them.
    pub(super) async fn check_cluster(
        &mut self,
        info: &Info,
        prefix: &str,
    ) -> Result<(), StoreError> {
        if info.mode() != Some("cluster") {
            return Ok(());
        }
        let wrong = if prefix.contains('{') {
            match Info::new(self.run(cmd("CLUSTER").arg("INFO")).await?).field("cluster_size") {
                Some("0" | "1") | None => return Ok(()),
                Some(shards) => format!(" with {shards} shards; use a cluster with one shard"),
            }
        } else {
            format!(
                "; if that has one shard, write a hash tag into ledger.redis.prefix, like \"{{{prefix}}}\""
            )
        };
        Err(StoreError::Unusable(format!("{} is a part of a Redis Cluster{wrong}", self.host)))
    }

    pub(super) async fn run<T: FromRedisValue>(&mut self, command: &Cmd) -> Result<T, StoreError> {
        let reply = command.query_async(&mut self.connection).await;
        self.explained(reply)
    }

    /// Loads the script first if the server does not know it, as after a restart.
    pub(super) async fn invoke<T: FromRedisValue>(
        &mut self,
        script: &ScriptInvocation<'_>,
    ) -> Result<T, StoreError> {
        let reply = script.invoke_async(&mut self.connection).await;
        self.explained(reply)
    }

    /// Fails for a server that can't hold a ledger in any role.
    pub(super) async fn info(&mut self) -> Result<Info, StoreError> {
        let info = Info::new(self.run(&cmd("INFO")).await?);
        info.check_supported(&self.host)?;
        Ok(info)
    }

    /// Returns the settings with which the server can lose writes, each with its remedy.
    pub(super) async fn unsafe_settings(
        &mut self,
        durability: Durability,
    ) -> Result<Vec<String>, StoreError> {
        if durability == Durability::Unchecked {
            return Ok(Vec::new());
        }
        let mut command = cmd("CONFIG");
        command.arg("GET").arg(&REQUIRED.map(|(name, _)| name)).arg(EVICTION);
        let reply: RedisResult<HashMap<String, String>> =
            command.query_async(&mut self.connection).await;
        let found = match reply {
            // Managed services remove the command, or hide some settings.
            Err(error) if matches!(error.code(), Some("NOPERM" | "ERR")) => HashMap::new(),
            reply => self.explained(reply)?,
        };
        let host = &self.host;
        if found.len() <= REQUIRED.len() {
            return Ok(vec![format!(
                "{host} does not show its settings; allow `CONFIG GET`, or check them yourself and \
                 set `ledger.redis.durability: unchecked`"
            )]);
        }
        let value = |name| found.get(name).map_or("", String::as_str);
        let wrong = REQUIRED.into_iter().filter(|(name, right)| value(*name) != *right);
        let evicts = value(EVICTION).starts_with("allkeys-").then_some((EVICTION, "noeviction"));
        let described = wrong.chain(evicts).map(|(name, right)| {
            format!("{host} has `{name} {}`; set `{name} {right}` in its redis.conf", value(name))
        });
        Ok(described.collect())
    }

    fn explained<T>(&mut self, reply: RedisResult<T>) -> Result<T, StoreError> {
        let hint = self.hint.take();
        reply.map_err(|error| {
            if let Some(code) = error.code() {
                return self.refusal(code, &error);
            }
            self.is_broken = true;
            dial::broken(&self.host, &error, hint.as_deref())
        })
    }

    fn refusal(&self, code: &str, error: &RedisError) -> StoreError {
        let (host, detail) = (&self.host, error.detail().unwrap_or_default());
        let said = format!("{host}: {code} {detail}");
        let is_about = |words: &[&str]| words.iter().any(|word| detail.contains(word));
        let rights = "give ledger.redis.user the rights that docs/stores/choose-a-store.md lists";
        let remedy = match code {
            "OOM" => return StoreError::Full,
            "DAMAGED" => return StoreError::Damaged(format!("{host}: {detail}")),
            // The reply can repeat the arguments of the command, and so the password.
            "ERR" if is_about(&["AUTH"]) => {
                return StoreError::Unusable(format!("{host} takes no password; {LOGIN_REMEDY}"));
            }
            "NOINFO" => {
                "scripts may not run INFO here, so the gateway can't notice a failover; Redis Cloud, \
                 Redis Enterprise and Azure Managed Redis forbid it, so use another service or ledger"
            }
            "ERR" if is_about(&["DB index", "SELECT"]) => {
                "correct the database in ledger.redis.url"
            }
            "NOAUTH" => LOGIN_REMEDY,
            "WRONGPASS" => {
                &format!("{LOGIN_REMEDY}; if the password's file has changed, reload the gateway")
            }
            "NOPERM" => rights,
            "ERR" if is_about(&["ACL failure", "user executing the script"]) => rights,
            "DENIED" => "give the server a password, and set ledger.redis.password",
            "WRONGTYPE" => "another program uses these keys, so change ledger.redis.prefix",
            _ => return StoreError::Unavailable(said),
        };
        StoreError::Unusable(format!("{}; {remedy}", said.trim_end_matches('.')))
    }
}

impl dial::Link for Link {
    fn is_closed(&self) -> bool {
        self.is_broken
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("host", &self.host).finish_non_exhaustive()
    }
}
