//! Decides how far another user's symlink may lead, from what its version's owner can read and the shares that contain it.
//!
//! The editor of `team/` can store `team/template -> ../taxes`. If the folder's owner followed that link and copied the
//! file within `team/`, the editor could read it. Whoever moves a link becomes the owner of its version, so a link
//! never leaves the innermost share that contains it, even if that owner can read more.

use cli_base::target::Name;
use cli_client::changes::is_transient;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::{cid_of, read_bucket, read_object};
use cli_client::request::ApiRequest;
use cli_client::shared;
use protocol_api::{FileGrantInfo, FileGrantList, GrantAccess, WriterReach};
use protocol_base::{Cid, Fault, Kind};

use crate::remote::Folder;

/// Turns a refusal into `None`, because a fact that this user may not read proves nothing.
fn if_visible<T>(response: Result<T, Fault>) -> Result<Option<T>, Fault> {
    response.map(Some).or_else(|fault| if is_transient(&fault) { Err(fault) } else { Ok(None) })
}

/// Returns the part of `folder` within which the link at `path` may resolve for `user`, or `None` if it must not be
/// followed.
pub async fn reach(
    endpoints: &Endpoints,
    folder: &Folder,
    user: &str,
    path: &str,
    link: Cid,
) -> Result<Option<String>, Fault> {
    let name = folder.listed_name(path);
    let object = read_object(endpoints, &name, None).await?;
    if cid_of(&name, &object)? != link {
        return Err(Fault::new(Kind::NotFound, format!("the symlink {name} has changed")));
    }
    let request = ApiRequest::get("file-grants", format!("list the shares of {name}"));
    let request = request.parameter("bucket", &name.bucket).parameter("key", &name.key);
    let shares = if_visible(request.send::<FileGrantList>(endpoints).await)?;
    let shares = shares.unwrap_or_default().grants;
    // If this user has moved the link, its author is unknown.
    let is_moved = user == object.owner;
    let author = Some(object.owner.as_str()).filter(|_| !is_moved);
    // Only administrators see a group's members, but any editor could have stored the same link.
    let admits_author = |share: &FileGrantInfo| match share.user.as_deref().zip(author) {
        Some((recipient, author)) => recipient == author,
        None => share.access == GrantAccess::Write,
    };
    let request = ApiRequest::get(name.path("reach"), format!("check the symlink {name}"));
    let answer: WriterReach = Box::pin(request.send(endpoints)).await?;
    let readable = if is_moved {
        None
    } else if Some(&answer.version) == object.version.as_ref() {
        answer.prefix
    } else {
        // The link has changed between the two requests, so the answer is about another writer.
        owns_bucket_or_share(endpoints, &object.owner, &name).await?.then(String::new)
    };
    let is_followed =
        readable.is_some() || shares.iter().any(|it| it.state == "active" && admits_author(it));
    let limits = shares.iter().map(|it| it.key.as_str()).chain(readable.as_deref());
    let reach = limits
        .max_by_key(|key| key.len())
        .and_then(|key| key.strip_prefix(&folder.location().prefix));
    // The editor of a shared file can turn it into a link, but can read nothing else.
    Ok((is_followed && reach != Some(path)).then(|| reach.unwrap_or_default().to_owned()))
}

/// Shows that `user` can read the whole bucket. Giving a share needs that access.
async fn owns_bucket_or_share(
    endpoints: &Endpoints,
    user: &str,
    Name { bucket, .. }: &Name,
) -> Result<bool, Fault> {
    let received = shared::received(endpoints).await?;
    Ok(received.iter().any(|it| it.bucket == *bucket && it.owner == user)
        || if_visible(read_bucket(endpoints, bucket).await)?.is_some_and(|it| it.owner == user))
}
