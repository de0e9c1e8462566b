//! Keeps a cell as its place in the file, which stays in memory anyway.

/// Where a text is. The places after the end of the file are those of the copied texts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Excerpt {
    start: u32,
    length: u32,
}

#[derive(Debug)]
pub(super) struct Excerpts<'a> {
    file: &'a str,
    /// The texts that the file has in another form, such as with doubled quotes.
    copied: String,
}

// === impl Excerpts ===

impl<'a> Excerpts<'a> {
    pub(super) const fn new(file: &'a str) -> Self {
        Self { file, copied: String::new() }
    }

    /// `row` is the part of the file that `text` was read from.
    pub(super) fn keep(&mut self, text: &str, row: &str) -> Excerpt {
        let in_file = row.find(text).zip(self.file.substr_range(row));
        let start = if let Some((at, row)) = in_file {
            row.start + at
        } else {
            self.copied.push_str(text);
            self.file.len() + self.copied.len() - text.len()
        };
        let [start, length] = [start, text.len()].map(|it| u32::try_from(it).unwrap_or(u32::MAX));
        Excerpt { start, length }
    }

    /// If so, some excerpts are wrong.
    pub(super) fn is_too_large(&self) -> bool {
        u32::try_from(self.file.len() + self.copied.len()).is_err()
    }

    pub(super) fn get(&self, Excerpt { start, length }: Excerpt) -> &str {
        let start = start as usize;
        let rest = start
            .checked_sub(self.file.len())
            .map_or_else(|| &self.file[start..], |at| &self.copied[at..]);
        &rest[..length as usize]
    }
}
