//! What a user states by writing the name of an error into `allow`.

use super::Name;

/// Each text completes a sentence that begins with "If". The errors about a scope have their own.
const STATEMENTS: [(Name, &str); 13] = [
    (
        Name::AdminWithoutToken,
        "only operators can reach this address, also through proxies and from this machine",
    ),
    (Name::AuthorizationNotCompared, "users who share a credential never choose the same key"),
    (Name::FormMethod, "no browser sends a form to this route"),
    (Name::InvisibleCharacter, "the real name has this character, too"),
    (Name::KeylessBytes, "each retry repeats the bytes of its body"),
    (Name::KeylessScope, "the scope or the body always names the payer"),
    (Name::LedgerAuth, "only the gateways can reach these servers"),
    (Name::MethodLiteral, "clients send exactly this method"),
    (Name::PathId, "this segment is the same in each request"),
    (Name::PathPattern, "clients send exactly these characters"),
    (Name::PlainReference, "this very text is the secret"),
    (Name::ZookeeperAuth, "only the gateways can reach these servers"),
    (Name::ZooKeeperVersion, "you accept that risk"),
];

impl Name {
    /// The fact that makes such a setting safe. `None` for a warning, and for an error about a scope.
    pub fn statement(self) -> Option<&'static str> {
        STATEMENTS.iter().find(|(name, _)| *name == self).map(|(_, statement)| *statement)
    }
}
