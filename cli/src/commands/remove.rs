//! `shoal rm`: removes objects, versions, folders and pins, and empties the trash.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::{BucketPrefix, Name, Target, segment};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request};
use cli_client::request::ApiRequest;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{Deleted, Listing, TrashRequest, Versions};
use protocol_base::{Cid, Fault, Kind};
use reqwest::Method;
use serde::Serialize;

use crate::args::Remove;
use crate::args::parse::usage_fault;
use crate::commands::path_advice::{self, Argument, IfFolder};
use crate::commands::{object, suggest, trash};
use crate::render::totals::Totals;

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

/// What was removed.
#[derive(Debug, Default, Serialize)]
struct RemovedRow {
    bucket: Option<String>,
    key: Option<String>,
    cid: Option<String>,
    /// The delete marker, or the version that was removed.
    version: Option<String>,
}

/// Removes every target in order, and prints what was removed.
///
/// # Errors
/// The first failure, which is [`Kind::NotFound`] if a target does not exist. Earlier removals are
/// still printed.
pub(crate) async fn run(endpoints: &Endpoints, args: &Remove, json: bool) -> Result<(), Failure> {
    // Parse everything first, so that a typo removes nothing.
    let mut jobs = Vec::new();
    for target in &args.targets {
        match job(target, args) {
            Ok(job) => jobs.push(job),
            Err(fault) => return Err(explain(endpoints, target, args, fault).await),
        }
    }
    let verb = match &args.version {
        Some(version) => format!("Permanently removed version {version} of"),
        None if args.old_versions => "Permanently removed the old versions of".to_owned(),
        None if args.deleted => "Permanently removed".to_owned(),
        None => "Deleted".to_owned(),
    };
    let mut report = Report {
        rows: json.then(JsonRows::array),
        count: 0,
        totals: Totals::of(&verb),
        last_name: String::new(),
    };
    let mut result = Ok(());
    for (job, target) in jobs.iter().zip(&args.targets) {
        result = match job {
            Job::Object(name) => remove_object(endpoints, name, args, &mut report).await,
            Job::Content(cid) => remove_pin(endpoints, *cid, &mut report).await,
            Job::Folder(location) => remove_folder(endpoints, location, &mut report).await,
            Job::Trash(location) => purge(endpoints, location, args.recursive, &mut report).await,
            Job::OldVersions(location) => {
                remove_history(endpoints, location, args.recursive, &mut report).await
            }
        };
        if let Err(Failure::Error(fault)) = result {
            result = Err(explain(endpoints, target, args, fault).await);
        }
        if result.is_err() {
            break;
        }
    }
    // The array ends after a failure too, so that a script can read what was removed.
    result.and(report.rows.map_or(Ok(()), JsonRows::close_array))
}

/// Suggests a command for this target alone, because the earlier ones may be removed already.
async fn explain(endpoints: &Endpoints, target: &str, args: &Remove, fault: Fault) -> Failure {
    let mut words = vec!["rm", "-r", target];
    words.extend(args.deleted.then_some("--deleted"));
    words.extend(args.old_versions.then_some("--old-versions"));
    let if_folder = if args.recursive {
        IfFolder::Accepted
    } else if args.version.is_some() || args.if_match.is_some() {
        IfFolder::List
    } else {
        IfFolder::Run(suggest::command(&words))
    };
    let accepts_deleted = args.deleted || args.version.is_some();
    let argument = Argument { verb: "remove", path: target.to_owned(), if_folder, accepts_deleted };
    argument.explain(endpoints, fault).await.into()
}

/// Prints each removal as it happens, or on a terminal their total.
struct Report {
    rows: Option<JsonRows>,
    count: u64,
    totals: Totals,
    /// Several versions of one file count once.
    last_name: String,
}

impl Report {
    fn add(&mut self, row: RemovedRow) -> Result<(), Failure> {
        self.count += 1;
        let printed = match (&mut self.rows, row.bucket.as_ref().zip(row.key.as_ref())) {
            (Some(rows), _) => rows.rows(&[&row]),
            (None, Some((bucket, key))) if !output::shows_ids() => {
                let name = format!("{bucket}/{key}");
                if name != self.last_name {
                    self.totals.add(&name, None);
                }
                self.last_name = name;
                Ok(())
            }
            (None, _) => output::line(&text(&row)),
        };
        // A closed pipe does not stop the work, or exit status 0 would be wrong.
        if matches!(printed, Err(Failure::OutputClosed)) { Ok(()) } else { printed }
    }
}

enum Job {
    Object(Name),
    Content(Cid),
    /// The object with this key, and all objects below `KEY/`.
    Folder(BucketPrefix),
    /// The deleted object with this key, and with `--recursive` those below `KEY/`.
    Trash(BucketPrefix),
    /// The older versions of the object with this key, and with `--recursive` of those below `KEY/`.
    OldVersions(BucketPrefix),
}

