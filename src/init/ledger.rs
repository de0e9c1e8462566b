//! Asks for the store of a shared ledger, and creates the secret files.

use std::{collections::BTreeMap, path::Path};

use clap::Args;
use oncegate_core::settings::{Environment, one_of};

use super::{
    draft::Draft,
    error::InitError,
    files::{NewFiles, random},
    grammar,
    platform::{self, Target},
    question::{Ask, Question},
    recipe::{FirstSite, FirstStore},
    shell::shell_word,
};
use crate::config::Setup;

#[derive(Args, Debug, Default)]
#[command(next_help_heading = "Several gateways")]
pub(super) struct Ledger {
    /// Where keys are stored, by default `embedded`. Any other kind also gets secret files, in `private` next to the new file.
    #[arg(long = "ledger", value_name = "KIND", value_parser = KINDS)]
    kind: Option<String>,
    /// Its servers, like `zk1:2181,zk2:2181`, or a URL of PostgreSQL or Redis. By default `DATABASE_URL`
    /// or `REDIS_URL`.
    #[arg(long, value_name = "ADDRESS")]
    store: Option<String>,
    /// The heap of the smallest ZooKeeper server, less what its other users need, like `512MiB`. New keys
    /// get 503 before it is full.
    #[arg(long, value_name = "SIZE")]
    heap: Option<String>,
    /// A failover of PostgreSQL can promote only a synchronous standby. Then a gateway that dies in a
    /// failover doesn't block the others.
    #[arg(long)]
    synchronous_standby: bool,
}

const KINDS: [&str; 5] = [EMBEDDED, "zookeeper", "postgres", "redis", "etcd"];

const EMBEDDED: &str = "embedded";

const KIND: Question<'_> = Question {
    text: "\
Which store keeps the keys? (docs/stores/choose-a-store.md)
  zookeeper  your ZooKeeper, which several gateways can share, like the next three
  postgres   PostgreSQL, at DATABASE_URL if that is set
  redis      Redis, at REDIS_URL if that is set
  etcd       etcd
  embedded   a local file, for only one gateway
Choose one:",
    flag: "--ledger",
    grammar: grammar::any,
    example: EMBEDDED,
};

const STANDBY: Question<'_> = Question {
    text: "\
Can a failover promote only a synchronous standby? (docs/stores/postgres.md)
  yes  a gateway that dies in a failover doesn't block the others
  no   payments then wait for an operator, because its keys may be lost
Which applies?",
    flag: "--synchronous-standby",
    grammar: grammar::any,
    example: "no",
};

/// Each kind, the variable that usually has its URL, and an address.
const STORES: [(&str, Option<&str>, &str); 4] = [
    ("zookeeper", None, "127.0.0.1:2181"),
    ("postgres", Some("DATABASE_URL"), "postgres://oncegate@127.0.0.1:5432/oncegate"),
    ("redis", Some("REDIS_URL"), "redis://127.0.0.1:6379"),
    ("etcd", None, "127.0.0.1:2379"),
];

/// The rest of a file, to check a ledger in.
const TRIAL: &str = "
listen: { address: '127.0.0.1:0' }
admin: { address: '127.0.0.1:0' }
upstreams: { api: { endpoints: 'http://127.0.0.1' } }
routes: [{ name: all, match: { path_prefix: / }, upstream: api }]
";

// === impl Ledger ===

impl Ledger {
    fn kind(&self) -> &str {
        self.kind.as_deref().unwrap_or(EMBEDDED)
    }

    /// Whether the flag names this kind. Without the flag, a person can still choose another.
    pub(super) fn is_embedded(&self) -> bool {
        self.kind.as_deref() == Some(EMBEDDED)
    }

    /// One of the flags that were given.
    pub(super) fn first_flag(&self) -> Option<&'static str> {
        let flags = [
            (KIND.flag, self.kind.is_some()),
            ("--store", self.store.is_some()),
            (STANDBY.flag, self.synchronous_standby),
        ];
        flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
    }

    pub(super) fn heap(&self) -> Result<Option<&str>, InitError> {
        if self.heap.is_some() && self.kind() != "zookeeper" {
            let mistake = "needs `--ledger zookeeper`".to_owned();
            return Err(InitError::Mistake { flag: "--heap", mistake });
        }
        Ok(self.heap.as_deref())
    }

    /// `None` for an embedded ledger.
    pub(super) fn store(
        &self,
        target: Option<Target>,
        environment: &dyn Environment,
        ask: Ask<'_>,
    ) -> Result<Option<FirstStore>, InitError> {
        if self.synchronous_standby && self.kind() != "postgres" {
            let mistake = "needs `--ledger postgres`".to_owned();
            return Err(InitError::Mistake { flag: STANDBY.flag, mistake });
        }
        let Some((kind, variable, example)) = STORES.into_iter().find(|it| it.0 == self.kind())
        else {
            let mistake = "needs a `--ledger` like `postgres`".to_owned();
            let error = InitError::Mistake { flag: "--store", mistake };
            return if self.store.is_some() { Err(error) } else { Ok(None) };
        };
        let usual = variable.and_then(|name| Some((name, environment.variable(name).ok()?)));
        let (flag, given) = match (&self.store, &usual) {
            (None, Some((name, url))) => (*name, Some(url)),
            (given, _) => ("--store", given.as_ref()),
        };
        let store = |address: &str| FirstStore {
            kind,
            address: address.trim().to_owned(),
            is_synchronous: self.synchronous_standby,
        };
        let hint = if variable.is_none() { " Commas separate several servers." } else { "" };
        let text = &format!("Where is the store?{hint}");
        let question = Question { text, flag, example, ..Question::EXTRA };
        let address = question.answer(given.map(String::as_str), ask, |address| {
            mistake(&store(address).trial()).or_else(|| platform::mistake(target, address))
        })?;
        asked(store(&address), ask).map(Some)
    }

    /// Asks in a dialogue, unless `--ledger` has answered.
    pub(super) fn offer(
        &self,
        target: Option<Target>,
        must_be_shared: bool,
        environment: &dyn Environment,
        ask: Ask<'_>,
    ) -> Result<Option<FirstStore>, InitError> {
        if self.kind.is_some() || !ask.has_asked() {
            return Ok(None);
        }
        let kinds: Vec<_> =
            KINDS.into_iter().filter(|it| !must_be_shared || *it != EMBEDDED).collect();
        let question = Question { example: kinds[0], ..KIND };
        let kind = question.answer_or(EMBEDDED, None, ask, |kind| {
            let is_known = kinds.contains(&&*kind.to_lowercase());
            (!is_known).then(|| format!("write {}", one_of(&kinds, "or")))
        })?;
        Self { kind: Some(kind.to_lowercase()), ..Self::default() }.store(target, environment, ask)
    }
}

