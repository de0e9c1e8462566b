//! Writes a `reconcile.yaml` to fill in. It guesses no column.

use std::collections::{BTreeMap, BTreeSet};

use oncegate_core::settings::is_name;

use crate::{
    admin::{ORDER, types},
    reconcile::text::quoted,
};

const SHOP: &str = "shop";

/// The names of the references of each route that has payments.
#[derive(Debug, Default)]
pub(crate) struct Blank(BTreeMap<String, BTreeSet<String>>);

// === impl Blank ===

impl Blank {
    pub(crate) fn add_route(&mut self, route: &types::Route) {
        if route.protected && !route.webhook {
            self.0.entry(route.name.clone()).or_default();
        }
    }

    pub(crate) fn add_key(&mut self, key: &types::Key) {
        if !key.is_event() {
            self.0.entry(key.route.clone()).or_default().extend(key.references.keys().cloned());
        }
    }

    /// `exports` are names with their columns. A saved list has no timeouts, so the file then needs them.
    pub(in crate::reconcile) fn write(
        &self,
        exports: &[(&str, Vec<String>)],
        needs_timeouts: bool,
    ) -> String {
        let mut lines = vec![
            "# Fill in the empty fields. Below each route, keep only the exports that have its payments.".to_owned(),
            "# docs/reference/reconcile.md explains each field.".to_owned(),
            "routes:".to_owned(),
        ];
        let only_shop = [(SHOP, Vec::new())];
        let exports = if exports.is_empty() { &only_shop } else { exports };
        let shop = if exports.iter().any(|(name, _)| *name == SHOP) { " shop" } else { "" };
        for (route, references) in self.0.iter().filter(|(route, _)| is_name(route)) {
            lines.push(format!("  {route}:"));
            let reference = if references.contains(ORDER) { " order" } else { "" };
            lines
                .push(format!("    reference:{reference} # Its keys have {}.", listed(references)));
            if needs_timeouts {
                lines.push("    request_timeout: # That of its API, like 80s.".to_owned());
            }
            lines.push(format!("    shop:{shop} # The export from your own database."));
            lines.push(ROUTE.to_owned());
            for (name, columns) in exports {
                lines.push(format!("      {name}: # Its columns are {}.", listed(columns)));
                lines.push(EXPORT.to_owned());
            }
        }
        lines.join("\n") + "\n"
    }
}

const ROUTE: &str = r#"    # Keys are released only with `true`: the exports cover every place where this route can move money.
    exports_cover_everything: false
    answer: # What your API sends after a payment.
      status:
      body: # Like '{"id": "${Column}"}', with cells of your own export.
    exports:"#;

const EXPORT: &str = "        reference: # The column with the reference.
        id: # The column that identifies a payment.
        time: # The column with the time at which it was created.
        status: # The column with its status.
        paid: # The statuses of a success, like [paid].
        failed: # The statuses for which no money moved, like [declined].";

fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names: Vec<_> = names.into_iter().map(|name| quoted(name)).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}
