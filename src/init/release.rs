//! Asks which responses let an order be paid again, and adds them to those of the recipe.

use oncegate_core::settings::{Name, visible};

use super::{
    draft::Draft,
    error::InitError,
    grammar,
    question::Question,
    recipe::{RouteRecipe, literal},
    unpaid::Unpaid,
};

const FOR_API: &str = "any other refusal of your handler blocks its order for 90 days, unless it has the \
                       header `Nothing-Paid: true`, which frees no 408 or 5xx; docs/use-cases/pay-each-order-once.md has a \
                       middleware for that";

const FOR_FORM: &str = "an unchanged shop will block unpaid orders for 90 days, for example after a typo \
                        in the form; let it send the header `Nothing-Paid: true` (docs/use-cases/pay-each-order-once.md), or \
                        use `--recipe form`";

const STATUSES: Question<'_> = Question {
    text: "\
Which statuses prove that nothing was paid? After those, the order can be paid again.
So never name one that can also follow a provider's timeout, or a payment that the buyer can still
finish, like one with 3-D Secure. Commas separate several.
  402               a status
  /status=declined  a field in the JSON of a 200; for another status, write `400:/status=declined`
  none              only the header `Nothing-Paid: true`, which also counts with any other answer
Which applies?",
    flag: "--decline",
    grammar: grammar::decline,
    example: "402",
};

/// The entry of the recipe's `responses` that the answer replaces.
const DECLINE: &str = "\"402\": release";

/// Some shops also return these after they have called their provider.
const DOUBTFUL: [u16; 3] = [400, 404, 422];

/// A rule compares the whole value of a header, and frameworks spell this one in three ways.
const HTML_TYPES: [&str; 3] = ["text/html", "text/html; charset=utf-8", "text/html;charset=utf-8"];

pub(super) fn complete(
    draft: &mut Draft<'_>,
    is_form: bool,
    will_send_header: bool,
) -> Result<(), InitError> {
    let flags = &draft.arguments.flags;
    if !is_form && flags.release_html.is_some() {
        let mistake = "needs an order in a form, or a cookie as the caller".to_owned();
        return Err(InitError::Mistake { flag: "--release-html", mistake });
    }
    let read = |answer: &str| {
        let (unpaid, mut tried) = (Unpaid::default().with(answer)?, draft.recipe.clone());
        write(&unpaid, false, &mut tried);
        tried.mistake(draft.environment).map_or(Ok(unpaid), Err)
    };
    let unpaid = match STATUSES.read(flags.decline.as_deref(), draft.ask, read) {
        Err(InitError::Unanswered(_)) => STATUSES.read(Some(STATUSES.example), draft.ask, read),
        unpaid => unpaid,
    }?;
    let frees_html = flags.release_html.as_deref() == Some("yes");
    write(&unpaid, frees_html, &mut draft.recipe);
    note(draft, &unpaid);
    draft.remark(if is_form && !frees_html && !will_send_header { FOR_FORM } else { FOR_API });
    Ok(())
}

fn note(draft: &mut Draft<'_>, unpaid: &Unpaid) {
    for group in Vec::from_iter(&unpaid.fields).chunk_by(|one, next| one.status == next.status) {
        let status = &group[0].status;
        let fields: Vec<_> = group
            .iter()
            .map(|it| visible(&format!("`{}` is `{}`", it.pointer, it.value)))
            .collect();
        draft.note(&format!("a {status} frees its order if {}; `init` has seen no response, so give a real decline and a \
             real success to `try --response`", fields.join(", or if ")));
    }
    for status in DOUBTFUL.iter().filter(|it| unpaid.statuses.contains(it)) {
        draft.note(&format!(
            "some shops also return {status} after a call to their provider; if yours can, that \
             order can be paid twice"
        ));
    }
}

fn write(unpaid: &Unpaid, frees_html: bool, recipe: &mut RouteRecipe) {
    recipe.replace(&format!("{DECLINE}, "), "");
    let usual = recipe.get("responses").unwrap_or_default().trim_matches(['{', ' ', '}']);
    let mut entries: Vec<_> = usual.split(", ").map(str::to_owned).collect();
    entries.extend(unpaid.statuses.iter().map(|status| format!("\"{status}\": release")));
    entries.sort();
    entries.dedup();
    recipe.set("responses", &format!("{{ {} }}", entries.join(", ")));

    let html = HTML_TYPES.iter().filter(|_| frees_html);
    let html = html.map(|it| format!("status: 200, header: {{ Content-Type: {} }}", literal(it)));
    let rules = unpaid.rules().chain(html).map(|rule| format!("- {{ {rule}, then: release }}\n"));
    let rules = rules.collect::<Vec<_>>().concat();
    if !rules.is_empty() {
        let lines = format!("# You guarantee that nothing was paid before these.\n{rules}");
        recipe.add_below("response_rules", &lines);
        recipe.allow(Name::ResponsesRelease);
    }
}
