//! Says what `--shadow` means for the new routes, and how to switch to protection.

use super::{
    Init,
    draft::Draft,
    error::InitError,
    kind::Kind,
    platform::Target,
    question::{Ask, Question},
    typed,
};

const LIVE: Question<'_> = Question {
    text: "\
A protected route refuses some requests that your API accepts today, such as those without a key.
  yes  begin in shadow mode, which counts those requests, but stops no duplicate until you switch
  no   protect at once
Does your API already take payments?",
    flag: "--shadow",
    example: "no",
    ..Question::EXTRA
};

/// The first step for a file of `--production` that protects at once.
pub(super) const FOR_LIVE_API: &str = "\
if your API already takes payments, start no gateway with this file;
run `init` again with `--shadow` in an empty folder, because a route can't return to shadow mode while it has keys
(docs/guide/production-checklist.md#begin-in-shadow-mode)

";

/// Comes before the edits that add a protected path to a file.
pub(super) const FOR_LIVE_PATH: &str = "\
note: if the path already has clients that you haven't watched, begin in shadow mode: run `init` again with \
`--shadow`, and paste those lines instead. A protected route refuses requests without a key at once, and \
can't return to shadow mode while it has keys (docs/guide/production-checklist.md#begin-in-shadow-mode)
";

pub(super) const OPENAPI_NOTE: &str = "note: `check --openapi` fails until you switch to \
                                       protection, because shadow mode protects no operation\n";

const UNVERIFIED: &str = "your API must keep its own check for good, because shadow mode also \
                          forwards the requests that fail the verifier, and unprotected ones are \
                          never verified";

const BEFORE_THE_SWITCH: &str = "\
before that, run `oncegate rehearse` in front of a test system, and read
docs/guide/production-checklist.md#before-you-protect, because a route
can't return to shadow mode while it has keys; the way back is `mode: retire`
";

/// Whether the new routes already have clients, and so begin in shadow mode. `None` if nobody has said.
pub(super) fn is_live(
    arguments: &Init,
    kind: Option<Kind>,
    ask: Ask<'_>,
) -> Result<Option<bool>, InitError> {
    match kind {
        // That recipe has no route that shadow mode could change.
        Some(Kind::Watch) => Ok(None),
        _ if arguments.shadow => Ok(Some(true)),
        Some(kind) if kind.is_provider() => Ok(None),
        Some(_) | None => LIVE.offer(ask, typed::yes_or_no),
    }
}

/// For a `text` whose routes are watched.
pub(super) fn note_verifier(draft: &mut Draft<'_>, text: &str) {
    let has_verifier = text.contains("\n      verifier: ");
    if has_verifier && !text.contains("\n      sender: unverified") {
        draft.note(UNVERIFIED);
    }
}

/// Marks a `note` about refused requests as one that applies later. An empty one stays empty.
pub(super) fn after_the_switch(note: &str) -> String {
    note.replacen("note: ", "note: after the switch, ", 1)
}

/// The last steps for a new `file`. `report` is the command that shows the counts.
pub(super) fn steps_for_file(report: &str, file: &str, target: Option<Target>) -> String {
    let apply = match target {
        None => "reload each gateway",
        Some(Target::Docker) => "run `docker restart oncegate`",
        Some(Target::Helm) => "run `helm upgrade` with that file",
    };
    steps("nothing is protected yet", report, &format!("in each route of {file}, and {apply}"))
}

/// The last steps for the routes that are added to a file.
pub(super) fn steps_for_routes(report: &str) -> String {
    let place = "in each new route, and reload each gateway";
    steps("the new routes protect nothing yet", report, place)
}

fn steps(state: &str, report: &str, place: &str) -> String {
    format!(
        "{state}, because shadow mode forwards even a duplicate;
after some days of traffic, see whether each route is ready for protection:

  {report}

to switch to protection, change `mode: watch` to `mode: protect` {place};
{BEFORE_THE_SWITCH}"
    )
}
