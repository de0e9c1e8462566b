//! Shows the result of a trial, as a table or as JSON.

use oncegate_core::{domain::Code, settings::Words};
use oncegate_tower::arbiter::Disposition;
use serde_json::{Value, json};

use super::{Answer, Case, Mark, Row, Trial};

/// In characters.
const WIDTH: usize = 100;

pub(super) fn passes(trial: &Trial) -> bool {
    trial.rows.iter().all(|row| row.runs == 1 || !row.case.must_run_once())
}

pub(super) fn json(trial: &Trial) -> String {
    let case = |row: &Row| {
        let answers = || row.answers.iter();
        json!({
            "case": row.case.name(),
            "runs": row.runs,
            "statuses": answers().map(|it| it.status.as_u16()).collect::<Value>(),
            "errors": answers().map(code).collect::<Value>(),
            "resend": is_resend(row),
            "advice": row.advice,
        })
    };
    let document = json!({
        "route": trial.route,
        "cases": trial.rows.iter().map(case).collect::<Value>(),
        "response": trial.effect.map(Disposition::word),
        "notes": trial.notes,
        "stand_ins": trial.stand_ins,
        "verdict": verdict(trial).join(" "),
    });
    format!("{document:#}\n")
}

pub(super) fn table(trial: &Trial) -> String {
    let heading = match (&trial.route, &trial.protection) {
        (Some(route), Some(key)) => format!("Route `{route}` identifies the request by {key}."),
        (Some(route), None) => format!("The request takes route `{route}`."),
        (None, _) => "The request takes no route.".to_owned(),
    };
    let line =
        |[case, what, runs, got]: [&str; 4]| format!("{case:<15}{what:<26}{runs:<12}{got}\n");
    let mut text =
        wrap(&heading, "", "") + "\n" + &line(["CASE", "WHAT HAPPENS", "API RAN", "CLIENT GOT"]);
    let mut notes: Vec<(Vec<&str>, &str)> = Vec::new();
    let rows: Vec<_> = trial.rows.iter().filter(|row| row.applies).collect();
    for row in &rows {
        let got: Vec<_> = row.answers.iter().map(answer).collect();
        text += &line([row.case.name(), what_happens(row.case), &runs(row), &got.join(", ")]);
        let Some(advice) = &row.advice else { continue };
        match notes.iter_mut().find(|(_, same)| same == advice) {
            Some((cases, _)) => cases.push(row.case.name()),
            None => notes.push((vec![row.case.name()], advice)),
        }
    }
    text += "\n";
    for (cases, advice) in &notes {
        let cases = if cases.len() == rows.len() { "all".into() } else { cases.join(", ") };
        text += &wrap(&format!("{cases}: {advice}"), "", "  ");
    }
    text += if notes.is_empty() { "" } else { "\n" };
    text.extend(trial.notes.iter().map(|note| wrap(note, "Note: ", "  ") + "\n"));
    text += "Nothing was sent anywhere. Stand-ins and assumptions:\n";
    text.extend(trial.stand_ins.iter().map(|note| wrap(note, "- ", "  ")));
    text += "\n";
    text.extend(verdict(trial).iter().map(|part| wrap(part, "", "")));
    text
}

/// In the table, each part begins a line.
fn verdict(trial: &Trial) -> Vec<String> {
    let is_reused = |row: &Row| {
        let problem = row.answers.last().and_then(|answer| answer.problem.as_ref());
        row.case == Case::Retry && problem.is_some_and(|it| it.code == Code::KeyReused)
    };
    let reused = if trial.rows.iter().any(is_reused) {
        " A retry is refused as another request, and never gets its response."
    } else {
        ""
    };
    let effect = match trial.effect {
        Some(Disposition::Store) => " Your response is final for its key.",
        Some(Disposition::Release) => " After your response, the request can run again.",
        Some(Disposition::Unknown) => " Your response leaves the outcome unknown.",
        None => "",
    };
    let equal = trial.equal_purchase.as_ref().map_or_else(String::new, |it| format!(" {it}"));
    let mut parts = vec![format!("{}{equal}{reused}{effect}", about_duplicates(trial))];
    parts.extend_from_slice(&trial.other_retries);
    parts
}

