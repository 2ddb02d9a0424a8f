//! Finds the bucket and key behind a path of the form `Shared/NAME[/PATH]`.

use cli_base::target::BucketPrefix;
use protocol_api::{GrantAccess, SHARED_FOLDER, SharedBucket, SharedItem, SharedList};
use protocol_base::{Fault, Kind};

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

/// Returns the user's usable shares. A share is absent while it is deleted, and at the end of a move.
pub async fn received(endpoints: &Endpoints) -> Result<Vec<SharedItem>, Fault> {
    Ok(received_with_buckets(endpoints).await?.0)
}

/// Like [`received`], and also returns the buckets on which the user has a grant.
pub async fn received_with_buckets(
    endpoints: &Endpoints,
) -> Result<(Vec<SharedItem>, Vec<SharedBucket>), Fault> {
    let request = ApiRequest::get("shared", "list what is shared with you");
    let list: SharedList = Box::pin(request.send(endpoints)).await?;
    Ok((with_highest_access(list.shared), list.buckets))
}

/// Marks a share as writable if it is inside a writable one.
fn with_highest_access(mut shares: Vec<SharedItem>) -> Vec<SharedItem> {
    let writable: Vec<_> =
        shares.iter().filter(|it| it.access == GrantAccess::Write).cloned().collect();
    for share in &mut shares {
        let covers =
            |key: &str| key == share.key || (key.ends_with('/') && share.key.starts_with(key));
        if writable.iter().any(|other| other.bucket == share.bucket && covers(&other.key)) {
            share.access = GrantAccess::Write;
        }
    }
    shares
}

pub fn is_folder(share: &SharedItem) -> bool {
    share.key.ends_with('/')
}

/// A path in the virtual folder `Shared`.
#[derive(Clone, Debug)]
pub struct SharedPath {
    /// The share's name. It is empty for `Shared` itself.
    pub name: String,
    /// The path below the shared folder.
    pub relative: String,
}

impl SharedPath {
    /// Returns `None` for a location in a real bucket.
    pub fn of(location: &BucketPrefix) -> Option<Self> {
        let prefix = location.prefix.as_str();
        let (name, relative) = prefix.split_once('/').unwrap_or((prefix, ""));
        (location.bucket == SHARED_FOLDER)
            .then(|| Self { name: name.to_owned(), relative: relative.to_owned() })
    }

    /// Returns the share that has this path's name.
    pub fn find<'a>(&self, shares: &'a [SharedItem]) -> Result<&'a SharedItem, Fault> {
        const HINT: &str = "`shoal ls Shared` lists the names";
        let name = &self.name;
        if name.is_empty() {
            return Err(Fault::new(Kind::Invalid, format!("expected Shared/NAME; {HINT}")));
        }
        let Some(share) = shares.iter().find(|share| share.name == *name) else {
            let detail = format!("nothing is shared with you as {name:?}; {HINT}");
            return Err(Fault::new(Kind::NotFound, detail));
        };
        if !is_folder(share) && !self.relative.is_empty() {
            return Err(Fault::new(Kind::Invalid, format!("Shared/{name} is not a folder")));
        }
        Ok(share)
    }

    /// Returns the real location of this path in `share`.
    pub fn within(&self, share: &SharedItem) -> BucketPrefix {
        let prefix = format!("{}{}", share.key, self.relative);
        BucketPrefix { bucket: share.bucket.clone(), prefix }
    }
}
