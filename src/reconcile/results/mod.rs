//! Sorts the judged keys into the six files.

pub(super) mod files;

use std::{path::Path, rc::Rc};

use csv::StringRecord;
use oncegate_core::settings::is_name;

use super::{
    export::{Cells, Header},
    judge::{Decision, Judged},
    list::{Key, List},
    periods::utc,
    plan::Route,
    tally::Tally,
    text::{as_text, in_one_cell},
};

pub(crate) const RESOLVE: &str = "resolve.csv";
pub(crate) const RELEASE: &str = "release.csv";
pub(crate) const RELEASE_5XX: &str = "release-5xx.csv";
pub(crate) const PROVIDER_ONLY: &str = "provider-only.csv";
pub(super) const CHARGED: &str = "charged.csv";
pub(super) const CHECK: &str = "check.csv";

const ATTEMPT: [&str; 2] = ["id", "fencing_token"];

/// `keys release` refuses a file with the last of these.
const ANSWER: [&str; 5] = ["id", "fencing_token", "status", "body", "response_headers"];

/// The columns that follow `ANSWER` in `provider-only.csv`, before those of the exports.
const FACTS: [&str; 3] = ["route", "reference", "payments"];

/// `keys resolve` refuses the status `?`, and `keys release` refuses a row with any status.
const OF_CHECK: [&str; 9] =
    ["id", "fencing_token", "status", "body", "why", "reference", "payments", "stored", "route"];

/// Both commands refuse a file without `fencing_token`.
const OF_CHARGED: [&str; 5] = ["charged", "reference", "time", "error", "key_id"];

#[derive(Debug, Default)]
pub(super) struct Results<'a> {
    /// `charged.csv` has a column for each.
    exports: Vec<&'a str>,
    pub(super) resolve: Vec<StringRecord>,
    pub(super) release: Vec<StringRecord>,
    pub(super) release_5xx: Vec<StringRecord>,
    pub(super) provider_only: Vec<StringRecord>,
    pub(super) check: Vec<StringRecord>,
    pub(super) charged: Vec<StringRecord>,
    /// The keys in `resolve` that only the shop has.
    pub(super) unconfirmed: usize,
    /// The keys in `charged` with `yes`.
    pub(super) certain: usize,
    /// The headers whose columns `provider_only` has, each with the name of its export.
    providers: Vec<(String, Rc<Header>)>,
}

/// Deletes all earlier results that it may, even if it has to refuse one.
pub(crate) fn remove_earlier(folder: &Path, inputs: &[&Path]) -> Result<(), String> {
    let names = [RELEASE, RELEASE_5XX, RESOLVE, PROVIDER_ONLY, CHECK, CHARGED];
    names.map(|name| files::remove(&folder.join(name), inputs)).into_iter().collect()
}

/// A route or a cause comes from the gateway, but anybody can change a saved list.
pub(super) fn word(text: &str) -> String {
    if is_name(text) { text.to_owned() } else { as_text(text) }
}

/// The stored status, or why the key has none.
fn error_of(key: &Key, list: &List) -> String {
    match (key.status, list.text(key.cause)) {
        (Some(status), _) => status.to_string(),
        (None, "") => key.state.as_str().to_owned(),
        (None, cause) => word(cause),
    }
}

// === impl Results ===

impl<'a> Results<'a> {
    pub(super) fn new(exports: Vec<&'a str>) -> Self {
        Self { exports, ..Self::default() }
    }

