//! Asks where a request names its order.

use oncegate_tower::routing::pattern::PathPattern;

use super::{
    Init, caller,
    draft::Draft,
    error::InitError,
    form, grammar,
    question::{NONE, Question},
    recipe::RouteRecipe,
    release, typed,
};

const PATH: Question<'_> = Question {
    text: "Which path pays an order? Write {name} for a part that changes.",
    flag: "--path",
    grammar: grammar::path,
    example: "/orders/{order}/pay",
};

const METHOD: Question<'_> = Question {
    text: "Which HTTP method pays?",
    flag: "--method",
    grammar: grammar::any,
    example: "POST",
};

const ORDER: Question<'_> = Question {
    text: "\
Where does a request name its order? A request without one is refused.
  /order_id    in a field of the JSON body
  path:order   in the path, at {order}
  form:order   in a field of the form
  query:order  in the query
Which applies?",
    flag: "--order",
    grammar: grammar::source,
    example: "",
};

const INVOICE: Question<'_> = Question {
    text: "Which field of a new PaymentIntent names the order? A call without it is refused.",
    ..ORDER
};

const OFFER: Question<'_> = Question {
    text: "\
An unchanged shop will block unpaid orders: after a typo or a decline, it shows a page or redirects,
just as after a payment. The gateway stores that response for 90 days. You can avoid that in two ways.
  header  add a short middleware that sends `Nothing-Paid: true` (docs/use-cases/pay-each-order-once.md)
  form    leave the shop as it is, and use the recipe `form`, which only stops a double click
Which do you choose?",
    flag: "--recipe", grammar: grammar::any, example: "header",
};

const NO_ORDER: &str = "\
this recipe needs the order in the body, the path or the query, like `/order_id` or `form:order`; if it \
is not there, start again with `--recipe keys` for a key in a header, or with `--recipe form`";

/// The CSRF tokens of Django, Rails, Laravel, Spring, Flask and ASP.NET are left out.
const FOR_FORMS: &str = r#"fingerprint:
  body: form
  # A form that is loaded again has another CSRF token, but pays the same order.
  ignore: ["form:csrfmiddlewaretoken", "form:authenticity_token", "form:_token", "form:_csrf", "form:csrf_token", "form:__RequestVerificationToken"]
in_progress: { wait: 30s } # the second click waits for the first"#;

pub(super) fn complete(draft: &mut Draft<'_>, upstream: &str) -> Result<(), InitError> {
    let flags = &draft.arguments.flags;
    // Until its own question comes, the order must fit any path.
    draft.recipe.set_order_key(&["query:order".to_owned()]);
    let path = draft.path(&PATH, true, &[])?;
    let method = draft.put_or_example(&METHOD, flags.method.as_deref(), |recipe, answer| {
        recipe.set_path(&path, true, &typed::methods(answer)?);
        Ok(())
    })?;
    let in_path = order_in(&path).unwrap_or_default();
    let question = Question { example: &in_path, ..ORDER };
    let has_body = !method.to_ascii_uppercase().contains("GET");
    let mut parts = key(draft, &question, false, has_body)?;
    add_placeholders(draft, &path, &mut parts)?;
    let caller = draft.caller()?;
    let has_cookie = caller::has_cookie(&caller);
    let is_in = |source: &str| parts.iter().any(|part| required(part).starts_with(source));
    let is_form = is_in("form:") || has_cookie && !is_in("/");
    let methods = typed::methods(&method).unwrap_or_default();
    let has_switched = if is_form { offer_form(draft, upstream, &path, &methods)? } else { None };
    if has_switched == Some(true) {
        return Ok(());
    }
    note_payer(draft, &parts);
    if caller::parts(&caller).any(|(_, it)| !it.contains(':') && it.to_lowercase().contains("key"))
    {
        draft.note(
            "after you replace a caller's API key, its orders can be paid again; prefer an account, \
             like `claim:sub` (docs/use-cases/pay-each-order-once.md)",
        );
    }
    if is_in("/") {
        draft.recipe.add_after("key", "fingerprint: { body: json }");
    } else if is_form {
        draft.recipe.show_pages();
        if has_cookie {
            let line = "replay_cookies: true # a browser reads only the response to its last click";
            draft.recipe.add_after("key", line);
        }
        draft.recipe.add_after("key", FOR_FORMS);
    }
    release::complete(draft, is_form, has_switched.is_some())
}

