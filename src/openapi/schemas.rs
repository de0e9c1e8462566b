//! Finds the key in the schema of a body.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ptr,
};

use super::{
    document::{Document, MAX_CHAIN},
    key::{Names, Ranked},
    part::Part,
};

/// How many names lead to a key at most. `/order/idempotency_key` has two.
const MAX_LEVELS: usize = 3;

const COMBINATIONS: [&str; 3] = ["allOf", "anyOf", "oneOf"];

/// A member that has the name of a key.
#[derive(Clone, Debug)]
pub(super) struct Member<'a> {
    /// The names that lead to it. `None` stands for each item of a list or a map.
    pub(super) names: Vec<Option<&'a str>>,
    pub(super) required: bool,
    pub(super) max_length: Option<usize>,
    pub(super) is_deprecated: bool,
    /// Another member is as likely to be the key.
    pub(super) has_rival: bool,
    /// Its name, and those of the members that it has won against.
    pub(super) contenders: Ranked<'a>,
    rank: usize,
}

/// An error says why a key can't be ruled out.
type Found<'a> = Result<Option<Member<'a>>, String>;

pub(super) struct Schemas<'a> {
    document: &'a Document<'a>,
    names: &'a Names,
    /// Each schema is searched once for each level, however many others refer to it.
    known: HashMap<(*const Part, usize), Found<'a>>,
}

// === impl Schemas ===

impl<'a> Schemas<'a> {
    pub(super) fn new(document: &'a Document<'a>, names: &'a Names) -> Self {
        Self { document, names, known: HashMap::new() }
    }

    /// The key that is nearest to the top.
    pub(super) fn key(&mut self, schema: &'a Part) -> Found<'a> {
        self.within(schema, MAX_LEVELS)
    }

    /// The largest limit in these schemas of one value, so that no valid key is refused.
    pub(super) fn max_length(&self, schemas: &[&'a Part]) -> Option<usize> {
        self.parts(schemas).0.iter().filter_map(|part| part.get("maxLength").count()).max()
    }

    pub(super) fn is_deprecated(&self, schemas: &[&'a Part]) -> bool {
        self.parts(schemas).0.iter().any(|part| part.get("deprecated").is_true())
    }

    fn within(&mut self, mut schema: &'a Part, levels: usize) -> Found<'a> {
        if !COMBINATIONS.iter().chain(&["properties", "required"]).any(|name| schema.has(name)) {
            schema = self.document.target(schema)?.unwrap_or(schema);
        }
        let id = (ptr::from_ref(schema), levels);
        if let Some(found) = self.known.get(&id) {
            return found.clone();
        }
        let found = self.search(schema, levels);
        self.known.insert(id, found.clone());
        found
    }

    fn search(&mut self, schema: &'a Part, levels: usize) -> Found<'a> {
        let (parts, mut unreadable) = self.parts(&[schema]);
        let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for part in parts {
            for (name, member) in self.document.members(part.get("properties")) {
                members.entry(Some(name)).or_default().push(member);
            }
            for each in ["items", "additionalProperties"].into_iter().filter(|it| part.has(it)) {
                members.entry(None).or_default().push(part.get(each));
            }
        }
        let mut found = Vec::new();
        for (name, schemas) in members {
            if let Some(rank) = name.and_then(|name| self.names.rank(name)) {
                found.extend(self.member(name, rank, &schemas));
            } else if levels > 1 && !schemas.iter().any(|it| it.get("readOnly").is_true()) {
                for inner in schemas {
                    match self.within(inner, levels - 1) {
                        Ok(inner) => found.extend(inner.map(|member| member.below(name))),
                        Err(reason) => unreadable = unreadable.or(Some(reason)),
                    }
                }
            }
        }
        let Some(mut best) = found.iter().min_by_key(|it| it.order()).cloned() else {
            return unreadable.map_or(Ok(None), Err);
        };
        best.has_rival |=
            found.iter().any(|it| it.order() == best.order() && it.names != best.names);
        let others = found.iter().filter(|it| !it.is_of_items());
        best.contenders.extend(others.flat_map(|it| &it.contenders));
        best.required &=
            best.names[0].is_some_and(|name| self.requires(schema, name, 0, &mut HashMap::new()));
        Ok(Some(best))
    }

    /// `None` if only responses have the member.
    fn member(&self, name: Option<&'a str>, rank: usize, all: &[&'a Part]) -> Option<Member<'a>> {
        let (parts, _) = self.parts(all);
        let is = |flag| parts.iter().any(|part| part.get(flag).is_true());
        let mut types = parts.iter().flat_map(|part| self.document.items(part.get("type")));
        let required = !is("nullable") && types.all(|it| it.text() != "null");
        let (names, max_length) = (vec![name], self.max_length(all));
        let is_deprecated = is("deprecated");
        let contenders = Ranked::from([(rank, name?)]);
        let member = Member {
            names,
            required,
            max_length,
            is_deprecated,
            has_rival: false,
            contenders,
            rank,
        };
        (!is("readOnly")).then_some(member)
    }

    /// The schemas with all that they refer to and combine, and why one of those can't be read.
    fn parts(&self, schemas: &[&'a Part]) -> (Vec<&'a Part>, Option<String>) {
        let (mut open, mut seen) = (schemas.to_vec(), HashSet::new());
        let (mut parts, mut unreadable) = (Vec::new(), None);
        while let Some(part) = open.pop() {
            if !seen.insert(ptr::from_ref(part)) {
                continue;
            }
            parts.push(part);
            open.extend(COMBINATIONS.iter().flat_map(|name| self.document.items(part.get(name))));
            match self.document.target(part) {
                Ok(target) => open.extend(target),
                Err(reason) => unreadable = Some(reason),
            }
        }
        (parts, unreadable)
    }

    /// Whether each valid body has the member. In doubt it doesn't, so that no valid request is refused.
    fn requires(
        &self,
        schema: &'a Part,
        name: &str,
        depth: usize,
        known: &mut HashMap<*const Part, bool>,
    ) -> bool {
        let id = ptr::from_ref(schema);
        if depth > MAX_CHAIN || known.contains_key(&id) {
            return known.get(&id) == Some(&true);
        }
        // A cycle finds this entry.
        known.insert(id, false);
        let items = |list| self.document.items(schema.get(list));
        let mut inner = |part| self.requires(part, name, depth + 1, known);
        let required = items("required").any(|it| it.text() == name)
            || items("allOf").chain(self.document.target(schema).ok().flatten()).any(&mut inner)
            || ["anyOf", "oneOf"]
                .into_iter()
                .any(|list| items(list).next().is_some() && items(list).all(&mut inner));
        known.insert(id, required);
        required
    }
}

// === impl Member ===

impl<'a> Member<'a> {
    pub(super) fn pointer(&self) -> String {
        let escaped = |name: &str| name.replace('~', "~0").replace('/', "~1");
        self.names.iter().flat_map(|name| ["/".to_owned(), escaped(name.unwrap_or("*"))]).collect()
    }

    pub(super) fn is_of_items(&self) -> bool {
        self.names.contains(&None)
    }

    fn below(mut self, name: Option<&'a str>) -> Self {
        self.names.insert(0, name);
        self
    }

    fn order(&self) -> (bool, usize, usize) {
        (self.is_of_items(), self.names.len(), self.rank)
    }
}
