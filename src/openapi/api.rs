//! Collects the operations of one or more files.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, btree_map::Entry},
    path::PathBuf,
};

use http::{Method, Uri};
use oncegate_core::{
    settings::{cite, visible},
    text,
};

use super::{
    OpenApiError,
    callers::{Callers, Credentials},
    declared::{Declared, Finder},
    document::Document,
    key::{DEFAULT_HEADER, Key, Names, plain},
    notes,
    operation::Operation,
    part::Part,
    servers::Servers,
};

const MAX_FILE_BYTES: u64 = 32 << 20;

/// An operation counts once for each base path.
const MAX_OPERATIONS: usize = 100_000;

const METHODS: [Method; 8] = [
    Method::POST,
    Method::PUT,
    Method::PATCH,
    Method::DELETE,
    Method::GET,
    Method::HEAD,
    Method::OPTIONS,
    Method::TRACE,
];

/// Amazon's API Gateway applies it to each method that has no operation of its own.
const ANY_METHOD: &str = "x-amazon-apigateway-any-method";

const PUBLIC: &str = "has `security: []`, like a login, so --all-writes leaves it out; if its retries \
    must not run, protect it with a route of its own";

const NO_SECURITY: &str = "has no `security`, but --all-writes protects it; if its callers have no \
    credentials yet, as at a login, they get 400, so give it `security: []`";

/// What the user adds to the files.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Options<'a> {
    /// More names of keys.
    pub(crate) keys: &'a [String],
    /// Replaces those of all servers.
    pub(crate) base_path: Option<&'a str>,
}

/// What the files say about an API.
#[derive(Debug, Default)]
pub(crate) struct Api {
    credentials: Credentials,
    /// By the shape of their path, and their method. So the order in a file makes no difference.
    pub(crate) operations: BTreeMap<(String, String), Operation>,
    /// Paths whose operations are unknown, each with the reason.
    pub(super) unreadable: Vec<String>,
    /// The writes that those paths may have, on their file's first server.
    pub(super) unread_operations: Vec<Operation>,
    pub(crate) hosts: BTreeSet<String>,
    key_names: BTreeSet<String>,
    described: usize,
}

// === impl Api ===

impl Api {
    pub(crate) fn load(files: &[PathBuf], options: Options<'_>) -> Result<Self, OpenApiError> {
        let mut api = Self::default();
        for file in files {
            let read = text::read(file, MAX_FILE_BYTES);
            let file = file.display();
            let added = match read {
                Ok(None) => {
                    Err(format!("{file}: is over 32 MiB; split it, or remove its examples"))
                }
                Ok(Some(bytes)) => api.add(&file.to_string(), &bytes, options),
                Err(error) => Err(format!(
                    "{file}: cannot be read: {error}; name a local file that this user can read"
                )),
            };
            added.map_err(|text| OpenApiError::Unreadable(visible(&text)))?;
        }
        // A misspelled name would leave its operations unprotected.
        match options.keys.iter().find(|name| !api.key_names.contains(&plain(name))) {
            Some(name) => Err(OpenApiError::UnusedKey(visible(&cite(name)))),
            None => Ok(api),
        }
    }

    /// Whether any operation declares a key in a place that routes can read.
    pub(crate) fn has_keys(&self) -> bool {
        self.operations.values().any(|it| it.declared.key.is_some())
    }

    /// Gives the usual header to each POST and PATCH that has no key, unless it has no caller.
    pub(crate) fn protect_all_writes(&mut self, required: bool) {
        let key = Key { header: Some(DEFAULT_HEADER.to_owned()), required, ..Key::default() };
        for operation in self.operations.values_mut().filter(|it| it.is_keyless_write()) {
            let declared = &mut operation.declared;
            if declared.is_public {
                (declared.remark, declared.is_unsure) = (Some(PUBLIC.to_owned()), true);
                continue;
            }
            if !declared.has_security {
                declared.notes.insert(NO_SECURITY);
            }
            (declared.key, declared.remark, declared.is_unsure) = (Some(key.clone()), None, false);
            declared.has_added_key = true;
        }
    }

    /// Names the protected operations that declare no key themselves. `None` if there are none.
    pub(crate) fn added_keys(&self) -> Option<String> {
        let routed = self.operations.values().filter(|it| it.pattern.is_ok());
        let added: Vec<_> = routed.filter(|it| it.declared.has_added_key).collect();
        (!added.is_empty()).then(|| notes::listed(&added))
    }

