//! Finds the key of one operation, in its parameters and its body.

use std::collections::{BTreeMap, BTreeSet};

use http::HeaderName;
use oncegate_core::{domain::IdempotencyKey, settings::cite};

use super::{
    document::Document,
    key::{Key, Names, Ranked},
    part::Part,
    schemas::Schemas,
    search::is_search,
};

const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";

/// What an operation says about its key.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "an operation can have any of them")]
pub(crate) struct Declared {
    pub(crate) key: Option<Key>,
    /// Without a key: why the operation is skipped. With one: what the route doesn't cover.
    pub(super) remark: Option<String>,
    /// Which of several names is its key.
    pub(super) choice: Option<String>,
    /// Its requests may have a key, so a route that needs one is no mistake.
    pub(super) is_unsure: bool,
    /// It has its key only from `--all-writes`, so the API may ignore that key.
    pub(super) has_added_key: bool,
    /// The files describe these requests several times, and only some descriptions have this key.
    pub(super) is_partly_keyed: bool,
    /// It takes no credentials, like a login.
    pub(super) is_public: bool,
    /// It names credentials, or the whole file does.
    pub(super) has_security: bool,
    /// Its body can be multipart.
    pub(super) takes_multipart: bool,
    /// Why a route can't keep its promise for this key.
    pub(super) notes: BTreeSet<&'static str>,
    /// Its other headers in lower case, each with whether it is required.
    pub(super) headers: BTreeMap<String, bool>,
}

const DEPRECATED: &str =
    "its key is deprecated, so clients may leave it out, and their retries then run again";

const SIGNED_BODY: &str = "its body is a JWT, so a retry that is signed anew gets 422; let clients \
    send the same bytes";

/// OpenAPI ignores parameters with these names.
const IGNORED_HEADERS: [&str; 4] = ["accept", "authorization", "content-length", "content-type"];

/// A key, or why a route can't read it.
type Candidate = Result<Key, Unread>;

#[derive(Clone)]
struct Unread {
    reason: String,
    /// Whether there may be a key that a route could read.
    is_unsure: bool,
}

pub(super) struct Finder<'a> {
    document: &'a Document<'a>,
    names: &'a Names,
    schemas: Schemas<'a>,
    /// Among the keys of the current operation.
    deprecated: Vec<Key>,
    /// The names of all keys of the current operation.
    contenders: Ranked<'a>,
}

// === impl Declared ===

impl Declared {
    pub(super) fn unsure(reason: String) -> Self {
        Unread::unsure(reason).into()
    }

    pub(super) fn skip(&mut self, reason: &str) {
        (self.key, self.remark) = (None, Some(reason.to_owned()));
    }

    /// Whether its route must compare bodies by their parts, because a retry has a new boundary. A
    /// route with its key in the body takes no multipart.
    pub(crate) fn compares_parts(&self) -> bool {
        self.takes_multipart && self.key.as_ref().is_some_and(|key| body_with_key(key).is_none())
    }
}

impl From<Unread> for Declared {
    fn from(Unread { reason, is_unsure }: Unread) -> Self {
        Self { remark: Some(reason), is_unsure, ..Self::default() }
    }
}

// === impl Unread ===

impl Unread {
    fn skipped(reason: String) -> Self {
        Self { reason, is_unsure: false }
    }

    fn unsure(reason: String) -> Self {
        Self { reason, is_unsure: true }
    }
}

// === impl Finder ===

impl<'a> Finder<'a> {
    pub(super) fn new(document: &'a Document<'a>, names: &'a Names) -> Self {
        let schemas = Schemas::new(document, names);
        Self { document, names, schemas, deprecated: Vec::new(), contenders: Ranked::new() }
    }

