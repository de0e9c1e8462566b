//! Recognizes the names of secrets.

use crate::settings::meant::meant;

/// Values of these keys are masked, and those of keys that contain or resemble one of them.
const SECRET_KEYS: [&str; 6] = ["token", "key_secret", "secret", "credentials", "password", "auth"];

/// Values of keys that contain one of these are masked, too. The last ones are in names of headers.
const SECRET_WORDS: [&str; 9] = [
    "operators",
    "secret",
    "token",
    "password",
    "credential",
    "authorization",
    "cookie",
    "api-key",
    "api_key",
];

/// Names for credentials in a query that mean something else in a file.
const PARAMETERS: [&str; 4] = ["key", "apikey", "code", "sig"];

const VARIABLE_ENDS: [&str; 4] = ["token", "secret", "password", "key"];

/// Whether a key is the key of a secret, or a misspelled one.
pub(crate) fn is_secret_key(key: &str) -> bool {
    let key = key.trim_start_matches('-').to_lowercase();
    meant(&key, &SECRET_KEYS).is_some()
        || key.split(['_', '-']).any(|part| SECRET_KEYS.contains(&part))
        || SECRET_WORDS.iter().any(|word| key.contains(word))
}

pub(super) fn is_secret_parameter(name: &str) -> bool {
    PARAMETERS.iter().any(|it| it.eq_ignore_ascii_case(name)) || is_secret_key(name)
}

/// Only the end of the name counts, because `${TOKEN_URL}` is no secret.
pub(super) fn is_secret_variable(reference: &str) -> bool {
    let name = reference.split(':').next().unwrap_or_default().to_lowercase();
    VARIABLE_ENDS.iter().any(|end| name.ends_with(end))
}
