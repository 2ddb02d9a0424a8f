//! `shoal home`: shows or creates the user's private bucket.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::home::{create, fetch};
use cli_client::request::ApiRequest;
use cli_client::shared::{is_folder, received};
use protocol_api::{Buckets, Home, SHARED_FOLDER, Users};
use protocol_base::{Fault, Kind};

const SHARES_SHOWN_MAX: usize = 5;

const NO_HOME: &str = "you have no home; `shoal home --create` creates one";

pub(super) async fn run(endpoints: &Endpoints, creates: bool, json: bool) -> Result<(), Failure> {
    let bucket = if creates {
        create(endpoints).await?
    } else {
        fetch(endpoints, false).await?.bucket.ok_or_else(|| Fault::new(Kind::NotFound, NO_HOME))?
    };
    if json {
        return output::json(&Home { bucket: Some(bucket) });
    }
    output::whole_line(&output::plain(&bucket))
}

/// Creates the home of the only user of a cluster that has no bucket. Elsewhere a home would hide
/// an administrator's pins from the other users, so it waits for a first write.
pub(super) async fn create_if_cluster_is_new(endpoints: &Endpoints) -> Result<(), Fault> {
    let list = |path: &str| ApiRequest::get(path, "create your home").parameter("limit", 2);
    if list("buckets").send::<Buckets>(endpoints).await?.buckets.is_empty()
        && list("users").send::<Users>(endpoints).await?.users.len() == 1
    {
        fetch(endpoints, true).await?;
    }
    Ok(())
}

/// Tells a user at a terminal where their files are. Prints nothing if that cannot be read.
pub(super) async fn print_hint(endpoints: &Endpoints) -> Result<(), Failure> {
    if output::is_terminal()
        && let Ok(Home { bucket: Some(bucket) }) = fetch(endpoints, false).await
    {
        let hint = format!(
            "`shoal ls .` lists your home, {bucket}, and `shoal ls Shared` what others share"
        );
        output::line(&output::plain(&hint))?;
        let shares = received(endpoints).await.unwrap_or_default();
        for share in shares.iter().take(SHARES_SHOWN_MAX) {
            let slash = if is_folder(share) { "/" } else { "" };
            let line = format!("  {SHARED_FOLDER}/{}{slash}, from {}", share.name, share.owner);
            output::line(&output::plain(&line))?;
        }
        if shares.len() > SHARES_SHOWN_MAX {
            output::line(&format!("  and {} more", shares.len() - SHARES_SHOWN_MAX))?;
        }
    }
    Ok(())
}
