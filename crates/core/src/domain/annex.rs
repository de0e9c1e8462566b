//! What an intent stores about resends, its references and the probe's findings.
//!
//! Its text is a stored format. A kept name and the references of a 5xx have parts of it, too.

use std::{
    borrow::Cow,
    fmt::{self, Write},
    sync::{Arc, LazyLock},
    time::Duration,
};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};

use super::{AttemptLimit, Forwarded, KeyForm, ReplacedKey, ResendMark, StoredKey, Timestamp};

/// A part that can't be read counts as absent, which never lets a request run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Annex {
    /// Set if all attempts have carried the same receipt, or the same key under `retry.within`.
    pub resend: Option<ResendMark>,
    /// Set with `forward_key: replace`.
    pub replaced: Option<ReplacedKey>,
    /// Set if the route had `probe.release_after` at the first attempt.
    pub sighting: Option<Sighting>,
    /// The bytes of [`References`](super::References), stored like a key.
    pub references: Option<StoredKey>,
    /// Set if the keys of its route are orders, but this one came from the header.
    pub is_client_key: bool,
    /// Set with `store_key: always`.
    pub keeps_name: bool,
    /// The method and the path of a request that keeps its name, but has no key. With a
    /// [`ClientRequest`](super::ClientRequest), it would be probed.
    pub target: Option<(Box<str>, Box<str>)>,
    /// The stored text, if it has parts that are damaged or from a newer release. A rewrite keeps those.
    pub original: Option<Box<str>>,
}

/// Whether the API has ever shown the probe an operation for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sighting {
    /// With the source of the value to search by, as the configuration had it. Empty for the key.
    Unseen(Box<str>),
    Seen,
}

/// Room for the text of most annexes.
const USUAL_BYTES: usize = 160;

/// A longer path is cut off.
const MAX_PATH_BYTES: usize = 1024;

// === impl Annex ===

impl Annex {
    /// Most requests have no annex, and then each part is absent.
    pub fn or_empty(annex: Option<&Self>) -> &Self {
        static EMPTY: LazyLock<Annex> = LazyLock::new(Annex::default);
        annex.unwrap_or_else(|| &EMPTY)
    }

    /// `None` if there is nothing to store.
    pub fn shared(self) -> Option<Arc<Self>> {
        (self != Self::default()).then(|| Arc::new(self))
    }

    /// Reads an annex that may be written again.
    pub fn from_text(text: &str) -> Self {
        let annex = Self::read(text);
        Self { original: (annex.known_text() != text).then(|| text.into()), ..annex }
    }

    /// Reads only the parts that this release knows.
    pub(super) fn read(text: &str) -> Self {
        let mut annex = Self::default();
        let (mut limit, mut method, mut path) = (None, None, None);
        for (name, value) in text.split('&').map(read_part) {
            let bytes = || BASE64.decode(&*value).ok();
            match &*name {
                "receipt" => annex.resend = read_mark(&value, Forwarded::Receipt),
                "resend" => annex.resend = read_key_mark(&value),
                "uuid" => annex.replaced = ReplacedKey::read(&value),
                "limit" => limit = read_limit(&value),
                "unseen" => annex.sighting = Some(Sighting::Unseen(value.into())),
                "seen" => annex.sighting = Some(Sighting::Seen),
                "client" => annex.is_client_key = true,
                "keep" => annex.keeps_name = true,
                "method" => method = Some(value.into()),
                "path" => path = Some(value.into()),
                "references" => annex.references = bytes().map(|it| StoredKey::Plain(it.into())),
                "sealed" => annex.references = bytes().and_then(|it| read_sealed(&it)),
                _ => {}
            }
        }
        if let Some(mark) = &mut annex.resend {
            mark.limit = limit;
        }
        annex.target = method.zip(path);
        annex
    }

    /// The parts of the text that a completed key keeps with its name.
    pub(super) fn lasting_parts(text: &str) -> impl Iterator<Item = &str> {
        const LASTING: [&str; 6] = ["keep=", "method=", "path=", "uuid=", "references=", "sealed="];
        let is_lasting = |part: &&str| LASTING.iter().any(|name| part.starts_with(name));
        text.split('&').filter(is_lasting)
    }

