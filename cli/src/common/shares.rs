//! Lists links, and what is shared with the user.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use cli_client::shared::{is_folder, received_with_buckets};
use protocol_api::{GrantAccess, SHARED_FOLDER, ShareInfo, ShareList, SharedItem};
use protocol_base::Fault;
use serde_json::json;

use crate::render::listing;

/// Returns the links that reach `target`, or all of the caller's.
pub(crate) async fn links(
    endpoints: &Endpoints,
    target: Option<&BucketPrefix>,
) -> Result<Vec<ShareInfo>, Fault> {
    let request = ApiRequest::get("shares", "list links")
        .parameter_if("bucket", target.map(|it| &it.bucket))
        .parameter_if("key", target.map(|it| &it.prefix).filter(|key| !key.is_empty()));
    let (mut pages, mut shares) = (Pages::new(endpoints, request, None, None), Vec::new());
    while let Some(page) = pages.next::<ShareList>().await? {
        shares.extend(page.shares);
    }
    Ok(shares)
}

pub(crate) async fn list_received(
    endpoints: &Endpoints,
    with_hidden: bool,
    json: bool,
) -> Result<(), Failure> {
    let (mut shared, buckets) = received_with_buckets(endpoints).await?;
    shared.retain(|share| with_hidden || !share.hidden);
    if json {
        return output::json(&json!({ "shared": shared }));
    }
    let row = |share: SharedItem| {
        let name = format!("{}{}", share.name, if is_folder(&share) { "/" } else { "" });
        let name = if output::is_terminal() { name } else { format!("{SHARED_FOLDER}/{name}") };
        let mark = if share.hidden { ",hidden" } else { "" };
        [share.id, share.owner, format!("{}{mark}", access_text(share.access)), name]
    };
    let mut rows: Vec<_> = shared.into_iter().map(row).collect();
    // Scripts expect each row to be a share with an ID.
    for grant in buckets.into_iter().filter(|_| output::is_terminal()) {
        let name = format!("{}/  [bucket grant, outside {SHARED_FOLDER}/]", grant.bucket);
        rows.push(["-".to_owned(), grant.owner, access_text(grant.access).to_owned(), name]);
    }
    listing::table(["ID", "OWNER", "ACCESS", "NAME"], &rows, "Nothing is shared with you")
}

pub(crate) const fn access_text(access: GrantAccess) -> &'static str {
    match access {
        GrantAccess::Read => "read",
        GrantAccess::Write => "write",
    }
}