fn about_duplicates(trial: &Trial) -> String {
    let named = |is_meant: &dyn Fn(&Row) -> bool| {
        let rows = trial.rows.iter().filter(|row| row.applies && row.case != Case::Response);
        let names = rows.filter(|row| is_meant(row)).map(|row| row.case.name());
        Some(names.collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty())
    };
    let is_refused = |row: &Row| {
        let problem = row.answers.last().and_then(|answer| answer.problem.as_ref());
        problem.is_some_and(|it| !matches!(it.code, Code::KeyReused | Code::OutcomeUnknown))
    };
    let twice = named(&|row| row.runs > 1 && row.mark != Some(Mark::Resend));
    if named(&|row| row.runs == 0 && row.case.must_run_once()).is_some() {
        "REFUSED: the gateway doesn't let this request reach the API.".to_owned()
    } else if let (Some(cases), false) = (&twice, passes(trial)) {
        format!("NOT PROTECTED: it runs twice in {cases}.")
    } else if trial.has_id_in_path {
        "ONLY THIS ID: the route's path seems to contain an id, so a request with another id can run twice."
            .to_owned()
    } else if named(&|row| row.case == Case::Again && is_refused(row)).is_some() {
        "Retries run once. The second request is refused, but not as a duplicate.".to_owned()
    } else if named(&|row| row.mark == Some(Mark::SameCallerAssumed)).is_some() {
        "Retries run once. Whether the second request runs depends on the real verifier.".to_owned()
    } else if let Some(cases) = twice {
        format!("Retries and double clicks run once, but the request runs twice in {cases}.")
    } else if named(&is_resend).is_some() {
        "Protected: no duplicate runs, except for the resend that the route allows.".to_owned()
    } else {
        "Protected: no duplicate runs.".to_owned()
    }
}

fn what_happens(case: Case) -> &'static str {
    match case {
        Case::Retry => "sent again later",
        Case::AtOnce => "sent twice at once",
        Case::HangUp => "client hangs up, retries",
        Case::LostResponse => "response lost, retried",
        Case::NewKey => "retried with a new key",
        Case::NoKey => "sent twice without a key",
        Case::Again => "your second request",
        Case::Response => "your response, retried",
    }
}

fn is_resend(row: &Row) -> bool {
    matches!(row.mark, Some(Mark::Resend | Mark::BlindResend))
}

fn runs(row: &Row) -> String {
    match row.runs {
        0 => "never".to_owned(),
        1 if row.mark == Some(Mark::SameCallerAssumed) => "once?".to_owned(),
        1 => "once".to_owned(),
        runs if is_resend(row) => format!("{runs} (resend)"),
        2 if row.mark == Some(Mark::Released) => "2 (freed)".to_owned(),
        2 => "TWICE".to_owned(),
        runs => format!("{runs} TIMES"),
    }
}

fn code(answer: &Answer) -> Option<&'static str> {
    answer.problem.as_ref().map(|problem| problem.code.as_str())
}

fn answer(answer: &Answer) -> String {
    let word = code(answer).or(answer.is_replay.then_some("replayed"));
    format!("{} {}", answer.status.as_u16(), word.unwrap_or_default()).trim_end().to_owned()
}

/// Breaks lines between words, but not within backticks, so that a command can be copied.
fn wrap(text: &str, first: &str, indent: &str) -> String {
    let mut is_quoted = false;
    let words = text.split(|c| {
        is_quoted ^= c == '`';
        c == ' ' && !is_quoted
    });
    let (mut lines, mut line) = (String::new(), first.to_owned());
    for (index, word) in words.enumerate() {
        if index > 0 && line.chars().count() + 1 + word.chars().count() > WIDTH {
            lines += &(std::mem::replace(&mut line, indent.to_owned()) + "\n");
        } else if index > 0 {
            line.push(' ');
        }
        line += word;
    }
    lines + &line + "\n"
}
