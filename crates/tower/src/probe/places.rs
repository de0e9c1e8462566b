//! Where the API got the value that the probe searches by.
//!
//! The gateway doesn't know which part of a request the API's search covers. If the search finds a control
//! by its key header, it can still miss a payment that had the value only in its body. So a control must
//! have its value in the same places as the key.

use oncegate_core::domain::Sighting;

/// The places of one request, as a [`Sighting::Unseen`] stores them. The text is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Places(Box<str>);

/// What the probe of a route searches by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Searched {
    /// A key that can only be in one header.
    Header,
    /// A key that can also be at `key.from`, or in the second header of a webhook.
    Key,
    /// A reference, with its source as the configuration has it.
    Reference(Box<str>),
}

/// Joins the source and the places. Earlier releases take such a text for another source, and free no key.
const IN: &str = " in ";

/// Any place but the key header.
const ELSEWHERE: &str = "request";

const HEADER: &str = "header";

// === impl Searched ===

impl Searched {
    /// `header` is the key header that the API gets, and `is_elsewhere` says whether it also gets `value`
    /// in another place. `None` if it doesn't get the value at all.
    pub(super) fn places(
        &self,
        value: &[u8],
        header: Option<&[u8]>,
        is_elsewhere: bool,
    ) -> Option<Sighting> {
        let source = self.source();
        let text = match (self, header.and_then(|it| spelling(it, value)), is_elsewhere) {
            (Self::Header, Some(HEADER), _) | (Self::Reference(_), None, true) => source.to_owned(),
            (_, Some(HEADER), false) => format!("{source}{IN}{HEADER}"),
            (_, _, false) => return None,
            (_, None, true) => format!("{source}{IN}{ELSEWHERE}"),
            (_, Some(header), true) => format!("{source}{IN}{ELSEWHERE},{header}"),
        };
        Some(Sighting::Unseen(text.into()))
    }

    /// `None` if `stored` is about another search, or doesn't say where the value was.
    pub(super) fn read(&self, stored: &str) -> Option<Places> {
        let rest = stored.strip_prefix(self.source())?;
        // Earlier releases stored no places, whichever they were.
        let is_known = if rest.is_empty() { *self != Self::Key } else { rest.starts_with(IN) };
        is_known.then(|| Places(rest.into()))
    }

    fn source(&self) -> &str {
        match self {
            Self::Header | Self::Key => "",
            Self::Reference(source) => source,
        }
    }
}

/// How `header` writes `value`. An API can remove the quotes or ignore the case, and so find it.
fn spelling(header: &[u8], value: &[u8]) -> Option<&'static str> {
    let unquoted = header.strip_circumfix(b"\"", b"\"");
    match unquoted {
        _ if header == value => Some(HEADER),
        Some(inner) if inner == value => Some("quoted-header"),
        Some(inner) => inner.eq_ignore_ascii_case(value).then_some("quoted-recased-header"),
        None => header.eq_ignore_ascii_case(value).then_some("recased-header"),
    }
}

// === impl Places ===

impl Places {
    /// Whether the route has the value in this place by default.
    pub fn is_usual(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the key header of the request had another value than the key, or none.
    pub fn lacks_header(&self) -> bool {
        self.0.strip_prefix(IN) == Some(ELSEWHERE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_text_never_changes() {
        let reference = Searched::Reference("/a".into());
        for (searched, header, is_elsewhere, text) in [
            (&Searched::Header, "a", false, Some("")),
            (&Searched::Key, "a", false, Some(" in header")),
            (&Searched::Key, "a", true, Some(" in request,header")),
            (&Searched::Key, "b", true, Some(" in request")),
            (&Searched::Key, "\"a\"", true, Some(" in request,quoted-header")),
            (&Searched::Key, "A", true, Some(" in request,recased-header")),
            (&Searched::Key, "\"A\"", true, Some(" in request,quoted-recased-header")),
            (&Searched::Key, "A", false, None),
            (&reference, "b", true, Some("/a")),
            (&reference, "a", true, Some("/a in request,header")),
        ] {
            let stored = searched.places(b"a", Some(header.as_bytes()), is_elsewhere);
            assert_eq!(stored, text.map(|it| Sighting::Unseen(it.into())), "{header}");
            assert!(text.is_none_or(|it| searched.read(it).is_some()), "{header}");
        }
    }

    #[test]
    fn a_key_is_untracked_if_an_earlier_release_has_not_stored_its_places() {
        assert_eq!(Searched::Key.read(""), None);
        assert_eq!(Searched::Header.read("/a"), None);
        assert_eq!(Searched::Reference("/a".into()).read("/ab"), None);
    }
}
