//! The URLs of hosting services, and mistakes in them.

use oncegate_core::{
    domain::Secret,
    tls::{Files, NameCheck, Side},
};

use super::{Beside, Login, Password, UrlError};

fn read_with(url: &str, tls: Option<Files>) -> Result<Login, UrlError> {
    let password = Some(Password::new(Secret::new(*b"beside")));
    let beside =
        Beside { section: "ledger.postgres", user: "oncegate", password, tls, name_check: None };
    Login::from_url(url.as_bytes(), beside)
}

fn read(url: &str) -> Login {
    read_with(url, None).unwrap()
}

fn files(ca: Option<&str>) -> Files {
    let (section, ca) = ("ledger.postgres.tls".into(), ca.map(Into::into));
    Files { section, side: Side::Client, ca, identity: None }
}

#[test]
fn a_url_has_several_hosts_and_encoded_parts() {
    let login = read("postgresql://a%40b:p%2Fw+:?#@%25@one,two:6432,[::1],[::2]:1/my%20db\n");
    assert_eq!(login.hosts, ["one:5432", "two:6432", "[::1]:5432", "[::2]:1"]);
    assert_eq!((&*login.user, &*login.database), ("a@b", "my db"));
    assert_eq!(login.password.unwrap().newest().expose(), b"p/w+:?#@%");
    assert_eq!(login.tls, None);
}

#[test]
fn the_section_supplies_what_the_url_lacks() {
    let login = read("postgres://db");
    assert_eq!((&*login.user, &*login.database), ("oncegate", "oncegate"));
    assert_eq!(login.password.unwrap().newest().expose(), b"beside");
    let login = read("postgres://db?user=me&password=a+b&dbname=pay");
    assert_eq!((&*login.user, &*login.database), ("me", "pay"));
    assert_eq!(login.password.unwrap().newest().expose(), b"a+b");
}

#[test]
fn the_parameters_of_hosting_services_lead_to_verified_tls() {
    for query in [
        "sslmode=require&channel_binding=require",
        "sslmode=require&options=endpoint%3Dep-one-123",
        "sslmode=require&supa=base-pooler.x&pgbouncer=true&connection_limit=1",
        "sslmode=verify-full&target_session_attrs=read-write&connect_timeout=10",
        "sslmode=verify-full&sslrootcert=system",
        "channel_binding=require",
        "ssl=true",
    ] {
        assert_eq!(read(&format!("postgres://db/pay?{query}")).tls, Some(files(None)), "{query}");
    }
}

#[test]
fn the_url_or_the_section_names_the_certificates() {
    let given = Some(files(Some("/ca.pem")));
    assert_eq!(read("postgres://db/pay?sslrootcert=%2Fca.pem").tls, given);
    for query in ["", "sslmode=prefer", "sslmode=require"] {
        let login = read_with(&format!("postgres://db/pay?{query}"), given.clone());
        assert_eq!(login.unwrap().tls, given, "{query}");
    }
    let tls = read_with("postgres://db/pay?sslcert=c&sslkey=k", given).unwrap().tls.unwrap();
    assert_eq!(
        (tls.ca.unwrap(), tls.identity.unwrap().private_key),
        ("/ca.pem".into(), "k".into())
    );
}

#[test]
fn only_verify_ca_skips_the_name_and_only_if_the_section_asks_for_none() {
    let check = |mode: &str, name_check| {
        let tls = Some(files(Some("/ca.pem")));
        let beside =
            Beside { section: "ledger.postgres", user: "me", password: None, tls, name_check };
        let url = format!("postgres://db/pay?sslmode={mode}");
        Login::from_url(url.as_bytes(), beside).ok().map(|login| login.name_check)
    };
    assert_eq!(check("verify-ca", None), Some(NameCheck::Skipped));
    assert_eq!(check("require", None), Some(NameCheck::Host));
    assert_eq!(check("require", Some(NameCheck::Skipped)), Some(NameCheck::Skipped));
    assert_eq!(check("verify-full", Some(NameCheck::Skipped)), None);
    for stricter in [NameCheck::Host, NameCheck::Given("db".to_owned())] {
        assert_eq!(check("verify-ca", Some(stricter.clone())), Some(stricter));
    }
}

#[test]
fn a_url_that_contradicts_the_section_is_refused() {
    for (query, wrong) in [("sslmode=disable", "need TLS"), ("sslrootcert=system", "names a file")]
    {
        let error = read_with(&format!("postgres://db/pay?{query}"), Some(files(Some("/ca.pem"))));
        assert!(error.unwrap_err().wrong.contains(wrong), "{query}");
    }
}

#[test]
fn a_mistake_is_explained_without_a_part_of_the_url() {
    for (url, wrong) in [
        ("host=db password=hunter2", "not a URL"),
        ("mysql://me:hunter2@db/pay", "not a URL"),
        ("postgres://me:12/hunter2@db/pay", "before its last `@`"),
        ("postgres://db?password=hunter2@x", "before its last `@`"),
        ("postgres://me:hunter2", "port"),
        ("postgres://me:hunter2@db:0/pay", "port"),
        ("postgres://me:hunter2@/pay", "host"),
        ("postgres://me:hunter2@db,/pay", "host"),
        ("postgres://me:hunter2@%2Frun%2Fpostgresql/pay", "host"),
        ("postgres://me:hunter2%@db/pay", "`%`"),
        ("postgres://me:hunter2%00@db/pay", "`%`"),
        ("postgres://me:hunter2%ff@db/pay", "`%`"),
        ("postgres://db/pay?password=a&hunter2", "position 2"),
        ("postgres://db/pay?sslmode=hunter2", "`sslmode`"),
        ("postgres://db/pay?sslmode=prefer", "`sslmode`"),
        ("postgres://db/pay?sslmode=verify-ca", "names no CA"),
        ("postgres://db/pay?sslmode=verify-ca&sslrootcert=system", "names no CA"),
        ("postgres://db/pay?sslkey=hunter2", "only one"),
        ("postgres://db/pay?options=-c%20hunter2", "`options`"),
        (&format!("postgres://db/{}", "hunter2".repeat(600)), "longer than 4096"),
    ] {
        let error = read_with(url, None).unwrap_err();
        assert!(error.wrong.contains(wrong), "{url}: {error:?}");
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
    }
}