/// Returns whether the draft now has the recipe `form`, or `None` if nobody has chosen.
fn offer_form(
    draft: &mut Draft<'_>,
    upstream: &str,
    path: &str,
    methods: &[String],
) -> Result<Option<bool>, InitError> {
    let flags = &draft.arguments.flags;
    // That recipe couldn't use these flags.
    if flags.decline.is_some() || flags.release_html.is_some() {
        return Ok(None);
    }
    let choice = OFFER.offer(draft.ask, |answer| match &*answer.to_lowercase() {
        "header" => Ok(None),
        "form" => form::instead_of_order(draft, upstream, path, methods).map(Some),
        _ => Err("write `header` or `form`".to_owned()),
    })?;
    let Some(recipe) = choice else { return Ok(None) };
    let Some(recipe) = recipe else { return Ok(Some(false)) };
    draft.recipe = recipe;
    form::note_hidden_field(draft);
    Ok(Some(true))
}

/// Asks about each placeholder that the key lacks. No guess is safe: without a shop in the key, an
/// order is refused, and with a language in it, an order is paid twice.
fn add_placeholders(
    draft: &mut Draft<'_>,
    path: &str,
    parts: &mut Vec<String>,
) -> Result<(), InitError> {
    for name in other_placeholders(path, parts) {
        let text = &format!(
            "Can two different orders have the same number if their {{{name}}} differs?
  yes  as with a shop or a tenant, so {{{name}}} becomes a part of the key
  no   as with a language or an attempt
Which applies?"
        );
        let longer = [&parts[..], &[format!("path:{name}")]].concat();
        let answer = Question { text, ..Question::EXTRA }.offer(draft.ask, |answer| {
            let mut tried = draft.recipe.clone();
            tried.set_order_key(&longer);
            let is_part = typed::yes_or_no(answer)?;
            tried.mistake(draft.environment).filter(|_| is_part).map_or(Ok(is_part), Err)
        })?;
        match answer {
            Some(true) => {
                draft.recipe.set_order_key(&longer);
                *parts = longer;
            }
            Some(false) => {}
            None => note_placeholder(draft, &name, key_flag(draft.arguments)),
        }
    }
    Ok(())
}

/// The placeholders of the `path` that are not among the `parts` of the key.
pub(super) fn other_placeholders(path: &str, parts: &[String]) -> Vec<String> {
    let Ok(template) = PathPattern::template(path) else { return Vec::new() };
    let is_part =
        |name: &str| parts.iter().any(|it| required(it.trim()).strip_prefix("path:") == Some(name));
    template.placeholders().map(|it| it.0).filter(|it| !is_part(it)).map(str::to_owned).collect()
}

pub(super) fn note_placeholder(draft: &mut Draft<'_>, name: &str, flag: &str) {
    draft.note(&format!(
        "`{{{name}}}` is not a part of the key, so an order of the same number with another \
         `{{{name}}}` is refused; if that can be another order, add `,path:{name}` to {flag}"
    ));
}

/// A key that only names the payer also stops that payer's next purchase.
pub(super) fn note_payer(draft: &mut Draft<'_>, parts: &[String]) {
    let is_payer = |part: &String| {
        let steps = part.rsplit(['/', ':', '[', ']']).map(typed::words);
        let name = steps.map(|words| words.concat()).find(|it| !matches!(&**it, "" | "id"));
        name.is_some_and(|name| typed::is_one_of("account customer user", name.trim_suffix("id")))
    };
    if parts.iter().all(is_payer) {
        draft.note(
            "the key names a payer, and no order, so each payer can buy once in 90 days; one who \
             cancels a subscription and subscribes again gets the old \"active\"; set \
             `retention.completed` to minutes, like `10m`, or name an order",
        );
    }
}

