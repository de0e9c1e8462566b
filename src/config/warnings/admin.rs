//! Warns about the credentials of operators.

use oncegate_core::settings::{Name, Warnings};

use crate::config::model::Config;

pub(super) fn admin(warnings: &mut Warnings<'_>, config: &Config) {
    if !["token", "operators", "sso"].iter().any(|login| warnings.has(&["admin", login])) {
        let text = "anyone who reaches this address can release a key, so that it is paid again; \
                    write `token: \"${file:admin-token}\"` here, and put the output of `openssl rand -hex 32` \
                    into that file, beside this one";
        warnings.refuse(Name::AdminWithoutToken, &["admin"], text);
    }
    warnings.secret(&["admin", "token"], config.admin.token.as_ref());
    for account in &config.operators.accounts {
        warnings.secret(&["admin", "operators", &account.name, "token"], Some(&account.token));
    }
    // Such an address always has credentials.
    if config.admin_tls.is_none() && !config.admin.address.ip().is_loopback() {
        let text = "others on the network can read the tokens of operators; add `admin.tls`";
        warnings.warn(Name::AdminWithoutTls, &["admin", "address"], text);
    }
}
