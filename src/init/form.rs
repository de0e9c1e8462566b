//! Asks for a browser's form that names no order.

use super::{
    caller,
    draft::Draft,
    error::InitError,
    grammar,
    kind::Kind,
    question::{NONE, Question},
    recipe::{self, FirstVerifier, RouteRecipe},
};

const PATH: Question<'_> = Question {
    text: "To which path does the browser send the form? Write {name} for a part that changes.",
    flag: "--path",
    grammar: grammar::path,
    example: "/checkout/",
};

const COOKIE: Question<'_> = Question {
    text: "\
Which cookie tells buyers apart? It must exist before they send the form, and stay the same.
Usually that is sessionid, PHPSESSID or JSESSIONID.
Without a cookie, name a header, like header:Authorization.",
    flag: "--caller",
    grammar: grammar::cookie,
    example: "cookie:sessionid",
};

const HIDDEN_FIELD: &str = "\
only a field that is new on each page tells two pages apart, and `init` has not seen your form. If its
  CSRF token is the same on each page, as in Laravel, or if it has none, a second basket gets the
  confirmation of the first. Then add such a field:
    <input type=\"hidden\" name=\"page\" value=\"{{ Str::random() }}\">
  A page that is loaded again can pay again; `--recipe order` also stops that (docs/use-cases/browser-forms.md)";

pub(super) fn complete(draft: &mut Draft<'_>) -> Result<(), InitError> {
    let methods = draft.given_methods()?;
    draft.path(&PATH, true, &methods)?;
    let given = draft.arguments.caller.as_deref();
    // In the flag, a bare name is a header, as it is for other recipes.
    let question =
        if given.is_some() { Question { grammar: grammar::caller, ..COOKIE } } else { COOKIE };
    let (caller, recipe) = question.read(given, draft.ask, |answer| {
        let caller =
            if given.is_some() { caller::read(answer) } else { caller::read_cookie(answer) }?;
        let recipe = with_caller(draft, draft.recipe.clone(), &caller, None)?;
        Ok((caller, recipe))
    })?;
    draft.recipe = recipe;
    draft.note_tomcat(&caller);
    draft.caller = caller;
    note_hidden_field(draft);
    Ok(())
}

/// The recipe `form`, with the answers that were given for an order.
pub(super) fn instead_of_order(
    draft: &Draft<'_>,
    upstream: &str,
    path: &str,
    methods: &[String],
) -> Result<RouteRecipe, String> {
    let mut recipe = Kind::Form.recipe();
    recipe.set("references", RouteRecipe::NO_REFERENCES);
    recipe.set_reference("order", draft.recipe.reference("order").as_deref());
    recipe.set_upstream(upstream, draft.arguments.site());
    recipe.set_path(path, true, methods);
    with_caller(draft, recipe, &draft.caller, draft.verifier.as_ref())
}

pub(super) fn note_hidden_field(draft: &mut Draft<'_>) {
    draft.remark(HIDDEN_FIELD);
}

fn with_caller(
    draft: &Draft<'_>,
    mut recipe: RouteRecipe,
    caller: &str,
    verifier: Option<&FirstVerifier>,
) -> Result<RouteRecipe, String> {
    if caller == NONE {
        return Err(format!(
            "without a caller, a buyer could get the confirmation of another; name a cookie like `{}`, \
             or a header",
            COOKIE.example
        ));
    }
    recipe.set_caller(&recipe::scope(caller), verifier);
    // Only a cookie is a secret of one browser.
    if !caller::has_cookie(caller) {
        recipe.remove("replay_cookies");
    }
    recipe.mistake(draft.environment).map_or(Ok(recipe), Err)
}
