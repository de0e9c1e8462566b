//! Links the key of an oddly spelled request to its *alias*, the id of its plain spelling.
//!
//! The key is stored as in every release, and only the key says what has happened. The alias stops the
//! other spellings, and gets a copy of the response. These rules keep the two consistent:
//!
//! - A first attempt begins only while it holds the alias. So if nobody holds an alias and its key is
//!   absent, nothing has run.
//! - No request takes an alias over. An unknown alias follows its key, as soon as somebody looks at it.
//!
//! A request with an alias takes these steps:
//!
//! 1. The request begins its alias, with the fingerprint of the plain spelling.
//! 2. If the alias is taken, its state decides, unless the request's own key exists.
//! 3. Otherwise the request begins its key, and then checks the lease of the alias. If it may not run, it releases
//!    the alias.
//! 4. After the attempt, the alias gets a copy of the response, or becomes free or unknown like the key.
//!
//! Only the spelling of the first attempt is resent. On a route that resends, an unknown alias doesn't expire by
//! itself, because each resend makes its key last longer.
//!
//! The admin API shows the key in place of its alias, and applies each decision to both. Counts of stored keys
//! include aliases, but `oncegate_keys_unknown` and the messages of a move don't.

mod operator;

use std::sync::Arc;

use oncegate_core::domain::{KeyId, Origin};

pub use self::operator::Aliases;

/// What a key and its alias store about each other.
///
/// It follows the name of the gateway in the [`Origin`]. Every release keeps that text from the intent to
/// the record, also through decisions, and never shows it to a client. So this is a stored format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Link {
    /// This key has that alias.
    Alias(KeyId),
    /// This is the alias of whichever of these keys exists. A request has two ids while a scope changes.
    AliasOf(Vec<KeyId>),
}

const ALIAS: &str = " alias=";
const ALIAS_OF: &str = " alias-of=";

// === impl Link ===

impl Link {
    pub fn add_to(&self, origin: &Origin) -> Origin {
        let gateway = match self {
            Self::Alias(alias) => format!("{}{ALIAS}{alias}", origin.gateway),
            Self::AliasOf(keys) => {
                let keys: Vec<_> = keys.iter().map(ToString::to_string).collect();
                format!("{}{ALIAS_OF}{}", origin.gateway, keys.join(","))
            }
        };
        Origin { gateway: gateway.into(), ..origin.clone() }
    }

    /// Removes the link from an origin, and returns it.
    pub fn take(origin: &mut Origin) -> Option<Self> {
        let (gateway, link) = Self::split(&origin.gateway)?;
        origin.gateway = Arc::from(gateway);
        Some(link)
    }

    /// Whether the value with this origin is an alias.
    pub fn is_alias(origin: &Origin) -> bool {
        matches!(Self::split(&origin.gateway), Some((_, Self::AliasOf(_))))
    }

    fn split(text: &str) -> Option<(&str, Self)> {
        if let Some((gateway, alias)) = text.rsplit_once(ALIAS) {
            return Some((gateway, Self::Alias(alias.parse().ok()?)));
        }
        let (gateway, keys) = text.rsplit_once(ALIAS_OF)?;
        let keys: Option<_> = keys.split(',').map(|key| key.parse().ok()).collect();
        Some((gateway, Self::AliasOf(keys?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_text_of_a_link_never_changes() {
        let [one, two] = [1, 2].map(|byte| KeyId::from_bytes([byte; 32]));
        let plain = crate::suite::requests::request(1).origin;
        for (link, text) in [
            (Link::Alias(one), format!("gateway-1 alias={one}")),
            (Link::AliasOf(vec![one, two]), format!("gateway-1 alias-of={one},{two}")),
        ] {
            let mut origin = link.add_to(&plain);
            assert_eq!(*origin.gateway, *text);
            assert_eq!(Link::take(&mut origin), Some(link));
            assert_eq!((Link::take(&mut origin), &origin), (None, &plain));
        }
    }
}
