//! Reads the settings of PostgreSQL, Redis and etcd.

use super::{tls, zookeeper::read_server};
use crate::{
    config::{
        fields::stores::{DEFAULT_ROLE, ETCD_PREFIX, REDIS_PREFIX, WRITE_BACK_KINDS},
        model::Store,
    },
    ledger::{
        Password,
        postgres::{Beside, Login},
        shared::{
            AfterRestart, Options,
            drivers::{etcd, postgres, redis},
        },
        zookeeper::can_be_certified,
    },
    settings::Value,
    tls::{Contents, Files, Mistake, NameCheck, Side, Version, client_config},
};

/// The longest prefix, in bytes.
const MAX_PREFIX: usize = 128;

const CERTIFIABLE: &str = "write a valid host name or an IP address";

/// The fields that say how to reach servers.
struct Access {
    /// Empty beside a `url`.
    hosts: Vec<String>,
    user: Option<String>,
    password: Option<Password>,
    tls: Option<Files>,
    /// `None` if `tls` has neither `server_name` nor `verify`.
    name_check: Option<NameCheck>,
}

/// Reads the section that `kind` names.
pub(super) fn read(ledger: &Value<'_>, kind: &str) -> Option<(Store, Options)> {
    let (read_store, example): (fn(&Value<'_>) -> Option<Store>, _) = match kind {
        "postgres" => (read_postgres, "{ url: \"${DATABASE_URL}\" }"),
        "redis" => (read_redis, "{ hosts: [redis:6379] }"),
        "etcd" => (read_etcd, "{ hosts: [etcd:2379] }"),
        _ => return None,
    };
    let Some(section) = ledger.get(kind) else {
        let wrong = format!("`kind: {kind}` has no `{kind}` section");
        ledger.error(&wrong, &format!("write one like `{kind}: {example}`"));
        return None;
    };
    let store = read_store(&section);
    let meanings = [("verify", AfterRestart::Verify), ("trust", AfterRestart::Trust)];
    let after_restart = section.word("after_restart", &meanings)?;
    if kind == "redis"
        && after_restart == AfterRestart::Trust
        && section.count("min_replicas")? == 0
    {
        section.get("after_restart")?.error(
            "`trust` is not safe while no replica has to confirm a write",
            "write `min_replicas: 1`, or `verify`",
        );
        return None;
    }
    let options = Options {
        sessions: section.count("sessions")?,
        session_timeout: section.duration("session_timeout")?,
        after_restart,
        write_back: match ledger.get("write_back").filter(|_| WRITE_BACK_KINDS.contains(&kind)) {
            Some(size) if size.text()? != "off" => {
                ledger.size("write_back")?.try_into().unwrap_or(usize::MAX)
            }
            Some(_) | None => 0,
        },
    };
    Some((store?, options))
}

/// Reads how to log in to PostgreSQL, for a ledger or a record store.
pub(super) fn read_login(section: &Value<'_>) -> Option<Login> {
    let access = read_access(section);
    let Some(url) = section.get("url") else {
        let Access { hosts, user, password, tls, name_check } = access?;
        let name_check = name_check.unwrap_or_default();
        let database = section.get("database")?.text()?.to_owned();
        return Some(Login { hosts, database, user: user?, password, tls, name_check });
    };
    let text = url_text(section, &url);
    let (Access { user, password, tls, name_check, .. }, text) = access.zip(text)?;
    let beside = Beside {
        section: &section.path,
        user: user.as_deref().unwrap_or(DEFAULT_ROLE),
        password: password.clone(),
        tls: tls.clone(),
        name_check,
    };
    let login = Login::from_url(text.as_bytes(), beside);
    let login = login.map_err(|error| url.error(&error.wrong, error.right)).ok()?;
    refuse_overruled(
        section,
        user.is_some_and(|user| user != login.user),
        password.is_some() && password != login.password,
    );
    let Some(files) = &login.tls else { return Some(login) };
    check_hosts(&url, &login.hosts)?;
    // The URL can name files of its own.
    if login.tls != tls {
        tls::check(&url, files.clone(), usable)?;
    }
    Some(login)
}

/// Refuses the fields that a URL replaces.
fn url_text<'a>(section: &Value<'_>, url: &Value<'a>) -> Option<&'a str> {
    for field in ["hosts", "database"].into_iter().filter_map(|key| section.named(key)) {
        field.error("can't be used with `url`", "leave it out, and write it into the URL");
    }
    let text = url.text()?;
    if text.starts_with('$') {
        url.error("is not a URL", "write `${NAME}` with braces to take it from the environment");
        return None;
    }
    Some(text)
}

/// Refuses a `user` and a `password` if the URL has another.
fn refuse_overruled(section: &Value<'_>, has_other_user: bool, has_other_password: bool) {
    let fields = [("user", has_other_user), ("password", has_other_password)].into_iter();
    for field in fields.filter_map(|(key, has_other)| section.named(key).filter(|_| has_other)) {
        field.error("differs from the one in `url`", "keep one of them");
    }
}

/// Refuses a URL with TLS whose hosts no certificate can name.
fn check_hosts(url: &Value<'_>, hosts: &[String]) -> Option<()> {
    let can_be_verified = hosts.iter().all(|host| can_be_certified(host));
    if !can_be_verified {
        url.error("has a host that can't be verified with TLS", CERTIFIABLE);
    }
    can_be_verified.then_some(())
}

/// Adds what the URL of Redis says. Also returns its database.
fn with_redis_url(
    section: &Value<'_>,
    url: &Value<'_>,
    access: Option<Access>,
) -> Option<(Access, u16)> {
    let (given, text) = access.zip(url_text(section, url))?;
    let read = redis::Url::read(text.as_bytes())
        .map_err(|error| url.error(&error.wrong, error.right))
        .ok()?;
    let (user, password) =
        (read.user.or(given.user.clone()), read.password.or(given.password.clone()));
    refuse_overruled(section, user != given.user, password != given.password);
    let tls = given.tls.or_else(|| {
        let section = format!("{}.tls", section.path).into();
        read.has_tls.then_some(Files { section, side: Side::Client, ca: None, identity: None })
    });
    if let Some(files) = &tls {
        check_hosts(url, &read.hosts)?;
        tls::check(url, files.clone(), usable)?;
    }
    if let Some(what) = given.name_check.as_ref().and_then(|it| it.lacks_ca(tls.as_ref())) {
        section.get("tls")?.error(
            &format!("has no `ca`, which is needed {what}"),
            "write the path of your CA there",
        );
        return None;
    }
    if user.is_some() && password.is_none() {
        url.error(
            "has a user, but no password",
            "write it like `redis://:password@host`, or set `password`",
        );
        return None;
    }
    Some((Access { hosts: read.hosts, user, password, tls, ..given }, read.database))
}

fn read_postgres(section: &Value<'_>) -> Option<Store> {
    Some(Store::Postgres(postgres::Settings { login: read_login(section)? }))
}

fn read_redis(section: &Value<'_>) -> Option<Store> {
    let is_name = |text: &str| text.bytes().all(|byte| is_plain(byte) || byte == b':');
    let is_prefix = |text: &str| match text
        .split_once('{')
        .and_then(|(start, rest)| Some((start, rest.split_once('}')?)))
    {
        Some((start, (tag, end))) => !tag.is_empty() && [start, tag, end].into_iter().all(is_name),
        None => is_name(text),
    };
    let prefix = read_prefix(section, is_prefix, REDIS_PREFIX.form);
    let (Access { hosts, user, password, tls, name_check }, database) =
        if let Some(url) = section.get("url") {
            with_redis_url(section, &url, read_access(section))?
        } else {
            needs(section, "user", "password");
            (read_access(section)?, 0)
        };
    let meanings =
        [("fsync", redis::Durability::Fsync), ("unchecked", redis::Durability::Unchecked)];
    Some(Store::Redis(redis::Settings {
        hosts,
        prefix: prefix?,
        database,
        user,
        password,
        tls,
        name_check: name_check.unwrap_or_default(),
        min_replicas: section.count("min_replicas")?,
        durability: section.word("durability", &meanings)?,
    }))
}

fn read_etcd(section: &Value<'_>) -> Option<Store> {
    let is_step = |step: &str| !step.is_empty() && step.bytes().all(is_plain);
    let is_path = |text: &str| text.strip_prefix('/').is_some_and(|it| it.split('/').all(is_step));
    let prefix = read_prefix(section, is_path, ETCD_PREFIX.form);
    needs(section, "user", "password");
    needs(section, "password", "user");
    let Access { hosts, user, password, tls, name_check } = read_access(section)?;
    let quota = section.size("quota")?;
    Some(Store::Etcd(etcd::Settings {
        hosts,
        prefix: prefix?,
        user,
        password,
        tls,
        name_check: name_check.unwrap_or_default(),
        quota,
    }))
}

fn read_access(section: &Value<'_>) -> Option<Access> {
    let tls = section.get("tls").map(|tls| tls::read(&tls, Side::Client, usable));
    let hosts = match section.get("hosts") {
        Some(hosts) => hosts.each(|host| read_host(host, tls.is_some()))?,
        None => section.get("url").map(|_| Vec::new())?,
    };
    let tls = match tls {
        Some(tls) => Some(tls?),
        None => None,
    };
    let name_check = match section.get("tls") {
        Some(fields) => tls::read_name_check(&fields)?,
        None => None,
    };
    // A URL can name the CA, too.
    if section.get("url").is_none()
        && let Some(what) = name_check.as_ref().and_then(|it| it.lacks_ca(tls.as_ref()))
    {
        let wrong = format!("has no `ca`, which is needed {what}");
        section.get("tls")?.error(&wrong, "write the path of your CA there");
        return None;
    }
    Some(Access {
        hosts,
        user: section.get("user").and_then(|user| user.text()).map(str::to_owned),
        password: section.secret("password").map(Password::new),
        tls,
        name_check,
    })
}

fn read_host(host: &Value<'_>, has_tls: bool) -> Option<String> {
    let text = host.text()?;
    // The message doesn't quote it, because it can contain a password.
    if text.contains("://") || text.contains('@') {
        let right = "write `host:port`, and use `user`, `password` and `tls` for the other parts";
        host.error("is a URL", right);
        return None;
    }
    if text.contains(',') {
        return host.is_not("names several servers", "write a list, like `[a:5000, b:5000]`");
    }
    let server = read_server(host, "write `host:port`")?;
    if has_tls && !can_be_certified(&server) {
        return host.is_not("can't be verified with TLS", CERTIFIABLE);
    }
    Some(server)
}

fn read_prefix(section: &Value<'_>, fits: impl Fn(&str) -> bool, form: &str) -> Option<String> {
    let prefix = section.get("prefix")?;
    let text = prefix.text()?;
    if text.len() <= MAX_PREFIX && fits(text) {
        Some(text.to_owned())
    } else {
        prefix.is_not("is not a prefix", form)
    }
}

/// Refuses `field` without `other`, because the gateway would connect without logging in.
fn needs(section: &Value<'_>, field: &str, other: &str) {
    if let Some(field) = section.named(field).filter(|_| section.get(other).is_none()) {
        field.error(&format!("needs `{other}`"), "write both, or neither");
    }
}

fn usable(contents: &Contents) -> Result<(), Mistake> {
    client_config(contents, Version::Tls12).map(drop)
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')
}
