//! Turns the protected route of a first configuration into the recipe "Pay each order once".

use super::{first::NEEDS_KEY, first_value::literal};

/// `parts` are those of `key.from`.
pub(crate) fn with_order_key(file: &str, parts: &[String]) -> String {
    const NEXT_LINE: &str = "      store_key: true";
    let from = match &parts.iter().map(|it| literal(it.trim())).collect::<Vec<_>>()[..] {
        [] => return file.to_owned(),
        [only] => only.clone(),
        parts => format!("[{}]", parts.join(", ")),
    };
    let settings = format!(
        r#"      key: {{ from: {from}, client_key: ignore }}
      # Another card may follow a decline. Add the status of your validation errors, like "422",
      # if it never follows a payment. Any other response is final for its order.
      responses: {{ "402": release }}
      retention: {{ completed: 90d, unknown: never }} # after that, an order can be paid again
{NEXT_LINE}"#
    );
    let about = "Pays each order once for each caller, so the scope must be an account. See docs/orders.md.";
    file.replace(NEEDS_KEY, about).replace(NEXT_LINE, &settings)
}