/// Asks for the key of `stripe-order`.
pub(super) fn invoice(draft: &mut Draft<'_>) -> Result<(), InitError> {
    let example = &draft.recipe.reference("order").unwrap_or_default();
    let parts = key(draft, &Question { example, ..INVOICE }, true, true)?;
    note_payer(draft, &parts);
    if parts != [&**example] {
        draft.recipe.replace("`metadata.invoice`", "the field that `key.from` names");
    }
    Ok(())
}

/// Whether `--order` only names a reference, because another flag names the key.
pub(super) fn has_own_reference(arguments: &Init) -> bool {
    !arguments.key_from.is_empty() && arguments.flags.order.is_some()
}

/// The only placeholder that is named like an order, or follows such a name. Another one, like a
/// language or an attempt, would block orders or pay them twice.
fn order_in(path: &str) -> Option<String> {
    let segments: Vec<_> = path.split('/').collect();
    let mut names = segments.array_windows().filter_map(|&[before, segment]| {
        let name = segment.strip_prefix(':').or_else(|| segment.strip_circumfix('{', '}'))?;
        let before = Some(before).filter(|it| !it.starts_with([':', '{'])).unwrap_or_default();
        let words = format!("{before} {name}").to_lowercase();
        ["order", "cart", "basket", "invoice"].iter().any(|it| words.contains(it)).then_some(name)
    });
    names.next().filter(|_| names.next().is_none()).map(|name| format!("path:{name}"))
}

/// Returns the parts of the key. The first also becomes the reference `order`.
pub(super) fn key(
    draft: &mut Draft<'_>,
    question: &Question<'_>,
    has_default: bool,
    has_body: bool,
) -> Result<Vec<String>, InitError> {
    let arguments = draft.arguments;
    let key_from = Some(arguments.key_from.join(",")).filter(|it| !it.is_empty());
    let flag = key_flag(arguments);
    let question = Question { flag, ..*question };
    let given = key_from.as_deref().or(arguments.flags.order.as_deref());
    let parts = |answer: &str| answer.split(',').map(typed::source).collect::<Result<Vec<_>, _>>();
    let change = |recipe: &mut RouteRecipe, answer: &str| {
        let parts = parts(answer)?;
        let is_in_body =
            |part: &String| ["/", "form:"].iter().any(|it| required(part).starts_with(it));
        if !has_body && parts.iter().any(is_in_body) {
            return Err("a GET has no body; write `query:NAME` or `path:NAME`".to_owned());
        }
        if parts.iter().any(|it| it == NONE || it.starts_with("header:")) {
            return Err(NO_ORDER.to_owned());
        }
        recipe.set_order_key(&parts);
        Ok(())
    };
    let parts = parts(&if has_default {
        draft.put_or_example(&question, given, change)?
    } else {
        draft.put(&question, given, change)?
    })
    .map_err(|mistake| InitError::Mistake { flag, mistake })?;
    let needed: Vec<_> = parts.iter().filter(|it| required(it) == *it).cloned().collect();
    if needed.iter().filter(|it| !it.starts_with("path:")).count() > 1 {
        draft.remark(&format!("a request is refused unless it has all of: {}", needed.join(", ")));
    }
    draft.recipe.set_reference("order", parts.first().map(|part| required(part)));
    // A name like `cart_token` is fine for a key, but not for a reference.
    if draft.recipe.mistake(draft.environment).is_some() {
        draft.recipe.set_reference("order", None);
    }
    Ok(parts)
}

/// The flag that names the key.
fn key_flag(arguments: &Init) -> &'static str {
    if arguments.key_from.is_empty() { ORDER.flag } else { "--key-from" }
}

fn required(part: &str) -> &str {
    typed::optional(part).1
}
