//! Keeps the uploads of a file that is still open from filling its bucket or evicting its history.
//!
//! Such an upload is an *interim version*. The next upload of the file replaces it, if the file has
//! only grown or the bucket has no room for both. A file in the user's cache
//! directory lists the interim versions. Without it, they become ordinary versions.

use std::cell::RefCell;
use std::collections::BTreeMap;

use cli_base::output;
use cli_base::target::Name;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::metadata::read_bucket;
use cli_client::request::ApiRequest;
use cli_transfer::remote::RemoteFile;
use protocol_api::Versions;
use protocol_base::{Fault, Kind};
use reqwest::Method;

use crate::local::CacheFile;

/// The version and CID of each interim version, by relative path.
#[derive(Debug)]
pub(crate) struct Interims {
    file: CacheFile,
    versions: RefCell<BTreeMap<String, String>>,
}

/// What one more version does to the history of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum History {
    HasRoom,
    /// The oldest version is dropped, or the quota is exceeded. `previous` is the version before the
    /// current one, unless that is a delete marker.
    Full {
        previous: Option<String>,
    },
    /// The bucket keeps only current versions.
    NotKept,
}

impl Interims {
    pub(crate) fn load(file: CacheFile) -> Self {
        Self { versions: file.load(), file }
    }

    pub(crate) fn contains(&self, path: &str, object: &RemoteFile) -> bool {
        self.versions.borrow().get(path).is_some_and(|known| *known == identify(object))
    }

    pub(crate) fn insert(&self, path: &str, object: &RemoteFile) {
        self.versions.borrow_mut().insert(path.to_owned(), identify(object));
        self.save();
    }

    /// Makes the interim version of `path`, if it has one, an ordinary version.
    pub(crate) fn remove(&self, path: &str) {
        if self.versions.borrow_mut().remove(path).is_some() {
            self.save();
        }
    }

    fn save(&self) {
        let risk = "a restart may leave versions of unfinished files";
        self.file.save(&self.versions, risk).unwrap_or_else(|warning| output::warning(&warning));
    }
}

fn identify(object: &RemoteFile) -> String {
    format!("{} {}", object.version, object.cid)
}

/// Finds out what a version of `new_bytes` does to an object whose current version has `old_bytes`.
///
/// # Errors
/// [`Kind::Full`] if it would exceed the bucket's quota even in the place of the current version.
pub(crate) async fn history(
    endpoints: &Endpoints,
    name: &Name,
    old_bytes: u64,
    new_bytes: u64,
) -> Result<History, Fault> {
    match read_history(endpoints, name, old_bytes, new_bytes).await {
        // A user who may not see the versions cannot manage them either.
        Err(fault) if matches!(fault.kind, Kind::Denied | Kind::NotFound) => Ok(History::HasRoom),
        history => history,
    }
}

async fn read_history(
    endpoints: &Endpoints,
    name: &Name,
    old_bytes: u64,
    new_bytes: u64,
) -> Result<History, Fault> {
    let bucket = read_bucket(endpoints, &name.bucket).await?;
    let limit = bucket.keep_versions.map(u64::from);
    if limit == Some(1) || matches!(bucket.versioning.as_str(), "unversioned" | "suspended") {
        return Ok(History::NotKept);
    }
    // A bucket that thins its history stops counting the replaced version by itself.
    let freed = if bucket.thin_history { old_bytes } else { 0 };
    let counted = bucket.counted_bytes.unwrap_or(bucket.bytes);
    let needed = counted.saturating_sub(freed).saturating_add(new_bytes);
    let excess = bucket.quota_bytes.map_or(0, |quota| needed.saturating_sub(quota));
    if excess > old_bytes - freed {
        let remedy = match bucket.thin_history {
            true => "delete other files".to_owned(),
            false => format!(
                "stop counting old versions with `shoal bucket set {} --thin-history true`",
                name.bucket
            ),
        };
        let detail = format!(
            "cannot upload to {name}: it would exceed the bucket's quota; raise the quota, or {remedy}"
        );
        return Err(Fault::new(Kind::Full, detail));
    }
    let request = ApiRequest::get(name.path("versions"), format!("list the versions of {name}"));
    let mut pages = Pages::new(endpoints, request, limit.or(Some(2)), None);
    let mut versions = Vec::new();
    while let Some(page) = pages.next::<Versions>().await? {
        versions.extend(page.versions.into_iter().map(|it| it.cid.and(it.version)));
    }
    if excess == 0 && limit.is_none_or(|limit| limit > versions.len() as u64) {
        return Ok(History::HasRoom);
    }
    Ok(History::Full { previous: versions.into_iter().nth(1).flatten() })
}

/// Returns the request that removes an interim version for good.
pub(crate) fn removal(name: &Name, version: &str) -> ApiRequest {
    let operation =
        format!("remove the version of {name} that was uploaded while the file was open");
    ApiRequest::write(Method::DELETE, name.path("objects"), operation).parameter("version", version)
}
