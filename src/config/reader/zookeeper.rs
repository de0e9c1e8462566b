//! Reads the settings of a ZooKeeper ensemble.

use std::collections::HashSet;

use super::tls;
use crate::{
    domain::Secret,
    ledger::zookeeper::{Auth, Ensemble, can_be_certified, lease},
    settings::Value,
    tls::{Side, Version, client_config},
};

const SERVER_FORM: &str = "write `host:port`, like `zk1:2181`";

pub(super) fn read(ledger: &Value<'_>) -> Option<Ensemble> {
    let Some(section) = ledger.get("zookeeper") else {
        let right =
            "write a section with `servers`, like `{ servers: [zk1:2181, zk2:2181, zk3:2181] }`";
        ledger.error("`kind: zookeeper` has no `zookeeper` section", right);
        return None;
    };
    let servers = section
        .get("servers")
        .and_then(|servers| read_servers(&servers, section.get("tls").is_some()));
    let root = section.get("root").and_then(|root| read_root(&root));
    let has_certificate = section.get("tls").is_some_and(|tls| tls.get("certificate").is_some());
    let auth = match section.get("auth") {
        Some(auth) => read_logins(&auth, has_certificate),
        None => Some(Vec::new()),
    };
    let tls = section.get("tls").map(|tls| {
        tls::read(&tls, Side::Client, |contents| client_config(contents, Version::Tls12))
    });
    let session_timeout = section.duration("session_timeout")?;
    let tick_time = section.duration("tick_time")?;
    if lease(session_timeout, tick_time).is_zero() {
        section.get("session_timeout")?.error(
            "is too short: the gateway could never rely on its locks",
            "write 6 ticks or more, like `12s`",
        );
        return None;
    }
    let (servers, chroot) = servers?;
    Some(Ensemble {
        servers,
        root: format!("{chroot}{}", root?),
        session_timeout,
        tick_time,
        sessions: section.count("sessions")?,
        auth: auth?,
        tls: match tls {
            Some(tls) => Some(tls?),
            None => None,
        },
    })
}

/// Reads the servers and the chroot, which may be empty. Each item can be a part of a connect string.
fn read_servers<'a>(list: &Value<'a>, has_tls: bool) -> Option<(Vec<String>, &'a str)> {
    let items = list.items();
    let (mut servers, mut seen, mut chroot) = (Vec::new(), HashSet::new(), "");
    let mut read = |item: &Value<'a>, is_last: bool| {
        let names;
        (names, chroot) = split_chroot(item, is_last)?;
        let subject = if names.contains(',') { "has a part that " } else { "" };
        for name in names.split(',').map(str::trim) {
            let (wrong, right) = if !is_server(name) {
                ("is not a server", SERVER_FORM)
            } else if !seen.insert(name) {
                ("is already in the list", "leave it out")
            } else if has_tls && !can_be_certified(name) {
                ("can't be verified with TLS", "write a valid host name or an IP address")
            } else {
                servers.push(name.to_owned());
                continue;
            };
            return item.is_not(&format!("{subject}{wrong}"), right);
        }
        Some(())
    };
    let valid =
        items.iter().zip(1..).filter_map(|(item, at)| read(item, at == items.len())).count();
    (list.is_list() && valid == items.len()).then_some((servers, chroot))
}

fn split_chroot<'a>(item: &Value<'a>, is_last: bool) -> Option<(&'a str, &'a str)> {
    let text = item.text()?;
    let Some(slash) = text.find('/').filter(|_| !text.contains("://")) else {
        return Some((text, ""));
    };
    let (names, chroot) = text.split_at(slash);
    if !is_last || chroot.contains(',') {
        let right = "write it once at the end, like `zk1:2181,zk2:2181/pay`";
        return item.is_not("has a chroot before the last server", right);
    }
    if chroot == "/" {
        return Some((names, ""));
    }
    match fault_of_path(chroot) {
        Some(wrong) => item.is_not(&format!("has a chroot that {wrong}"), "write one like `/pay`"),
        None => Some((names, chroot)),
    }
}

pub(super) fn read_server(value: &Value<'_>, form: &str) -> Option<String> {
    let text = value.text()?;
    if is_server(text) { Some(text.to_owned()) } else { value.is_not("is not a server", form) }
}

fn is_server(text: &str) -> bool {
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port != 0);
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains(['/', '?', '#', '@', ',', ' ']) && is_port(port)
    })
}

fn read_root(value: &Value<'_>) -> Option<String> {
    let text = value.text()?;
    match fault_of_path(text) {
        Some(wrong) => value.is_not(wrong, "write a path like `/dedup`"),
        None => Some(text.to_owned()),
    }
}

fn fault_of_path(text: &str) -> Option<&'static str> {
    let is_inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let is_step =
        |step: &str| !step.is_empty() && !matches!(step, "." | "..") && step.chars().all(is_inner);
    match text.strip_prefix('/') {
        Some(steps) if steps.split('/').next() == Some("zookeeper") => {
            Some("is reserved for the servers")
        }
        Some(steps) if steps.split('/').all(is_step) => None,
        Some(_) | None => Some("is not a path"),
    }
}

fn read_logins(list: &Value<'_>, has_certificate: bool) -> Option<Vec<Auth>> {
    let all = list.each(|auth| read_auth(auth, has_certificate))?;
    let is_sasl = |auth: &Auth| matches!(auth.scheme.as_str(), Auth::SASL | Auth::KERBEROS);
    let Some((second, _)) = list.items().into_iter().zip(&all).filter(|it| is_sasl(it.1)).nth(1)
    else {
        return Some(all);
    };
    second.error("is a second SASL login", "keep one entry with `sasl` or `kerberos`");
    None
}

fn read_auth(value: &Value<'_>, has_certificate: bool) -> Option<Auth> {
    let field = value.get("scheme")?;
    let scheme = field.text()?;
    let credentials = match (scheme, value.get("credentials")) {
        (Auth::DIGEST | Auth::SASL, Some(credentials)) => read_credentials(&credentials, scheme)?,
        (Auth::DIGEST | Auth::SASL, None) => {
            return field.is_not("needs `credentials`", "write `user:password` there");
        }
        (_, Some(credentials)) => {
            credentials.error("is only for `digest` and `sasl`", "leave it out");
            return None;
        }
        (Auth::KERBEROS, None) if !cfg!(feature = "kerberos") => {
            let right = "use the Debian package or the image, or build with `cargo build --features kerberos`";
            return field.is_not("is not built into this program", right);
        }
        (Auth::X509, None) if !has_certificate => {
            let right = "write `certificate` and `private_key` in `ledger.zookeeper.tls`";
            return field.is_not("needs a client certificate", right);
        }
        (_, None) => "",
    };
    Some(Auth { scheme: scheme.to_owned(), credentials: Secret::new(credentials.as_bytes()) })
}

fn read_credentials<'a>(value: &Value<'a>, scheme: &str) -> Option<&'a str> {
    let text = value.text()?;
    let (user, password) = text.split_once(':').unwrap_or_default();
    if user.is_empty() || password.is_empty() {
        value.error("has no user or no password", "write `user:password`");
        return None;
    }
    // The client library does not escape them.
    if scheme == Auth::SASL && user.contains(['"', '\\']) {
        value.error("has a quote or a backslash in its user", "choose another user");
        return None;
    }
    Some(text)
}
