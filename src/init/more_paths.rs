//! Gives each `--path` after the first a route of its own.

use super::{
    Init,
    draft::Draft,
    error::InitError,
    kind::Kind,
    order, path,
    question::Question,
    recipe::{RouteRecipe, Routes, without_repeated_comments},
};

/// Each path is loaded as a file of its own. A larger API has an OpenAPI file, or a common prefix.
const MAX_PATHS: usize = 100;

/// Checks the flags before the questions, so that no answer is lost.
pub(super) fn check(arguments: &Init, kind: Option<Kind>) -> Result<(), InitError> {
    let takes_one =
        arguments.webhook.is_some() || matches!(kind, Some(Kind::Webhook | Kind::StripeOrder));
    if takes_one && arguments.path.len() > 1 {
        return Err(mistake(
            "this recipe takes one path, because each needs answers of its own; for the next one, run \
             `init` again with `--recipe`",
        ));
    }
    if arguments.path.len() > MAX_PATHS {
        return Err(mistake(&format!(
            "is given over {MAX_PATHS} times; name a common prefix, or use --openapi"
        )));
    }
    Ok(())
}

/// Copies the route of the first path, and so comes after all answers about it.
pub(super) fn add(draft: &mut Draft<'_>) -> Result<(), InitError> {
    let (arguments, environment) = (draft.arguments, draft.environment);
    if arguments.path.len() < 2 {
        return Ok(());
    }
    let first = draft.recipe.clone();
    let order_key = order_key(&first, draft);
    let mut routes = Routes::default();
    routes.add(first.clone(), environment).map_err(|text| mistake(&text))?;
    for given in &arguments.path[1..] {
        let path = path::ask(&Question::PATH, Some(given), draft.ask, |path| {
            path::spelling_mistake(path).or_else(|| first.with_path(path).mistake(environment))
        })?;
        routes.add(first.with_path(&path), environment).map_err(|text| mistake(&text))?;
        draft.note_batches(&path);
        if let Some(parts) = &order_key {
            for name in order::other_placeholders(&path, parts) {
                order::note_placeholder(draft, &name, "the key of its route");
            }
        }
    }
    if order_key.is_some() && !routes.has_one_namespace() {
        draft.note(
            "an order can run once in each `namespace`; if two of these paths both pay it, give their \
             routes the same one before the first start",
        );
    } else if order_key.is_none() && first.reference("order").is_some() {
        draft.note(
            "each route looks for the order in the same place; if the requests of a path name something \
             else, as captures and refunds often name the charge, give its route a reference of its own, like \
             `references: { charge: /charge, caller: scope }`, or each search is incomplete",
        );
    }
    draft.recipe.set_routes(&routes);
    Ok(())
}

/// Leaves the comments of the finished `text` only in the first of the copied routes.
pub(super) fn comment_once(arguments: &Init, text: String) -> String {
    if arguments.path.len() < 2 { text } else { without_repeated_comments(&text) }
}

/// The parts of the key, if it is the order.
fn order_key(recipe: &RouteRecipe, draft: &Draft<'_>) -> Option<Vec<String>> {
    let setup = recipe.load(draft.environment).ok()?;
    let rules = setup.routes.first()?.idempotency.as_ref()?;
    Some(rules.key_from.as_ref()?.names())
}

fn mistake(text: &str) -> InitError {
    InitError::Mistake { flag: Question::PATH.flag, mistake: text.to_owned() }
}
