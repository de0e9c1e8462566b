//! The settings that say how to reach the servers of a store.

use oncegate_core::{
    settings::{Field, Shape, Text, Value, certificates, is_local},
    tls::{Contents, Files, Mistake, NameCheck, Side, Version, can_be_certified, client_config},
};

use crate::Password;

pub const NAME: Shape = Shape::Text(Text { pattern: r"\S+", form: "a name without spaces" });

pub const HOSTS: Shape =
    Shape::Filled(&Shape::Text(Text { pattern: r"[^/?#@, ]+:[0-9]{1,5}", form: "`host:port`" }));

pub const TLS: Field = Field::optional(
    "tls",
    Shape::Section(certificates::STORE),
    "Encrypts the connections. Write `{}` to trust the CAs of the system.",
);

const CERTIFIABLE: &str = "write a valid host name or an IP address";

/// The fields that say how to reach servers.
#[derive(Debug)]
pub struct Access {
    /// Empty beside a `url`.
    pub hosts: Vec<String>,
    pub user: Option<String>,
    pub password: Option<Password>,
    pub tls: Option<Files>,
    /// `None` if `tls` has neither `server_name` nor `verify`.
    pub name_check: Option<NameCheck>,
}

pub fn read_access(section: &Value<'_>) -> Option<Access> {
    let tls = section.get("tls").map(|tls| certificates::read(&tls, Side::Client, usable));
    let hosts = match section.get("hosts") {
        Some(hosts) => hosts.each(|host| read_host(host, tls.is_some()))?,
        None => section.get("url").map(|_| Vec::new())?,
    };
    let tls = match tls {
        Some(tls) => Some(tls?),
        None => None,
    };
    let name_check = match section.get("tls") {
        Some(fields) => certificates::read_name_check(&fields)?,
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

/// Refuses the fields that a URL replaces.
pub fn url_text<'a>(section: &Value<'_>, url: &Value<'a>) -> Option<&'a str> {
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
pub fn refuse_overruled(section: &Value<'_>, has_other_user: bool, has_other_password: bool) {
    let fields = [("user", has_other_user), ("password", has_other_password)].into_iter();
    for field in fields.filter_map(|(key, has_other)| section.named(key).filter(|_| has_other)) {
        field.error("differs from the one in `url`", "keep one of them");
    }
}

/// Refuses a URL with TLS whose hosts no certificate can name.
pub fn check_hosts(url: &Value<'_>, hosts: &[String]) -> Option<()> {
    let can_be_verified = hosts.iter().all(|host| can_be_certified(host));
    if !can_be_verified {
        url.error("has a host that can't be verified with TLS", CERTIFIABLE);
    }
    can_be_verified.then_some(())
}

pub fn usable(contents: &Contents) -> Result<(), Mistake> {
    client_config(contents, Version::Tls12).map(drop)
}

fn read_server(value: &Value<'_>, form: &str) -> Option<String> {
    let text = value.text()?;
    if is_server(text) { Some(text.to_owned()) } else { value.is_not("is not a server", form) }
}

pub fn is_server(text: &str) -> bool {
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port != 0);
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains(['/', '?', '#', '@', ',', ' ']) && is_port(port)
    })
}

pub fn are_local(hosts: &[String]) -> bool {
    hosts.iter().all(|host| is_local(host.rsplit_once(':').map_or(host.as_str(), |(host, _)| host)))
}
