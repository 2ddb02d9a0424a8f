//! Moves objects, and keeps shares and links with what was moved, replaced or restored.
//!
//! A returned list of strings holds sentences for the user about those shares and links.

use cli_base::target::{BucketPrefix, Name, segment};
use protocol_api::{FileGrantList, Object, ObjectOp, RenamedFolder, ShareList, ShareNotices};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::{Value, json};

use crate::endpoint::Endpoints;
use crate::late_edits::EditBase;
use crate::listing::Pages;
use crate::request::{ApiRequest, Preconditions};

/// Moves an object, or fails with [`Kind::Precondition`] if `version` is no longer its current one.
pub async fn move_object(
    endpoints: &Endpoints,
    from: &Name,
    version: &str,
    to: &Name,
    conditions: &Preconditions,
) -> Result<Object, Fault> {
    let op = ObjectOp::Move { from: from.source(Some(version)) };
    let request = ApiRequest::on_object(to, &op, format!("move {from} to {to}"));
    Box::pin(request.conditions(conditions).send(endpoints)).await
}

async fn report(
    endpoints: &Endpoints,
    path: &str,
    body: Value,
    operation: String,
) -> Result<Vec<String>, Fault> {
    let request = ApiRequest::write(Method::POST, path, operation).json(&body);
    let request = request.header("prefer", "return=representation");
    Ok(Box::pin(request.send::<ShareNotices>(endpoints)).await?.notices)
}

/// Makes the shares and links of a folder follow it, after all its files have been moved.
/// `to` is the new prefix, or `None` if the folder has left its bucket.
pub async fn follow_folder(
    endpoints: &Endpoints,
    from: &BucketPrefix,
    to: Option<&str>,
) -> Result<Vec<String>, Fault> {
    let body = json!({ "bucket": from.bucket, "from": from.prefix, "to": to });
    let operation = format!("move the shares and links of {from}");
    report(endpoints, "shares/follow", body, operation).await
}

/// Takes shares and links back to their names of the time `at`, after a restore to that time.
pub async fn restore_shares(
    endpoints: &Endpoints,
    target: &BucketPrefix,
    at: &str,
) -> Result<Vec<String>, Fault> {
    let body = json!({ "bucket": target.bucket, "prefix": target.prefix, "at": at });
    let operation = format!("restore the shares and links of {target}");
    report(endpoints, "shares/restore", body, operation).await
}

/// Ends the sharing of a file, or of a folder and its content, before another takes its name.
pub async fn end_sharing(endpoints: &Endpoints, name: &Name) -> Result<Vec<String>, Fault> {
    let body = json!({ "bucket": name.bucket, "key": name.key });
    match report(endpoints, "shares/end", body, format!("stop sharing {name}")).await {
        // The write that follows creates the bucket, or reports that it is missing.
        Err(fault) if fault.kind == Kind::NotFound => Ok(Vec::new()),
        // The user may not delete the old item, or the cluster has yet to raise its feature level.
        // The shares must not lead to the new item in either case.
        Err(fault) if matches!(fault.kind, Kind::Denied | Kind::Conflict) => {
            Box::pin(revoke_managed(endpoints, name)).await
        }
        ended => ended,
    }
}

/// Revokes the links and shares at or below `name` that the user manages.
async fn revoke_managed(endpoints: &Endpoints, name: &Name) -> Result<Vec<String>, Fault> {
    let operation = format!("stop sharing {name}");
    let [mut links, mut grants] = ["shares", "file-grants"].map(|path| {
        let request = ApiRequest::get(path, &operation).parameter("bucket", &name.bucket);
        Pages::new(endpoints, request, None, None)
    });
    let mut found = Vec::new();
    while let Some(page) = links.next::<ShareList>().await? {
        found.extend(page.shares.into_iter().map(|it| ("shares", "link", it.id, it.key)));
    }
    while let Some(page) = grants.next::<FileGrantList>().await? {
        found.extend(page.grants.into_iter().map(|it| ("file-grants", "share", it.id, it.key)));
    }
    let mut notices = Vec::new();
    for (path, noun, id, key) in found {
        if key == name.key || (name.key.ends_with('/') && key.starts_with(&name.key)) {
            let path = format!("{path}/{}", segment(&id));
            ApiRequest::write(Method::DELETE, path, &operation).execute(endpoints).await?;
            notices.push(format!("{noun} {id} has ended, because {key} was replaced"));
        }
    }
    Ok(notices)
}

/// Returns the present prefix of the folder that held `member`, if the cluster has recorded its rename.
pub async fn recorded_rename(
    endpoints: &Endpoints,
    folder: &BucketPrefix,
    member: &EditBase,
) -> Result<Option<String>, Fault> {
    let member = format!("{}/{}", member.version, member.key);
    Ok(ask_renamed(endpoints, folder, Some(&member)).await?.and_then(|it| it.recorded))
}

/// Returns the prefix to which a folder that no longer exists was probably renamed.
pub async fn moved_to(
    endpoints: &Endpoints,
    folder: &BucketPrefix,
) -> Result<Option<String>, Fault> {
    if folder.prefix.is_empty() {
        return Ok(None);
    }
    Ok(ask_renamed(endpoints, folder, None).await?.and_then(|it| it.to))
}

async fn ask_renamed(
    endpoints: &Endpoints,
    folder: &BucketPrefix,
    member: Option<&str>,
) -> Result<Option<RenamedFolder>, Fault> {
    let path = format!("renamed/{}", segment(&folder.bucket));
    let request = ApiRequest::get(path, format!("find {folder}"))
        .parameter("prefix", &folder.prefix)
        .parameter_if("member", member);
    match Box::pin(request.send::<RenamedFolder>(endpoints)).await {
        // The user may not read the folder's history, or the bucket no longer exists.
        Err(fault) if matches!(fault.kind, Kind::Denied | Kind::NotFound) => Ok(None),
        response => response.map(Some),
    }
}
