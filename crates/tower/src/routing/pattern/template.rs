//! Reads path templates and prefixes, and compares them.
//!
//! A fuzz target includes this file, so it uses nothing else of the crate.

const MAX_TEMPLATE_BYTES: usize = 2048;
const MAX_TEMPLATE_SEGMENTS: usize = 64;

/// A value for a placeholder. No fixed text contains it.
const ANY_VALUE: &str = "*";

/// A template, which matches whole paths, or a prefix. A trailing slash makes no difference.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PathPattern {
    text: Box<str>,
    /// Begins with the empty text before the first slash.
    segments: Vec<Segment>,
    is_prefix: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Segment {
    Fixed(Box<str>),
    /// At least one character, and then this suffix.
    Placeholder(Box<str>),
}

/// What is wrong with a path, and what to write. Neither quotes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PathMistake {
    pub wrong: &'static str,
    pub right: &'static str,
}

pub(super) fn segments_of(path: &str) -> impl Iterator<Item = &str> + Clone {
    // Segments are so short that `split` takes longer to start its search than this takes to finish.
    let mut rest = Some(path.trim_suffix('/'));
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let Some(slash) = text.bytes().position(|byte| byte == b'/') else { return Some(text) };
        rest = Some(&text[slash + 1..]);
        Some(&text[..slash])
    })
}

// === impl PathPattern ===

impl PathPattern {
    /// This literal path and everything below it.
    pub fn prefix(text: &str) -> Self {
        let segments = text.trim_end_matches('/').split('/').map(|it| Segment::Fixed(it.into()));
        Self { text: text.into(), segments: segments.collect(), is_prefix: true }
    }

    /// Reads a template like `/v1/jobs/{id}:cancel`.
    pub fn template(text: &str) -> Result<Self, PathMistake> {
        if !text.starts_with('/') {
            return mistake("does not start with a slash", "write a path like `/v1/orders/{id}`");
        }
        if text.len() > MAX_TEMPLATE_BYTES || segments_of(text).count() > MAX_TEMPLATE_SEGMENTS + 1
        {
            return mistake("is too long", "write at most 2048 bytes and 64 segments");
        }
        if text.contains('*') {
            let right = "write `{name}` for one segment, or `path_prefix` for all below a path";
            return mistake("has a wildcard", right);
        }
        let segments = segments_of(text).map(Segment::read).collect::<Result<_, _>>()?;
        Self::check_spelling(text)?;
        Ok(Self { text: text.into(), segments, is_prefix: false })
    }

    /// Refuses a path that no request could match.
    pub fn check_spelling(text: &str) -> Result<(), PathMistake> {
        if text.contains(['?', '#']) {
            mistake("has a query or a fragment", "write the path only")
        } else if segments_of(text).skip(1).any(|segment| matches!(segment, "" | "." | "..")) {
            mistake("has an empty or a dot segment", "write the path without it")
        } else if text.bytes().any(|byte| !byte.is_ascii_graphic()) {
            let right = "escape it, like `%20` or `%C3%A9`";
            mistake("has a space or a character that is not ASCII", right)
        } else if escapes_are_plain(text) {
            Ok(())
        } else {
            let right = "write letters, digits, `-`, `.`, `_` and `~` without escapes, and others \
                         in capitals, like `%C3`";
            mistake("has an escape that no request matches", right)
        }
    }

    pub fn of_segments(segments: Vec<Segment>, is_prefix: bool) -> Self {
        Self { text: join(&segments, "{_}").into(), segments, is_prefix }
    }

