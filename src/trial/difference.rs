//! Names the parts in which two requests differ for their route, but never their values.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use http::{
    HeaderName, Request,
    header::{AUTHORIZATION, CONTENT_LENGTH, HOST},
};
use oncegate_core::domain::{
    BodyMode, Caller, CallerRule, Ignored, Json, Recipe, ScopePart, without_bom,
};
use oncegate_tower::idempotency::{Protection, identify::KeyKind};

use super::{
    body::{self, Fields, Part},
    names::{MAX_LISTED, shown},
    routed::Routed,
};

/// What differs.
#[derive(Default)]
pub(super) struct Parts {
    pub(super) named: Vec<Part>,
    /// Further values in JSON. Each pointer would repeat the names above its value, which can be long.
    pub(super) unnamed: usize,
}

/// What makes two requests of two callers.
pub(super) fn of_callers(rules: &Protection, sent: [&Routed<'_>; 2]) -> Vec<String> {
    let differs = |part: &&ScopePart| {
        let rule = CallerRule::new(vec![(*part).clone()], false);
        let [one, other] =
            sent.map(|it| rule.identify(Caller::from(it.request.headers()), &it.claims));
        one != other
    };
    let parts = rules.scope.parts().iter().filter(differs);
    let mut names: Vec<_> = parts.map(|part| part.identity.as_str().to_owned()).collect();
    // Without a claim, `keyless` also compares the credentials.
    if sent[0].kind() == Some(KeyKind::Content)
        && rules.scope.claims().next().is_none()
        && rules.scope.headers().all(|name| name != AUTHORIZATION)
        && has_other_lines(sent.map(|it| &it.request), &AUTHORIZATION)
    {
        names.push(AUTHORIZATION.to_string());
    }
    names
}

/// All that differs, whether the route compares it or not.
pub(super) fn of_requests(sent: [&Routed<'_>; 2]) -> Vec<String> {
    let requests @ [one, other] = sent.map(|it| &it.request);
    let parts = [
        ("the path", one.uri().path() != other.uri().path()),
        ("the query", one.uri().query() != other.uri().query()),
        ("the body", one.body() != other.body()),
    ];
    let names = one.headers().keys().chain(other.headers().keys());
    let names = names.filter(|name| *name != CONTENT_LENGTH && has_other_lines(requests, name));
    let headers: BTreeSet<_> = names.map(HeaderName::as_str).collect();
    let headers = headers.into_iter().map(|name| format!("the header {}", shown(name)));
    parts.into_iter().filter(|it| it.1).map(|it| it.0.to_owned()).chain(headers).collect()
}

/// What differs among the parts that `recipe` compares.
pub(super) fn of_content(recipe: &Arc<Recipe>, sent: [&Routed<'_>; 2]) -> Parts {
    let requests @ [one, other] = sent.map(|it| &it.request);
    let hosts =
        requests.map(|it| it.headers().get(HOST).map(|it| it.as_bytes().to_ascii_lowercase()));
    let head = [
        (Part::Other("the method"), one.method() != other.method()),
        (Part::Host, recipe.authority && hosts[0] != hosts[1]),
        (Part::Other("the path"), one.uri().path() != other.uri().path()),
    ];
    let mut parts: Vec<_> = head.into_iter().filter(|it| it.1).map(|it| it.0).collect();
    if one.uri().query() != other.uri().query() {
        let queries = requests
            .map(|it| body::fields(Ignored::QUERY, it.uri().query().unwrap_or("").as_bytes()));
        let spelling = Part::Other("the spelling of the query");
        parts.extend(counted(recipe, unequal(&queries), Some(spelling)));
    }
    let headers = recipe.headers.iter().filter(|name| has_other_lines(requests, name));
    parts.extend(headers.cloned().map(Part::Header));
    let [own, theirs] = requests.map(|it| recipe.other_headers(it.headers()));
    let others = own.keys().chain(theirs.keys()).filter(|it| own.get(*it) != theirs.get(*it));
    let others = others.collect::<BTreeSet<_>>().into_iter().filter_map(|it| it.parse().ok());
    parts.extend(others.filter(|it: &HeaderName| !recipe.headers.contains(it)).map(Part::Header));
    if recipe.mode == BodyMode::None || one.body() == other.body() {
        return Parts { named: parts, unnamed: 0 };
    }
    let Parts { named, unnamed } = of_bodies(recipe, requests);
    parts.extend(named);
    Parts { named: parts, unnamed }
}

fn of_bodies(recipe: &Arc<Recipe>, requests: [&Request<Bytes>; 2]) -> Parts {
    let is_parsed =
        recipe.mode != BodyMode::Raw && requests.iter().all(|it| body::is_read(recipe, it));
    let spelling = (!is_parsed).then_some(Part::Spelling);
    let named = if let [Some(one), Some(other)] = requests.map(json) {
        let mut found = Parts::default();
        walk([Some(&one), Some(&other)], &mut String::new(), recipe, &mut found);
        if !found.named.is_empty() {
            return found;
        }
        counted(recipe, Vec::new(), spelling)
    } else if let [Some(one), Some(other)] = requests.map(body::multipart) {
        let [own, theirs] = requests.map(|it| body::boundary(it).map(|(text, _)| text));
        let spelling = spelling.map(|it| if own == theirs { it } else { Part::Boundary });
        counted(recipe, unequal(&[one, other]), spelling)
    } else if let [Some(one), Some(other)] = requests.map(body::form) {
        counted(recipe, unequal(&[one, other]), spelling)
    } else {
        vec![Part::Other("the body")]
    };
    Parts { named, unnamed: 0 }
}

/// Leaves out the ignored `names`. If there are no names at all, only the `spelling` can differ.
fn counted(recipe: &Recipe, names: Vec<String>, spelling: Option<Part>) -> Vec<Part> {
    if names.is_empty() {
        return spelling.into_iter().collect();
    }
    let names = names.into_iter().filter(|name| !recipe.ignores(name));
    names.map(Part::Field).collect()
}

fn has_other_lines([one, other]: [&Request<Bytes>; 2], name: &HeaderName) -> bool {
    one.headers().get_all(name) != other.headers().get_all(name)
}

fn json(request: &Request<Bytes>) -> Option<Json> {
    Json::parse(without_bom(request.body()))
}

/// Collects the values below `pointer` that differ. The parser has limited the depth.
fn walk(values: [Option<&Json>; 2], pointer: &mut String, recipe: &Recipe, found: &mut Parts) {
    if recipe.ignores(pointer) {
        return;
    }
    let length = pointer.len();
    match values {
        [Some(Json::Object(one)), Some(Json::Object(other))] => {
            for name in one.keys().chain(other.keys()).collect::<BTreeSet<_>>() {
                pointer.extend(["/", &name.replace('~', "~0").replace('/', "~1")]);
                walk([one.get(name), other.get(name)], pointer, recipe, found);
                pointer.truncate(length);
            }
        }
        [Some(Json::Array(one)), Some(Json::Array(other))] => {
            for index in 0..one.len().max(other.len()) {
                pointer.extend(["/", &index.to_string()]);
                walk([one.get(index), other.get(index)], pointer, recipe, found);
                pointer.truncate(length);
            }
        }
        [one, other] if one == other => {}
        _ if found.named.len() == MAX_LISTED => found.unnamed += 1,
        _ if pointer.is_empty() => found.named.push(Part::Other("the body")),
        _ => found.named.push(Part::Pointer(pointer.clone())),
    }
}

fn unequal([one, other]: &[Fields; 2]) -> Vec<String> {
    let names: BTreeSet<_> = one.keys().chain(other.keys()).collect();
    names.into_iter().filter(|name| one.get(*name) != other.get(*name)).cloned().collect()
}
