//! Reads how a route asks its upstream about unknown outcomes.

use std::{sync::Arc, time::Duration};

use http::{HeaderName, HeaderValue, StatusCode};
use oncegate_core::{
    domain::{CallerRule, ReferenceRules, is_json_pointer},
    settings::{Measure, Value},
};

use super::{RouteParts, UpstreamFacts, headers::end_to_end};
use crate::{
    probe::{Answer, Options, Release, Rule, Searched, Target, Template},
    routing::Matcher,
};

/// `probe` is a part of the `rules` of the route. `matching` is `None` if it has errors.
pub(super) fn read(
    probe: &Value<'_>,
    rules: &Value<'_>,
    matching: Option<&Matcher>,
    upstream: Option<UpstreamFacts<'_>>,
    scope: Option<&CallerRule>,
) -> Option<Arc<Rule>> {
    let is_stripped = rules.word("forward_key", &[("pass", true), ("strip", false)]) == Some(false);
    if is_stripped && searches_by_key(rules) {
        probe.error(
            "needs the API to know the key, but `forward_key: strip` removes it",
            "write `forward_key: pass`",
        );
    }
    let outcome = rules.get("unknown_outcome");
    if outcome.is_some_and(|it| it.is_section() || it.text() == Some("retry")) {
        probe.error(
            "asks the API how a request ended, but `unknown_outcome: retry` sends it again before that",
            "write `unknown_outcome: reject`",
        );
    }
    let target = probe.get("request").and_then(|request| read_target(&request, rules));
    let host = read_host(probe, matching, upstream);
    let headers = match probe.get("headers") {
        Some(headers) => read_headers(&headers),
        None => Some(Vec::new()),
    };
    let pointer = |name: &str| match probe.get(name) {
        Some(value) => value.pointer("/status").map(|pointer| Some(pointer.into())),
        None => Some(None),
    };
    let (list, key) = (pointer("list"), pointer("key"));
    let (caller, created) = (pointer("caller"), pointer("created"));
    let answers = probe.get("answers").and_then(|answers| {
        let answers = answers.items();
        let read: Vec<Answer> = answers.iter().filter_map(read_answer).collect();
        (read.len() == answers.len()).then_some(read)
    });
    let rule = Rule {
        target: target?,
        host: host?,
        headers: headers?,
        list: list?,
        key: key?,
        caller: caller?,
        created: created??,
        answers: answers?,
        every: probe.duration("every")?,
    };
    check_caller(probe, &rule, scope?).then(|| Arc::new(rule))
}

/// Whether the route with these `rules` has a probe that searches by no reference.
pub(super) fn searches_by_key(rules: &Value<'_>) -> bool {
    rules.get("probe").is_some() && searched_reference(rules).is_none()
}

fn searched_reference(rules: &Value<'_>) -> Option<String> {
    let request = rules.get("probe")?.get("request")?.text()?;
    Target::parse(request.strip_prefix("GET ")?)?.reference().map(str::to_owned)
}

/// Reads `rate`, `more` and `release_after` of the probe in `rules`. A route without a probe gets their
/// defaults.
pub(super) fn read_options(
    rules: &Value<'_>,
    references: Option<&ReferenceRules>,
    route: &RouteParts<'_>,
    is_webhook: bool,
) -> Option<Options> {
    let RouteParts { matching, upstream, longest_lease, .. } = *route;
    let Some(probe) = rules.get("probe") else { return Some(Options::default()) };
    let more = match probe.get("more") {
        Some(more) if probe.get("list").is_none() => {
            more.error("has no effect without `list`", "write that too, or leave this out");
            return None;
        }
        Some(more) => Some(more.pointer("/paging/next")?.into()),
        None => None,
    };
    let release = match probe.get("release_after") {
        Some(field) => {
            let (after, timeout) = (probe.duration("release_after")?, upstream?.request_timeout);
            let unknown = rules.get("retention").and_then(|it| it.duration("unknown"));
            check_release_after(&field, after, timeout, unknown)?;
            let source = searched_reference(rules).and_then(|name| references?.source(&name));
            let has_from = rules.get("key").and_then(|it| it.get("from")).is_some();
            let searched = match source {
                Some(source) => Searched::Reference(source.to_string().into()),
                None if has_from || is_webhook => Searched::Key,
                None => Searched::Header,
            };
            let paths = Arc::clone(&matching?.paths);
            Some(Arc::new(Release::new(after, searched, longest_lease + timeout, paths)))
        }
        None => None,
    };
    Some(Options { rate: u32::try_from(probe.count("rate")?).ok()?, more, release })
}

fn check_release_after(
    field: &Value<'_>,
    after: Duration,
    request_timeout: Duration,
    retention: Option<Duration>,
) -> Option<()> {
    if after < request_timeout * 2 {
        let least = Measure::Duration.show(u64::try_from(request_timeout.as_millis() * 2).ok()?);
        let right =
            format!("write at least `{least}`, and more than any request can take in the API");
        return field.is_not("is less than twice the upstream's `request_timeout`", &right);
    }
    if retention.is_some_and(|retention| retention <= after) {
        let right = "write a shorter time, or raise that";
        return field
            .is_not("is not less than `retention.unknown`, so keys would expire first", right);
    }
    Some(())
}