    /// As it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn segments(&self) -> &[Segment] {
        &self.segments
    }

    pub fn is_prefix(&self) -> bool {
        self.is_prefix
    }

    pub fn has_placeholder(&self) -> bool {
        self.segments.iter().any(|segment| matches!(segment, Segment::Placeholder(_)))
    }

    /// The name, the position among the segments and the suffix of each placeholder.
    pub fn placeholders(&self) -> impl Iterator<Item = (&str, usize, &str)> {
        let segments = segments_of(&self.text).zip(&self.segments).enumerate();
        segments.filter_map(|(at, (text, segment))| {
            let Segment::Placeholder(suffix) = segment else { return None };
            Some((text.strip_suffix(&**suffix)?.trim_matches(['{', '}', ':']), at, &**suffix))
        })
    }

    /// Whether some path matches both, and gives the placeholder `name` different values.
    pub fn disagrees_on(&self, name: &str, other: &Self) -> bool {
        let [own, others] = [self, other].map(|path| path.placeholders().find(|it| it.0 == name));
        own != others && self.overlaps(other)
    }

    /// The path with `value` for each placeholder.
    pub fn filled(&self, value: &str) -> String {
        join(&self.segments, value)
    }

    /// One of its paths. For a template, only the patterns that cover it match that path.
    pub fn example(&self) -> String {
        self.filled(ANY_VALUE)
    }

    pub fn matches(&self, decoded_path: &str) -> bool {
        let mut path = segments_of(decoded_path);
        self.segments.iter().all(|own| path.next().is_some_and(|segment| own.matches(segment)))
            && (self.is_prefix || path.next().is_none())
    }

    /// Whether this matches every path that `other` matches.
    ///
    /// Several patterns together cover another only if one of them does, because a placeholder has
    /// more values than they can name.
    pub fn covers(&self, other: &Self) -> bool {
        (self.is_prefix || !other.is_prefix)
            && self.reaches(other)
            && self.segments.iter().zip(&other.segments).all(|(own, other)| own.covers(other))
    }

    /// Whether some path matches both.
    pub fn overlaps(&self, other: &Self) -> bool {
        let mut pairs = self.segments.iter().zip(&other.segments);
        (self.reaches(other) || other.reaches(self))
            && pairs.all(|(own, other)| own.covers(other) || other.covers(own))
    }

    /// The paths that match both.
    pub fn intersection(&self, other: &Self) -> Option<Self> {
        if !self.overlaps(other) {
            return None;
        }
        let (short, long) = if self.reaches(other) { (self, other) } else { (other, self) };
        let segments = long.segments.iter().enumerate().map(|(at, segment)| {
            short.segments.get(at).filter(|it| segment.covers(it)).unwrap_or(segment).clone()
        });
        Some(Self::of_segments(segments.collect(), self.is_prefix && other.is_prefix))
    }

    /// Whether this matches paths with as many segments as `other` has.
    fn reaches(&self, other: &Self) -> bool {
        let (own, other) = (self.segments.len(), other.segments.len());
        own == other || self.is_prefix && own < other
    }
}

// === impl Segment ===

impl Segment {
    fn read(text: &str) -> Result<Self, PathMistake> {
        let (name, suffix) = if let Some(rest) = text.strip_prefix('{') {
            let Some(parts) = rest.split_once('}') else {
                return mistake("has a `{` without a `}`", "write a placeholder like `{id}`");
            };
            parts
        } else if let Some(rest) = text.strip_prefix(':') {
            rest.split_at(rest.find(['.', ':']).unwrap_or(rest.len()))
        } else if text.contains(['{', '}']) {
            let right = "begin the segment with its placeholder, like `/{id}` or `/{id}:cancel`";
            return mistake("has a brace in the middle of a segment", right);
        } else {
            return Ok(Self::Fixed(text.into()));
        };
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
        // Other routers take `{rest...}` for several segments.
        if name.split('.').any(str::is_empty) || !name.bytes().all(is_allowed) {
            let right = "write only a name, like `{order_id}`; it matches any one segment";
            return mistake("has a placeholder that is not a name", right);
        }
        if suffix.contains(['{', '}']) {
            let right = "write one placeholder for the whole segment, like `{id}`";
            return mistake("has a brace after a placeholder", right);
        }
        Ok(Self::Placeholder(suffix.into()))
    }

    fn matches(&self, segment: &str) -> bool {
        match self {
            Self::Fixed(text) => **text == *segment,
            Self::Placeholder(suffix) => {
                segment.len() > suffix.len() && segment.ends_with(&**suffix)
            }
        }
    }

    fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Fixed(text)) => self.matches(text),
            (Self::Placeholder(own), Self::Placeholder(other)) => other.ends_with(&**own),
            (Self::Fixed(_), Self::Placeholder(_)) => false,
        }
    }
}

fn mistake<T>(wrong: &'static str, right: &'static str) -> Result<T, PathMistake> {
    Err(PathMistake { wrong, right })
}

fn join(segments: &[Segment], value: &str) -> String {
    let parts = segments.iter().flat_map(|segment| match segment {
        Segment::Fixed(text) => ["/", "", text],
        Segment::Placeholder(suffix) => ["/", value, suffix],
    });
    let path: String = parts.skip(1).collect();
    if path.is_empty() { "/".to_owned() } else { path }
}

/// Whether all escapes are necessary and in capitals.
fn escapes_are_plain(path: &str) -> bool {
    path.split('%').skip(1).all(|escape| {
        let Some(hex) = escape.get(..2) else { return false };
        let is_upper = hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'));
        let byte = u8::from_str_radix(hex, 16).ok();
        is_upper
            && byte.is_some_and(|byte| {
                !byte.is_ascii_alphanumeric()
                    && !matches!(byte, b'-' | b'.' | b'_' | b'~' | b'/' | b'\\' | 0)
            })
    })
}
