//! Chooses keys by their route, cause, status and time.

use clap::Args;
use oncegate_core::{
    domain::{Clock, StatusRange, Timestamp},
    settings::Measure,
};

/// Which keys to list.
#[derive(Args, Debug)]
pub(crate) struct Filter {
    /// Only keys of this route.
    #[arg(long, value_name = "NAME")]
    route: Option<String>,
    /// Only unknown keys with this cause, like `timed-out` or `status-503`.
    #[arg(long, value_name = "CAUSE")]
    cause: Option<String>,
    /// Only completed keys whose stored response has this status, like `500` or `5xx`.
    #[arg(long, value_name = "STATUS", value_parser = status, conflicts_with = "cause")]
    pub(super) status: Option<String>,
    /// Only keys that have changed since then: a time span like `2h`, or a time in UTC like
    /// `2026-12-17T06:31`.
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<String>,
}

fn status(text: &str) -> Result<String, &'static str> {
    let range = StatusRange::read(&text.to_ascii_lowercase());
    range.map(|it| it.to_string()).ok_or("write a status like `500`, or a class like `5xx`")
}

/// Reads a time, or how long ago it was. Returns the beginning of a time by RFC 3339, in UTC.
fn since(text: &str) -> Result<String, &'static str> {
    const WRONG: &str = "write a time span like `2h`, or a time in UTC like `2026-12-17T06:31`";
    if Timestamp::is_start_of_rfc3339(text) {
        return Ok(text.trim_end_matches('Z').to_owned());
    }
    let millis = Measure::Duration.read(text, &(0..=u64::MAX)).map_err(|_| WRONG)?;
    let now = Clock::system().wall().as_millis();
    Ok(Timestamp::from_millis(now.saturating_sub(millis)).to_rfc3339())
}

// === impl Filter ===

impl Filter {
    pub(super) fn is_set(&self) -> bool {
        !self.query(None).is_empty()
    }

    /// The query of the API.
    pub(super) fn query(&self, state: Option<&str>) -> String {
        let fields = [
            ("state", state),
            ("route", self.route.as_deref()),
            ("cause", self.cause.as_deref()),
            ("status", self.status.as_deref()),
            ("since", self.since.as_deref()),
        ];
        let set = fields.into_iter().filter_map(|(name, value)| Some((name, value?)));
        form_urlencoded::Serializer::new(String::new()).extend_pairs(set).finish()
    }
}
