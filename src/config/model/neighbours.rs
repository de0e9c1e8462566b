//! Names the addresses that the gateway refuses because they resemble a protected path.

use oncegate_core::{domain::Code, settings::visible};
use oncegate_tower::routing::pattern::PathPattern;

use super::{Config, Route};

const INDEX: &str = "/index.php";

// === impl Config ===

impl Config {
    /// The note of `init` about the first route that it has written for the user's own API.
    pub(crate) fn note_refused(&self, is_new: impl Fn(&Route) -> bool) -> String {
        let route = self.routes.iter().find(|it| is_new(it));
        let own = route.filter(|it| !self.upstream_of(it).rewrite.names_endpoint);
        let text = own.and_then(|it| self.refused_beside(it, it.matching.paths.first()?));
        text.map_or_default(|text| format!("note: {text}\n"))
    }

    /// Two sentences about the addresses that a `path` of the `route` takes from the API. `None` if
    /// the router refuses none of those that APIs commonly have.
    fn refused_beside(&self, route: &Route, path: &PathPattern) -> Option<String> {
        let (finder, method) = (self.finder(), route.keyed_methods().first()?);
        let host = route.matching.host.as_deref().unwrap_or_default();
        let is_refused = |address: &String| {
            let sent = PathPattern::template(address)
                .map_or_else(|_| address.clone(), |it| it.filled("1"));
            finder.select(method, host, &sent).is_err_and(|it| it.code == Some(Code::BadRequest))
        };
        let quoted = |text: &str| format!("`{}`", visible(text));
        let refused = neighbours(path.text()).into_iter().filter(is_refused);
        let refused: Vec<_> = refused.map(|address| quoted(&address)).collect();
        (!refused.is_empty()).then(|| {
            format!(
                "{method} to {} and similar addresses gets 400, because some servers take them for \
                 {}. If your API has such an address, add it to the route's `{}`, or give it an \
                 earlier route of its own (docs/reference/route-matching.md).",
                refused.join(", "),
                quoted(path.text()),
                route.matching.path_field(),
            )
        })
    }
}

/// The path with and without its file extension and PHP's index.
fn neighbours(path: &str) -> Vec<String> {
    let path = path.trim_end_matches('/');
    if let Some(folder) = path.strip_suffix(INDEX) {
        return vec![format!("{folder}/")];
    }
    let other_script = match path.split_once(&format!("{INDEX}/")) {
        Some((folder, rest)) => format!("{folder}/{rest}"),
        None => format!("{INDEX}{path}"),
    };
    let stem = path.rsplit_once('.').filter(|(_, extension)| !extension.contains('/'));
    let formats = match stem {
        Some((stem, _)) => vec![stem.to_owned(), format!("{stem}.json"), format!("{stem}.xml")],
        None => vec![format!("{path}.json")],
    };
    formats.into_iter().chain([other_script]).filter(|it| it.starts_with('/')).collect()
}
