//! The files that `init` writes, and the recipes.

mod answers;
mod cures;
mod files;
mod mistakes;
mod openapi;
mod outdated_recipes;
mod proxy;
mod recipes;
mod shadow;

use std::net::SocketAddr;

use oncegate_testing::{Gateway, Home, Request, Upstream, run};

pub(crate) async fn start(flags: &str, upstream: &Upstream) -> (Gateway, Home) {
    start_before(flags, upstream.address).await
}

/// Starts the file of a recipe, with other ports and another place for its ledger.
pub(crate) async fn start_before(flags: &str, api: SocketAddr) -> (Gateway, Home) {
    let (gateway, home, _) = start_printing(flags, &[api]).await;
    (gateway, home)
}

/// Also returns what `init` has printed.
pub(crate) async fn start_printing(flags: &str, servers: &[SocketAddr]) -> (Gateway, Home, String) {
    let home = Home::new();
    let file = home.file();
    let urls: Vec<_> = servers.iter().map(|it| format!("--upstream=http://{it}")).collect();
    let start = ["init", "--config", file.to_str().unwrap(), "--recipe"];
    let words = start.into_iter().chain(flags.split(' ')).chain(urls.iter().map(String::as_str));
    let output = run(&words.collect::<Vec<_>>()).await;
    assert!(output.status.success(), "{output:?}");
    let ledger = std::env::current_dir().unwrap().join("oncegate.redb");
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text
        .replace(":8080 ", ":0 ")
        .replace(":9090,", ":0,")
        .replace(ledger.to_str().unwrap(), home.ledger().to_str().unwrap());
    (home.start_with(&text).await, home, String::from_utf8(output.stdout).unwrap())
}

pub(crate) fn form(fields: &str) -> Request {
    Request::new("POST", "/checkout/")
        .header("Content-Type", "application/x-www-form-urlencoded")
        .header("Cookie", "sessionid=7f3a")
        .body(fields)
}
