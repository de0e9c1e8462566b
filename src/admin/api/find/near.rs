//! Recognizes a key that a person may have meant, although it doesn't equal the text of the search.

use oncegate_core::{domain::KeyId, settings::is_invisible};

use crate::admin::short_id::MIN_DIGITS;

/// The text of a search, without what people type or paste in different ways.
pub(super) struct Loose {
    folded: Vec<char>,
    /// The ids that begin with the text.
    ids: Option<(KeyId, KeyId)>,
}

/// Keeps the letters in lower case, and the numbers without their leading zeros.
fn fold(text: &str) -> impl Iterator<Item = char> + Clone {
    let mut is_in_number = false;
    let significant = visible(text).filter(move |c| {
        let is_padding = *c == '0' && !is_in_number;
        is_in_number = c.is_ascii_digit() && !is_padding;
        c.is_alphanumeric() && !is_padding
    });
    significant.flat_map(char::to_lowercase)
}

/// Leaves out invisible characters, and turns the full-width forms of East Asian keyboards into ASCII.
fn visible(text: &str) -> impl Iterator<Item = char> + Clone {
    text.chars().filter(|c| !is_invisible(*c)).map(|c| match c {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        _ => c,
    })
}

// === impl Loose ===

impl Loose {
    pub(super) fn new(text: &str) -> Self {
        let plain = visible(text).collect::<String>().to_ascii_lowercase();
        let digits = plain.trim_matches(|c: char| !c.is_alphanumeric());
        let ids = KeyId::range(digits).ok().filter(|_| digits.len() >= MIN_DIGITS);
        Self { folded: fold(text).collect(), ids }
    }

    pub(super) fn is_id(&self, key: KeyId) -> bool {
        self.ids.is_some_and(|(first, last)| (first..=last).contains(&key))
    }

    /// Also if only one of the two has a word in front, like `1234` and `ORD-1234`.
    pub(super) fn resembles(&self, value: &str) -> bool {
        let (text, value) = (self.folded.iter().copied(), fold(value));
        let is_letter = |c: &char| c.is_alphabetic();
        match self.folded.first() {
            None => false,
            Some(first) if !is_letter(first) => value.skip_while(is_letter).eq(text),
            Some(_) => {
                let number = text.clone().skip_while(is_letter);
                value.clone().eq(text) || number.clone().next().is_some() && value.eq(number)
            }
        }
    }
}
