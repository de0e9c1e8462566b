//! Finds routes by their `match`, without comparing each route with every other.

use std::collections::{BTreeSet, HashMap};

use crate::routing::{
    Matcher,
    pattern::{PathPattern, PathTree},
};

/// The conditions of a list of routes. All results are positions in that list, in rising order.
#[derive(Debug)]
pub struct MatchIndex {
    matches: Vec<Matcher>,
    all: Paths,
    without_host: Paths,
    by_host: HashMap<Box<str>, Paths>,
}

/// The position of a route, and that of one of its paths.
type Paths = PathTree<(usize, usize)>;

// === impl MatchIndex ===

impl MatchIndex {
    pub fn new(matches: Vec<Matcher>) -> Self {
        let (mut all, mut without_host) = (Paths::default(), Paths::default());
        let mut by_host: HashMap<_, Paths> = HashMap::new();
        for (index, matching) in matches.iter().enumerate() {
            let of_host = match &matching.host {
                Some(host) => by_host.entry(host.clone()).or_default(),
                None => &mut without_host,
            };
            for (at, path) in matching.paths.iter().enumerate() {
                of_host.insert(path, (index, at));
                all.insert(path, (index, at));
            }
        }
        Self { matches, all, without_host, by_host }
    }

    pub fn at(&self, index: usize) -> &Matcher {
        &self.matches[index]
    }

    /// The routes that match every request that `other` matches.
    pub fn covering(&self, other: &Matcher) -> Vec<usize> {
        let each = other.paths.iter().map(|path| self.covering_path(other, path));
        let common = each.reduce(|mut common, routes| {
            common.retain(|route| routes.binary_search(route).is_ok());
            common
        });
        common.unwrap_or_default()
    }

    /// The same for one of its paths.
    pub fn covering_path(&self, other: &Matcher, path: &PathPattern) -> Vec<usize> {
        let found = self.for_host(other).flat_map(|paths| self.above(paths, path));
        sorted(found.filter(|&index| self.at(index).covers_host_and_methods(other)))
    }

    /// Whether this route covers `path` with a path of its own that has no placeholder.
    pub fn names(&self, route: usize, path: &PathPattern) -> bool {
        let mut is_named = false;
        self.all.matching(&path.example(), &mut |(index, at)| {
            let own = &self.at(index).paths[at];
            is_named |= index == route && !own.has_placeholder() && own.covers(path);
        });
        is_named
    }

    /// The routes that match some request that `other` matches.
    pub fn overlapping(&self, other: &Matcher) -> Vec<usize> {
        sorted(
            other.paths.iter().flat_map(|path| self.meeting(other, path)).map(|(index, _)| index),
        )
    }

    /// The routes that are the first for some of these requests, which have one path and one method.
    /// Each comes with the requests that it matches, once for each of its paths, in any order.
    pub fn taking(&self, requests: &Matcher) -> Vec<(usize, Matcher)> {
        let path = &requests.paths[0];
        let last = self.covering(requests).first().copied().unwrap_or(usize::MAX);
        let candidates = self.meeting(requests, path).into_iter().filter(|it| it.0 <= last);
        let taking = candidates.filter_map(|(index, own)| {
            let common = Matcher {
                host: requests.host.clone().or_else(|| self.at(index).host.clone()),
                paths: [path.intersection(own)?].into(),
                methods: requests.methods.clone(),
            };
            (self.covering(&common).first() == Some(&index)).then_some((index, common))
        });
        taking.collect()
    }

    /// Sets of the routes that match one path, under some host and method.
    ///
    /// If two routes match a path, a set has both and no route that doesn't match that path. So it
    /// is enough to look at what each two patterns have in common.
    pub fn by_path(&self) -> BTreeSet<Vec<usize>> {
        let paths = self.matches.iter().flat_map(|matching| &*matching.paths);
        let paths: HashMap<_, _> = paths.map(|it| ((it.segments(), it.is_prefix()), it)).collect();
        let (mut earlier, mut sets) = (PathTree::default(), BTreeSet::new());
        for path in paths.into_values() {
            earlier.insert(path, path);
            let common =
                earlier.near(path).into_iter().filter_map(|other| path.intersection(other));
            sets.extend(common.map(|common| sorted(self.above(&self.all, &common).into_iter())));
        }
        sets
    }

    /// The routes among `paths` that cover `path`.
    fn above(&self, paths: &Paths, path: &PathPattern) -> Vec<usize> {
        let mut found = Vec::new();
        paths.matching(&path.example(), &mut |(index, at)| {
            found.extend(self.at(index).paths[at].covers(path).then_some(index));
        });
        found
    }

    /// The paths that share requests with this `path` of `other`, each with its route.
    fn meeting(&self, other: &Matcher, path: &PathPattern) -> Vec<(usize, &PathPattern)> {
        let hosts =
            if other.host.is_some() { self.for_host(other).collect() } else { vec![&self.all] };
        let near = hosts.into_iter().flat_map(|paths| paths.near(path));
        near.map(|(index, at)| (index, &self.at(index).paths[at]))
            .filter(|(index, own)| {
                own.overlaps(path) && self.at(*index).shares_host_and_method(other)
            })
            .collect()
    }

    fn for_host(&self, other: &Matcher) -> impl Iterator<Item = &Paths> {
        let named = other.host.as_ref().and_then(|host| self.by_host.get(host));
        named.into_iter().chain([&self.without_host])
    }
}

fn sorted(routes: impl Iterator<Item = usize>) -> Vec<usize> {
    let mut routes: Vec<_> = routes.collect();
    routes.sort_unstable();
    routes.dedup();
    routes
}
