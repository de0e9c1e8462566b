//! Refuses the flags that would have no effect with the chosen routes.

use clap::ValueEnum;

use super::{
    Init,
    error::InitError,
    kind::Kind::{self, Form, Keys, Order, StripeOrder, Watch, Webhook},
};

/// Refuses the flags that only apply to an OpenAPI file, if there is none.
pub(super) fn check_openapi(arguments: &Init) -> Result<(), InitError> {
    for flag in arguments.api.unused_flags() {
        let mistake = match flag {
            "--key" if arguments.key_header().is_some() => continue,
            "--key" => "can be repeated only with --openapi; name the one header that has the key",
            _ => "needs --openapi",
        };
        return Err(InitError::Mistake { flag, mistake: mistake.to_owned() });
    }
    Ok(())
}

/// Refuses the answers for a recipe, if none was chosen. They mean different things in each.
pub(super) fn check_without_recipe(arguments: &Init) -> Result<(), InitError> {
    let flags = &arguments.flags;
    let answers = [
        ("--order", &flags.order),
        ("--amount", &flags.amount),
        ("--method", &flags.method),
        ("--decline", &flags.decline),
        ("--release-html", &flags.release_html),
        ("--host", &flags.host),
    ];
    match answers.into_iter().find(|(_, answer)| answer.is_some()) {
        Some((flag, _)) => Err(InitError::Mistake { flag, mistake: "needs --recipe".to_owned() }),
        None => Ok(()),
    }
}

/// Names a flag that the recipe can't use.
pub(super) fn mistake(kind: Kind, arguments: &Init, has_api: bool) -> Option<String> {
    let Init { flags, outcome, .. } = arguments;
    let providers: Vec<_> =
        Kind::value_variants().iter().copied().filter(|it| it.is_provider()).collect();
    let verifier = arguments.login.first_flag();
    let table: [(&str, bool, &[Kind]); 14] = [
        ("--path", !arguments.path.is_empty(), &[Keys, Order, Form, StripeOrder, Webhook, Watch]),
        ("--caller", arguments.caller.is_some(), &[Keys, Order, Form, Watch]),
        (verifier.unwrap_or_default(), verifier.is_some(), &[Keys, Order, Watch]),
        ("--webhook", arguments.webhook.is_some(), &[Webhook]),
        ("--key-from", !arguments.key_from.is_empty(), &[Order, StripeOrder, Webhook]),
        ("--openapi", has_api, &[Keys]),
        ("--key", !arguments.api.key.is_empty(), &[Keys]),
        ("--receipts", outcome.receipts, &[Keys]),
        ("--api-keeps-keys", outcome.api_keeps_keys.is_some(), &[Keys]),
        ("--expect-continue", outcome.expect_continue, &[Keys, Order, Form]),
        ("--method", flags.method.is_some(), &[Keys, Order, Form, Watch]),
        ("--decline", flags.decline.is_some(), &[Order]),
        ("--release-html", flags.release_html.is_some(), &[Order]),
        ("--host", flags.host.is_some(), &providers),
    ];
    let (flag, _, fitting) = table.into_iter().find(|it| it.1 && !it.2.contains(&kind))?;
    let names: Vec<_> = fitting.iter().map(|it| it.name()).collect();
    Some(format!(
        "the recipe `{}` can't use {flag}, which is only for: {}",
        kind.name(),
        names.join(", ")
    ))
}
