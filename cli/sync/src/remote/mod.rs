//! The requests to a remote folder that syncs in every direction make.

mod bucket;
pub(crate) mod compare;
mod feed;
pub(crate) mod unreadable;

use cli_base::value::Match;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_client::request::{ApiRequest, Preconditions};
use cli_transfer::remote::Folder;
use protocol_api::ClusterSettings;
use protocol_base::{Fault, Kind};
use reqwest::Method;

pub(crate) use self::feed::Follower;

/// A folder and the cluster that holds it.
#[derive(Clone, Copy, Debug)]
pub struct Side<'a> {
    pub endpoints: &'a Endpoints,
    pub folder: &'a Folder,
}

impl Side<'_> {
    /// Returns the bucket's creation time, unless it is missing or the user may not read that.
    pub(crate) async fn bucket_created(self) -> Result<Option<String>, Fault> {
        match Box::pin(read_bucket(self.endpoints, &self.folder.location().bucket)).await {
            Err(fault) if matches!(fault.kind, Kind::Denied | Kind::NotFound) => Ok(None),
            bucket => Ok(Some(bucket?.created)),
        }
    }

    pub(crate) async fn cluster_settings(self) -> Result<ClusterSettings, Fault> {
        let request = ApiRequest::get("cluster/settings", "read the cluster's settings");
        Box::pin(request.send(self.endpoints)).await
    }
}

/// Returns the request that deletes an object unless it has changed since it was listed.
pub(crate) fn deletion(side: Side<'_>, key: &str, version: &str) -> Result<ApiRequest, Fault> {
    let name = side.folder.name(key)?;
    let request = ApiRequest::write(Method::DELETE, name.path("objects"), format!("delete {name}"));
    Ok(request.if_match(Some(&Match::version(version))))
}

/// Returns the precondition for replacing `version`, or for creating the object.
pub fn replacing(version: Option<&str>) -> Preconditions {
    Preconditions {
        if_match: version.map(Match::version),
        if_none_match: "*".parse().ok().filter(|_| version.is_none()),
        edit_of: None,
    }
}
