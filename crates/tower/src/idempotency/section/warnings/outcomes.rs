//! Warns about the settings that settle unknown outcomes, or help to.

use std::time::Duration;

use oncegate_core::settings::Name;

use super::RouteWarnings;
use crate::idempotency::Protection;

/// The longest `receipts.within` for which the clean-up of the middlewares keeps receipts long enough.
const USUAL_CLEAN_UP_FITS: Duration = Duration::from_hours(7 * 24);

/// Words in the names of card data and credentials.
const SENSITIVE: [&str; 14] = [
    "card",
    "cardnumber",
    "cc",
    "ccnum",
    "cvc",
    "cvn",
    "cvv",
    "expiry",
    "iban",
    "pan",
    "password",
    "pin",
    "secret",
    "token",
];

impl RouteWarnings<'_, '_> {
    pub(super) fn outcomes(&mut self, rules: &Protection, has_key_secret: bool) {
        if rules.receipts.is_some() && !has_key_secret {
            self.warn(
                Name::ReceiptsGuessable,
                &["receipts"],
                "without `key_secret`, others can compute receipts, or test guesses about keys and \
                 credentials against them; write `key_secret: ${file:PATH}` with the output of `openssl \
                 rand -hex 32` in that file, and `previous_key_secret: none` if the ledger has keys",
            );
        }
        if rules.receipts.is_some()
            && rules.resend_limits.as_ref().is_some_and(|it| it.within > USUAL_CLEAN_UP_FITS)
        {
            self.warn(
                Name::RetentionShort,
                &["receipts", "within"],
                "a retry pays twice once the API has deleted its receipt, and the usual clean-up fits \
                 only 7 days; write `7d` or less, or keep the receipts longer and allow this warning",
            );
        }
        if rules.probe_options.release.is_some() {
            self.warn(
                Name::ProbeReleases,
                &["probe", "release_after"],
                "a payment runs twice if it commits later than this, or if the search doesn't show it; \
                 allow this warning if the API rules out both",
            );
        }
        for (name, source) in rules.references.iter().flat_map(|rules| &rules.0) {
            if is_sensitive(name) || is_sensitive(&source.to_string()) {
                self.warn(
                    Name::ReferenceSensitive,
                    &["references", name],
                    "this looks like card data or a credential, and operators would see it; name an \
                     order or an amount",
                );
            }
        }
    }
}

/// Splits a name at symbols, digits and capitals, so that `company` has no `pan`.
fn is_sensitive(name: &str) -> bool {
    let mut words = String::new();
    let mut follows_small = false;
    for letter in name.chars() {
        if follows_small && letter.is_ascii_uppercase() {
            words.push(' ');
        }
        follows_small = letter.is_ascii_lowercase();
        words.push(letter.to_ascii_lowercase());
    }
    words.split(|it: char| !it.is_ascii_alphabetic()).any(|word| SENSITIVE.contains(&word))
}