/// The answer must show whose operation it is. Otherwise one caller could get another's.
fn check_caller(probe: &Value<'_>, rule: &Rule, scope: &CallerRule) -> bool {
    let (parts, headers) = (scope.parts().len(), scope.headers().cloned().collect::<Vec<_>>());
    let own = rule.scope_headers();
    let from_scope = own.iter().all(|name| headers.contains(name));
    let (wrong, right) = match &rule.caller {
        _ if !from_scope => (
            "has a header with a `{scope.…}` that is not in `scope`",
            "name the headers of `scope` only",
        ),
        Some(_) if parts == 1 => return true,
        Some(_) if parts == 0 => {
            ("has a `caller`, but with `scope: none` there is only one", "leave `caller` out")
        }
        Some(_) => (
            "compares one value with `caller`, but `scope` has several",
            "send them all in `headers`, like `X-Api-Key: \"{scope.X-Api-Key}\"`",
        ),
        None if parts == headers.len() && headers.iter().all(|name| own.contains(name)) => {
            return true;
        }
        None => (
            "doesn't say whose operation the answer is",
            "write `caller`, or send the caller's own values in `headers`, like `X-Api-Key: \
             \"{scope.X-Api-Key}\"`",
        ),
    };
    probe.error(wrong, right);
    false
}

fn read_target(request: &Value<'_>, rules: &Value<'_>) -> Option<Target> {
    let text = request.text()?;
    let target = text.strip_prefix("GET ").and_then(Target::parse);
    if let Some(name) = target.as_ref().and_then(Target::reference)
        && rules.get("references").and_then(|it| it.get(name)).is_none()
    {
        let right = "add it to the route's `references`, like `references: { order: /order_id }`";
        request.error("searches by a reference that the route doesn't have", right);
        return None;
    }
    if target.is_none() && text.contains("{ref.") {
        return request.is_not(
            "is not a question about one reference",
            "write `GET` and a path with one `{ref.NAME}` and no `{key}`, like `GET /v1/charges?order={ref.order}`",
        );
    }
    target.or_else(|| {
        request.is_not(
            "is not a question about a key",
            "write `GET` and a path with `{key}`, like `GET /v1/charges?idempotency_key={key}`",
        )
    })
}

fn read_host(
    probe: &Value<'_>,
    matching: Option<&Matcher>,
    upstream: Option<UpstreamFacts<'_>>,
) -> Option<HeaderValue> {
    if upstream.is_some_and(|upstream| upstream.names_endpoint) {
        if let Some(host) = probe.get("host") {
            host.error(
                "has no effect, because the upstream has `host_header: endpoint`",
                "leave it out",
            );
        }
        return Some(HeaderValue::from_static(""));
    }
    if let Some(host) = probe.get("host") {
        let value = HeaderValue::from_str(host.text()?).ok();
        return value.or_else(|| host.is_not("is not a host", "write one like `api.example.com`"));
    }
    if let Some(host) = &matching?.host {
        return HeaderValue::from_str(host).ok();
    }
    probe.error(
        "has no `host`, and neither has the `match` of this route",
        "write the host that the API expects, like `host: api.example.com`",
    );
    None
}

/// Messages never contain a value, which can be a credential.
fn read_headers(headers: &Value<'_>) -> Option<Vec<(HeaderName, Template)>> {
    let entries = headers.entries();
    let mut read = Vec::new();
    for (name, value) in &entries {
        let name = end_to_end(name)
            .filter(|name| !matches!(name.as_str(), "host" | "content-length" | "accept-encoding"));
        // An invalid value was already reported.
        let Some(text) = value.text() else { continue };
        match (name, Template::parse(text)) {
            (Some(name), Some(template)) => read.push((name, template)),
            (None, _) => value.error("is not a header that a question can have", "leave it out"),
            (Some(_), None) => value.error(
                "is not the value of a header",
                "write visible characters, and places like `{scope.X-Api-Key}`",
            ),
        }
    }
    (read.len() == entries.len()).then_some(read)
}

fn read_answer(answer: &Value<'_>) -> Option<Answer> {
    let conditions = answer.get("when")?;
    let mut when = Vec::new();
    for (pointer, value) in conditions.entries() {
        if !pointer.starts_with('/') || !is_json_pointer(pointer) {
            value.error("is not a JSON pointer", "write one like `/status`");
            return None;
        }
        when.push((pointer.into(), value.text()?.into()));
    }
    // All of them must be true, so their order means nothing.
    when.sort_unstable();
    if when.is_empty() {
        // It would take a payment that is still pending for the final one.
        conditions.error("has no condition", "write one like `{ /status: succeeded }`");
        return None;
    }
    let status = answer.get("status")?;
    let code = u16::try_from(answer.count("status")?)
        .ok()
        .and_then(|code| StatusCode::from_u16(code).ok());
    let code = code.filter(|code| !matches!(code.as_u16(), 204 | 205 | 304));
    let code = code.or_else(|| {
        status.is_not("is the status of an answer without a body", "write one like 201")
    });
    Some(Answer { when, status: code? })
}
