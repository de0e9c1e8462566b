//! Compares keys with exports of payments, and with each other. It changes no key.
//!
//! A key is *open* if it is unknown or has a stored 5xx. The successful keys around it are its *controls*:
//! payments that must be in each export. They prove the columns, reveal the format and the zone of the times,
//! and show gaps. A wrong release is a second charge, so each doubt sends a key to `check.csv`.
//!
//! | step | modules |
//! |---|---|
//! | read `reconcile.yaml`, the keys and the exports | [`plan`], [`list`], [`export`] |
//! | find the time and the controls of each open key | [`orders`], [`incident`], [`window`] |
//! | find the rows of each key, and decide what a missing one means | [`clock`], [`evidence`], [`completeness`], [`steps`] |
//! | decide about each key, and tell the user | [`judge`], [`results`], [`report`] |

mod clock;
mod completeness;
mod evidence;
mod export;
mod incident;
mod judge;
mod list;
mod names;
mod orders;
mod paid_twice;
mod periods;
mod plan;
mod report;
mod results;
mod run;
mod steps;
mod tally;
mod text;
mod window;

use self::periods::MINUTE;
pub(crate) use self::{
    export::Sources,
    list::{List, read_saved},
    paid_twice::PaidTwice,
    periods::{Millis, read_time},
    plan::{Blank, Plan},
    results::{
        PROVIDER_ONLY, RELEASE, RELEASE_5XX, RESOLVE, files::remove as remove_file, remove_earlier,
    },
    run::{Outcome, Run, blank_file},
    window::Window,
};

/// Fewer successful keys prove nothing about an export.
const MIN_CONTROLS: usize = 5;

/// Successful keys within this time of an open key are controls. Stalls within it are one outage.
const MARGIN: Millis = 10 * MINUTE;

/// Why an export allows no safe result, and what to do.
#[derive(Clone, Debug)]
enum Unusable {
    /// That can be right for a quiet time.
    TooFewControls(String),
    Other(String),
}

impl From<String> for Unusable {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}
