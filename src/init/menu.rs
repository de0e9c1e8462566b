//! Asks what gets paid twice, and so chooses the recipe.

use clap::{Args, ValueEnum};

use super::{Init, error::InitError, fitting, kind::Kind, question::Ask, typed};

const PROMPT: &str = "Type a number or a name [keys] ";

#[derive(Args, Debug)]
#[command(next_help_heading = "Answers for --recipe")]
#[group(id = "answers", conflicts_with = "openapi")]
pub(super) struct Flags {
    /// Where a request names its order: a JSON pointer like `/order_id`, `path:NAME`, `query:NAME`,
    /// `form:NAME` or `none`. Operators see it. With `order` and `stripe-order`, it is also the key.
    #[arg(long, value_name = "SOURCE")]
    pub(super) order: Option<String>,
    /// Where a request has its amount, in the same form. Operators see it.
    #[arg(long, value_name = "SOURCE")]
    pub(super) amount: Option<String>,
    /// The methods that pay, like `POST` or `PUT,PATCH`. For `keys`, `order`, `form` and `watch`.
    #[arg(long, value_name = "METHODS")]
    pub(super) method: Option<String>,
    /// What proves that nothing was paid: a status like `402`, a field of a 2xx like `/status=declined`,
    /// one of another status like `400:/message=declined`, or `none`. Commas separate several.
    /// The order can then be paid again. By default `402`.
    #[arg(long, value_name = "RESPONSES")]
    pub(super) decline: Option<String>,
    /// With `yes`, a 200 with HTML releases the order of a form. You guarantee that it never follows a call
    /// that may have charged, including a provider's timeout and 3-D Secure. Prefer the header `Nothing-Paid`.
    #[arg(long, value_name = "ANSWER", value_parser = ["yes", "no"])]
    pub(super) release_html: Option<String>,
    /// The host name of a provider's routes, if you add them to a file that has another upstream.
    #[arg(long, value_name = "NAME")]
    pub(super) host: Option<String>,
}

/// Takes the recipe from the flags, or asks for it.
///
/// `None` for clients with keys, without the recipe's optional questions: an OpenAPI file has the routes,
/// the flags name the API and its path, or nobody answers.
pub(super) fn choose(
    arguments: &Init,
    has_api: bool,
    ask: Ask<'_>,
) -> Result<Option<Kind>, InitError> {
    if let Some((flag, kind)) = named(arguments) {
        return match fitting::mistake(kind, arguments, has_api) {
            Some(mistake) => Err(InitError::Mistake { flag, mistake }),
            None => Ok((!has_api).then_some(kind)),
        };
    }
    let has_routes = has_api || !arguments.upstream.is_empty() && !arguments.path.is_empty();
    let kind = if has_routes { None } else { asked(arguments, ask)? };
    if kind.is_none() {
        fitting::check_without_recipe(arguments)?;
    }
    Ok(kind)
}

/// The recipe that a flag names or implies, after that flag.
fn named(arguments: &Init) -> Option<(&'static str, Kind)> {
    if let Some(kind) = arguments.recipe {
        Some(("--recipe", kind))
    } else if arguments.webhook.is_some() {
        Some(("--webhook", Kind::Webhook))
    } else if !arguments.key_from.is_empty() {
        Some(("--key-from", Kind::Order))
    } else {
        None
    }
}

/// `None` if nobody answers.
fn asked(arguments: &Init, ask: Ask<'_>) -> Result<Option<Kind>, InitError> {
    let mut remark = menu();
    while let Some(line) = ask.line(&format!("{remark}{PROMPT}")) {
        let answer = typed::answer(&line, "keys");
        let kind = if answer.is_empty() { Some(Kind::Keys) } else { Kind::typed(&answer) };
        let mistake = match kind.map(|kind| fitting::mistake(kind, arguments, false)) {
            Some(None) => return Ok(kind),
            Some(Some(mistake)) => mistake,
            None => {
                "that is not in the list; write a number like `2`, or a name like `order`".into()
            }
        };
        remark = ask.refuse("--recipe", &mistake)?;
    }
    Ok(None)
}

fn menu() -> String {
    let values = Kind::value_variants().iter().filter_map(ValueEnum::to_possible_value);
    let rows = values.zip(1..).map(|(value, number)| {
        let help = value.get_help().map_or_default(ToString::to_string);
        format!("{number:>4}  {:<12}  {help}\n", value.get_name())
    });
    ["What gets paid twice?\n".to_owned()].into_iter().chain(rows).collect()
}
