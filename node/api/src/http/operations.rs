//! `/api/v1/operations`: moves, copies, deletes, restores and purges whole folders.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use node_peer::objects::folders::{self, Begun};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::{self as api, MergeRule, OperationRequest, OperationState};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::credential::{self, Scope};
use protocol_metadata::metadata::folders::record::{
    self, Ending, FolderOperation, HandledFile, Remark,
};
use protocol_metadata::metadata::folders::{
    Folder, FolderAction, FolderOp, FolderRefusal, FolderRequest, Merge,
};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{
    Access, BucketName, ContentType, Refusal, Source, SourceError, Tags, UserName, accounts, query,
};
use tokio::sync::oneshot;
use utoipa_axum::router::OpenApiRouter;

use super::documents::time_text;
use super::{id_of, info, missing, named, proposed, request_id};
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, folder_operations};

const WAIT_MAX: Duration = Duration::from_secs(20);

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(begin, list)).routes(routes!(read, stop))
}

/// How long a response waits for the operation's end, and the cursor of the files that it lists.
#[derive(Clone, Copy, Default)]
struct Wanted {
    wait: Duration,
    files: Option<u64>,
}

impl Wanted {
    fn parse(query: Vec<(String, String)>) -> Result<Self, Failure> {
        let mut params = Params::new(query);
        let wait = params.parse("wait_ms", "a number of milliseconds")?.map(Duration::from_millis);
        let files = params.parse("files", "0, or the `next` of a response")?;
        Ok(Self { wait: wait.unwrap_or_default().min(WAIT_MAX), files })
    }
}

/// Begins an operation on every file of a folder. The cluster finishes it, whatever happens to the client.
///
/// Nothing changes if the request fails. A repeated request with the same `X-Shoal-Request` returns the
/// same operation.
#[utoipa::path(post, path = "/api/v1/operations", request_body = OperationRequest,
    params(("wait_ms" = Option<u64>, Query, description = "How long to wait for its end, up to 20 seconds"),
        ("files" = Option<String>, Query, description = "0 to list the first handled files")),
    responses((status = 200, body = api::FolderOperation), (status = 412, body = api::Problem)))]
async fn begin(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
    Json(body): Json<OperationRequest>,
) -> Result<Json<api::FolderOperation>, Failure> {
    let wanted = Wanted::parse(query)?;
    let (request, id) = (request_of(&api, &caller, body).await?, request_id(&api, &headers)?);
    let bucket = request.folder.bucket.clone();
    // Without a record, the work must outlast the client's connection.
    let ((sender, begun), task) = (oneshot::channel(), (Arc::clone(&api), caller.clone()));
    api.node.env().spawn("http.operation", async move {
        drop(sender.send(folder_operations::begin(&task.0, &task.1, id, request).await));
    });
    let begun = begun.await.map_err(|_| Fault::new(Kind::Unavailable, "the peer is stopping"))?;
    match missing::check_bucket(&api, &caller, &bucket, begun.map_err(Failure)).await? {
        (Begun::Recorded(id), _) => describe(&api, &caller, id, wanted).await.map(Json),
        (Begun::Unrecorded(operation, remarks, mut files), notices) => {
            files.retain(|_| wanted.files.is_some());
            let read = move |state: &dyn Source| {
                let mut document = document(state, &caller, &operation, &remarks, &files)?;
                document.notices.extend(notices.iter().cloned());
                conceal_notices(state, &caller, &operation, &mut document)?;
                Ok(api::FolderOperation { id: None, can_undo: false, ..document })
            };
            Ok(Json(api.node.meta().read(Freshness::Local, read).await?))
        }
    }
}

async fn request_of(
    api: &Api,
    caller: &Caller,
    body: OperationRequest,
) -> Result<FolderRequest, Failure> {
    let folder_of = |api::FolderName { bucket, prefix }| {
        Ok::<_, Failure>(Folder { bucket: named(BucketName::new(&bucket))?, prefix })
    };
    let merge_of = |rule| match rule {
        MergeRule::Never => Merge::Never,
        MergeRule::Keep => Merge::Keep,
        MergeRule::Replace => Merge::Replace,
        MergeRule::Update => Merge::Update,
    };
    let (folder, action, owner, deletion) = match body {
        OperationRequest::Move { folder, to, merge, owner } => {
            (folder, FolderAction::Move { to: folder_of(to)?, merge: merge_of(merge) }, owner, None)
        }
        OperationRequest::Copy { folder, to, merge, owner, tags, content_type } => {
            let tags = tags.map(|tags| named(Tags::new(tags))).transpose()?;
            let content_type = content_type.map(|it| named(ContentType::new(&it))).transpose()?;
            let (to, merge) = (folder_of(to)?, merge_of(merge));
            (folder, FolderAction::Copy { to, merge, tags, content_type }, owner, None)
        }
        OperationRequest::Delete { folder, owner } => (folder, FolderAction::Delete, owner, None),
        OperationRequest::Restore { folder, deletion, force } => {
            (folder, FolderAction::Restore { allows_new_readers: force }, None, deletion)
        }
        OperationRequest::Purge { folder, deletion } => {
            (folder, FolderAction::Purge, None, deletion)
        }
        OperationRequest::Undo { id } => {
            let operation = find(api, caller, id_of(&id, "an operation")?).await?;
            let read = move |state: &dyn Source| record::undo(state, &operation);
            let undo = api.node.meta().read(Freshness::Local, read).await?;
            return Ok(undo.map_err(|reason| Fault::new(Kind::Conflict, reason))?);
        }
    };
    Ok(FolderRequest {
        owner: owner.map(|name| named(UserName::new(&name))).transpose()?,
        written_by: deletion.map(|id| id_of(&id, "an operation")).transpose()?,
        ..FolderRequest::new(folder_of(folder)?, action)
    })
}

