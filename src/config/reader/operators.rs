//! Reads who may use the admin API: `admin.operators` and `admin.sso`.

use oncegate_core::settings::Value;
use oncegate_tower::idempotency::section::{scope::check_claim_name, verifier::find};

use super::{upstreams::read_name, verifiers::read_require};
use crate::{
    admin::{ADMIN, Account, Operators, Role, Sso},
    gateway::NamedVerifier,
    verifier::{Jwt, Kind, Require},
};

/// Each request compares all their tokens.
const MAX_OPERATORS: usize = 256;

/// `verifiers` is `None` if they have errors.
pub(super) fn read(admin: &Value<'_>, verifiers: Option<&[NamedVerifier]>) -> Option<Operators> {
    let accounts = match admin.get("operators") {
        Some(operators) => read_accounts(admin, &operators),
        None => Some(Vec::new()),
    };
    let sso = match admin.get("sso") {
        Some(sso) => Some(read_sso(&sso, verifiers?)?),
        None => None,
    };
    Some(Operators { accounts: accounts?, sso })
}

fn read_accounts(admin: &Value<'_>, operators: &Value<'_>) -> Option<Vec<Account>> {
    let entries = operators.entries();
    // An empty section would leave the API open.
    if !(1..=MAX_OPERATORS).contains(&entries.len()) {
        // A value that is not a section was already reported.
        if operators.is_section() {
            let right = format!("write 1 to {MAX_OPERATORS}, or leave this section out");
            operators.error(&format!("has {} operators", entries.len()), &right);
        }
        return None;
    }
    let mut tokens: Vec<_> = admin.get("token").into_iter().collect();
    let read = entries.iter().map(|(name, operator)| {
        let name = read_name(operators, name)?;
        if name == ADMIN && admin.get("token").is_some() {
            let wrong = "is also the name of the operator with `admin.token`";
            operators.named(name)?.error(wrong, "write another name, or leave that token out");
            return None;
        }
        let (token, field) = (operator.secret("token")?, operator.get("token")?);
        if let Some(same) = tokens.iter().find(|other| other.text() == field.text()) {
            let wrong = format!("is the same as `{}`", same.path);
            field.error(&wrong, "give each operator its own token");
            return None;
        }
        tokens.push(field);
        let roles = [Role::Viewer, Role::Decider].map(|role| (role.as_str(), role));
        Some(Account { name: name.into(), token, role: operator.word("role", &roles)? })
    });
    // Reads all before the first `None`, to find all errors.
    let read: Vec<_> = read.collect();
    read.into_iter().collect()
}

fn read_sso(sso: &Value<'_>, verifiers: &[NamedVerifier]) -> Option<Sso> {
    let field = sso.get("verifier")?;
    let verifier = find(&field, verifiers, NamedVerifier::name)?;
    let kind = &verifier.settings().kind;
    match kind {
        Kind::Jwt(Jwt { audiences, .. }) if !audiences.is_empty() => {}
        Kind::Jwt(_) => {
            let right = "write an `audience` there that only the admin address has";
            return field.is_not("accepts tokens for any other service", right);
        }
        Kind::Introspection(_) | Kind::ForwardAuth(_) | Kind::Webhook(_) => {
            return field.is_not("is not a `jwt` verifier", "name one of that kind");
        }
    }
    let name = sso.get("name")?;
    check_claim_name(&name, name.text()?)?;
    let roles = ["viewer", "decider"].map(|role| sso.get(role).map(|it| read_role(&it, kind)));
    if roles.iter().all(Option::is_none) {
        sso.error("gives nobody a role", "add `viewer` or `decider`, like `{ groups: payments }`");
        return None;
    }
    let [viewer, decider] = roles.map(|role| role.map_or(Some(None), |read| read.map(Some)));
    let name = name.text()?.to_owned();
    Some(Sso { verifier: verifier.clone(), name, viewer: viewer?, decider: decider? })
}

fn read_role(role: &Value<'_>, kind: &Kind) -> Option<Require> {
    let claims = read_require(role, kind)?;
    if claims.0.is_empty() && role.is_section() {
        role.error("would match everybody", "write a claim, like `{ groups: payments }`");
    }
    Some(claims).filter(|claims| !claims.0.is_empty())
}
