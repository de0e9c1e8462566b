//! Serves the files of the console, a web page for operators. They hold no data and need no token.

use axum::{
    Router,
    response::{IntoResponse, Response},
    routing::get,
};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use sha2::{Digest, Sha256};

/// A file that is part of the program.
#[derive(Clone, Copy)]
struct Asset {
    path: &'static str,
    content_type: &'static str,
    bytes: &'static [u8],
}

macro_rules! asset {
    ($path:expr, $file:literal, $content_type:literal) => {
        Asset { path: $path, content_type: $content_type, bytes: include_bytes!($file) }
    };
}

macro_rules! script {
    ($file:literal) => {
        asset!(concat!("/console/", $file), $file, "text/javascript; charset=utf-8")
    };
}

macro_rules! style {
    ($file:literal) => {
        asset!(concat!("/console/", $file), $file, "text/css; charset=utf-8")
    };
}

/// Every file of the page.
const ASSETS: &[Asset] = &[
    asset!("/", "index.html", "text/html; charset=utf-8"),
    style!("base.css"),
    style!("console.css"),
    style!("dialogs.css"),
    style!("payments.css"),
    script!("api.js"),
    script!("awaiting.js"),
    script!("banner.js"),
    script!("batch.js"),
    script!("blocked.js"),
    script!("bulk.js"),
    script!("chart.js"),
    script!("charts.js"),
    script!("completed.js"),
    script!("decide.js"),
    script!("dom.js"),
    script!("drafts.js"),
    script!("errors.js"),
    script!("fields.js"),
    script!("focus.js"),
    script!("forms.js"),
    script!("gateway.js"),
    script!("history.js"),
    script!("key.js"),
    script!("keys.js"),
    script!("lookup.js"),
    script!("main.js"),
    script!("payers.js"),
    script!("plot.js"),
    script!("references.js"),
    script!("report.js"),
    script!("rows.js"),
    script!("scales.js"),
    script!("search.js"),
    script!("status.js"),
    script!("story.js"),
    script!("time.js"),
    script!("token.js"),
    script!("unknown.js"),
    script!("update.js"),
    script!("upstreams.js"),
    script!("verdict.js"),
    script!("watched.js"),
    script!("words.js"),
];

/// The page loads nothing from other hosts, runs no inline code, and can't be framed.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
     connect-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; \
     frame-ancestors 'none'";

// === impl Asset ===

impl Asset {
    /// Browsers ask at each load whether a file has changed, so that no old script meets a new API.
    fn respond(self, tag: HeaderValue, request: &HeaderMap) -> Response {
        let lines = request.get_all(header::IF_NONE_MATCH).iter();
        let mut known = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
        let is_known = known.any(|known| {
            let known = known.trim_ascii();
            known.trim_prefix(b"W/") == tag.as_bytes()
        });
        let constant = |name: HeaderName, value| (name, HeaderValue::from_static(value));
        let headers = [
            (header::ETAG, tag),
            constant(header::CONTENT_TYPE, self.content_type),
            constant(header::CACHE_CONTROL, "no-cache"),
            constant(header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
            constant(header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            constant(header::REFERRER_POLICY, "no-referrer"),
        ];
        if is_known {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        (headers, self.bytes).into_response()
    }
}

pub(super) fn router() -> Router {
    ASSETS.iter().fold(Router::new(), |router, asset| {
        let digest = Sha256::digest(asset.bytes);
        let tag = format!("\"{}\"", hex::encode(&digest[..8]));
        let tag = HeaderValue::try_from(tag).expect("hex digits are valid");
        let respond = async move |request: HeaderMap| asset.respond(tag, &request);
        router.route(asset.path, get(respond))
    })
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http::Request;
    use tower::ServiceExt;

    use super::*;

    async fn ask(path: &str, known: &str) -> Response {
        let request = Request::get(path).header(header::IF_NONE_MATCH, known);
        router().oneshot(request.body(Body::empty()).unwrap()).await.unwrap()
    }

    #[tokio::test]
    async fn every_file_has_a_strict_policy_and_is_sent_again_only_if_it_changed() {
        for asset in ASSETS {
            let first = ask(asset.path, "\"other\"").await;
            assert_eq!(first.status(), StatusCode::OK);
            let headers = first.headers();
            assert_eq!(headers["content-type"], asset.content_type);
            assert_eq!(headers["cache-control"], "no-cache");
            assert_eq!(headers["content-security-policy"], CONTENT_SECURITY_POLICY);
            assert_eq!(headers["x-content-type-options"], "nosniff");
            assert_eq!(headers["referrer-policy"], "no-referrer");

            let tag = headers["etag"].to_str().unwrap();
            for known in [tag.to_owned(), format!("\"other\", W/{tag}")] {
                assert_eq!(ask(asset.path, &known).await.status(), StatusCode::NOT_MODIFIED);
            }
        }
    }
}