/// Returns whether the caller may see and stop an operation: as an administrator, or as its user with a
/// credential that reaches as far as the one that began it.
fn is_own(
    state: &dyn Source,
    caller: &Caller,
    operation: &FolderOperation,
) -> Result<bool, SourceError> {
    let credential = caller.credential_id();
    let opener = accounts::query::session(state, credential)?.and_then(|it| it.token);
    let scope = credential::scope(state, opener.unwrap_or(credential))?;
    Ok(caller.is_admin()
        || (operation.actor.user() == Some(&caller.user().name)
            && (matches!(scope, None | Some(Scope::Admin)) || scope == operation.scope)))
}

async fn find(api: &Api, caller: &Caller, id: u64) -> Result<FolderOperation, Failure> {
    let caller = caller.clone();
    let read = move |state: &dyn Source| match record::operation(state, id)? {
        Some(operation) => Ok(is_own(state, &caller, &operation)?.then_some(operation)),
        None => Ok(None),
    };
    let found = api.node.meta().read(Freshness::Latest, read).await?;
    Ok(found.ok_or_else(|| Fault::from(Refusal::from(FolderRefusal::NoOperation(id))))?)
}

/// Describes an operation that the caller may see.
async fn describe(
    api: &Api,
    caller: &Caller,
    id: u64,
    wanted: Wanted,
) -> Result<api::FolderOperation, Failure> {
    let operation = folders::wait(api.node.meta(), id, wanted.wait).await?;
    let caller = caller.clone();
    let read = move |state: &dyn Source| {
        let remarks =
            if operation.ending().is_some() { record::remarks(state, id)? } else { Vec::new() };
        let page =
            wanted.files.map(|start| record::handled(state, &operation, start)).transpose()?;
        let (files, next) = page.map(|page| (page.files, page.next)).unwrap_or_default();
        let mut document = document(state, &caller, &operation, &remarks, &files)?;
        conceal_notices(state, &caller, &operation, &mut document)?;
        Ok(api::FolderOperation { next: next.map(|it| it.to_string()), ..document })
    };
    Ok(api.node.meta().read(Freshness::Local, read).await?)
}

/// The editor of a share does not learn what else its owner has shared.
fn conceal_notices(
    state: &dyn Source,
    caller: &Caller,
    operation: &FolderOperation,
    document: &mut api::FolderOperation,
) -> Result<(), SourceError> {
    let rights = caller.principal.visible(state, &operation.request.folder.bucket)?;
    if rights.and_then(|it| it.base_access()) < Some(Access::Write) {
        document.notices.clear();
    }
    Ok(())
}

/// Returns the caller's rights in a folder's bucket, if they may list the folder.
fn listing_rights(
    state: &dyn Source,
    caller: &Caller,
    folder: &Folder,
) -> Result<Option<Rights>, SourceError> {
    let listing = Operation::listing(Action::ListBucket, &folder.prefix, None);
    Ok(caller.principal.visible(state, &folder.bucket)?.filter(|rights| rights.allows(&listing)))
}

fn document(
    state: &dyn Source,
    caller: &Caller,
    operation: &FolderOperation,
    remarks: &[Remark],
    files: &[HandledFile],
) -> Result<api::FolderOperation, SourceError> {
    let mut document = summary(state, operation)?;
    for remark in remarks {
        match remark {
            Remark::Refused(key, refusal) => {
                document
                    .refused
                    .push(api::RefusedFile { key: key.to_string(), error: problem(refusal) });
            }
            Remark::Sharing(notice) => document.notices.push(notice.to_string()),
        }
    }
    let destination = operation.request.destination().filter(|_| !files.is_empty());
    let rights =
        destination.map(|(to, _)| listing_rights(state, caller, to)).transpose()?.flatten();
    for HandledFile { key, version, .. } in files {
        let mut object = None;
        if let Some((rights, name)) = rights.as_ref().zip(operation.request.new_name(key))
            && let Some(current) = query::object(state, &name.bucket, &name.key)?
            && Some(current.version) == *version
        {
            object = Some(info::object(state, rights, &name, &current, true)?);
        }
        let version = version.map(|it| it.to_string());
        document.files.push(api::OperationFile { key: key.to_string(), version, object });
    }
    Ok(document)
}

