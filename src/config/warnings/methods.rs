//! Warns about methods that no client sends. A route with them protects nothing.

use http::Method;
use oncegate_core::settings::{Name, Warnings};

pub(super) fn methods(warnings: &mut Warnings<'_>, route: &str, methods: &[Method]) {
    for (index, method) in methods.iter().map(Method::as_str).enumerate() {
        let is_odd = |c: char| c.is_ascii_lowercase() || matches!(c, '*' | '|');
        if method.contains(is_odd) || matches!(method, "ALL" | "ANY") {
            warnings.warn(
                Name::MethodLiteral,
                &["routes", route, "match", "methods", &index.to_string()],
                "this only matches a method of exactly this spelling; write each method as \
                     clients send it, like `[POST, PURGE]`",
            );
        }
    }
}
