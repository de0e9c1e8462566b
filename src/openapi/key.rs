//! The key that an operation declares, and the names by which it is recognised.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use oncegate_core::settings::cite;
use sha2::{Digest, Sha256};

/// In the form of [`plain`], the most telling first. `X-Request-Id` is missing, because it usually
/// changes with each retry.
const USUAL_NAMES: [&str; 9] = [
    "idempotencykey",
    "xidempotencykey",
    "paypalrequestid",
    "idempotencekey",
    "xidempotencekey",
    "idempotencytoken",
    "xidempotencytoken",
    "ckoidempotencykey",
    "repeatabilityrequestid",
];

/// The default of `idempotency.header`.
pub(crate) const DEFAULT_HEADER: &str = "idempotency-key";

/// Leaves room for the rest of a route's name.
const MAX_NAMESPACE: usize = 80;

/// The settings of a route that an operation decides. It has `header`, `from` or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    /// In lower case.
    pub(crate) header: Option<String>,
    /// As in `key.from`.
    pub(crate) from: Option<String>,
    /// The client repeats the key of another operation, for example to cancel it.
    pub(crate) is_borrowed: bool,
    /// For a key in the path: its operation. Such a key names a resource, which has other operations.
    pub(super) operation: Option<String>,
    pub(crate) required: bool,
    pub(crate) max_length: Option<usize>,
}

/// The names of keys.
pub(super) struct Names {
    known: Vec<String>,
    /// How many of them come from `--key`. They are the first.
    added: usize,
    /// Those that the file has.
    found: RefCell<BTreeSet<String>>,
}

/// Some names of keys as the file spells them, by their rank.
pub(super) type Ranked<'a> = BTreeMap<usize, &'a str>;

/// Makes `Idempotency-Key`, `idempotency_key` and `idempotencyKey` equal.
pub(super) fn plain(name: &str) -> String {
    name.to_lowercase().replace(['-', '_', ' '], "")
}

// === impl Names ===

impl Names {
    pub(super) fn with(added: &[String]) -> Self {
        let known = added.iter().map(String::as_str).chain(USUAL_NAMES).map(plain).collect();
        Self { known, added: added.len(), found: RefCell::default() }
    }

    /// The names that have got a rank, in the form of [`plain`].
    pub(super) fn found(&self) -> BTreeSet<String> {
        self.found.borrow().clone()
    }

    /// `None` if this is not the name of a key. The lowest rank wins.
    pub(super) fn rank(&self, name: &str) -> Option<usize> {
        let name = plain(name);
        let rank = self.known.iter().position(|known| *known == name)?;
        self.found.borrow_mut().insert(name);
        Some(rank)
    }

    /// The note for an operation that has all these names, if its `key` has one from `--key` and leaves another out.
    pub(super) fn choice(&self, key: &Key, all: &Ranked<'_>) -> Option<String> {
        let used = key.header.as_deref().into_iter().chain(key.name_in_from());
        let used: Vec<_> = used.filter_map(|name| self.rank(name)).collect();
        let (rank, taken) = all.iter().find(|(it, _)| used.contains(it) && **it < self.added)?;
        let left_out: Vec<_> = all.iter().filter(|(it, _)| !used.contains(it)).collect();
        let (reason, cure) = if rank < left_out.first()?.0 {
            ("the first --key wins", "change the flags")
        } else {
            ("the first --key wins only among names in the same place", "write its route yourself")
        };
        let left_out: Vec<_> = left_out.iter().map(|(_, name)| cite(name)).collect();
        let (taken, left_out) = (cite(taken), left_out.join(" or "));
        Some(format!(
            "its key is {taken}, not {left_out}, because {reason}; a second request with the same \
             {taken} gets 422, so if that can be meant, {cure} before the first start"
        ))
    }

    /// Whether an operation has an id like `CancelPaymentByIdempotencyKey`.
    pub(super) fn is_borrowed_by(&self, id: &str) -> bool {
        let id = plain(id);
        self.known.iter().any(|name| id.strip_suffix(name).is_some_and(|verb| verb.ends_with("by")))
    }
}

// === impl Key ===

impl Key {
    /// The name of the placeholder, if the key is in the path.
    pub(super) fn placeholder(&self) -> Option<&str> {
        self.from.as_deref()?.strip_prefix("path:")
    }

    /// The name of its parameter, field or member.
    fn name_in_from(&self) -> Option<&str> {
        self.from.as_deref()?.rsplit([':', '/']).next()
    }

    /// Whether it is a value like a reference, which clients repeat in each step of a payment.
    pub(super) fn is_of_business(&self) -> bool {
        let name = self.name_in_from();
        self.placeholder().is_some() || name.is_some_and(|it| !USUAL_NAMES.contains(&&*plain(it)))
    }

    /// Whether a route with the key `chosen` looks in this key's only place.
    pub(super) fn is_read_by(&self, chosen: &Self) -> bool {
        if self.header.is_some() { self.header == chosen.header } else { self.from == chosen.from }
    }

    /// The remark for a key that the route doesn't read.
    pub(super) fn unread(&self) -> String {
        format!("a request with a key only in {self} is not protected")
    }

    /// It is a part of each key id. So it must not depend on other operations, on `required` or on
    /// `max_length`, and it must be the same in all releases.
    pub(crate) fn namespace(&self) -> String {
        let header = self.header.iter().map(|name| format!("header:{name}"));
        let from = self.from.iter();
        let from =
            from.map(|it| if it.starts_with('/') { format!("body{it}") } else { it.clone() });
        let borrowed = self.is_borrowed.then(|| "by".to_owned());
        let place = borrowed.into_iter().chain(header).chain(from).chain(self.operation.clone());
        let place = place.collect::<Vec<_>>().join(":");
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_:/".contains(c);
        if place.len() <= MAX_NAMESPACE && place.chars().all(is_plain) {
            return place.replace([':', '/'], ".");
        }
        let digest = Sha256::digest(place);
        format!("key.{:016x}", u64::from_be_bytes(std::array::from_fn(|at| digest[at])))
    }
}

impl fmt::Display for Key {
    /// Where the key is.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header = self.header.iter().map(|name| format!("the header {}", cite(name)));
        let places: Vec<_> = header.chain(self.from.as_deref().map(cite)).collect();
        f.write_str(&places.join(" or "))
    }
}