    /// How callers identify themselves to the operations with a key.
    pub(crate) fn callers(&self) -> Callers<'_> {
        let keyed = self.operations.values().filter(|it| it.declared.key.is_some());
        Callers::new(&self.credentials, keyed.map(|it| &it.declared.headers))
    }

    /// The gateway puts the path of an endpoint before each request's, so it must not be in both.
    pub(crate) fn upstream_mistake(&self, upstream: &str) -> Option<String> {
        let url = upstream.parse::<Uri>().ok()?;
        let base = url.path().trim_end_matches('/');
        self.operations.values().any(|operation| operation.is_below(base)).then(|| {
            format!(
                "the API would get {} twice, because its paths begin with it; write the URL without \
                 a path, or `--base-path /` if clients leave it out",
                cite(base)
            )
        })
    }

    pub(crate) fn add(
        &mut self,
        file: &str,
        bytes: &[u8],
        options: Options<'_>,
    ) -> Result<(), String> {
        let root = Part::parse(bytes).map_err(|text| format!("{file}:{text}"))?;
        self.read(&Document::new(&root, bytes.len()), options).map_err(|it| format!("{file}: {it}"))
    }

    fn read(&mut self, document: &Document<'_>, options: Options<'_>) -> Result<(), String> {
        check_version(document.root)?;
        self.credentials.add(document);
        let mut servers = Servers::of(document);
        self.hosts.extend(servers.iter().flat_map(|it| it.hosts.clone()));
        if let Some(base) = options.base_path {
            servers = Ok(Servers::at("", base));
        }
        let (servers, names, before) = (servers?, Names::with(options.keys), self.described);
        let mut finder = Finder::new(document, &names);
        // Azure's files have a second list, for paths that differ only in their query.
        let [paths, more] =
            ["paths", "x-ms-paths"].map(|it| document.resolve(document.root.get(it)));
        let paths = paths?.members().iter().chain(more?.members());
        for (path, written) in paths.filter(|(path, _)| !path.starts_with("x-")) {
            let item = document.resolve(written).unwrap_or_else(|reason| {
                self.unreadable.push(format!("{}: {reason}", cite(path)));
                self.add_unread(&servers, path, written);
                written
            });
            // What stands beside a `$ref` counts, too.
            let field = |name: &str| if written.has(name) { written } else { item }.get(name);
            for (method, operation) in operations(document, field) {
                let (operation, declared) = match document.resolve(operation) {
                    Ok(operation) => (operation, finder.find(path, field("parameters"), operation)),
                    Err(reason) => (operation, Declared::unsure(reason)),
                };
                let own = [operation.get("servers"), field("servers")]
                    .into_iter()
                    .find(|list| !list.items().is_empty() && options.base_path.is_none())
                    .map(|list| Servers::read(document, list))
                    .transpose()?;
                let bases = own.as_ref().unwrap_or(&servers).bases.iter();
                let path = path.trim().trim_start_matches('/');
                for base in bases.take_while(|base| document.step(&format!("{base}/{path}"))) {
                    self.insert(Operation::new(method.clone(), base, path, declared.clone()))?;
                }
            }
            if document.is_exhausted() {
                return Err(format!(
                    "at {}: references and variables expand too far for a file of this size; write \
                     shorter chains of `$ref` and `allOf`",
                    cite(path)
                ));
            }
        }
        self.key_names.extend(names.found());
        self.share_templates();
        if self.described == before {
            let empty =
                "`paths` has no operations; name the file that describes the API's requests";
            return Err(self.unreadable.pop().unwrap_or_else(|| empty.to_owned()));
        }
        Ok(())
    }

    /// `written` is what stands beside the path's `$ref`.
    fn add_unread(&mut self, servers: &Servers, path: &str, written: &Part) {
        let Some(base) = servers.bases.first() else { return };
        let path = path.trim().trim_start_matches('/');
        for method in METHODS {
            if !method.is_safe() && !written.has(&method.as_str().to_lowercase()) {
                let operation = Operation::new(method, base, path, Declared::default());
                self.unread_operations.push(operation);
            }
        }
    }

    /// `/orders({id})` and `/payments({id})` get one route. It must not refuse the requests of either.
    fn share_templates(&mut self) {
        let mut sharing = HashMap::<_, Vec<_>>::new();
        for Operation { method, pattern, declared, .. } in self.operations.values_mut() {
            if let Ok(pattern) = pattern {
                sharing.entry((&*method, pattern.example())).or_default().push(&mut declared.key);
            }
        }
        for keys in sharing.into_values() {
            if keys.array_windows().any(|[one, next]| one != next) {
                keys.into_iter().flatten().for_each(|key| key.required = false);
            }
        }
    }

    fn insert(&mut self, operation: Operation) -> Result<(), String> {
        self.described += 1;
        if self.described > MAX_OPERATIONS {
            return Err(format!(
                "has over {MAX_OPERATIONS} operations on all its servers; split it, or write \
                 --base-path"
            ));
        }
        if operation.has_undecoded_byte() {
            return Err(format!(
                "{}: is not UTF-8; save the file as UTF-8",
                cite(&operation.to_string())
            ));
        }
        if let Some(character) = operation.invisible_character() {
            return Err(format!(
                "{}: its path or its key has the invisible character U+{:04X}; remove it",
                cite(&operation.to_string()),
                u32::from(character)
            ));
        }
        match self.operations.entry((operation.shape(), operation.method.to_string())) {
            Entry::Vacant(entry) => drop(entry.insert(operation)),
            Entry::Occupied(entry) => entry.into_mut().join(operation.declared),
        }
        Ok(())
    }
}

/// The operations of a path with these fields.
fn operations<'a>(
    document: &Document<'a>,
    field: impl Fn(&str) -> &'a Part,
) -> Vec<(Method, &'a Part)> {
    let usual = METHODS.into_iter().filter_map(|method| {
        let any = if method.is_safe() { &Part::Missing } else { field(ANY_METHOD) };
        let spellings = [field(&method.as_str().to_lowercase()), field(method.as_str()), any];
        Some((method, spellings.into_iter().find(|it| **it != Part::Missing)?))
    });
    // The method becomes a part of a route's name.
    let others = document.members(field("additionalOperations"));
    let others = others.filter(|(name, _)| name.bytes().all(|byte| byte.is_ascii_alphabetic()));
    usual.chain(others.filter_map(|(name, it)| Some((name.parse().ok()?, it)))).collect()
}

fn check_version(root: &Part) -> Result<(), String> {
    let version = root.get(if root.has("openapi") { "openapi" } else { "swagger" }).text();
    let wrong = match version.split('.').take(2).collect::<Vec<_>>()[..] {
        ["2" | "3"] | ["2" | "3", "0"] | ["3", "1" | "2"] => return Ok(()),
        [""] => "has neither `openapi` nor `swagger` at the top".to_owned(),
        _ => format!("has the version {}", cite(version)),
    };
    Err(format!("{wrong}; name a file in OpenAPI 3.0 to 3.2, or in Swagger 2.0"))
}
