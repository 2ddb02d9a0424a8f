//! Asks a cluster which of its objects it cannot read. An equal CID does not show that.

use std::collections::BTreeMap;
use std::time::Duration;

use cli_base::target::segment;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::Listing;
use protocol_base::{Cid, Fault, Kind};

use super::Side;

/// The timeout for one page, for which the peer looks up every block on every member.
const PAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// The most keys to check with one request each, instead of checking the whole folder.
const SINGLE_CHECKS_MAX: usize = 1000;

/// Returns the CIDs and sizes of the unreadable objects in the folder. A missing bucket has none.
pub(crate) async fn in_folder(side: Side<'_>) -> Result<BTreeMap<Cid, u64>, Fault> {
    let mut pages = Pages::new(side.endpoints, request(side, ""), None, None);
    let mut lost = BTreeMap::new();
    loop {
        match Box::pin(pages.next::<Listing>()).await {
            Ok(Some(page)) => lost.extend(cids(&page)),
            Ok(None) => return Ok(lost),
            Err(fault) if fault.kind == Kind::NotFound => return Ok(BTreeMap::new()),
            Err(fault) => return Err(fault),
        }
    }
}

/// Returns the CIDs and sizes of at least those unreadable objects that have one of these relative keys.
pub(crate) async fn among(
    side: Side<'_>,
    keys: &[&str],
    jobs: usize,
) -> Result<BTreeMap<Cid, u64>, Fault> {
    if keys.len() > SINGLE_CHECKS_MAX {
        return in_folder(side).await;
    }
    let checks = stream::iter(keys).map(|key| async move {
        // A key is the first of the keys that start with it.
        match request(side, key).parameter("limit", 1).send(side.endpoints).await {
            Err(fault) if fault.kind == Kind::NotFound => Ok(BTreeMap::new()),
            page => page.map(|page| cids(&page)),
        }
    });
    checks.buffer_unordered(jobs).try_concat().await
}

fn request(side: Side<'_>, relative: &str) -> ApiRequest {
    let name = side.folder.listed_name(relative);
    let path = format!("unreadable/{}", segment(&name.bucket));
    let request = ApiRequest::get(path, format!("check {name} for lost objects"));
    request.parameter("prefix", name.key).timeout(PAGE_TIMEOUT)
}

fn cids(page: &Listing) -> BTreeMap<Cid, u64> {
    page.objects
        .iter()
        .filter_map(|object| Some((object.cid.as_ref()?.parse().ok()?, object.size)))
        .collect()
}