    /// Empty if there is nothing to store.
    pub fn text(&self) -> String {
        let known = self.known_text();
        let Some(original) = &self.original else { return known };
        let known_before = Self::read(original).known_text();
        if known == known_before {
            return original.to_string();
        }
        let name = |part| read_part(part).0;
        let names: Vec<_> = known.split('&').chain(known_before.split('&')).map(name).collect();
        let others = original.split('&').filter(|part| !names.contains(&name(part)));
        // Of two parts that contradict each other, the later one counts.
        others.chain([&*known]).collect::<Vec<_>>().join("&")
    }

    fn known_text(&self) -> String {
        let mut text = String::with_capacity(USUAL_BYTES);
        if let Some(ResendMark { since, length, forwarded, limit }) = &self.resend {
            let (since, length) = (since.as_millis(), length.as_millis());
            match forwarded {
                Forwarded::Receipt => add(&mut text, format_args!("receipt={since}-{length}")),
                Forwarded::Key { to, form } => {
                    add(&mut text, format_args!("resend={since}-{length}.{}.", form.word()));
                    text.extend(form_urlencoded::byte_serialize(to.as_bytes()));
                }
            }
            if let Some(AttemptLimit { max, unsent }) = limit {
                add(&mut text, format_args!("limit={max}-{unsent}"));
            }
        }
        if let Some(ReplacedKey { uuid, attempts }) = self.replaced {
            add(&mut text, format_args!("uuid={uuid}.{attempts}"));
        }
        match &self.sighting {
            Some(Sighting::Unseen(source)) => {
                next_part(&mut text).push_str("unseen=");
                text.extend(form_urlencoded::byte_serialize(source.as_bytes()));
            }
            Some(Sighting::Seen) => next_part(&mut text).push_str("seen=1"),
            None => {}
        }
        if self.is_client_key {
            next_part(&mut text).push_str("client=1");
        }
        if self.keeps_name {
            next_part(&mut text).push_str("keep=1");
        }
        if let Some((method, path)) = &self.target {
            write_target(method, path, next_part(&mut text));
        }
        if let Some(references) = &self.references {
            write_stored(references, ("references=", "sealed="), next_part(&mut text));
        }
        text
    }

    /// The annex of an attempt that follows an unknown one with the `earlier` annex.
    pub fn after(&self, earlier: &Self, resend: Option<ResendMark>) -> Self {
        Self {
            resend,
            replaced: earlier.replaced.map(ReplacedKey::next),
            sighting: earlier.sighting.clone(),
            // An operator looks for the request that may have run.
            references: earlier.references.as_ref().or(self.references.as_ref()).cloned(),
            is_client_key: earlier.is_client_key,
            keeps_name: self.keeps_name,
            target: self.target.clone(),
            // A newer release's mark would claim something about this attempt, and could let the key run again.
            original: None,
        }
    }
}

fn add(text: &mut String, part: fmt::Arguments<'_>) {
    next_part(text).write_fmt(part).expect("a string takes all");
}

fn next_part(text: &mut String) -> &mut String {
    if !text.is_empty() {
        text.push('&');
    }
    text
}

/// The name and the value of a part. Most parts have no escapes, and are read without a copy.
fn read_part(part: &str) -> (Cow<'_, str>, Cow<'_, str>) {
    if part.contains('%') || part.contains('+') {
        return form_urlencoded::parse(part.as_bytes()).next().unwrap_or_default();
    }
    let (name, value) = part.split_once('=').unwrap_or((part, ""));
    (name.into(), value.into())
}

pub(super) fn write_target(method: &str, path: &str, text: &mut String) {
    let path = &path.as_bytes()[..path.len().min(MAX_PATH_BYTES)];
    text.push_str("method=");
    text.extend(form_urlencoded::byte_serialize(method.as_bytes()));
    text.push_str("&path=");
    text.extend(form_urlencoded::byte_serialize(path));
}

/// The name of the part says whether `value` is encrypted.
pub(super) fn write_stored(value: &StoredKey, (plain, sealed): (&str, &str), text: &mut String) {
    let (name, bytes) = match value {
        StoredKey::Plain(bytes) => (plain, Cow::Borrowed(&**bytes)),
        StoredKey::Sealed { salt, bytes } => (sealed, [salt, &**bytes].concat().into()),
    };
    text.push_str(name);
    BASE64.encode_string(bytes, text);
}