    /// `shared` are the parameters of the operation's `path`.
    pub(super) fn find(&mut self, path: &str, shared: &'a Part, operation: &'a Part) -> Declared {
        let document = self.document;
        let owner = if operation.has("consumes") { operation } else { document.root };
        let consumes: Vec<_> = document.items(owner.get("consumes")).map(Part::text).collect();
        let consumes_multipart = consumes.iter().any(|it| is_multipart(&media_type(it)));
        let (mut candidates, mut parameters, mut bodies) =
            (Vec::new(), BTreeMap::new(), Vec::new());
        let (mut headers, mut takes_multipart) = (BTreeMap::new(), false);
        self.deprecated.clear();
        self.contenders.clear();
        // A parameter of the operation replaces one of the path.
        for parameter in document.items(shared).chain(document.items(operation.get("parameters"))) {
            match document.resolve(parameter) {
                Ok(body) if body.get("in").text().eq_ignore_ascii_case("body") => {
                    let types = if consumes.is_empty() { &[JSON][..] } else { &consumes };
                    let types = types.iter().take_while(|it| document.step(it));
                    bodies = types.map(|it| (media_type(it), body.get("schema"))).collect();
                }
                Ok(parameter) if parameter.get("name").text().is_empty() => {
                    let reason = "a parameter has no `name`; add it".to_owned();
                    candidates.push(Err(Unread::unsure(reason)));
                }
                Ok(parameter) => {
                    let (name, place) = (parameter.get("name").text(), parameter.get("in").text());
                    if !document.step(name) || !document.step(place) {
                        break;
                    }
                    // Swagger 2.0 has a parameter for each field of a form.
                    takes_multipart |= place.eq_ignore_ascii_case("formData")
                        && (consumes_multipart || parameter.get("type").text() == "file");
                    let (rank, name) = (self.names.rank(name), name.to_lowercase());
                    match (rank, &*place.to_lowercase()) {
                        (_, "querystring") => candidates.extend(self.query_string(parameter)),
                        (Some(rank), place) => {
                            parameters.insert((rank, place.to_owned(), name), parameter);
                        }
                        (None, "header") if !IGNORED_HEADERS.contains(&&*name) => {
                            headers.insert(name, parameter.get("required").is_true());
                        }
                        (None, _) => {}
                    }
                }
                Err(reason) => candidates.push(Err(Unread::unsure(reason))),
            }
        }
        let has_form = consumes.is_empty() || consumes.iter().any(|it| media_type(it) == FORM);
        candidates.extend(parameters.into_values().map(|it| self.parameter(it, has_form)));
        match document.resolve(operation.get("requestBody")) {
            Ok(body) => {
                for (name, media) in document.members(body.get("content")) {
                    // A reference that can't be followed is reported like one of a schema.
                    let schema = document.resolve(media).map_or(media, |it| it.get("schema"));
                    bodies.push((media_type(name), schema));
                }
            }
            Err(reason) => candidates.push(Err(Unread::unsure(reason))),
        }
        takes_multipart |= bodies.iter().any(|(media, _)| is_multipart(media));
        bodies.sort_by_key(|(media, _)| media != JSON);
        candidates.extend(bodies.iter().filter_map(|(media, schema)| self.body(media, schema)));
        let id = Some(operation.get("operationId").text()).filter(|id| document.step(id));
        if is_search(path, id.unwrap_or_default()) {
            candidates = candidates.into_iter().map(|it| it.and_then(unless_filter)).collect();
        }

        let is_own = matches!(operation.get("security"), Part::List(_));
        let has_security = !document
            .items(if is_own { operation } else { document.root }.get("security"))
            .all(|it| matches!(it, Part::Object(schemes) if schemes.is_empty()));
        let is_public = is_own && !has_security;
        let mut declared =
            Declared { is_public, has_security, takes_multipart, headers, ..choose(&candidates) };
        if bodies.iter().any(|(media, _)| media.ends_with("jwt") || media.ends_with("/jose")) {
            declared.notes.insert(SIGNED_BODY);
        }
        if let Some(key) = &mut declared.key {
            if self.deprecated.iter().any(|it| it.is_read_by(key)) {
                declared.notes.insert(DEPRECATED);
            }
            declared.choice = self.names.choice(key, &self.contenders);
            key.is_borrowed = id.is_some_and(|id| self.names.is_borrowed_by(id));
            if let Some(read) = body_with_key(key)
                && let Some((other, _)) = bodies.iter().find(|(media, _)| media != read)
            {
                let other = cite(other);
                declared.remark = Some(format!("bodies must be `{read}`, and {other} gets 400"));
            }
        }
        declared
    }

    fn parameter(&mut self, parameter: &'a Part, has_form: bool) -> Candidate {
        let name = parameter.get("name").text();
        self.contenders.extend(self.names.rank(name).map(|rank| (rank, name)));
        let key = Key {
            required: parameter.get("required").is_true(),
            max_length: self.schemas.max_length(&[parameter, parameter.get("schema")]),
            ..Key::default()
        };
        let candidate = match &*parameter.get("in").text().to_lowercase() {
            "header" => match name.trim().parse::<HeaderName>() {
                Ok(name) => Ok(Key { header: Some(name.to_string()), ..key }),
                Err(_) => Err(Unread::unsure(format!(
                    "{} can't be a header; correct the name",
                    cite(name)
                ))),
            },
            "query" => Ok(Key { from: Some(format!("query:{name}")), ..key }),
            "path" => Ok(Key { from: Some(format!("path:{name}")), required: true, ..key }),
            "formdata" if has_form => Ok(Key { from: Some(format!("form:{name}")), ..key }),
            "formdata" => Err(unsupported("multipart/form-data")),
            other => Err(unsupported(other)),
        };
        if self.schemas.is_deprecated(&[parameter, parameter.get("schema")]) {
            self.deprecated.extend(candidate.iter().cloned());
        }
        candidate
    }

