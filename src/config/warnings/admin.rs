//! Warns about the credentials of operators.

use super::{Name, Warnings};
use crate::config::model::Model;

// === impl Warnings ===

impl Warnings<'_> {
    pub(super) fn admin(&mut self, config: &Model) {
        self.secret(&["admin", "token"], config.admin.token.as_ref());
        for account in &config.operators.accounts {
            self.secret(&["admin", "operators", &account.name, "token"], Some(&account.token));
        }
        // Such an address always has credentials.
        if config.admin_tls.is_none() && !config.admin.address.ip().is_loopback() {
            let text = "others on the network can read the tokens of operators; add `admin.tls`";
            self.warn(Name::AdminWithoutTls, &["admin", "address"], text);
        }
    }
}
