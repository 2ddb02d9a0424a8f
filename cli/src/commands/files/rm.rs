//! `shoal rm`: removes objects, versions, folders and pins.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, RemotePath, segment};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request};
use cli_client::operations::folder_name;
use cli_client::request::ApiRequest;
use futures::stream::{self, StreamExt};
use protocol_api::{Deleted, Listing, OperationRequest, Versions};
use protocol_base::{Cid, Fault, Kind};
use reqwest::Method;

use crate::args::Remove;
use crate::args::parse::usage_fault;
use crate::common::confirm::confirm;
use crate::common::removal::{Removals, RemovedRow, purge, remove_all};
use crate::common::{suggest, trash, vacated};
use crate::paths::presence::{self, Presence};
use crate::paths::{Resolver, Target, Use, folder_fault, name_of, not_pinned};

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

/// Removes every target in order, and prints what was removed.
///
/// # Errors
/// The first failure, which is [`Kind::NotFound`] if a target does not exist. Earlier removals are
/// still printed.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Remove, json: bool) -> Result<(), Failure> {
    // Resolve everything first, so that a misspelt bucket removes nothing.
    let (mut jobs, mut locations) = (Vec::new(), Vec::new());
    for path in &args.targets {
        let target = paths.target(path, Use::Remove).await?;
        if let Target::Stored(location) = &target {
            locations.push(location.to_string());
        }
        jobs.push(job(paths, path, target, args).await?);
    }
    let verb = match &args.version {
        Some(version) => format!("Permanently removed version {version} of"),
        None if args.old_versions => "Permanently removed the old versions of".to_owned(),
        None if args.deleted => "Permanently removed".to_owned(),
        None => "Deleted".to_owned(),
    };
    let remove_all = async {
        let mut report = Removals::new(&verb, json);
        let mut result = Ok(());
        for job in &jobs {
            result = remove(paths, job, args, &mut report).await;
            if result.is_err() {
                break;
            }
        }
        result.and(report.finish())
    };
    vacated::report(paths.endpoints, &locations, args.recursive, Box::pin(remove_all)).await
}

async fn remove(
    paths: &Resolver<'_>,
    job: &Job,
    args: &Remove,
    report: &mut Removals,
) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    let (location, result) = match job {
        Job::Content(cid) => return remove_pin(endpoints, *cid, report).await,
        Job::Trash(location) => return purge(endpoints, location, args.recursive, report).await,
        Job::Object(location) => {
            (location, remove_object(endpoints, &name_of(location)?, args, report).await)
        }
        Job::Folder(location) => (location, remove_folder(endpoints, location, report).await),
        Job::OldVersions(location) => {
            (location, remove_history(endpoints, location, args.recursive, report).await)
        }
    };
    match result {
        Err(Failure::Error(fault)) => {
            let advice = paths.explain_at(location, fault.clone(), recursive(location, args)).await;
            // A deleted file still has versions, so only a folder explains a missing one.
            let applies = args.version.is_none() || advice.kind == Kind::Invalid;
            Err(if applies { advice } else { fault }.into())
        }
        result => result,
    }
}

/// Suggests a command for this target alone, because the earlier ones may be removed already.
fn recursive(location: &BucketPrefix, args: &Remove) -> Option<String> {
    let path = suggest::path(location);
    let mut words = vec!["rm", "-r", &path];
    words.extend(args.deleted.then_some("--deleted"));
    words.extend(args.old_versions.then_some("--old-versions"));
    (args.version.is_none() && args.if_match.is_none()).then(|| suggest::command(&words))
}

enum Job {
    Object(BucketPrefix),
    Content(Cid),
    /// The object with this key, and all objects below `KEY/`.
    Folder(BucketPrefix),
    /// The deleted object with this key, and with `--recursive` those below `KEY/`.
    Trash(BucketPrefix),
    /// The older versions of the object with this key, and with `--recursive` of those below `KEY/`.
    OldVersions(BucketPrefix),
}

async fn job(
    paths: &Resolver<'_>,
    path: &RemotePath,
    target: Target,
    args: &Remove,
) -> Result<Job, Fault> {
    let location = match target {
        Target::Pin(_)
            if args.deleted
                || args.old_versions
                || args.version.is_some()
                || args.if_match.is_some() =>
        {
            return Err(usage_fault(&format!(
                "cannot remove {path} in this way: a CID has no versions or trash"
            )));
        }
        Target::Pin(cid) => return Ok(Job::Content(cid)),
        Target::Stored(location) => location,
    };
    let has_only_marker = async || {
        let page: Listing =
            list_request(&location, false).parameter("limit", 2).send(paths.endpoints).await?;
        Ok::<_, Fault>(page.objects.iter().all(|it| it.key.as_ref() == Some(&location.prefix)))
    };
    // Without -r, a folder's path can only mean its marker.
    if location.is_folder()
        && !args.recursive
        && args.version.is_none()
        && (args.deleted
            || args.old_versions
            || location.prefix.is_empty()
            || !has_only_marker().await?)
    {
        return Err(folder_fault(&location, recursive(&location, args)));
    }
    if args.deleted
        && !args.recursive
        && presence::of(paths.endpoints, &location).await? == Presence::DeletedFolder
    {
        return Err(folder_fault(&location, recursive(&location, args)));
    }
    if args.deleted || args.old_versions {
        return Ok(if args.deleted { Job::Trash(location) } else { Job::OldVersions(location) });
    } else if !args.recursive {
        return name_of(&location).map(|_| Job::Object(location));
    }
    if !args.yes
        && let Some(bucket) = paths.bucket(&location.bucket).await?
        && matches!(bucket.versioning.as_str(), "unversioned" | "suspended")
    {
        confirm(&format!(
            "{} keeps no deleted files, so this permanently removes {location}",
            bucket.name
        ))
        .await?;
    }
    Ok(Job::Folder(location))
}

