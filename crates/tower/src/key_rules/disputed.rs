//! Which requests a gateway must refuse because other gateways protect them differently.

use super::route::{Keys, RouteRules, methods};
use crate::routing::{Dispute, KeyPlace, Matcher};

/// The requests of `route` to which `successor` gives another key than `keys`, or none. `earlier` are the routes
/// before `route`.
pub(super) fn disputes_at(
    successor: &RouteRules,
    route: &RouteRules,
    keys: &Keys,
    earlier: &[Matcher],
) -> Vec<Dispute> {
    // With the same `key.from`, a successor that compares the header refuses each other key by itself.
    let compares = |own: &Keys| own.key_from == keys.key_from && !own.ignores_client_key();
    let comparing = successor.keys.as_ref().is_some_and(compares).then(|| keys.comparing());
    let keys = comparing.as_ref().unwrap_or(keys);
    let dispute = |methods, place| Dispute {
        requests: Matcher { methods: Some(methods), ..route.matching() },
        except: earlier.to_vec(),
        header: keys.header_name().to_owned(),
        place,
    };
    // The sender of a webhook can have a second name for the header.
    let anywhere = if keys.key_from.is_some() || keys.keyless.is_some() || keys.is_webhook() {
        KeyPlace::Either
    } else {
        KeyPlace::Header
    };
    // The header is no key that both sides share if one of them ignores it.
    let is_ignored = successor.keys.iter().chain([keys]).any(Keys::ignores_client_key);
    let key_from = keys.key_from.clone().filter(|_| is_ignored);
    let common = Keys { key_from, keyless: None, ..keys.clone() };
    if !common.changes(successor).is_empty() {
        return vec![dispute(methods(&keys.methods), anywhere)];
    }
    let mut disputes = vec![dispute(keys.methods_lost_at(successor), anywhere)];
    if !keys.changes(successor).is_empty() {
        disputes.push(dispute(methods(&keys.methods), KeyPlace::Body));
    }
    disputes
}
