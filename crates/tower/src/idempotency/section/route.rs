//! The settings of a route that a layer has, too.

use http::Method;
use oncegate_core::{
    settings::{Field, Shape, Text, Value, forms::HEADER_NAME},
    words,
};

use super::{
    conflicts::{Facts, table},
    protection::Protection,
};
use crate::message::ErrorFormat;

words!(ErrorFormat { Problem = "problem", Stripe = "stripe", Acp = "acp" });

/// The value of `errors` that adds pages to the [`ErrorFormat`] of `problem`.
pub const HTML: &str = "html";

pub const ERRORS: Field = Field::default(
    "errors",
    "problem",
    Shape::OneOf(&["problem", "stripe", "acp", HTML]),
    "The format of the gateway's own errors: `problem` for most clients, `stripe` for Stripe's SDKs, `acp` for the Agentic Commerce Protocol. `html` is like `problem`, but a request that prefers `text/html` gets a plain page.",
);

pub const METHODS: Field = Field::optional(
    "methods",
    Shape::Filled(&Shape::Text(Text { pattern: HEADER_NAME, form: "a method, like `POST`" })),
    "The methods that this route handles, by default all. A route with `idempotency` protects these methods, by default only POST and PATCH.",
);

pub fn has_error_pages(route: &Value<'_>) -> bool {
    route.word("errors", &[(HTML, ())]).is_some()
}

pub fn read_method(value: &Value<'_>) -> Option<Method> {
    const KNOWN: [Method; 8] = [
        Method::GET,
        Method::HEAD,
        Method::POST,
        Method::PUT,
        Method::PATCH,
        Method::DELETE,
        Method::OPTIONS,
        Method::TRACE,
    ];
    let text = value.text()?;
    if text.eq_ignore_ascii_case("CONNECT") {
        return value.is_not("is not supported", "leave it out");
    }
    let known = KNOWN.iter().find(|known| known.as_str().eq_ignore_ascii_case(text));
    // Methods are case-sensitive, so an extension stays as it is written.
    match (Method::from_bytes(text.as_bytes()), known) {
        (_, Some(known)) => Some(known.clone()),
        (Ok(method), None) => Some(method),
        (Err(_), None) => value.is_not("is not a method", "write one like `POST`"),
    }
}

/// Checks one of the methods of a route that has `cors_origins`. `section` is its `idempotency`.
pub fn check_cors_method(method: &Value<'_>, section: &Value<'_>) {
    Facts::of(section).about(method).check(table::CORS);
}

/// Refuses a scope that needs certificates, for a route whose clients have none. `section` is its
/// `idempotency`.
pub fn refuse_certificates(rules: &Protection, section: &Value<'_>, wrong: &str, right: &str) {
    let previous = rules.previous.as_ref().map(|it| ("previous_scope", &it.scope));
    let mut scopes = [("scope", &rules.scope)].into_iter().chain(previous);
    let needing = scopes.find(|(_, scope)| scope.certificate_names().next().is_some());
    if let Some(scope) = needing.and_then(|(name, _)| section.get(name)) {
        scope.error(wrong, right);
    }
}
