//! Reads the fields that Redis and etcd both have.

use oncegate_core::settings::Value;

/// The longest prefix, in bytes.
const MAX_PREFIX: usize = 128;

pub(super) fn read_prefix(
    section: &Value<'_>,
    fits: impl Fn(&str) -> bool,
    form: &str,
) -> Option<String> {
    let prefix = section.get("prefix")?;
    let text = prefix.text()?;
    if text.len() <= MAX_PREFIX && fits(text) {
        Some(text.to_owned())
    } else {
        prefix.is_not("is not a prefix", form)
    }
}

/// Refuses `field` without `other`, because the gateway would connect without logging in.
pub(super) fn needs(section: &Value<'_>, field: &str, other: &str) {
    if let Some(field) = section.named(field).filter(|_| section.get(other).is_none()) {
        field.error(&format!("needs `{other}`"), "write both, or neither");
    }
}

pub(super) fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')
}
