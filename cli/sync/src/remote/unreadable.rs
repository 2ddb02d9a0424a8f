//! Asks a cluster which of its objects it cannot read. An equal CID does not show that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cli_base::target::segment;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::UnreadableList;
use protocol_base::{Cid, Fault, Kind};

use super::Side;

/// The timeout for one page, for which the peer looks up every block on every member.
const PAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// The most keys to check with one request each, instead of checking the whole folder.
const SINGLE_CHECKS_MAX: usize = 1000;

/// Content that a cluster cannot read.
#[derive(Debug, Default)]
pub(crate) struct Unreadable {
    pub(crate) sizes: BTreeMap<Cid, u64>,
    /// The part that no offline machine can have.
    pub(crate) lost: BTreeSet<Cid>,
}

impl Extend<UnreadableList> for Unreadable {
    fn extend<T: IntoIterator<Item = UnreadableList>>(&mut self, pages: T) {
        for UnreadableList { objects, lost, .. } in pages {
            let sizes =
                objects.iter().filter_map(|it| Some((it.cid.as_ref()?.parse().ok()?, it.size)));
            self.sizes.extend(sizes);
            self.lost.extend(lost.iter().filter_map(|cid| cid.parse::<Cid>().ok()));
        }
    }
}

/// Returns the unreadable objects in the folder. A missing bucket has none.
pub(crate) async fn in_folder(side: Side<'_>) -> Result<Unreadable, Fault> {
    let mut pages = Pages::new(side.endpoints, request(side, ""), None, None);
    let mut found = Unreadable::default();
    loop {
        match Box::pin(pages.next::<UnreadableList>()).await {
            Ok(Some(page)) => found.extend([page]),
            Ok(None) => return Ok(found),
            Err(fault) if fault.kind == Kind::NotFound => return Ok(Unreadable::default()),
            Err(fault) => return Err(fault),
        }
    }
}

/// Returns at least those unreadable objects that have one of these relative keys.
pub(crate) async fn among(side: Side<'_>, keys: &[&str], jobs: usize) -> Result<Unreadable, Fault> {
    if keys.len() > SINGLE_CHECKS_MAX {
        return in_folder(side).await;
    }
    let checks = stream::iter(keys).map(|key| async move {
        // A key is the first of the keys that start with it.
        match request(side, key).parameter("limit", 1).send(side.endpoints).await {
            Err(fault) if fault.kind == Kind::NotFound => Ok(UnreadableList::default()),
            page => page,
        }
    });
    checks.buffer_unordered(jobs).try_collect().await
}

fn request(side: Side<'_>, relative: &str) -> ApiRequest {
    let name = side.folder.listed_name(relative);
    let path = format!("unreadable/{}", segment(&name.bucket));
    let request = ApiRequest::get(path, format!("check {name} for lost objects"));
    request.parameter("prefix", name.key).timeout(PAGE_TIMEOUT)
}
