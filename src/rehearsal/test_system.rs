//! Reads `--upstream`, and gives each upstream of the file its test system.

use std::fmt;

use oncegate_core::settings::{is_name, one_of};

use crate::{
    config::{Config, Scheme, parse_endpoint},
    gateway::proxy::Endpoint,
};

/// What stands in for one upstream.
#[derive(Clone, Debug)]
pub(super) struct TestSystem {
    pub(super) is_secure: bool,
    pub(super) endpoint: Endpoint,
    /// Can be empty.
    pub(super) base_path: Box<str>,
}

const FORM: &str = "write one like `https://payments.test:8443` or `http://127.0.0.1:3001`";

/// Returns one for each upstream, in the order of the file. An error never repeats a URL that can't be
/// read, because it can have a password.
pub(super) fn of_upstreams(options: &[String], file: &Config) -> Result<Vec<TestSystem>, String> {
    let names: Vec<&str> = file.upstreams.iter().map(|upstream| &*upstream.name).collect();
    let all = one_of(&names, "and");
    let mut systems = vec![None; names.len()];
    for option in options {
        let (name, url) = match (option.split_once('='), &names[..]) {
            (Some((name, url)), _) if is_name(name) => (name, url),
            (_, [only]) => (*only, option.as_str()),
            _ => {
                return Err(format!(
                    "the file has the upstreams {all}; write `--upstream NAME=URL` for each"
                ));
            }
        };
        let Some(index) = names.iter().position(|known| *known == name) else {
            return Err(format!("--upstream names `{name}`, but the file has only {all}"));
        };
        let (scheme, endpoint, base_path) = parse_endpoint(url, FORM)
            .map_err(|(wrong, right)| format!("the --upstream for `{name}` {wrong}; {right}"))?;
        let system = TestSystem { is_secure: scheme == Scheme::Https, endpoint, base_path };
        if systems[index].replace(system).is_some() {
            return Err(format!("--upstream gives `{name}` two URLs; keep one of them"));
        }
    }
    let pairs = names.iter().zip(systems);
    pairs.map(|(name, system)| system.ok_or_else(|| without_url(name))).collect()
}

fn without_url(name: &str) -> String {
    format!(
        "the upstream `{name}` has no test system, and a rehearsal never uses the file's own; add \
         `--upstream {name}=URL`"
    )
}

// === impl TestSystem ===

impl fmt::Display for TestSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.endpoint, self.base_path)
    }
}
