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
    table: HashTable<Name>,
    hasher: RandomState,
}

/// Items that are looked up by a name. Those with the same name keep their order.
#[derive(Debug)]
pub(super) struct Groups<T> {
    items: Vec<T>,
    /// Where the items of each name begin, and where the last ones end.
    bounds: Vec<u32>,
}

fn text_of<'a>(text: &'a str, bounds: &[usize], name: Name) -> &'a str {
    &text[bounds[name.index()]..bounds[name.index() + 1]]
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

    pub(super) fn add(&mut self, new: &str) -> Name {
        let known = self.find(new);
        if known != Name::OTHER {
            return known;
        }
        let Self { text, bounds, table, hasher } = self;
        let name = Name(u32::try_from(bounds.len() - 1).expect("keys and rows have a limit"));
        text.push_str(new);
        bounds.push(text.len());
        let hash_of = |name: &Name| hasher.hash_one(text_of(text, bounds, *name));
        table.insert_unique(hash_of(&name), name, hash_of);
        name
    }

    pub(super) fn find(&self, text: &str) -> Name {
        if text.is_empty() {
            return Name::EMPTY;
        }
        let found = self.table.find(self.hasher.hash_one(text), |name| self.text(*name) == text);
        found.copied().unwrap_or(Name::OTHER)
    }

    pub(super) fn text(&self, name: Name) -> &str {
        text_of(&self.text, &self.bounds, name)
    }
}

// === impl Groups ===

impl<T> Groups<T> {
    /// Leaves out the items whose name is empty or [`Name::OTHER`].
    pub(super) fn new(mut items: Vec<T>, name_of: impl Fn(&T) -> Name) -> Self {
        items.retain(|item| ![Name::EMPTY, Name::OTHER].contains(&name_of(item)));
        items.sort_by_cached_key(&name_of);
        let (mut bounds, mut count) = (Vec::new(), 0);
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
