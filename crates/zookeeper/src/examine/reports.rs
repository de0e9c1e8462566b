//! Collects the servers' responses to `conf`, `envi` and `mntr`, and explains what is missing from them.

use std::fmt;

use tokio::task::JoinSet;

use super::{Examination, Tls};
use crate::session::ask;

/// A four-letter word that a server executes only if its whitelist has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    Conf,
    Envi,
    Mntr,
}

pub(super) struct Reports {
    /// One for each listed server and each word.
    all: Vec<Report>,
    /// Whether more servers vote than are listed, as behind one address for all.
    has_unlisted: bool,
}

const UNLISTED: &str = "ledger.zookeeper.servers doesn't list each server";

struct Report {
    server: String,
    word: Word,
    response: Response,
}

enum Response {
    Text(String),
    Refused,
    Missing,
    /// The server doesn't serve, so it was not asked.
    NotAsked,
}

/// What the servers report about one thing.
pub(super) struct Seen<T> {
    pub(super) values: Vec<T>,
    /// Why a server has no value, and what to do about it. `None` if each server has one.
    pub(super) gap: Option<String>,
}

// === impl Examination ===

impl Examination<'_> {
    /// Sends each word to all servers that serve.
    pub(super) async fn reports(&self, voters: Option<usize>) -> Reports {
        let mut reports = Vec::new();
        for word in Word::ALL {
            let mut asked = JoinSet::new();
            for server in self.settings.ensemble.servers.iter().cloned() {
                let serves = self.serving.iter().any(|it| it.address == server);
                let tls = self.tls.as_deref().map(Tls::config);
                asked.spawn(async move {
                    if !serves {
                        return Report { server, word, response: Response::NotAsked };
                    }
                    let text = ask::word(&server, word.name(), tls).await.unwrap_or_default();
                    Report { server, word, response: Response::new(text) }
                });
            }
            reports.extend(asked.join_all().await);
        }
        reports.sort_by(|first, second| first.server.cmp(&second.server));
        let listed = self.settings.ensemble.servers.len();
        Reports { all: reports, has_unlisted: voters.is_some_and(|voters| voters > listed) }
    }
}

// === impl Reports ===

impl Reports {
    /// Reads one thing from each server's response to `word`.
    pub(super) fn read<T>(&self, word: Word, read: impl Fn(&str) -> Option<T>) -> Seen<T> {
        let (mut values, mut lacking) = (Vec::new(), Vec::new());
        for report in self.all.iter().filter(|report| report.word == word) {
            match report.response.text().and_then(&read) {
                Some(value) => values.push(value),
                None => lacking.push(report),
            }
        }
        // A refusal comes first, because its remedy needs a restart.
        let refusal = lacking.iter().find(|report| report.is_refused());
        let gap = refusal.or(lacking.first()).map(|report| self.gap(report));
        Seen { values, gap: gap.or_else(|| self.has_unlisted.then(|| UNLISTED.to_owned())) }
    }

    fn gap(&self, Report { server, word, response }: &Report) -> String {
        match response {
            Response::Text(_) => format!("the response of {server} to {word} has no usable value"),
            Response::Refused => format!(
                "{word} is not in the whitelist of {server}: add {} to each server's \
                 4lw.commands.whitelist",
                self.refused_words()
            ),
            Response::Missing => format!("{server} does not respond to {word}"),
            Response::NotAsked => format!("{server} does not serve"),
        }
    }

    /// Names all words that any server refuses, so that the owner restarts the servers only once.
    fn refused_words(&self) -> String {
        let is_refused =
            |word: &Word| self.all.iter().any(|it| it.word == *word && it.is_refused());
        Word::ALL.into_iter().filter(is_refused).map(Word::name).collect::<Vec<_>>().join(",")
    }

    /// Takes the number of a server, a word, and the response.
    #[cfg(test)]
    pub(super) fn of(responses: &[(u8, Word, &str)]) -> Self {
        let report = |&(number, word, text): &(u8, Word, &str)| Report {
            server: format!("zk{number}:2181"),
            word,
            response: Response::new(text.to_owned()),
        };
        Self { all: responses.iter().map(report).collect(), has_unlisted: false }
    }
}

// === impl Report ===

impl Report {
    fn is_refused(&self) -> bool {
        matches!(self.response, Response::Refused)
    }
}

// === impl Response ===

impl Response {
    fn new(text: String) -> Self {
        if text.is_empty() {
            Self::Missing
        } else if text.lines().next().is_some_and(|line| line.contains("not in the whitelist")) {
            Self::Refused
        } else {
            Self::Text(text)
        }
    }

    fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Refused | Self::Missing | Self::NotAsked => None,
        }
    }
}

// === impl Word ===

impl Word {
    const ALL: [Self; 3] = [Self::Conf, Self::Envi, Self::Mntr];

    fn name(self) -> &'static str {
        match self {
            Self::Conf => "conf",
            Self::Envi => "envi",
            Self::Mntr => "mntr",
        }
    }
}

impl fmt::Display for Word {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

#[cfg(test)]
pub(super) const REFUSAL: &str = "word is not executed because it is not in the whitelist.\n";

#[cfg(test)]
mod tests {
    use super::{
        Word::{Conf, Envi, Mntr},
        *,
    };

    #[test]
    fn each_refusal_names_the_missing_words_of_all_servers() {
        let reports = Reports::of(&[
            (1, Conf, "7"),
            (1, Envi, "nonsense"),
            (1, Mntr, REFUSAL),
            (2, Conf, "8"),
            (2, Envi, REFUSAL),
            (2, Mntr, "9"),
        ]);
        let seen = reports.read(Conf, ask::number);
        assert_eq!((seen.values, seen.gap), (vec![7, 8], None));
        for word in [Envi, Mntr] {
            let gap = reports.read(word, ask::number).gap.unwrap();
            assert!(gap.contains("add envi,mntr to each server's"), "{gap}");
        }
    }

    #[test]
    fn silence_and_nonsense_are_not_blamed_on_the_whitelist() {
        for (text, reason) in [("", "does not respond to mntr"), ("NaN", "has no usable value")] {
            let seen = Reports::of(&[(1, Mntr, "7"), (2, Mntr, text)]).read(Mntr, ask::number);
            let gap = seen.gap.unwrap();
            assert!(gap.contains("zk2:2181") && gap.contains(reason), "{gap}");
            assert_eq!(seen.values, [7]);
        }
    }
}
