//! The settings that the public `Config` has no fields for. Add new ones here.

use crate::config::{diagnostic::Diagnostics, tree::Node};

/// `Default` must give the values of a file that names none of them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Extras {}

// === impl Extras ===

impl Extras {
    pub(in crate::config) fn read(_tree: &Node, _diagnostics: &Diagnostics<'_>) -> Self {
        Self {}
    }
}