    pub(super) fn add(&mut self, list: &List, route: &Route, judged: &Judged<'_>) {
        self.add_charge(list, route, judged);
        let Judged { key, decision: Some(decision), sightings } = judged else { return };
        // A spreadsheet would round a bare token.
        let (id, token) = (key.id(), format!("t{}", key.fencing_token));
        let row = |cells: &[&str]| [&*id, &token].iter().chain(cells).collect::<StringRecord>();
        let reference = as_text(list.text(key.reference));
        let seen = route.exports.iter().zip(*sightings).filter(|(_, it)| !it.payments.is_empty());
        let payments: Vec<_> =
            seen.map(|(layout, it)| format!("{}: {}", layout.name, it.payments)).collect();
        let payments = as_text(&payments.join(". "));
        match decision {
            Decision::Resolve { body, headers, is_confirmed } => {
                self.resolve.push(row(&[&route.answer.status.to_string(), body, headers]));
                self.unconfirmed += usize::from(!is_confirmed);
            }
            Decision::Release if key.has_5xx() => self.release_5xx.push(row(&[])),
            Decision::Release => self.release.push(row(&[])),
            Decision::ProviderOnly(export, cells) => {
                let headers = route.answer.fixed_headers();
                let mut row = row(&["", "", &headers, &route.name, &reference, &payments]);
                row.extend(std::iter::repeat_n("", self.columns_before(export, cells)));
                row.extend(cells.all().map(as_text));
                self.provider_only.push(row);
            }
            Decision::Check(why) => {
                let stored = key.status.map_or_default(|status| status.to_string());
                self.check.push(row(&["?", "", why, &reference, &payments, &stored, &route.name]));
            }
        }
    }

    /// How many columns of other exports precede those of this row. Adds its own if they are new.
    fn columns_before(&mut self, export: &str, cells: &Cells) -> usize {
        let is_own = |(name, header): &(String, Rc<Header>)| {
            name == export && header.titles == cells.header.titles
        };
        if !self.providers.iter().any(is_own) {
            self.providers.push((export.to_owned(), Rc::clone(&cells.header)));
        }
        self.providers
            .iter()
            .take_while(|it| !is_own(it))
            .map(|(_, header)| header.titles.len())
            .sum()
    }

    fn add_charge(
        &mut self,
        list: &List,
        route: &Route,
        Judged { key, sightings, .. }: &Judged<'_>,
    ) {
        let mut charges =
            sightings.iter().filter_map(|sighting| sighting.charge.as_ref()).peekable();
        if charges.peek().is_none() {
            return;
        }
        let is_certain = charges.any(|charge| charge.is_certain);
        self.certain += usize::from(is_certain);
        let detail = |export: &&str| {
            let own =
                route.exports.iter().zip(*sightings).find(|(layout, _)| layout.name == *export);
            match own.map(|(_, sighting)| &sighting.charge) {
                Some(Some(charge)) => as_text(&charge.detail),
                Some(None) => "no payment".to_owned(),
                None => String::new(),
            }
        };
        let answer = if is_certain { "yes" } else { "maybe" };
        let reference = as_text(list.text(key.reference));
        let facts = [answer.to_owned(), reference, utc(key.since), error_of(key, list), key.id()];
        let details = self.exports.iter().map(detail).chain([route.name.clone()]);
        self.charged.push(facts.into_iter().chain(details).collect());
    }

    /// Each `why` of `check.csv`, with the number of its keys.
    pub(super) fn reasons(&self) -> Vec<(&str, usize)> {
        let why = OF_CHECK.iter().position(|title| *title == "why").expect("it is a column");
        self.check.iter().map(|row| &row[why]).collect::<Tally<_>>().into_ranking()
    }

    /// The files for releases come last, so that none exists after an error.
    pub(super) fn write(&mut self, folder: &Path, has_releases: bool) -> Result<(), String> {
        // Those that have charged come first, and then the older ones.
        self.charged.sort_by(|one, other| other[0].cmp(&one[0]).then(one[2].cmp(&other[2])));
        let of_charged = OF_CHARGED.iter().chain(&self.exports).chain(&["route"]).collect();
        let mut of_provider_only: StringRecord = ANSWER.iter().chain(&FACTS).collect();
        for (export, header) in &self.providers {
            of_provider_only.extend(
                header.titles.iter().map(|title| format!("{export}.{}", in_one_cell(title))),
            );
        }
        files::write(&folder.join(CHECK), &OF_CHECK.iter().collect(), &self.check)?;
        files::write(&folder.join(CHARGED), &of_charged, &self.charged)?;
        files::write(&folder.join(PROVIDER_ONLY), &of_provider_only, &self.provider_only)?;
        files::write(&folder.join(RESOLVE), &ANSWER.iter().collect(), &self.resolve)?;
        if has_releases {
            files::write(&folder.join(RELEASE), &ATTEMPT.iter().collect(), &self.release)?;
            files::write(&folder.join(RELEASE_5XX), &ATTEMPT.iter().collect(), &self.release_5xx)?;
        }
        Ok(())
    }
}
