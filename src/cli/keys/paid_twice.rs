//! Runs `oncegate keys paid-twice`.

use std::path::PathBuf;

use clap::Args;

use super::{Failed, Output, source::Source};
use crate::{
    admin::ORDER,
    cli::Exit,
    reconcile::{self, remove_file},
};

#[derive(Args, Debug)]
pub(crate) struct PaidTwice {
    #[command(flatten)]
    source: Source,
    /// The file for the list. Each run first deletes it.
    #[arg(long, value_name = "FILE", default_value = "paid-twice.csv")]
    out: PathBuf,
    /// The reference that has the order.
    #[arg(long, value_name = "NAME", default_value = ORDER)]
    reference: String,
    /// Only keys of this route.
    #[arg(long, value_name = "NAME")]
    route: Option<String>,
}

pub(super) async fn run(arguments: &PaidTwice) -> Result<Output, Failed> {
    let PaidTwice { source, out, reference, route } = arguments;
    remove_file(out, source.keys.as_deref().as_slice()).map_err(Failed::Usage)?;
    let search = reconcile::PaidTwice { reference, route: route.as_deref(), file: out };
    let mut list = search.prepare();
    source.fill(&mut list).await?;
    let listed = search.finish(list).map_err(Failed::Refused)?;
    let note = listed.warnings.iter().flat_map(|warning| ["warning: ", warning, "\n"]).collect();
    let exit = if listed.is_complete { Exit::Success } else { Exit::Incomplete };
    Ok(Output { text: listed.text, note, exit })
}
