//! Reads the fields of URL-encoded forms (`application/x-www-form-urlencoded`).

use std::borrow::Cow;

use http::{HeaderMap, header::CONTENT_TYPE};
use percent_encoding::percent_decode;

use super::super::digest::Digest;

/// The decoded fields, sorted so that their order in the request doesn't matter.
pub(super) struct Form<'a>(Vec<Pair<'a>>);

struct Pair<'a> {
    name: Cow<'a, [u8]>,
    /// `None` without an equals sign. Some upstreams read that as null, others as empty.
    value: Option<Cow<'a, [u8]>>,
    /// The length of the name's part that is sorted by, see [`group`].
    group: usize,
}

// === impl Form ===

impl<'a> Form<'a> {
    /// Returns `None` if the `Content-Type` is a different one, or if an escape is malformed,
    /// because parsers read those differently.
    pub(super) fn read(headers: &HeaderMap, body: &'a [u8]) -> Option<Self> {
        if !headers.get_all(CONTENT_TYPE).iter().all(|line| is_form(line.as_bytes())) {
            return None;
        }
        let pairs = body.split(|&byte| byte == b'&').filter(|pair| !pair.is_empty());
        let mut pairs = pairs.map(Pair::read).collect::<Option<Vec<_>>>()?;
        // A stable sort keeps the values of one name in their order.
        pairs.sort_by(|a, b| a.name[..a.group].cmp(&b.name[..b.group]));
        Some(Self(pairs))
    }

    /// Whether the order of the fields could matter to a framework although it is not compared
    /// here.
    ///
    /// For example, `to[0]=a&to[]=b` is a list of two in PHP, and in the other order a list of one.
    /// The order also matters in `a=1&a[b]=2`, and for names that only some frameworks distinguish.
    pub(super) fn is_ambiguous(&self) -> bool {
        if !self.0.iter().all(|pair| is_regular(&pair.name)) {
            return true;
        }
        let mut groups: Vec<&[u8]> = self.0.iter().map(|pair| &pair.name[..pair.group]).collect();
        groups.sort_unstable_by(|a, b| folded(a).cmp(folded(b)));
        groups.array_windows().any(|&[one, next]| one != next && holds(one, next))
    }

    /// Whether a name has an index of one white space. PHP reads `to[ ]` as `to[]`, so the order matters.
    pub(super) fn has_blank_index(&self) -> bool {
        let is_blank = |three: &[u8]| matches!(three, [b'[', b' ' | b'\t'..=b'\r', b']']);
        self.0.iter().any(|pair| pair.name.windows(3).any(is_blank))
    }

    pub(super) fn count(&self, digest: &mut Digest) {
        digest.number(self.0.len());
        for pair in &self.0 {
            digest.bytes(&pair.name);
            digest.option(pair.value.as_deref());
        }
    }
}

// === impl Pair ===

impl<'a> Pair<'a> {
    fn read(pair: &'a [u8]) -> Option<Self> {
        let equals = pair.iter().position(|&byte| byte == b'=');
        let (name, value) = match equals {
            Some(at) => (&pair[..at], Some(&pair[at + 1..])),
            None => (pair, None),
        };
        let value = match value {
            Some(value) => Some(decoded(value)?),
            None => None,
        };
        let name = decoded(name)?;
        let group = group(&name);
        Some(Self { name, value, group })
    }
}

/// A query or a form without the fields of these `names`. All other bytes stay as they are. `None` if
/// there are no names.
pub(super) fn without<'a>(
    text: &[u8],
    names: &(impl Iterator<Item = &'a str> + Clone),
) -> Option<Vec<u8>> {
    names.clone().next()?;
    let is_ignored = |pair: &[u8]| {
        let name = pair.split(|&byte| byte == b'=').next().and_then(decoded);
        // Some frameworks begin another field at a semicolon.
        name.is_some_and(|name| names.clone().any(|it| it.as_bytes() == &*name))
            && !pair.contains(&b';')
    };
    let mut kept = Vec::with_capacity(text.len() + 1);
    for pair in text.split(|&byte| byte == b'&').filter(|pair| !is_ignored(pair)) {
        kept.extend_from_slice(pair);
        kept.push(b'&');
    }
    kept.pop();
    Some(kept)
}

/// Whether the request says that its body is a form. In other text, `&name=` begins no field.
pub(super) fn is_declared(headers: &HeaderMap) -> bool {
    headers.contains_key(CONTENT_TYPE)
        && headers.get_all(CONTENT_TYPE).iter().all(|line| is_form(line.as_bytes()))
}

/// Returns the length of the part of the name that identifies the field's group. The fields of a
/// group keep their order.
///
/// Usually a group is all fields of one name. But in `items[][id]=1&items[][count]=2&items[][id]=3`
/// the position of the count shows which item it belongs to, so everything under `items[]` is one
/// group.
fn group(name: &[u8]) -> usize {
    name.windows(2).position(|two| two == b"[]").unwrap_or(name.len())
}

/// Whether the name is a word, or a word with indices in brackets.
///
/// PHP changes other names, and makes equal ones of them: it reads `a[b]c` as `a[b]`, and `a[b` as
/// `a_b`. It also ignores spaces before a name, and everything after a null byte.
fn is_regular(name: &[u8]) -> bool {
    let bracket = name.iter().position(|&byte| byte == b'[').unwrap_or(name.len());
    let mut rest = &name[bracket..];
    while let Some(index) = rest.strip_prefix(b"[") {
        let Some(end) = index.iter().position(|&byte| byte == b']') else { return false };
        rest = &index[end + 1..];
    }
    rest.is_empty() && !name.starts_with(b" ") && !name.contains(&0)
}

/// Whether some framework reads the field `inner` as `outer` or as a part of it.
fn holds(outer: &[u8], inner: &[u8]) -> bool {
    let mut rest = folded(inner);
    folded(outer).all(|byte| rest.next() == Some(byte)) && matches!(rest.next(), None | Some(0))
}

/// A name without what some framework ignores: ASP.NET the case, and PHP whether it is a dot, a
/// space or an underscore. Brackets come first, so that the parts of a field are sorted behind it.
fn folded(name: &[u8]) -> impl Iterator<Item = u8> {
    name.iter().map(|byte| match byte {
        b'[' => 0,
        b'.' | b' ' => b'_',
        other => other.to_ascii_lowercase(),
    })
}

fn is_form(content_type: &[u8]) -> bool {
    let essence = content_type.split(|&byte| byte == b';').next().unwrap_or_default();
    essence.trim_ascii().eq_ignore_ascii_case(b"application/x-www-form-urlencoded")
}

/// Decodes to bytes, because decoding invalid UTF-8 to text would make different values equal.
pub(in crate::domain) fn decoded(text: &[u8]) -> Option<Cow<'_, [u8]>> {
    let mut escapes = text.iter().enumerate().filter(|&(_, &byte)| byte == b'%');
    let whole = |at: usize| matches!(text.get(at + 1..at + 3), Some(digits) if digits.iter().all(u8::is_ascii_hexdigit));
    if !escapes.all(|(at, _)| whole(at)) {
        return None;
    }
    if !text.contains(&b'+') {
        return Some(percent_decode(text).into());
    }
    let spaced: Vec<u8> = text.iter().map(|&byte| if byte == b'+' { b' ' } else { byte }).collect();
    Some(Cow::Owned(percent_decode(&spaced).collect()))
}
