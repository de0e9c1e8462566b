//! Finishes a new file for production, so that nobody needs to edit it.

use super::{
    ADD_A_PATH, Init,
    draft::Draft,
    error::InitError,
    files::{NewFiles, random},
    keys,
    platform::Target,
    question::{NONE, Question},
    recipe::{FirstSite, FirstStore, private},
};

const QUESTION: Question<'_> = Question {
    text: "\
Is this file for production? (docs/reference/init-command.md)
Then only you can create the ledger, and operators get a token.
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

const CREATE: &str =
    "    create: false # after a typo or a wipe, no gateway starts with an empty ledger\n";

const ADMIN: &str = "admin: { address: ";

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

/// Whether the new file is for production. Scripts aren't asked, because older ones have no answer.
pub(super) fn offer(draft: &Draft<'_>, site: FirstSite<'_>) -> Result<bool, InitError> {
    let arguments = draft.arguments;
    if arguments.production {
        return if site.store.is_some() { Ok(true) } else { Err(mistake(NEEDS_LEDGER.to_owned())) };
    }
    let has_refused_heap = arguments.ledger.heap()?.is_some_and(|it| it.eq_ignore_ascii_case(NONE));
    if site.store.is_none() || has_refused_heap || !draft.ask.has_person() {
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
    let mut text = keys::with_names(draft, text);
    // With `create: false`, the ledger's id is optional.
    if text.contains(AUTH) {
        text = text.replace(FirstStore::NO_ID, "");
    }
    let mut finished = String::new();
    for line in text.split_inclusive('\n') {
        if line.starts_with(AUTH) {
            finished.extend([ROOT, CREATE]);
        }
        let admin = line.strip_prefix(ADMIN).and_then(|rest| rest.split_once(" } # "));
        match admin.filter(|_| has_operator(draft.arguments)) {
            Some((address, comment)) => {
                finished.extend(["admin: # ", comment, "  address: ", address, "\n", &operators()]);
            }
            None => finished += line,
        }
    }
    finished
}

pub(super) fn create_token(arguments: &Init, files: &mut NewFiles<'_>) -> Result<(), InitError> {
    if has_operator(arguments) {
        files.secret(FirstStore::ADMIN_TOKEN, &random()?)?;
    }
    Ok(())
}

/// The chart's values have `admin.token` instead, which its commands read.
fn has_operator(arguments: &Init) -> bool {
    arguments.target != Some(Target::Helm)
}

fn operators() -> String {
    format!(
        "  operators: # /metrics, /livez and /readyz need no token
    on-call: {{ token: {}, role: decider }}\n",
        private(FirstStore::ADMIN_TOKEN)
    )
}

/// Events are no payments, and so need no order.
fn note_order(draft: &mut Draft<'_>, text: &str) {
    let is_order =
        |line: &str| line.trim_start().starts_with("references: ") && line.contains(" order: ");
    if !text.lines().any(is_order) && !text.contains(" sender: ") {
        draft.note(
            "`reconcile.py` needs the order of each payment to settle an outage, and the file names \
             none; `--recipe` takes it as `--order /order_id`, or write `references: { order: /order_id }` \
             into each protected route (docs/guide/settle-an-api-outage.md)",
        );
    }
}

fn lines_to_add(arguments: &Init) -> String {
    format!(
        "{} exists, and `init` changes no file. {ADD_A_PATH}

If the file was written without --production, name a new one with --config, or add those of these \
         lines that it lacks.

With ZooKeeper, below `ledger.zookeeper`. If the file has a `root`, keep it:

{ROOT}{CREATE}    heap: 512MiB # write the smallest server's heap, less what its other users need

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
