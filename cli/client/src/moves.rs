//! Moves objects, and keeps shares and links with what was moved, replaced or restored.
//!
//! A returned list of strings holds sentences for the user about those shares and links.

use cli_base::target::{BucketPrefix, Name, segment};
use protocol_api::{
    FileGrantList, MoveResult, MoveResults, Object, ObjectOp, RenamedFolder, ShareList,
    ShareNotices,
};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::{Value, json};

use crate::endpoint::Endpoints;
use crate::late_edits::EditBase;
use crate::listing::Pages;
use crate::metadata::read_object;
use crate::request::{ApiRequest, Preconditions};

/// Moves an object, or fails with [`Kind::Precondition`] if `version` is no longer its current one.
pub async fn move_object(
    endpoints: &Endpoints,
    from: &Name,
    version: &str,
    to: &Name,
    conditions: &Preconditions,
) -> Result<Object, Fault> {
    Box::pin(ObjectMove::new(from, version, to, conditions).send(endpoints)).await
}

/// Moves up to [`protocol_api::MOVES_MAX`] objects to free names, in any order. Returns a result for
/// each, or `None` if the peer is too old to take a batch.
pub async fn move_objects(
    endpoints: &Endpoints,
    bucket: &str,
    moves: &[protocol_api::ObjectMove],
) -> Result<Option<Vec<MoveResult>>, Fault> {
    let path = format!("moves/{}", segment(bucket));
    let request = ApiRequest::write(Method::POST, path, format!("move files in {bucket}"))
        .json(&json!({ "moves": moves }));
    Ok(request.send_if_routed::<MoveResults>(endpoints).await?.map(|batch| batch.results))
}

/// A [`move_object`] that keeps its request ids, so that it can be sent again.
#[derive(Debug)]
pub struct ObjectMove<'a> {
    from: &'a Name,
    version: &'a str,
    checked: ApiRequest,
    unchecked: ApiRequest,
}

impl<'a> ObjectMove<'a> {
    pub fn new(from: &'a Name, version: &'a str, to: &Name, conditions: &Preconditions) -> Self {
        let [checked, unchecked] = [Some(version), None].map(|version| {
            let op = ObjectOp::Move { from: from.source(version) };
            ApiRequest::on_object(to, &op, format!("move {from} to {to}")).conditions(conditions)
        });
        Self { from, version, checked, unchecked }
    }

    pub async fn send(&self, endpoints: &Endpoints) -> Result<Object, Fault> {
        match self.checked.send(endpoints).await {
            // An older peer cannot check the version, so the client does, just before the move.
            Err(fault) if fault.detail.contains("cannot move a single version") => {}
            result => return result,
        }
        match read_object(endpoints, self.from, None).await {
            Ok(current) if current.version.as_deref() != Some(self.version) => {
                let detail = format!("cannot {}: it has changed meanwhile", self.checked.operation);
                Err(Fault::new(Kind::Precondition, detail))
            }
            Err(fault) if fault.kind != Kind::NotFound => Err(fault),
            // If an earlier attempt has moved the object, this returns its result.
            Ok(_) | Err(_) => self.unchecked.send(endpoints).await,
        }
    }
}

/// Returns `None` if the peer is too old to have the route.
async fn report(
    endpoints: &Endpoints,
    path: &str,
    body: Value,
    operation: String,
) -> Result<Option<Vec<String>>, Fault> {
    let request = ApiRequest::write(Method::POST, path, operation).json(&body);
    let request = request.header("prefer", "return=representation");
    match Box::pin(request.send::<Option<ShareNotices>>(endpoints)).await {
        Err(fault) if matches!(fault.kind, Kind::Invalid | Kind::NotFound) => Ok(None),
        response => Ok(Some(response?.unwrap_or_default().notices)),
    }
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
    Ok(report(endpoints, "shares/follow", body, operation).await?.unwrap_or_default())
}

/// Takes shares and links back to their names of the time `at`, after a restore to that time.
pub async fn restore_shares(
    endpoints: &Endpoints,
    target: &BucketPrefix,
    at: &str,
) -> Result<Vec<String>, Fault> {
    let body = json!({ "bucket": target.bucket, "prefix": target.prefix, "at": at });
    let operation = format!("restore the shares and links of {target}");
    Ok(report(endpoints, "shares/restore", body, operation).await?.unwrap_or_default())
}

/// Ends the sharing of a file, or of a folder and its content, before another takes its name.
pub async fn end_sharing(endpoints: &Endpoints, name: &Name) -> Result<Vec<String>, Fault> {
    let body = json!({ "bucket": name.bucket, "key": name.key });
    match report(endpoints, "shares/end", body, format!("stop sharing {name}")).await {
        Ok(Some(notices)) => Ok(notices),
        Err(fault) if !matches!(fault.kind, Kind::Conflict | Kind::Denied) => Err(fault),
        // The cluster is not upgraded, or the user may not delete the old item.
        Ok(None) | Err(_) => Box::pin(revoke_managed(endpoints, name)).await,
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
    while let Some(page) = if_routed(links.next::<ShareList>().await)? {
        found.extend(page.shares.into_iter().map(|it| ("shares", "link", it.id, it.key)));
    }
    while let Some(page) = if_routed(grants.next::<FileGrantList>().await)? {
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
        // The user may not read the folder's history, or the peer does not know `member`.
        Err(fault) if matches!(fault.kind, Kind::Denied | Kind::Invalid) => Ok(None),
        response => if_routed(response.map(Some)),
    }
}

/// Earlier versions lack some routes.
fn if_routed<T>(response: Result<Option<T>, Fault>) -> Result<Option<T>, Fault> {
    response.or_else(|fault| if fault.kind == Kind::NotFound { Ok(None) } else { Err(fault) })
}
