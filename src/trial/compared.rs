//! Says what `keyless` compares in a request, and whether that tells two loaded pages apart.

use oncegate_core::domain::{BodyMode, Ignored, Json, Recipe, without_bom};
use oncegate_tower::idempotency::identify::KeyKind;

use super::{
    body::{self, Fields, Part},
    names::{joined, listed, listed_up_to},
    routed::Routed,
};

/// The most fields of a form that a note names.
const MAX_FIELDS: usize = 20;

/// In bytes. A shorter value is rarely random.
const MIN_TOKEN: usize = 16;

/// Laravel and Magento keep these tokens for a whole session.
const CONSTANT_TOKENS: [&str; 2] = ["_token", "form_key"];

pub(super) fn notes(sent: &Routed<'_>) -> Vec<String> {
    let keyless = if sent.kind() == Some(KeyKind::Content) {
        [content(sent), pages(sent)]
    } else {
        [None, None]
    };
    keyless.into_iter().chain([not_ignored(sent)]).flatten().collect()
}

fn content(sent: &Routed<'_>) -> Option<String> {
    let recipe = &sent.recipe()?;
    let mut parts = vec!["the caller".to_owned(), "the method".to_owned()];
    parts.extend(recipe.authority.then(|| "the host".to_owned()));
    parts.extend(["the path".to_owned(), "the query".to_owned()]);
    // The name of each header counts then, so the absent ones need no mention.
    let has_others = recipe.compares_other_headers();
    let headers = recipe.headers.iter();
    let headers = headers.filter(|name| !has_others || sent.request.headers().contains_key(*name));
    parts.extend(headers.map(|name| format!("the header {name}")));
    parts.extend(has_others.then(|| "the names and short words of most other headers".to_owned()));
    let names: Vec<_> = compared(sent).unwrap_or_default().into_keys().map(Part::Field).collect();
    let body = match recipe.mode {
        BodyMode::None => "It doesn't compare the body.".to_owned(),
        _ if sent.request.body().is_empty() => "The body is empty.".to_owned(),
        _ if !body::is_read(recipe, &sent.request) => {
            "It compares the body byte for byte, because `fingerprint.body` can't read it."
                .to_owned()
        }
        BodyMode::Raw => "It compares the body byte for byte.".to_owned(),
        BodyMode::Json => "In the body, it compares the values of the JSON.".to_owned(),
        BodyMode::Form | BodyMode::Multipart if names.is_empty() => {
            "The body has no named field to compare.".to_owned()
        }
        BodyMode::Form | BodyMode::Multipart => {
            format!("In the body, it compares {}.", listed_up_to(&names, MAX_FIELDS, 0))
        }
    };
    let ignored: Vec<_> = recipe.ignored.iter().map(|name| format!("`{name}`")).collect();
    let ignored = if ignored.is_empty() {
        String::new()
    } else {
        format!(" It ignores {}.", listed(&ignored))
    };
    Some(format!("The gateway compares {}. {body}{ignored}", joined(&parts, "and")))
}

/// Says what it costs that equal requests count as one. `keyless` is `sent` without its key.
pub(super) fn equal_purchase(sent: &Routed<'_>, keyless: &Routed<'_>) -> Option<String> {
    let window = keyless.protected().and(keyless.window())?;
    let condition = if sent.window().is_some() { "" } else { " if it has no key" };
    Some(format!("For {window}, an equal purchase that was meant is not paid{condition}."))
}

fn pages(sent: &Routed<'_>) -> Option<String> {
    let (window, tokens) = (sent.retention()?, page_tokens(sent));
    if !tokens.is_empty() {
        return Some(format!(
            "{} may tell two loaded pages apart. Check that such a field is new on each page. A page \
             that is loaded again then pays again. To stop that, {}.",
            listed_up_to(&tokens, MAX_FIELDS, 0),
            sent.order_recipe()
        ));
    }
    let fields = compared(sent);
    let (what, field) =
        if fields.is_some() { ("form", "a hidden field") } else { ("request", "a field") };
    let is_compared = sent.recipe()?.mode != BodyMode::None && !sent.request.body().is_empty();
    let found = if is_compared && fields.is_none() && json(sent).is_none() {
        "A trial can't read this body, so check whether something in it tells two loaded pages apart. \
         If not, then"
            .to_owned()
    } else {
        let constant =
            fields.into_iter().flat_map(Fields::into_keys).find(|name| is_constant(name));
        let constant =
            constant.map(|name| format!(", because {} lasts for a session", Part::Field(name)));
        format!(
            "No compared field seems to tell two loaded pages apart{}. So",
            constant.unwrap_or_default()
        )
    };
    Some(format!(
        "{found} for {window}, an equal {what} for another purchase gets the first response, and is not \
         paid. Add {field} that is new on each page, and don't ignore it (docs/use-cases/browser-forms.md)."
    ))
}

