//! Warns about methods that no client sends. A route with them protects nothing.

use http::Method;
use oncegate_core::settings::{Name, Warnings};

use crate::config::model::Route;

pub(super) fn methods(warnings: &mut Warnings<'_>, route: &str, methods: &[Method]) {
    for (index, method) in methods.iter().map(Method::as_str).enumerate() {
        let is_odd = |c: char| c.is_ascii_lowercase() || matches!(c, '*' | '|');
        if method.contains(is_odd) || matches!(method, "ALL" | "ANY") {
            warnings.refuse_subject(
                Name::MethodLiteral,
                method,
                &["routes", route, "match", "methods", &index.to_string()],
                "this only matches a method of exactly this spelling; write each method as \
                     clients send it, like `[POST, PURGE]`",
            );
        }
    }
}

/// A form names another method only in its body, which routing doesn't read.
pub(super) fn form_without_post(warnings: &mut Warnings<'_>, index: &str, route: &Route) {
    let overrides = [Method::PUT, Method::PATCH, Method::DELETE];
    let is_overridden = overrides.iter().any(|method| route.is_keyed(method));
    if route.has_error_pages && is_overridden && !route.is_keyed(&Method::POST) {
        warnings.refuse_subject(
            Name::FormMethod,
            &route.name,
            &["routes", index, "match", "methods"],
            "a browser sends such a form as a POST with the field `_method`, which this route \
             doesn't protect; add POST",
        );
    }
}
