//! Runs `oncegate keys list`, in the same memory for any number of keys.
//!
//! A list that fails must not look complete. JSON is printed page by page, and closed only after the last
//! one. A table and CSV are printed after the last page, because their headers depend on all keys.

mod csv;
mod json;
mod spool;
mod table;

use std::io::{self, BufWriter, Write};

use oncegate_core::telemetry::Chain;
use serde::de::DeserializeOwned;

use self::spool::{Spool, SpoolError};
pub(super) use self::{csv::Csv, json::Json, table::Table};
use super::{Failed, Output, pages::Pages};
use crate::admin::{ApiError, verdict::words::printable};

/// A way to print a list.
pub(super) trait Format {
    /// What the format keeps of a key.
    type Key: DeserializeOwned;

    fn add(&mut self, key: Self::Key, out: &mut impl Write) -> Result<(), Stopped>;

    /// Runs only if all pages have arrived.
    fn finish(self, omissions: Omissions, out: &mut impl Write) -> Result<(), Stopped>;
}

/// The keys that a list lacks.
#[derive(Default)]
pub(super) struct Omissions {
    /// One id per row.
    unreadable: Spool,
    /// Where the list goes on, if it has reached its limit.
    next: Option<String>,
}

/// Why a list ended early.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stopped {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Spool(#[from] SpoolError),
    #[error("could not write the output")]
    Output(#[from] io::Error),
}

const OUTPUT_BUFFER_BYTES: usize = 64 << 10;

/// Prints the list. It blocks its thread while it writes, so it must not run on a worker of the runtime.
pub(super) async fn print(pages: Pages, format: impl Format) -> Result<Output, Failed> {
    let mut out = BufWriter::with_capacity(OUTPUT_BUFFER_BYTES, io::stdout());
    let mut has_begun = false;
    match write(pages, format, &mut out, &mut has_begun).await {
        Ok(()) => Ok(Output::default()),
        // A reader like `head` has seen enough.
        Err(Stopped::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            Ok(Output::default())
        }
        Err(Stopped::Api(error)) if !has_begun => Err(error.into()),
        Err(stopped) => {
            Err(Failed::Refused(format!("the list is incomplete: {}", Chain(&stopped))))
        }
    }
}

/// Formats each page while the gateway reads the next. Dropping the future stops the reading.
async fn write<F: Format>(
    mut pages: Pages,
    mut format: F,
    out: &mut impl Write,
    has_begun: &mut bool,
) -> Result<(), Stopped> {
    let mut omissions = Omissions::default();
    while let Some(page) = pages.next::<F::Key>().await? {
        *has_begun = true;
        for key in page.keys {
            format.add(key, out)?;
        }
        for id in &page.unreadable {
            omissions.unreadable.push(&[printable(id)])?;
        }
        omissions.next = page.next;
    }
    format.finish(omissions, out)?;
    Ok(out.flush()?)
}

// === impl Omissions ===

impl Omissions {
    /// Writes them for people.
    fn write(self, out: &mut impl Write) -> Result<(), Stopped> {
        for id in self.unreadable.into_rows()? {
            writeln!(out, "unreadable: {}", id?.text())?;
        }
        if let Some(next) = self.next {
            writeln!(out, "there are more: --after {next}")?;
        }
        Ok(out.flush()?)
    }
}
