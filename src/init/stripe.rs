//! Fits the recipe `stripe-order` to the call that `--path` names.

use super::{
    draft::Draft, error::InitError, grammar, order, question::Question, recipe::RouteRecipe,
};

/// The calls that pay an invoice. They share a namespace, so that only one of them can pay it.
const PAYMENTS: [&str; 2] = ["/v1/payment_intents", "/v1/charges"];

const REFUND: Question<'_> = Question {
    text: "\
Which field has your own id of the refund? A call without it is refused.
Don't name the invoice or the payment, because each can have several equal partial refunds.",
    flag: "--order",
    grammar: grammar::source,
    example: "",
};

const OTHER: Question<'_> = Question {
    text: "\
Which field has your own id of this operation, like form:metadata[transfer]?
Each id runs once, and a call without it is refused.",
    ..REFUND
};

const OTHER_TITLE: &str = "\
# Calls to Stripe from a job that may run again: each runs once, whatever key the SDK sends.
# Give each operation an id of your own, and send it in the field that `key.from` names.
";

/// Chooses the recipe's text, and so comes before all answers.
pub(super) fn set_call(draft: &mut Draft<'_>) -> Result<(), InitError> {
    let Some(path) = path(draft) else { return Ok(()) };
    if !path.starts_with("/v1/") {
        let mistake = "is not a call of Stripe's `/v1`; write one like `/v1/refunds`".to_owned();
        return Err(InitError::Mistake { flag: Question::PATH.flag, mistake });
    }
    if is_refund(path) {
        draft.recipe = RouteRecipe::new(include_str!("../../config/recipes/stripe-refund.yaml"));
    } else if !PAYMENTS.contains(&path) {
        draft.recipe.set_title(OTHER_TITLE);
    } else if path != PAYMENTS[0] {
        draft.recipe.replace("each PaymentIntent with `confirm: true`, and", "each charge");
    }
    let change = |recipe: &mut RouteRecipe, path: &str| {
        recipe.set_path(path, true, &[]);
        let name = recipe.get("name").unwrap_or_default();
        let namespace =
            if PAYMENTS.contains(&path) { "stripe".to_owned() } else { format!("stripe-{name}") };
        recipe.set("namespace", &namespace);
        Ok(())
    };
    draft.put(&Question::PATH, Some(path), change).map(drop)
}

/// Asks for the key.
pub(super) fn key(draft: &mut Draft<'_>) -> Result<(), InitError> {
    let Some(path) = path(draft).filter(|path| !PAYMENTS.contains(path)) else {
        return order::invoice(draft);
    };
    if !is_refund(path) {
        return order::key(draft, &OTHER, false, true).map(|it| order::note_payer(draft, &it));
    }
    let example = &draft.recipe.reference("order").unwrap_or_default();
    if order::key(draft, &Question { example, ..REFUND }, true, true)? != [&**example] {
        draft.recipe.replace("`metadata.refund`", "the field that `key.from` names");
        draft.note(
            "if that field names the invoice or the payment, a second partial refund of the same \
             amount gets the first one's response, and is never made",
        );
    }
    Ok(())
}

/// Stripe's SDKs end no path with a slash.
fn path<'a>(draft: &Draft<'a>) -> Option<&'a str> {
    draft.arguments.first_path().map(|path| path.trim_end_matches('/'))
}

fn is_refund(path: &str) -> bool {
    path.ends_with("/refunds")
}
