//! How the origin of an attempt is written. Its link follows the name of the gateway.

use std::{borrow::Cow, sync::Arc};

use oncegate_core::domain::{Link, Origin};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct StoredOrigin<'a> {
    route: &'a str,
    #[serde(borrow)]
    gateway: Cow<'a, str>,
    request_id: &'a str,
}

/// The name of the gateway, followed by the link.
pub fn stored_gateway(Origin { gateway, link, .. }: &Origin) -> Cow<'_, str> {
    match link.as_deref() {
        None => Cow::Borrowed(gateway),
        Some(Link::Alias(alias)) => format!("{gateway} alias={alias}").into(),
        Some(Link::AliasOf(keys)) => {
            let keys: Vec<_> = keys.iter().map(ToString::to_string).collect();
            format!("{gateway} alias-of={}", keys.join(",")).into()
        }
    }
}

/// `None` without a link. One that can't be read stays a part of the name, so a rewrite keeps it.
fn split(text: &str) -> Option<(&str, Link)> {
    let (gateway, link) = text.rsplit_once(' ')?;
    if let Some(alias) = link.strip_prefix("alias=") {
        return Some((gateway, Link::Alias(alias.parse().ok()?)));
    }
    let keys = link.strip_prefix("alias-of=")?.split(',').map(|key| key.parse().ok());
    Some((gateway, Link::AliasOf(keys.collect::<Option<_>>()?)))
}

// === impl StoredOrigin ===

impl<'a> StoredOrigin<'a> {
    pub(super) fn of(origin: &'a Origin) -> Self {
        Self {
            route: &origin.route,
            gateway: stored_gateway(origin),
            request_id: &origin.request_id,
        }
    }

    pub(super) fn into_domain(self) -> Origin {
        let (gateway, link) = split(&self.gateway).unzip();
        Origin {
            route: self.route.into(),
            gateway: gateway.unwrap_or(&self.gateway).into(),
            request_id: self.request_id.into(),
            trace: None,
            link: link.map(Arc::new),
        }
    }
}

#[cfg(test)]
mod tests {
    use oncegate_core::domain::KeyId;

    use super::*;

    #[test]
    fn the_stored_text_of_a_link_never_changes() {
        let [one, two] = [1, 2].map(|byte| KeyId::from_bytes([byte; 32]));
        for (link, text) in [
            (None, "gateway-1".to_owned()),
            (Some(Link::Alias(one)), format!("gateway-1 alias={one}")),
            (Some(Link::AliasOf(vec![one, two])), format!("gateway-1 alias-of={one},{two}")),
        ] {
            let plain = crate::suite::requests::request(1).origin;
            let origin = Origin { link: link.map(Arc::new), ..plain };
            assert_eq!(stored_gateway(&origin), text);
            assert_eq!(StoredOrigin::of(&origin).into_domain(), origin);
        }
    }
}
