//! Finds out which file imports from which, and the cycles among them.
//!
//! A name counts for the file that defines it, also if it is imported through a re-export.
//! Comments, tests and method calls don't count. Neither does what a file takes from the `mod.rs` of
//! a folder that it is in, because it is a part of that module.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::{File, tokens};

/// The names of a path, like `["super", "core", "Core"]`.
type Path<'a> = Vec<&'a str>;

/// For each file, the files that it imports from, with the names.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, BTreeSet<&'a str>>>;

/// Ends the search among imports that refer to each other, like `use time::time`.
const MAX_RE_EXPORTS: usize = 8;

/// The names in one file.
#[derive(Default)]
struct Module<'a> {
    file: &'a str,
    defined: BTreeSet<&'a str>,
    /// What `use` brings into scope, under which name. The name of a glob is `*`.
    imported: Vec<(&'a str, Path<'a>)>,
    /// The paths that the file uses itself, unlike those that it only re-exports.
    used: Vec<Path<'a>>,
}

/// All modules, by their path below the root of the crate.
struct Crate<'a>(BTreeMap<Path<'a>, Module<'a>>);

/// Describes the shortest cycle through each file that is part of one.
pub(crate) fn cycles(files: &[File]) -> Vec<String> {
    let graph = Crate::read(files).graph();
    let cycles: BTreeSet<_> = graph.keys().filter_map(|file| cycle_through(&graph, file)).collect();
    let describe = |cycle: &Vec<&str>| {
        let steps = cycle.iter().zip(cycle.iter().cycle().skip(1)).map(|(from, to)| {
            format!("{to} ({})", Vec::from_iter(graph[from][to].clone()).join(", "))
        });
        format!("{} -> {}", cycle[0], steps.collect::<Vec<_>>().join(" -> "))
    };
    cycles.iter().map(describe).collect()
}

/// The cycle begins with the file that sorts first, so that equal cycles compare equal.
fn cycle_through<'a>(graph: &Graph<'a>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::new();
    let mut chains = VecDeque::from([vec![start]]);
    while let Some(mut chain) = chains.pop_front() {
        for &next in graph[chain.last()?].keys() {
            if next == start {
                let first = (0..chain.len()).min_by_key(|at| chain[*at])?;
                chain.rotate_left(first);
                return Some(chain);
            }
            if seen.insert(next) {
                chains.push_back([&chain[..], &[next]].concat());
            }
        }
    }
    None
}

/// Reads one path, or a tree like `a::{b, c as d}`. Returns each path with the name that it binds.
fn paths<'a>(rest: &mut &[&'a str], mut path: Path<'a>) -> Vec<(&'a str, Path<'a>)> {
    while let [name, "::", after @ ..] = *rest
        && tokens::is_name(name)
    {
        path.push(name);
        *rest = after;
    }
    let last = *rest.split_off_first().unwrap();
    if last == "{" {
        let mut found = Vec::new();
        while rest[0] != "}" {
            found.extend(paths(rest, path.clone()));
            *rest = rest.trim_prefix(&[","]);
        }
        *rest = &rest[1..];
        return found;
    }
    if last != "self" {
        path.push(last);
    }
    if let ["as", alias, after @ ..] = *rest {
        *rest = after;
        return vec![(alias, path)];
    }
    vec![(path[path.len() - 1], path)]
}

// === impl Module ===

impl<'a> Module<'a> {
    fn read(file: &'a File) -> Self {
        let mut module = Self { file: &file.path, ..Self::default() };
        let tokens = tokens::outside_tests(&file.text);
        let (mut rest, mut previous) = (&tokens[..], "");
        while let [token, next, ..] = *rest {
            if token == "use" && next != "<" {
                rest = &rest[if next == "::" { 2 } else { 1 }..];
                let found = paths(&mut rest, Vec::new());
                if !matches!(previous, "pub" | ")") {
                    module.used.extend(found.iter().map(|(_, path)| path.clone()));
                }
                module.imported.extend(found);
            } else if tokens::is_name(token) && next == "::" {
                module.used.extend(paths(&mut rest, Vec::new()).into_iter().map(|(_, path)| path));
            } else {
                let is_call = tokens::is_name(token) && next == "(" && previous != ".";
                if ["struct", "enum", "trait", "type", "fn", "const", "static"].contains(&previous)
                {
                    module.defined.insert(token);
                } else if is_call || token.starts_with(char::is_uppercase) {
                    module.used.push(vec![token]);
                }
                rest = &rest[1..];
            }
            previous = token;
        }
        module
    }

    fn imports_of(&self, name: &str) -> impl Iterator<Item = &Path<'a>> {
        self.imported.iter().filter(move |(bound, _)| *bound == name).map(|(_, path)| path)
    }
}

// === impl Crate ===

impl<'a> Crate<'a> {
    fn read(files: &'a [File]) -> Self {
        let modules = files.iter().filter(|file| !file.is_test()).map(|file| {
            let names = file.path.trim_end_matches(".rs").split('/');
            (names.filter(|name| !matches!(*name, "mod" | "lib")).collect(), Module::read(file))
        });
        Self(modules.collect())
    }

    fn graph(&self) -> Graph<'a> {
        let mut graph = Graph::new();
        for (at, module) in &self.0 {
            let imports = graph.entry(module.file).or_default();
            for (home, name) in module.used.iter().filter_map(|path| self.resolve(at, path, 0)) {
                if !at.starts_with(&home) {
                    imports.entry(self.0[&home].file).or_default().insert(name);
                }
            }
        }
        graph
    }

    /// Finds the item that `path` names in the module `at`, and the module that defines it.
    fn resolve(
        &self,
        at: &[&'a str],
        path: &[&'a str],
        hops: usize,
    ) -> Option<(Path<'a>, &'a str)> {
        let module = self.0.get(at).filter(|_| hops <= MAX_RE_EXPORTS)?;
        let (&name, rest) = path.split_first()?;
        let next = match name {
            "crate" => Vec::new(),
            "self" => at.to_vec(),
            "super" => at.split_last()?.1.to_vec(),
            child => [at, &[child]].concat(),
        };
        if !rest.is_empty() && self.0.contains_key(&next) {
            return self.resolve(&next, rest, hops);
        }
        let follow = |path: Path<'a>| self.resolve(at, &path, hops + 1);
        let named = module.imports_of(name).map(|import| [import, rest].concat());
        let globs = module.imports_of("*").filter(|glob| glob[0] != name);
        let globs = globs.map(|glob| [&glob[..glob.len() - 1], path].concat());
        let own = module.defined.contains(name).then(|| (at.to_vec(), name));
        named.filter_map(follow).chain(own).chain(globs.filter_map(follow)).next()
    }
}