    /// In OpenAPI 3.2, one parameter can describe the whole query like a form.
    fn query_string(&mut self, parameter: &'a Part) -> Option<Candidate> {
        let candidate = self.body(FORM, parameter.get("content").get(FORM).get("schema"))?;
        let in_query = |from: String| from.replacen("form:", "query:", 1);
        Some(candidate.map(|key| Key { from: key.from.map(in_query), ..key }))
    }

    fn body(&mut self, media: &str, schema: &'a Part) -> Option<Candidate> {
        let member = match self.schemas.key(schema) {
            Ok(member) => member?,
            Err(reason) => return Some(Err(Unread::unsure(reason))),
        };
        if !member.names.iter().flatten().all(|name| self.document.step(name)) {
            return None;
        }
        if !member.is_of_items() {
            self.contenders.extend(&member.contenders);
        }
        let shown = cite(&member.pointer());
        let from = match (media, &*member.names) {
            _ if member.is_of_items() => Err(Unread::skipped(format!(
                "only its items have keys, in {shown}, and the request has none"
            ))),
            _ if member.has_rival => Err(Unread::unsure(format!(
                "{shown} is one of several keys; write a route with the right one"
            ))),
            (JSON, _) => Ok(member.pointer()),
            (FORM, [Some(name)]) => Ok(format!("form:{name}")),
            (FORM, _) => Err(Unread::unsure(format!(
                "{shown} is nested in a form; write a route for its field"
            ))),
            _ => Err(unsupported(media)),
        };
        let (required, max_length) = (member.required, member.max_length);
        let key = from.map(|from| Key { from: Some(from), required, max_length, ..Key::default() });
        self.deprecated.extend(key.iter().filter(|_| member.is_deprecated).cloned());
        Some(key)
    }
}

/// A route reads one header and one other place. A key that each request has is enough by itself.
/// One in the path is the last choice, because it allows only one request for its resource.
fn choose(candidates: &[Candidate]) -> Declared {
    let has_other = candidates.iter().flatten().any(|key| key.placeholder().is_none());
    let keys =
        || candidates.iter().flatten().filter(|key| !has_other || key.placeholder().is_none());
    let key = keys().find(|key| key.required).cloned().or_else(|| {
        match (keys().find(|key| key.header.is_some()), keys().find(|key| key.from.is_some())) {
            (Some(header), Some(other)) => Some(Key {
                header: header.header.clone(),
                max_length: header.max_length.zip(other.max_length).map(|(a, b)| a.max(b)),
                ..other.clone()
            }),
            (header, other) => header.or(other).cloned(),
        }
    });
    let unreadable = candidates.iter().find_map(|it| it.as_ref().err()).cloned();
    let Some(mut key) = key else { return unreadable.map_or_default(Declared::from) };
    key.max_length = key.max_length.map(|length| length.clamp(1, IdempotencyKey::MAX_LENGTH));
    let remark = candidates
        .iter()
        .flatten()
        .find(|it| !it.is_read_by(&key))
        .map(Key::unread)
        .or_else(|| Some(unreadable?.reason));
    Declared { remark: remark.filter(|_| !key.required), key: Some(key), ..Declared::default() }
}

/// In a search, an optional field of the body names the payment to find. As a key, it would replay
/// "nothing found" after the payment.
fn unless_filter(key: Key) -> Candidate {
    if key.required || body_with_key(&key).is_none() {
        return Ok(key);
    }
    Err(Unread::skipped(format!(
        "it looks like a search, so the optional {key} in its body counts as a filter, not as a key; \
         if it changes something, write a route that reads that field"
    )))
}

/// The type that a body must have, if the key is read from it.
fn body_with_key(key: &Key) -> Option<&'static str> {
    let from = key.from.as_deref()?;
    if from.starts_with('/') { Some(JSON) } else { from.starts_with("form:").then_some(FORM) }
}

fn is_multipart(media: &str) -> bool {
    media.starts_with("multipart/")
}

fn unsupported(place: &str) -> Unread {
    Unread::skipped(format!("its key is in {}, where the gateway reads no keys", cite(place)))
}

/// Without parameters, and with one name for all kinds of JSON.
fn media_type(written: &str) -> String {
    let name = written.split(';').next().unwrap_or_default().trim().to_lowercase();
    let is_json = name.ends_with("/json") || name.ends_with("+json") || name == "*/*";
    if is_json { JSON.to_owned() } else { name }
}