async fn remove_object(
    endpoints: &Endpoints,
    name: &Name,
    args: &Remove,
    report: &mut Removals,
) -> Result<(), Failure> {
    let operation = match &args.version {
        Some(version) => format!("remove version {version} of {name}"),
        None => format!("remove {name}"),
    };
    let request = ApiRequest::write(Method::DELETE, name.path("objects"), operation)
        .parameter_if("version", args.version.as_ref())
        .if_match(args.if_match.as_ref());
    let deleted: Deleted = request.send(endpoints).await?;
    if !deleted.existed {
        let what = match &args.version {
            Some(_) => {
                let command = suggest::command(&["versions", &name.to_string()]);
                format!("version; list them with `{command}`")
            }
            None => "object".to_owned(),
        };
        let detail = format!("cannot {}: there is no such {what}", request.operation);
        return Err(Fault::new(Kind::NotFound, detail).into());
    }
    report.add(row_of(deleted))
}

async fn remove_pin(endpoints: &Endpoints, cid: Cid, report: &mut Removals) -> Result<(), Failure> {
    let operation = format!("remove {cid}");
    let request = ApiRequest::write(Method::DELETE, format!("content/{cid}"), operation);
    request.execute(endpoints).await.map_err(not_pinned)?;
    report.add(RemovedRow { cid: Some(cid.to_string()), ..RemovedRow::default() })
}

/// Removes the object with this key, and the folder of that name.
async fn remove_folder(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    report: &mut Removals,
) -> Result<(), Failure> {
    let invalid = |reason| Fault::new(Kind::Invalid, format!("cannot remove {location}: {reason}"));
    let mut is_file = false;
    if let (Some(name), _) = location.exact_and_folder().map_err(invalid)? {
        let request =
            ApiRequest::write(Method::DELETE, name.path("objects"), format!("remove {name}"));
        let deleted: Deleted = request.send(endpoints).await?;
        is_file = deleted.existed;
        if is_file {
            report.add(row_of(deleted))?;
        }
    }
    let body = OperationRequest::Delete { folder: folder_name(location), owner: None };
    remove_all(endpoints, location, &body, is_file, report).await
}

/// Removes the older versions of objects. A locked one does not stop the others.
async fn remove_history(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    is_recursive: bool,
    report: &mut Removals,
) -> Result<(), Failure> {
    let invalid = |reason| Fault::new(Kind::Invalid, format!("cannot remove {location}: {reason}"));
    let path = format!("objects/{}", segment(&location.bucket));
    let listing = ApiRequest::get(path, format!("list {location}"));
    let pages: Vec<Listing> = trash::fetch(endpoints, listing, location, is_recursive).await?;
    let mut keys: Vec<String> =
        pages.into_iter().flat_map(|page| page.objects).filter_map(|object| object.key).collect();
    keys.retain(|key| trash::covers(location, is_recursive, key));
    keys.dedup();
    if keys.is_empty() {
        let detail =
            format!("cannot remove the old versions of {location}: there is no such object");
        return Err(Fault::new(Kind::NotFound, detail).into());
    }
    let removals = stream::iter(keys).map(|key| async move {
        let name = Name::new(&location.bucket, &key).map_err(invalid)?;
        remove_older(endpoints, &name).await
    });
    let (mut removals, mut status) = (removals.buffered(REQUESTS_IN_FLIGHT), None);
    while let Some(removed) = removals.next().await {
        for removal in removed.unwrap_or_else(|fault| vec![Err(fault)]) {
            match removal {
                Ok(row) => report.add(row)?,
                Err(fault) if fault.kind == Kind::Unavailable => return Err(fault.into()),
                Err(fault) => {
                    output::fault(&fault);
                    status = status.or(Some(fault.kind.exit_status()));
                }
            }
        }
    }
    status.map_or(Ok(()), |status| Err(Failure::Status(status)))
}

/// Removes the versions behind an object's current one, and returns the result for each.
async fn remove_older(
    endpoints: &Endpoints,
    name: &Name,
) -> Result<Vec<Result<RemovedRow, Fault>>, Fault> {
    let request = ApiRequest::get(name.path("versions"), format!("list the versions of {name}"));
    let (mut pages, mut versions) = (Pages::new(endpoints, request, None, None), Vec::new());
    while let Some(page) = pages.next::<Versions>().await? {
        versions.extend(page.versions);
    }
    // An object that was deleted since the listing belongs to the trash.
    let is_live = versions.first().is_some_and(|newest| !newest.deleted);
    let mut results = Vec::new();
    for version in versions.into_iter().skip(1).filter(|_| is_live).filter_map(|it| it.version) {
        let operation = format!("remove version {version} of {name}");
        let request = ApiRequest::write(Method::DELETE, name.path("objects"), operation);
        results.push(request.parameter("version", version).send(endpoints).await.map(row_of));
        if matches!(results.last(), Some(Err(fault)) if fault.kind == Kind::Unavailable) {
            break;
        }
    }
    Ok(results)
}

fn row_of(deleted: Deleted) -> RemovedRow {
    RemovedRow::of(&deleted.bucket, deleted.key, deleted.version)
}
