//! Decides which parts of a configuration are secrets, for messages and for the admin API.
//!
//! A file with an error can have a secret anywhere, so the table of fields is not enough.

mod names;
mod places;
mod text;

pub(super) use self::{
    names::is_secret_key,
    places::{has_secret, is_in_name, is_secret},
    text::{mask_value, stars},
};
pub use self::{places::in_lines, text::mask_lines};
use super::environment;

/// Whether the effective configuration must hide a setting that is no secret by its type. `written` has
/// the references that `value` replaces.
pub fn is_hidden(written: &str, value: &str) -> bool {
    let query = value.split_once('?').map(|(_, query)| query);
    let has_reference_in_query = || {
        let written = written.split_once('?').map_or(written, |(_, query)| query);
        !environment::references(written).is_empty()
    };
    let is_secret = |parameter: &str| {
        // The place for a probe's key begins with a brace.
        let named = parameter.split_once('=').filter(|(_, value)| !value.starts_with('{'));
        named.is_some_and(|(name, _)| names::is_secret_parameter(name))
    };
    let is_url = value.contains('/');
    query.is_some_and(|query| has_reference_in_query() || query.split('&').any(is_secret))
        || environment::references(written).iter().any(|reference| {
            environment::is_file(reference) || is_url && names::is_secret_variable(reference)
        })
}