/// The compared fields and headers that look as if each page had another value.
pub(super) fn page_tokens(sent: &Routed<'_>) -> Vec<Part> {
    let Some(recipe) = &sent.recipe() else { return Vec::new() };
    let mut fields =
        body::fields(Ignored::QUERY, sent.request.uri().query().unwrap_or("").as_bytes());
    fields.retain(|name, _| !recipe.ignores(name));
    fields.extend(compared(sent).unwrap_or_default());
    fields.retain(|name, values| values.iter().any(|value| is_token(name, value)));
    let mut tokens: Vec<_> = fields.into_keys().map(Part::Field).collect();
    if let Some(json) = json(sent) {
        find_tokens(&json, &mut String::new(), recipe, &mut tokens);
    }
    let headers = recipe.headers.iter();
    let headers =
        headers.filter(|name| is_csrf(name.as_str()) && sent.request.headers().contains_key(*name));
    tokens.extend(headers.cloned().map(Part::Header));
    tokens
}

/// The body, if it is JSON and the fingerprint covers it.
fn json(sent: &Routed<'_>) -> Option<Json> {
    let is_compared = sent.recipe()?.mode != BodyMode::None;
    Json::parse(without_bom(sent.request.body())).filter(|_| is_compared)
}

/// Collects the tokens below `pointer`. The parser has limited the depth.
fn find_tokens(json: &Json, pointer: &mut String, recipe: &Recipe, tokens: &mut Vec<Part>) {
    if tokens.len() >= MAX_FIELDS || recipe.ignores(pointer) {
        return;
    }
    let children: Vec<_> = match json {
        Json::Object(members) => members
            .iter()
            .map(|(name, it)| (name.replace('~', "~0").replace('/', "~1"), it))
            .collect(),
        Json::Array(items) => {
            items.iter().enumerate().map(|(at, it)| (at.to_string(), it)).collect()
        }
        Json::String(value) if is_token(pointer.rsplit('/').next().unwrap_or(""), value) => {
            return tokens.push(Part::Pointer(pointer.clone()));
        }
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => return,
    };
    let length = pointer.len();
    for (step, child) in children {
        pointer.extend(["/", &step]);
        find_tokens(child, pointer, recipe, tokens);
        pointer.truncate(length);
    }
}

fn is_token(name: &str, value: &str) -> bool {
    !is_constant(name) && (is_csrf(name) || is_random(value))
}

fn is_csrf(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["csrf", "xsrf", "authenticity_token", "verificationtoken"].iter().any(|it| name.contains(it))
}

fn is_constant(name: &str) -> bool {
    CONSTANT_TOKENS.contains(&name.split_once(':').map_or(name, |(_, name)| name))
}

fn is_random(value: &str) -> bool {
    // The value of a part follows its headers.
    let value = value.rsplit("\r\n\r\n").next().unwrap_or(value).trim_end().as_bytes();
    let kinds = [u8::is_ascii_digit, u8::is_ascii_lowercase, u8::is_ascii_uppercase];
    value.len() >= MIN_TOKEN
        && value.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_+/=.".contains(byte))
        && kinds.iter().filter(|is_kind| value.iter().any(is_kind)).count() > 1
}

/// The fields of a form that the fingerprint covers. `None` for other bodies.
fn compared(sent: &Routed<'_>) -> Option<Fields> {
    let recipe = &sent.recipe()?;
    let mut fields = body::multipart(&sent.request).or_else(|| body::form(&sent.request))?;
    fields.retain(|name, _| recipe.mode != BodyMode::None && !recipe.ignores(name));
    Some(fields)
}

fn not_ignored(sent: &Routed<'_>) -> Option<String> {
    body::boundary(&sent.request)?;
    let ignored = sent.rules?.recipe.ignored.iter().filter(|it| it.is_in_body());
    let ignored: Vec<_> = ignored.map(|name| format!("`{name}`")).collect();
    (!ignored.is_empty()).then(|| {
        format!(
            "The request is multipart, so `fingerprint.ignore` can't leave out {}. Every part counts.",
            listed(&ignored)
        )
    })
}