fn job(text: &str, args: &Remove) -> Result<Job, Fault> {
    let invalid = |reason: String| usage_fault(&format!("cannot remove {text:?}: {reason}"));
    match text.parse() {
        Ok(Target::Content(_)) if args.deleted => {
            Err(invalid("--deleted requires BUCKET/KEY; a CID has no trash".to_owned()))
        }
        Ok(Target::Content(_)) if args.old_versions => {
            Err(invalid("--old-versions requires BUCKET/KEY; a CID has no versions".to_owned()))
        }
        Ok(Target::Name(_)) | Err(_) if args.deleted || args.old_versions => {
            let location: BucketPrefix = text.parse().map_err(invalid)?;
            trash::check_target(&location, args.recursive).map_err(invalid)?;
            Ok(if args.deleted { Job::Trash(location) } else { Job::OldVersions(location) })
        }
        Ok(Target::Content(cid)) => {
            object::reject_version(cid, args.version.as_deref())?;
            if args.if_match.is_some() {
                return Err(invalid(
                    "--if-match requires BUCKET/KEY; a CID has no versions".to_owned(),
                ));
            }
            Ok(Job::Content(cid))
        }
        Ok(Target::Name(_)) | Err(_) if args.recursive => {
            text.parse().map(Job::Folder).map_err(invalid)
        }
        Ok(Target::Name(name)) => Ok(Job::Object(name)),
        Err(reason) if text.ends_with('/') => {
            Err(invalid(format!("{reason}; use --recursive to remove a folder")))
        }
        Err(reason) => Err(invalid(reason)),
    }
}

async fn remove_object(
    endpoints: &Endpoints,
    name: &Name,
    args: &Remove,
    report: &mut Report,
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
    report.add(row_of(deleted))?;
    if args.version.is_none() {
        path_advice::check_marker(endpoints, name, "rm").await;
    }
    Ok(())
}

async fn remove_pin(endpoints: &Endpoints, cid: Cid, report: &mut Report) -> Result<(), Failure> {
    let operation = format!("remove {cid}");
    let request = ApiRequest::write(Method::DELETE, format!("content/{cid}"), operation);
    request.execute(endpoints).await?;
    report.add(RemovedRow { cid: Some(cid.to_string()), ..RemovedRow::default() })
}

/// Removes a folder, one page of its listing at a time.
async fn remove_folder(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    report: &mut Report,
) -> Result<(), Failure> {
    let invalid = |reason| Fault::new(Kind::Invalid, format!("cannot remove {location}: {reason}"));
    let removed_before = report.count;
    let (at, folder) = location.exact_and_folder().map_err(invalid)?;
    if let Some(name) = at
        && let Some(removed) = delete(endpoints, &name).await?
    {
        report.add(removed)?;
    }
    let mut pages = Pages::new(endpoints, list_request(&folder, false), None, None);
    while let Some(page) = pages.next::<Listing>().await? {
        // Reject the keys `.` and `..`, whose URLs would lead to another object.
        let names = page.objects.iter().filter_map(|object| object.key.as_deref());
        let names = names.map(|key| Name::new(&location.bucket, key).map_err(invalid));
        let removals =
            stream::iter(names).map(|name| async move { delete(endpoints, &name?).await });
        let mut removals = removals.buffered(REQUESTS_IN_FLIGHT);
        while let Some(removed) = removals.try_next().await? {
            removed.map_or(Ok(()), |removed| report.add(removed))?;
        }
    }
    if report.count == removed_before {
        let detail = format!("cannot remove {location}: no object has this prefix");
        return Err(Fault::new(Kind::NotFound, detail).into());
    }
    Ok(())
}

/// Removes deleted objects permanently. A failure does not stop the others, because a locked object
/// would then keep the rest of the trash from being emptied.
async fn purge(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    is_recursive: bool,
    report: &mut Report,
) -> Result<(), Failure> {
    let entries = trash::entries(endpoints, location, is_recursive).await?;
    if entries.is_empty() {
        let detail = format!("cannot remove {location}: it is not in the trash");
        return Err(Fault::new(Kind::NotFound, detail).into());
    }
    let bucket = &location.bucket;
    let removals = stream::iter(entries).map(|entry| async move {
        let body = TrashRequest::Purge { key: entry.key.clone(), marker: entry.marker.clone() };
        let operation = format!("remove {bucket}/{} from the trash", entry.key);
        trash::change(bucket, &body, operation).execute(endpoints).await.map(|()| entry)
    });
    let (mut removals, mut status) = (removals.buffered(REQUESTS_IN_FLIGHT), None);
    while let Some(removal) = removals.next().await {
        match removal {
            Ok(entry) => report.add(RemovedRow {
                bucket: Some(bucket.clone()),
                key: Some(entry.key),
                version: Some(entry.marker),
                ..RemovedRow::default()
            })?,
            Err(fault) if fault.kind == Kind::Unavailable => return Err(fault.into()),
            Err(fault) => {
                output::fault(&fault);
                status = status.or(Some(fault.kind.exit_status()));
            }
        }
    }
    status.map_or(Ok(()), |status| Err(Failure::Status(status)))
}

/// Removes the older versions of objects. As in [`purge`], a locked one does not stop the others.
async fn remove_history(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    is_recursive: bool,
    report: &mut Report,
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

/// Removes an object if it exists.
async fn delete(endpoints: &Endpoints, name: &Name) -> Result<Option<RemovedRow>, Fault> {
    let operation = format!("remove {name}");
    let request = ApiRequest::write(Method::DELETE, name.path("objects"), operation);
    let deleted: Deleted = request.send(endpoints).await?;
    Ok(deleted.existed.then(|| row_of(deleted)))
}

fn row_of(deleted: Deleted) -> RemovedRow {
    RemovedRow {
        bucket: Some(deleted.bucket),
        key: Some(deleted.key),
        version: deleted.version,
        ..RemovedRow::default()
    }
}

fn text(row: &RemovedRow) -> String {
    let line = match (&row.bucket, &row.key, &row.cid) {
        (Some(bucket), Some(key), _) => {
            let version = row.version.as_deref().unwrap_or("-");
            format!("removed {bucket}/{key}  version {version}")
        }
        (_, _, cid) => format!("removed {}", cid.as_deref().unwrap_or("-")),
    };
    output::plain(&line)
}