/// The first error in a section `ledger`.
pub(super) fn mistake(section: &str) -> Option<String> {
    let errors = Setup::parse("", [section, TRIAL].concat().as_bytes(), &BTreeMap::new()).err()?;
    errors.first().map(|error| error.text().to_owned())
}

/// Asks about the standbys of PostgreSQL, unless the flag has answered or the command line has all other answers.
fn asked(store: FirstStore, ask: Ask<'_>) -> Result<FirstStore, InitError> {
    if store.kind != "postgres" || store.is_synchronous || !ask.has_asked() {
        return Ok(store);
    }
    let is_synchronous = STANDBY.is_yes(None, ask)?;
    Ok(FirstStore { is_synchronous, ..store })
}

/// Says how to give a login. It isn't asked for, because the terminal would show the password.
pub(super) fn login_note(
    store: &FirstStore,
    target: Option<Target>,
    file: &Path,
) -> Option<String> {
    let name = FirstStore::PASSWORD;
    let secret = file.with_file_name(FirstStore::PRIVATE).join(name);
    let secret = shell_word(&secret.to_string_lossy());
    let more = match target {
        Some(Target::Helm) => format!(", add `--from-file={name}={secret}` to the Secret below"),
        Some(Target::Docker) => ", give that file the owner of the other secrets".to_owned(),
        None => String::new(),
    };
    store.lacks_login().then(|| {
        format!(
            "the gateway has no password for the store; if it needs one, write it into \
             {secret}{more}, and remove the `#` from the login below `ledger.{}.hosts`",
            store.kind
        )
    })
}

/// Whether an earlier `file` has left the embedded ledger that the new one will use, but no `key_secret`.
/// Without a `target`, that ledger is in the `folder`.
pub(super) fn lacks_secret(folder: &Path, file: &Path, target: Option<Target>) -> bool {
    let folder = match target {
        None => folder.to_owned(),
        Some(Target::Docker) => file.with_file_name(platform::DOCKER_DATA),
        Some(Target::Helm) => return false,
    };
    let secret = file.with_file_name(FirstStore::PRIVATE).join(FirstStore::KEY_SECRET);
    folder.join(FirstSite::LEDGER).exists() && !secret.exists()
}

/// The `site` of a new file. If its ledger `is_used` without a secret, one would change the id of each key.
pub(super) fn with_key_secret<'a>(
    draft: &mut Draft<'_>,
    site: FirstSite<'a>,
    is_used: bool,
) -> FirstSite<'a> {
    if !is_used {
        return FirstSite { secret_use: site.secret_use.or(Some("")), ..site };
    }
    if !site.has_key_secret() {
        draft.remark(
            "the file has no `key_secret`, because its ledger exists and may have keys without one; a \
             search then can't tell callers apart by a header or a cookie \
             (docs/operations/change-a-scope-or-secret.md)",
        );
    }
    site
}

/// Keeps the `key_secret` of an earlier file in this folder, because a ledger's keys may depend on it.
pub(super) fn create_secrets(
    site: FirstSite<'_>,
    files: &mut NewFiles<'_>,
) -> Result<(), InitError> {
    if site.has_key_secret() && !files.keep_secret(FirstStore::KEY_SECRET) {
        files.secret(FirstStore::KEY_SECRET, &random()?)?;
    }
    if site.has_answer_secret() && !files.inherit_secret(FirstStore::ANSWER_SECRET) {
        files.secret(FirstStore::ANSWER_SECRET, &random()?)?;
    }
    let Some(store) = site.store else { return Ok(()) };
    if store.has_url() {
        files.given_secret(FirstStore::URL, &format!("{}\n", store.address))?;
    }
    if store.kind == "zookeeper" && !files.inherit_secret(FirstStore::LOGIN) {
        files.secret(FirstStore::LOGIN, &format!("oncegate:{}", random()?))?;
    }
    Ok(())
}
