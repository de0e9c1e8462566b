//! Formats the result of `oncegate probe`.

use crate::gateway::probe::{Condition, Judgement};

/// One line for each condition, and the conclusion.
pub(super) fn table(judgement: &Judgement) -> String {
    let line = |Condition { name, holds, detail }: &Condition| {
        let mark = match holds {
            Some(true) => "ok",
            Some(false) => "no",
            None => "?",
        };
        format!("{mark:4}{name:15}{detail}\n")
    };
    let conclusion = if fits(judgement) {
        "retries of an unknown key would get this response if its attempt began before `created`\n"
    } else {
        "an unknown key would stay unknown, and the gateway would ask again later\n"
    };
    judgement.conditions.iter().map(line).collect::<String>() + conclusion
}

/// Whether no condition failed. Without an attempt, some can't be checked.
pub(super) fn fits(judgement: &Judgement) -> bool {
    judgement.conditions.iter().all(|condition| condition.holds != Some(false))
}
