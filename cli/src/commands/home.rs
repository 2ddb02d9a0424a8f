//! `shoal home`: shows or creates the user's private bucket.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::home::fetch;
use protocol_api::Home;
use protocol_base::{Fault, Kind};

pub(super) async fn run(endpoints: &Endpoints, create: bool, json: bool) -> Result<(), Failure> {
    let home = fetch(endpoints, create).await?;
    let Some(bucket) = &home.bucket else {
        let detail = match create {
            true => "cannot create your home: the cluster needs an upgrade to feature level 4",
            false => "you have no home; `shoal home --create` creates one",
        };
        return Err(Fault::new(Kind::NotFound, detail).into());
    };
    if json { output::json(&home) } else { output::line(&output::plain(bucket)) }
}

/// Tells a user at a terminal where their files are. Prints nothing if that cannot be read.
pub(super) async fn print_hint(endpoints: &Endpoints) -> Result<(), Failure> {
    if output::is_terminal()
        && let Ok(Home { bucket: Some(bucket) }) = fetch(endpoints, false).await
    {
        let hint = format!("your files are in {bucket}/, and those shared with you in Shared/");
        output::line(&output::plain(&hint))?;
    }
    Ok(())
}
