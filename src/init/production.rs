//! Finishes a new file for production, so that nobody needs to edit it.

use super::{
    ADD_A_PATH, Init,
    draft::Draft,
    error::InitError,
    keys,
    question::{NONE, Question},
    recipe::FirstSite,
    token::operators,
};

const QUESTION: Question<'_> = Question {
    text: "\
Is this file for production? (docs/reference/init-command.md)
Then the token belongs to a named operator, who can find each payment.
Finish it for production?",
    flag: "--production",
    example: "yes",
    ..Question::EXTRA
};

const NEEDS_LEDGER: &str = "needs a ledger that several gateways can share; add flags like `--ledger \
                            zookeeper --store zk1:2181,zk2:2181,zk3:2181 --heap 4GiB`, or those of \
                            `postgres`, `redis` or `etcd`";

/// The start of the line before which the settings for ZooKeeper belong.
const AUTH: &str = "    auth: [{ scheme: digest,";

const ROOT: &str =
    "    root: /dedup # the znode that has all keys; gateways with the same root share them\n";

/// Checks the flag before any question, so that no answer is lost.
pub(super) fn check(arguments: &Init) -> Result<(), InitError> {
    if !arguments.production {
        return Ok(());
    }
    if arguments.config.symlink_metadata().is_ok() {
        return Err(mistake(lines_to_add(arguments)));
    }
    if arguments.ledger.is_embedded() {
        return Err(mistake(NEEDS_LEDGER.to_owned()));
    }
    Ok(())
}

/// Whether the new file is for production. Without a dialogue, only the flag decides.
pub(super) fn offer(draft: &Draft<'_>, site: FirstSite<'_>) -> Result<bool, InitError> {
    let arguments = draft.arguments;
    if arguments.production {
        return if site.store.is_some() { Ok(true) } else { Err(mistake(NEEDS_LEDGER.to_owned())) };
    }
    let has_refused_heap = arguments.ledger.heap()?.is_some_and(|it| it.eq_ignore_ascii_case(NONE));
    if site.store.is_none() || has_refused_heap || !draft.ask.has_asked() {
        return Ok(false);
    }
    QUESTION.is_yes(None, draft.ask)
}

/// Adds the settings to the `text` of a new file with a shared ledger.
pub(super) fn finish(draft: &mut Draft<'_>, text: &str) -> String {
    note_order(draft, text);
    if draft.has_declined_names {
        draft.note(
            "you chose not to keep the keys, so `keys find` will find no completed payment; for that, \
             write `store_key: always` (docs/guide/find-a-payment.md)",
        );
    }
    keys::with_names(draft, text).replace(AUTH, &format!("{ROOT}{AUTH}"))
}

/// Events are no payments, and so need no order.
fn note_order(draft: &mut Draft<'_>, text: &str) {
    let is_order =
        |line: &str| line.trim_start().starts_with("references: ") && line.contains(" order: ");
    if !text.lines().any(is_order) && !text.contains(" sender: ") {
        draft.note(
            "`keys reconcile` needs the order of each payment to settle an outage, and the file names \
             none; `--recipe` takes it as `--order /order_id`, or write `references: { order: /order_id, \
             caller: scope }` into each protected route (docs/guide/settle-an-api-outage.md)",
        );
    }
}

fn lines_to_add(arguments: &Init) -> String {
    format!(
        "{} exists, and `init` changes no file. {ADD_A_PATH}

If the file was written without --production, name a new one with --config, or add those of these \
         lines that it lacks.

With ZooKeeper, below `ledger.zookeeper`. If the file has a `root`, keep it:

{ROOT}    heap: 512MiB # write the smallest server's heap, less what its other users need

Below `admin`, with the output of `openssl rand -hex 32` in that file:

{}
In each `idempotency`, unless keys are secrets:

      store_key: always

Then restart the gateways.",
        arguments.config.display(),
        operators()
    )
}

fn mistake(mistake: String) -> InitError {
    InitError::Mistake { flag: QUESTION.flag, mistake }
}
