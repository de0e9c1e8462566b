//! Shows an error of the gateway to a person in a browser.

use http::{HeaderMap, HeaderValue, Response, header};
use oncegate_core::domain::Code;

use super::{
    body::ResponseBody,
    headers::REQUEST_ID,
    problem::{KnownOutcome, Problem},
};

const STYLE: &str = "body{font:1.1rem/1.5 system-ui,sans-serif;max-width:36rem;\
    margin:3rem auto;padding:0 1rem;overflow-wrap:anywhere}h1{font-size:1.5rem}details{font-size:.9rem}";

/// Allows nothing but [`STYLE`], by its hash. Other pages may frame this one, as they do with checkouts.
const POLICY: &str = "default-src 'none'; base-uri 'none'; form-action 'none'; \
    style-src 'sha256-vJtWqCJBPQtbvOG7ah23xU70cKNQaindY6xtD46I7fQ='";

const CHECK: &str = "check your orders or your email for a confirmation";

/// Whether `Accept` ranks HTML above JSON.
pub fn is_preferred(request: &HeaderMap) -> bool {
    let html = rank(request, ["*/*", "text/*", "text/html"]);
    let beats = |json| html > rank(request, ["*/*", "application/*", json]);
    html.0 > 0.0 && beats("application/json") && beats("application/problem+json")
}

/// Returns the weight and the index of the most specific of `ranges` that the request names.
fn rank(request: &HeaderMap, ranges: [&str; 3]) -> (f32, usize) {
    let lines = request.get_all(header::ACCEPT).into_iter().filter_map(|line| line.to_str().ok());
    let named = lines.flat_map(|line| line.split(',')).filter_map(|item| {
        let mut parts = item.split(';').map(str::trim);
        let range = parts.next()?;
        let index = ranges.iter().position(|own| own.eq_ignore_ascii_case(range))?;
        let weight = parts.find_map(|part| part.strip_prefix(['q', 'Q'])?.strip_prefix('='));
        let weight: f32 = weight.unwrap_or("1").parse().ok()?;
        (0.0..=1.0).contains(&weight).then_some((weight, index))
    });
    named.max_by_key(|(_, index)| *index).unwrap_or_default()
}

/// Replaces the document of an error with a page. Responses of the upstream stay as they are.
pub fn of_error<B>(response: Response<ResponseBody<B>>) -> Response<ResponseBody<B>> {
    render(response, wording)
}

/// Like [`of_error`], for a request that only loads a page.
pub fn of_failed_view<B>(response: Response<ResponseBody<B>>) -> Response<ResponseBody<B>> {
    let is_outage = response.status().is_server_error();
    render(response, |problem| {
        if problem.known.is_some() || !is_outage {
            return wording(problem);
        }
        // It can be the confirmation, to which a payment has redirected.
        let advice = format!(
            "Please try again in a few minutes. If you have just placed an order, don't place it \
             again, but {CHECK}."
        );
        ("This page is not available right now", advice)
    })
}

fn render<B>(
    mut response: Response<ResponseBody<B>>,
    wording: impl FnOnce(&Problem) -> (&'static str, String),
) -> Response<ResponseBody<B>> {
    let Some(problem) = response.extensions_mut().remove::<Problem>() else { return response };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    let reference = escape(headers.get(REQUEST_ID).and_then(|id| id.to_str().ok()).unwrap_or(""));
    let (title, advice) = wording(&problem);
    let (code, detail) = (problem.code.as_str(), escape(&problem.detail));
    let page = format!(
        r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{title}</title>
<style>{STYLE}</style>
<main>
<h1>{title}</h1>
<p>{advice}</p>
<p>If you contact us, please give this reference: <code>{reference}</code></p>
<details><summary>Technical details</summary><p><code>{code}</code>: {detail}</p></details>
</main>
</html>
"#
    );
    response.map(|_document| ResponseBody::whole(page.into()))
}

/// Returns a title and advice. No text says that an order is paid or unpaid, because the reader may have
/// clicked before. None suggests a reload, which runs again after the window of `keyless`.
fn wording(problem: &Problem) -> (&'static str, String) {
    let is_lost = matches!(problem.code, Code::UpstreamInterrupted | Code::UpstreamTimeout);
    let title = match problem.known.or(is_lost.then_some(KnownOutcome::Unknown)) {
        Some(KnownOutcome::InProgress) => "We are still working on your request",
        Some(KnownOutcome::Unknown) => "Your request may have gone through",
        Some(KnownOutcome::Completed) => "We have already received a request for this",
        Some(KnownOutcome::NotSent) | None => {
            let advice = format!(
                "If you clicked more than once or tried before, an earlier attempt may have gone \
                 through, so first {CHECK}. {}",
                remedy(problem.code)
            );
            return ("We could not process this attempt", advice);
        }
    };
    let advice = format!(
        "Please don't reload this page or send the form again. In a few minutes, {CHECK}. If you find \
         none, contact us."
    );
    (title, advice)
}

fn remedy(code: Code) -> &'static str {
    if code == Code::RequestTooLarge {
        "Otherwise, go back and send less text or a smaller file."
    } else if matches!(
        code,
        Code::ScopeMissing
            | Code::CredentialsInvalid
            | Code::CallerForbidden
            | Code::HeadersTooLarge
    ) {
        "Otherwise, allow cookies, sign in again and reopen the form. If that doesn't help, delete this \
         site's cookies."
    } else if code.retry_same_key() {
        "Otherwise, go back and try again in a few minutes."
    } else {
        "Otherwise, reopen the form and try again."
    }
}

/// For the content of an element, not for attributes.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
