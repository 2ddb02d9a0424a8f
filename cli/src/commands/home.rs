//! `shoal home`: shows or creates the user's private bucket.

use protocol_api::Home;
use protocol_base::{Fault, Kind};
use reqwest::Method;

use crate::client::endpoint::Endpoints;
use crate::client::request::ApiRequest;
use crate::failure::Failure;
use crate::output;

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

async fn fetch(endpoints: &Endpoints, create: bool) -> Result<Home, Fault> {
    let request = match create {
        true => ApiRequest::write(Method::POST, "home", "create your home"),
        false => ApiRequest::get("home", "find your home"),
    };
    match Box::pin(request.send::<Home>(endpoints)).await {
        // Earlier versions lack the route.
        Err(fault) if fault.kind == Kind::NotFound => Ok(Home::default()),
        home => home,
    }
}