/// Reads a part that [`write_stored`] has written.
pub(super) fn read_stored(part: &str, (plain, sealed): (&str, &str)) -> Option<StoredKey> {
    let bytes = |name| BASE64.decode(part.strip_prefix(name)?).ok();
    bytes(plain).map(|it| StoredKey::Plain(it.into())).or_else(|| read_sealed(&bytes(sealed)?))
}

/// A later release can add forms. They count as no mark.
fn read_key_mark(text: &str) -> Option<ResendMark> {
    let (window, rest) = text.split_once('.')?;
    let (form, to) = rest.split_once('.')?;
    read_mark(window, Forwarded::Key { to: to.into(), form: KeyForm::read(form)? })
}

fn read_limit(text: &str) -> Option<AttemptLimit> {
    let (max, unsent) = text.split_once('-')?;
    Some(AttemptLimit { max: max.parse().ok()?, unsent: unsent.parse().ok()? })
}

fn read_mark(text: &str, forwarded: Forwarded) -> Option<ResendMark> {
    let (since, length) = text.split_once('-')?;
    let (since, length) = (since.parse().ok()?, length.parse().ok()?);
    Some(ResendMark {
        since: Timestamp::from_millis(since),
        length: Duration::from_millis(length),
        forwarded,
        limit: None,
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
        let mark = |forwarded, limit| Some(ResendMark { since, length, forwarded, limit });
        let limit = Some(AttemptLimit { max: 5, unsent: 2 });
        let limited = |forwarded| Annex { resend: mark(forwarded, limit), ..Annex::default() };
        let key = Forwarded::Key { to: "a.b x-key".into(), form: KeyForm::Quoted };
        let open = Annex {
            replaced: None,
            resend: mark(Forwarded::Receipt, None),
            sighting: Some(Sighting::Unseen("/a&b".into())),
            references: Some(StoredKey::Plain([1, b'a', 1, b'7'].into())),
            ..Annex::default()
        };
        let target = Some(("POST".into(), "/a&b".into()));
        let references = Some(StoredKey::Sealed { salt: [0; 16], bytes: [255, 255].into() });
        let replaced = Some(ReplacedKey { uuid: uuid::Uuid::nil(), attempts: 2 });
        let sealed = Annex { sighting: Some(Sighting::Seen), references, ..Annex::default() };
        for (annex, text) in [
            (open, "receipt=1800000000000-3600000&unseen=%2Fa%26b&references=AWEBNw"),
            (sealed, "seen=1&sealed=AAAAAAAAAAAAAAAAAAAAAP__"),
            (limited(Forwarded::Receipt), "receipt=1800000000000-3600000&limit=5-2"),
            (limited(key), "resend=1800000000000-3600000.quoted.a.b+x-key&limit=5-2"),
            (Annex { replaced, ..Annex::default() }, "uuid=00000000-0000-0000-0000-000000000000.2"),
            (Annex { is_client_key: true, ..Annex::default() }, "client=1"),
            (
                Annex { keeps_name: true, target, ..Annex::default() },
                "keep=1&method=POST&path=%2Fa%26b",
            ),
            (Annex::default(), ""),
        ] {
            assert_eq!(annex.text(), text);
            assert_eq!(Annex::read(text), annex);
        }
        assert_eq!(Annex::read("receipt=1&sealed=AA&references=*&new=1"), Annex::default());
        assert_eq!(Annex::read("resend=1-2.uuid-7.api&limit=5-0"), Annex::default());
    }

    #[test]
    fn a_change_keeps_the_parts_that_cannot_be_read_and_a_new_attempt_drops_them() {
        let others = "resend=1-2.uuid-7.api&limit=5-0&new=a%2f&references=*";
        let stored = Annex::from_text(&format!("unseen=&{others}"));
        assert_eq!((&stored.resend, &stored.references), (&None, &None));

        let seen = Annex { sighting: Some(Sighting::Seen), ..stored };

        assert_eq!(seen.text(), format!("{others}&seen=1"));
        assert_eq!(Annex::default().after(&seen, None).text(), "seen=1");
    }
}
