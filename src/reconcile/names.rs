//! Keeps each text once, and gives it a number. Millions of keys and rows then take little memory.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// Stands for a text in [`Names`]. Equal texts have equal names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Name(u32);

#[derive(Debug)]
pub(super) struct Names {
    /// All texts, one after the other.
    text: String,
    /// Where each text begins, and where the last one ends.
    bounds: Vec<usize>,
    /// Each name has a part of its hash, so that the table can grow without reading the texts.
    table: HashTable<(Name, u32)>,
    hasher: RandomState,
}

/// Items that are looked up by a name. Those with the same name keep their order.
#[derive(Debug)]
pub(super) struct Groups<T> {
    items: Vec<T>,
    /// Where the items of each name begin, and where the last ones end.
    bounds: Vec<u32>,
}

/// The table uses the first and the last bits of a hash.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

// === impl Name ===

impl Name {
    pub(super) const EMPTY: Self = Self(0);
    /// Any text that was never added.
    pub(super) const OTHER: Self = Self(u32::MAX);

    pub(super) fn is_empty(self) -> bool {
        self == Self::EMPTY
    }

    const fn index(self) -> usize {
        self.0 as usize
    }
}

// === impl Names ===

impl Names {
    pub(super) fn new() -> Self {
        let (table, hasher) = (HashTable::new(), RandomState::default());
        Self { text: String::new(), bounds: vec![0, 0], table, hasher }
    }

    /// Memory counts only once it is used, but a buffer that grows leaves its earlier copies behind.
    pub(super) fn reserve(&mut self, texts: usize, bytes: usize) {
        self.bounds.reserve(texts);
        self.text.reserve(bytes);
    }

    pub(super) fn add(&mut self, text: &str) -> Name {
        let hash = self.hash(text);
        self.look_up(text, hash).unwrap_or_else(|| {
            let name =
                Name(u32::try_from(self.bounds.len() - 1).expect("keys and rows have a limit"));
            self.text.push_str(text);
            self.bounds.push(self.text.len());
            self.table.insert_unique(widened(hash), (name, hash), |(_, hash)| widened(*hash));
            name
        })
    }

    pub(super) fn find(&self, text: &str) -> Name {
        self.look_up(text, self.hash(text)).unwrap_or(Name::OTHER)
    }

    pub(super) fn text(&self, name: Name) -> &str {
        &self.text[self.bounds[name.index()]..self.bounds[name.index() + 1]]
    }

    fn hash(&self, text: &str) -> u32 {
        u32::try_from(self.hasher.hash_one(text) >> 32).expect("it is the upper half")
    }

    fn look_up(&self, text: &str, hash: u32) -> Option<Name> {
        if text.is_empty() {
            return Some(Name::EMPTY);
        }
        let is_equal = |(name, other): &(Name, u32)| *other == hash && self.text(*name) == text;
        self.table.find(widened(hash), is_equal).map(|(name, _)| *name)
    }
}

// === impl Groups ===

impl<T> Groups<T> {
    /// Leaves out the items whose name is empty or [`Name::OTHER`].
    pub(super) fn new(mut items: Vec<T>, name_of: impl Fn(&T) -> Name) -> Self {
        items.retain(|item| ![Name::EMPTY, Name::OTHER].contains(&name_of(item)));
        items.sort_by_cached_key(&name_of);
        let names = items.last().map_or(0, |item| name_of(item).index() + 1);
        let (mut bounds, mut count) = (Vec::with_capacity(names + 1), 0);
        for item in &items {
            bounds.resize(name_of(item).index() + 1, count);
            count += 1;
        }
        bounds.push(count);
        Self { items, bounds }
    }

    pub(super) fn get(&self, name: Name) -> &[T] {
        match self.bounds.get(name.index()..) {
            Some([start, end, ..]) => &self.items[*start as usize..*end as usize],
            Some(_) | None => &[],
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &[T]> {
        let places = self.bounds.array_windows().filter(|[start, end]| start < end);
        places.map(|[start, end]| &self.items[*start as usize..*end as usize])
    }
}
