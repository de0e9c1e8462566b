//! What an intent stores about its receipt, its references and the probe's findings.
//!
//! The public [`Intent`](super::Intent) can't get more fields. So the annex follows the stored path in
//! place of a query, which that path never has. Its text is a stored format.

use std::{borrow::Cow, time::Duration};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};

use super::{StoredKey, Timestamp, receipt::ReceiptWindow};

/// A part that can't be read counts as absent, which never lets a request run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Annex {
    /// Set if all attempts have carried a receipt.
    pub receipt: Option<ReceiptWindow>,
    /// Set if the route had `probe.release_after` at the first attempt.
    pub sighting: Option<Sighting>,
    /// The bytes of [`References`](super::References), stored like a key.
    pub references: Option<StoredKey>,
}

/// Whether the API has ever shown the probe an operation for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sighting {
    /// With the source of the value to search by, as the configuration had it. Empty for the key.
    Unseen(Box<str>),
    Seen,
}

// === impl Annex ===

impl Annex {
    pub(super) fn read(text: &str) -> Self {
        let mut annex = Self::default();
        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            let bytes = || BASE64.decode(&*value).ok();
            match &*name {
                "receipt" => annex.receipt = read_window(&value),
                "unseen" => annex.sighting = Some(Sighting::Unseen(value.into())),
                "seen" => annex.sighting = Some(Sighting::Seen),
                "references" => annex.references = bytes().map(|it| StoredKey::Plain(it.into())),
                "sealed" => annex.references = bytes().and_then(|it| read_sealed(&it)),
                _ => {}
            }
        }
        annex
    }

    /// Empty if there is nothing to store.
    pub(super) fn text(&self) -> String {
        let mut parts: Vec<Cow<'_, str>> = Vec::new();
        if let Some(ReceiptWindow { since, length }) = self.receipt {
            parts.push(format!("receipt={}-{}", since.as_millis(), length.as_millis()).into());
        }
        match &self.sighting {
            Some(Sighting::Unseen(source)) => {
                let encoded = form_urlencoded::byte_serialize(source.as_bytes());
                parts.push(["unseen="].into_iter().chain(encoded).collect::<String>().into());
            }
            Some(Sighting::Seen) => parts.push("seen=1".into()),
            None => {}
        }
        if let Some(references) = &self.references {
            let (mut text, bytes) = match references {
                StoredKey::Plain(bytes) => ("references=".to_owned(), Cow::Borrowed(&**bytes)),
                StoredKey::Sealed { salt, bytes } => {
                    ("sealed=".to_owned(), [salt, &**bytes].concat().into())
                }
            };
            BASE64.encode_string(bytes, &mut text);
            parts.push(text.into());
        }
        parts.join("&")
    }

    /// The annex of an attempt that follows an unknown one with the `earlier` annex.
    pub fn after(self, earlier: Self) -> Self {
        Self {
            receipt: self.receipt.and(earlier.receipt),
            sighting: earlier.sighting,
            // An operator looks for the request that may have run.
            references: earlier.references.or(self.references),
        }
    }
}

fn read_window(text: &str) -> Option<ReceiptWindow> {
    let (since, length) = text.split_once('-')?;
    let (since, length) = (since.parse().ok()?, length.parse().ok()?);
    Some(ReceiptWindow {
        since: Timestamp::from_millis(since),
        length: Duration::from_millis(length),
    })
}

fn read_sealed(bytes: &[u8]) -> Option<StoredKey> {
    let (salt, bytes) = bytes.split_first_chunk()?;
    Some(StoredKey::Sealed { salt: *salt, bytes: bytes.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_text_never_changes() {
        let (since, length) = (Timestamp::from_millis(1_800_000_000_000), Duration::from_hours(1));
        let open = Annex {
            receipt: Some(ReceiptWindow { since, length }),
            sighting: Some(Sighting::Unseen("/a&b".into())),
            references: Some(StoredKey::Plain([1, b'a', 1, b'7'].into())),
        };
        let references = Some(StoredKey::Sealed { salt: [0; 16], bytes: [255, 255].into() });
        let sealed = Annex { receipt: None, sighting: Some(Sighting::Seen), references };
        for (annex, text) in [
            (open, "receipt=1800000000000-3600000&unseen=%2Fa%26b&references=AWEBNw"),
            (sealed, "seen=1&sealed=AAAAAAAAAAAAAAAAAAAAAP__"),
            (Annex::default(), ""),
        ] {
            assert_eq!(annex.text(), text);
            assert_eq!(Annex::read(text), annex);
        }
        assert_eq!(Annex::read("receipt=1&sealed=AA&references=*&new=1"), Annex::default());
    }
}
