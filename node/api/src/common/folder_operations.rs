//! Begins a folder operation for the HTTP API and WebDAV.

use node_peer::objects::folders::{self, Begun, FolderCall};
use protocol_base::Fault;
use protocol_metadata::metadata::RequestId;
use protocol_metadata::metadata::folders::{FolderAction, FolderRequest};

use super::Api;
use super::auth::Caller;
use super::folder_links::BucketShares;

/// Begins an operation. If the cluster cannot record it, this also moves the folder's shares, and
/// returns the sentences about them.
pub(crate) async fn begin(
    api: &Api,
    caller: &Caller,
    id: RequestId,
    request: FolderRequest,
) -> Result<(Begun, Vec<String>), Fault> {
    let call =
        FolderCall { id, request, actor: caller.actor(), principal: caller.principal.clone() };
    let begun = Box::pin(folders::begin(&caller.meta(api), call)).await?;
    let mut notices = Vec::new();
    if let Begun::Unrecorded(operation, ..) = &begun
        && let FolderRequest { folder, action: FolderAction::Move { to, .. }, owner: None, .. } =
            &operation.request
        && operation.counts.refused == 0
        && !folder.prefix.is_empty()
    {
        let shares = BucketShares { api, caller, bucket: folder.bucket.clone() };
        let to = (to.bucket == folder.bucket).then_some(to.prefix.as_str());
        notices = shares.follow(&folder.prefix, to).await?;
    }
    Ok((begun, notices))
}