fn problem(refusal: &Refusal) -> api::Problem {
    api::Problem::from(&Fault::from(refusal.clone()))
}

fn summary(
    source: &dyn Source,
    operation: &FolderOperation,
) -> Result<api::FolderOperation, SourceError> {
    let name = |folder: &Folder| api::FolderName {
        bucket: folder.bucket.to_string(),
        prefix: folder.prefix.clone(),
    };
    let FolderOperation { request, counts, .. } = operation;
    let (state, error) = match operation.ending() {
        None => (OperationState::Running, None),
        Some(Ending::Finished) => (OperationState::Finished, None),
        Some(Ending::Stopped) => (OperationState::Stopped, None),
        Some(Ending::Failed(refusal)) => (OperationState::Failed, Some(problem(refusal))),
    };
    Ok(api::FolderOperation {
        id: Some(operation.id.to_string()),
        op: request.action.to_string(),
        folder: name(&request.folder),
        to: request.destination().map(|(to, _)| name(to)),
        partial: request.owner.is_some() || request.written_by.is_some(),
        user: operation.actor.user().map(ToString::to_string).unwrap_or_default(),
        started: time_text(operation.started),
        state,
        error,
        total: counts.files,
        done: counts.done,
        refused_count: counts.refused,
        refused: Vec::new(),
        notices: Vec::new(),
        can_undo: record::undo(source, operation)?.is_ok(),
        files: Vec::new(),
        next: None,
    })
}

/// Reports the progress or the result of one of the caller's operations.
#[utoipa::path(get, path = "/api/v1/operations/{id}",
    params(("wait_ms" = Option<u64>, Query, description = "How long to wait for its end, up to 20 seconds"),
        ("files" = Option<String>, Query, description = "0, or the `next` of a response, to list handled files")),
    responses((status = 200, body = api::FolderOperation)))]
async fn read(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::FolderOperation>, Failure> {
    let wanted = Wanted::parse(query)?;
    let id = find(&api, &caller, id_of(&id, "an operation")?).await?.id;
    describe(&api, &caller, id, wanted).await.map(Json)
}

/// Stops an operation before its next file. What it has done stays, and an `undo` takes that back.
#[utoipa::path(delete, path = "/api/v1/operations/{id}",
    responses((status = 200, body = api::FolderOperation)))]
async fn stop(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Json<api::FolderOperation>, Failure> {
    let id = find(&api, &caller, id_of(&id, "an operation")?).await?.id;
    proposed(&api, &caller, &headers, FolderOp::Stop { id }.into()).await?;
    describe(&api, &caller, id, Wanted::default()).await.map(Json)
}

/// Lists the caller's running operations, and other users' moves between folders that the caller may list.
///
/// With `after`, it adds those of the newest 1,000 operations that began later, even if they have ended.
#[utoipa::path(get, path = "/api/v1/operations",
    params(("after" = Option<String>, Query, description = "The `latest` of an earlier response, or 0")),
    responses((status = 200, body = api::OperationList)))]
async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::OperationList>, Failure> {
    let after = Params::new(query).parse::<u64>("after", "the `latest` of a response")?;
    let latest = api.node.meta().applied().saturating_sub(1);
    let read = move |state: &dyn Source| {
        let mut found =
            after.map(|after| record::newest(state, after)).transpose()?.unwrap_or_default();
        let listed = found.last().map_or(u64::MAX, |oldest| oldest.id);
        found.extend(record::running(state)?.into_iter().rev().filter(|it| it.id < listed));
        let mut operations = Vec::new();
        for operation in &found {
            if is_own(state, &caller, operation)? {
                operations.push(summary(state, operation)?);
            } else if let FolderAction::Move { to, .. } = &operation.request.action
                && let Some(rights) = listing_rights(state, &caller, &operation.request.folder)?
                && listing_rights(state, &caller, to)?.is_some()
                // A share shows nothing from before it was given.
                && rights.shared_since(state, &operation.request.folder.prefix)? < Some(operation.id)
            {
                operations.push(api::FolderOperation {
                    error: None,
                    can_undo: false,
                    ..summary(state, operation)?
                });
            }
        }
        Ok(api::OperationList { operations, latest: latest.to_string() })
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}
