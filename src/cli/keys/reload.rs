//! Runs `oncegate reload`.

use clap::Args;

use super::{Failed, Output, arguments::ApiArguments, client};
use crate::admin::{
    Reloaded,
    types::{Empty, ReloadResult},
};

#[derive(Args, Debug)]
pub(crate) struct Reload {
    #[command(flatten)]
    api: ApiArguments,
    /// Protect a watched route even if `oncegate report` calls it not ready. The requests in its rows then fail.
    #[arg(long)]
    accept: bool,
}

pub(in crate::cli) async fn reload(Reload { api, accept }: &Reload) -> Result<Output, Failed> {
    let target = if *accept { "/reload?accept=true" } else { "/reload" };
    let reply = client(api)?.post(target, &Empty {}).await?;
    if api.json {
        return Output::as_arrived(&reply);
    }
    let ReloadResult { gateway, warnings, unchanged } = reply.read()?;
    // Scripts look for this line.
    let mut text = format!("{gateway}: configuration reloaded\n");
    if unchanged {
        text.extend([&gateway, ": ", Reloaded::UNCHANGED, "\n"]);
    }
    let note = warnings.iter().flat_map(|warning| [warning.trim_end(), "\n"]).collect();
    Ok(Output { note, ..Output::text(text) })
}
