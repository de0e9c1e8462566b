//! Reads only `admin` from a file, for the commands that call a running gateway.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    path::Path,
};

use oncegate_core::{
    domain::Secret,
    settings::{
        Checker, ConfigError, Diagnostics, Environment, References, Shape, Value,
        source::Source,
        tree::{Kind, Node},
    },
};

use super::{fields, reader, setup};

/// An error in one field leaves the others usable. Each error is one line for the user.
#[derive(Debug)]
pub(crate) struct AdminSection {
    pub(crate) address: Result<SocketAddr, String>,
    pub(crate) has_tls: bool,
    /// `admin.token` and the tokens of `admin.operators`.
    pub(crate) tokens: Vec<Result<Secret, String>>,
}

// === impl AdminSection ===

impl AdminSection {
    /// Replaces variables and `${file:PATH}` as a gateway does. Fails if the file isn't YAML, or has no
    /// such section.
    pub(crate) fn load(path: &Path, environment: &dyn Environment) -> Result<Self, String> {
        let file = path.display().to_string();
        let parsed = setup::read_file(path, &file)
            .and_then(|it| setup::parse_yaml(&file, &it, fields::FILE));
        let (source, tree) = parsed.map_err(|errors| first_line(&errors[0]))?;
        let references = References::new(environment, setup::folder_of(path));
        Self::read(&file, &source, tree, &references).ok_or_else(|| {
            format!("{file} has no section `admin`; name the gateway's own file with --config")
        })
    }

    fn read(
        file: &str,
        source: &Source,
        mut tree: Node,
        references: &References<'_>,
    ) -> Option<Self> {
        let Kind::Mapping(entries) = &mut tree.kind else { return None };
        let entry = entries.iter_mut().find(|entry| entry.key == "admin")?;
        let (diagnostics, span) = (Diagnostics::new(source), entry.key_span);
        let checker = Checker { diagnostics: &diagnostics, references };
        checker.check(&mut entry.value, span, "admin", &Shape::Section(fields::ADMIN));

        let admin = Value::root(&tree, &diagnostics).get("admin").filter(Value::is_section)?;
        let address = admin.get("address").and_then(|address| reader::read_address(&address));
        let has_tls = admin.get("tls").is_some();
        let operators = admin.get("operators").map_or_default(|it| it.entries());
        let owners = admin.get("token").map(|_| admin).into_iter();
        let owners = owners.chain(operators.into_iter().map(|(_, operator)| operator));
        let tokens: Vec<_> = owners.map(|owner| (owner.secret("token"), owner.path)).collect();

        let errors = diagnostics.into_errors();
        let error_of = |field: &str| {
            let own = errors.iter().find(|error| error.field() == field);
            // A misspelled field is reported under its wrong name.
            let missing = || format!("{file} has no valid `{field}`; run `oncegate check`");
            own.map_or_else(missing, first_line)
        };
        let tokens = tokens
            .into_iter()
            .map(|(token, owner)| token.ok_or_else(|| error_of(&format!("{owner}.token"))));
        Some(Self {
            address: address.ok_or_else(|| error_of("admin.address")),
            has_tls,
            tokens: tokens.collect(),
        })
    }
}

/// The error without its excerpt of the file.
fn first_line(error: &ConfigError) -> String {
    error.to_string().lines().next().unwrap_or_default().to_owned()
}

/// Where a command reaches a gateway that listens on `address`.
pub(crate) fn on_this_machine(address: SocketAddr) -> SocketAddr {
    match (address.ip().is_unspecified(), address.is_ipv4()) {
        (false, _) => address,
        (true, true) => (Ipv4Addr::LOCALHOST, address.port()).into(),
        (true, false) => (Ipv6Addr::LOCALHOST, address.port()).into(),
    }
}
