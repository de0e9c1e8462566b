//! Asks for the path that must not run twice.

use oncegate_tower::routing::pattern::PathPattern;

use super::{
    error::InitError,
    question::{Ask, Question},
    typed,
};
use crate::config;

/// Asks until the path has no `mistake`. If a typed path has an id, proposes a placeholder.
pub(super) fn ask(
    question: &Question<'_>,
    given: Option<&str>,
    ask: Ask<'_>,
    mistake: impl Fn(&str) -> Option<String>,
) -> Result<String, InitError> {
    let path = read(question, given, ask, |it| query_mistake(it).or_else(|| mistake(it)))?;
    let template = config::with_placeholders(&path);
    let Some(template) = template.filter(|it| given.is_none() && mistake(it).is_none()) else {
        return Ok(path);
    };
    let text = &format!(
        "That path seems to have an id, so requests with another id would not be protected.\n\
         Protect {template} instead?"
    );
    let proposal = Question { text, example: "yes", ..Question::EXTRA };
    Ok(if proposal.offer(ask, typed::yes_or_no)? == Some(true) { template } else { path })
}

/// Asks until the path has no `mistake`, and returns it without the quotes of its segments.
pub(super) fn read(
    question: &Question<'_>,
    given: Option<&str>,
    ask: Ask<'_>,
    mistake: impl Fn(&str) -> Option<String>,
) -> Result<String, InitError> {
    question.read(given, ask, |answer| {
        let path = typed::unquoted_steps(answer);
        match mistake(&path) {
            Some(mistake) => Err(more_than_a_path(&path).unwrap_or(mistake)),
            None => Ok(path),
        }
    })
}

/// Says what to keep of a URL, or of a line like `POST /pay`. A query has its own advice.
fn more_than_a_path(answer: &str) -> Option<String> {
    let path = only_path(answer);
    let is_unusual = |word: &str| is_method(word) && !word.to_uppercase().contains("POST");
    let methods = if answer.split_whitespace().any(is_unusual) {
        "; afterwards, make sure that `match.methods` in the file has your method"
    } else {
        ""
    };
    (path != answer && !answer.contains(['?', '$']))
        .then(|| format!("write only the path, without a method or a host: `{path}`{methods}"))
}

/// The `answer` without a method, a host and a version of HTTP.
fn only_path(answer: &str) -> &str {
    let mut words = answer.split_whitespace().filter(|it| !is_method(it) && *it != "HTTP/1.1");
    let (Some(address), None) = (words.next(), words.next()) else { return answer };
    let Some((_, rest)) = address.split_once("://") else { return address };
    rest.find('/').map_or("/", |at| &rest[at..])
}

fn is_method(word: &str) -> bool {
    !word.contains('/') && typed::methods(word.trim_matches(['(', ')', ':'])).is_ok()
}

pub(super) fn spelling_mistake(path: &str) -> Option<String> {
    PathPattern::check_spelling(path).err().map(|it| format!("{}; {}", it.wrong, it.right))
}

/// The path alone can take much more than the payment. In WooCommerce, it also takes the cart.
fn query_mistake(address: &str) -> Option<String> {
    let (before, query) = address.split_once('?').filter(|_| !address.contains("${"))?;
    let path = if before.is_empty() { "/" } else { only_path(before) };
    let how = "let your proxy send only this address to the gateway (docs/use-cases/browser-forms.md#woocommerce)";
    Some(if query.contains("wc-ajax=") {
        format!(
            "a route can't match a query, and WooCommerce also sends the cart's requests to `{path}`; \
             {how}, and then write `{path}`"
        )
    } else {
        format!(
            "a route can't match a query, so it would take each request to `{path}`; if some of those \
             don't pay, {how}; then write `{path}`"
        )
    })
}
