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

pub use self::operator::Aliases;
