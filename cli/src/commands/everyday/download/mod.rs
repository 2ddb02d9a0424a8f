//! `shoal download`: writes verified content to a file, a directory or standard output.
//!
//! A file or tree is built beside its target and renamed into place once it is complete. Nothing is
//! overwritten without `--force`, and no name in a tree can lead outside it.

mod import;

use std::path::{Path, PathBuf, is_separator};

use bytes::Bytes;
use cli_base::failure::{Failure, io_fault};
use cli_base::output::{self, Progress};
use cli_base::target::{BucketPrefix, RemotePath, split_cluster};
use cli_base::{human, platform};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::cid_of;
use cli_client::origin::Origin;
use cli_sync::one_way::{SyncContext, SyncOptions, pull};
use cli_transfer::dag::dag_fault;
use cli_transfer::download::fetch::{DownloadSize, FetchError};
use cli_transfer::download::target::{FileTarget, is_stdout};
use cli_transfer::download::tree;
use cli_transfer::filter::Filter;
use cli_transfer::jobs::Jobs;
use cli_transfer::preserve::Restoration;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use cli_transfer::symlink::is_symlink;
use protocol_api::FileAttributes;
use protocol_base::dag::Content;
use protocol_base::{Cid, Fault, Kind};

use crate::args::Download;
use crate::args::parse::usage_fault;
use crate::common::stream::{byte_range, bytes_of, fetch, is_directory, to_stdout};
use crate::paths::{Found, Place, Prefer, Resolver, Use, folder_fault, is_foreign, name_of};
use crate::render::ObjectRow;

/// Concurrent files from another cluster. The gateway combines their requests, so that small files
/// do not cost a round trip each.
const OTHER_CLUSTER_JOBS: usize = 64;

const PRESERVE_NEEDS: &str =
    "--preserve needs a named file as the source and a regular file as the output";

/// Downloads to a file, a directory or standard output.
///
/// # Errors
/// [`Kind::Conflict`], before any transfer, if the target exists. Otherwise a fetch or write error.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Download, json: bool) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    let invalid = |reason: &str| usage_fault(&format!("cannot download {}: {reason}", args.target));
    if args.preserve && is_foreign(&args.target) {
        return Err(invalid("other clusters and CIDs have no modes or times for --preserve").into());
    }
    if let Some(name) = &args.import {
        return Box::pin(import(paths, &args.target, name, json)).await;
    }
    // The trailing separator marks a directory, even one that does not exist yet.
    let directory = args.to.as_ref().map(|directory| directory.join(""));
    let output = args.output().or(directory.as_deref());
    if output.is_some_and(is_stdout) {
        if args.preserve {
            return Err(invalid(PRESERVE_NEEDS).into());
        }
        return to_stdout(paths, (&args.target, args.version.as_deref()), args.range, json).await;
    }
    let prefer =
        if args.recursive { Prefer::Folder } else { Prefer::file_at(args.version.as_deref()) };
    let source = &match paths.find(&args.target, prefer).await? {
        Found::Folder(found) if args.range.is_some() => {
            return Err(folder_fault(found.location(), None).into());
        }
        Found::Folder(found) => return Box::pin(folder(endpoints, &found, args, json)).await,
        source @ (Found::Object(..) | Found::Node(..)) => source,
    };
    let file_path = output.filter(|path| !path.is_dir() && !has_directory_syntax(path));
    let mut target = match file_path {
        Some(path) => path.to_owned(),
        None => output.unwrap_or(Path::new("")).join(default_name(&source.location())?),
    };
    let file_target = FileTarget::at(&target, file_path.is_some(), args.force)?;
    let (node, root) = source.open(endpoints).await?;
    let (origin, cid, object) = (node.origin(), node.cid, source.object().cloned());
    if let Some(directory) = &directory {
        let created = tokio::fs::create_dir_all(directory).await;
        created.map_err(|error| io_fault("cannot create", directory, &error))?;
    }
    let content = Content::of_root(cid, &root).map_err(|error| dag_fault(cid, &error))?;
    let stored = object.as_ref().map(|it| FileAttributes::parse(&it.metadata)).unwrap_or_default();
    if object.as_ref().is_some_and(is_symlink) {
        let path = &args.target;
        output::warning(&format!(
            "{path} is a symlink, so the file contains its target; a download of its folder keeps it a link"
        ));
    }
    let attributes = Restoration { stored, is_exact: args.preserve };
    match (source, &content, &file_target) {
        _ if !args.preserve => {}
        (Found::Object(name, _), Content::File { .. }, FileTarget::Regular(_)) => {
            if stored == FileAttributes::default() {
                output::warning(&format!("{name} has no recorded mode or time"));
            }
        }
        _ => return Err(invalid(PRESERVE_NEEDS).into()),
    }
    let row = |kind, size| match object {
        Some(object) => ObjectRow { kind: Some(kind), ..ObjectRow::of(object) },
        None => ObjectRow::new(cid, kind, size),
    };
    let mut row = match content {
        Content::File { size } => {
            let written = to_file(
                endpoints,
                (origin, cid),
                (root, size),
                (&target, file_target),
                attributes,
                args,
            )
            .await?;
            let mut row = row("file", size);
            row.bytes_written = Some(written.bytes);
            row.bytes_resumed = Some(written.bytes_resumed);
            row
        }
        Content::Directory => {
            if args.range.is_some() {
                return Err(is_directory(cid, "--range applies only to files").into());
            }
            // A tree goes inside an existing directory only on request, so that a rerun fails
            // instead of nesting a second copy.
            if let Some(path) = output.filter(|path| !(path.is_dir() && has_directory_syntax(path)))
            {
                target = path.to_owned();
            }
            let bytes = tree::run(endpoints, (origin, cid), &root, &target).await?;
            let mut row = row("directory", bytes);
            row.bytes_written = Some(bytes);
            row
        }
    };
    row.path = Some(target.display().to_string());
    if json {
        output::json(&row)
    } else if output::shows_ids() {
        output::line(&format!("{cid}  {}", display_path(&target)))
    } else {
        let noun = row.kind.unwrap_or("file");
        output::line(&sentence(&human::count(1, noun), row.bytes_written.unwrap_or(0), &target))
    }
}

fn sentence(files: &str, bytes: u64, path: &Path) -> String {
    format!("Downloaded {files} ({}) to {}", output::bytes_text(bytes), display_path(path))
}

async fn import(
    paths: &Resolver<'_>,
    from: &RemotePath,
    to: &RemotePath,
    json: bool,
) -> Result<(), Failure> {
    let refusal = || {
        let detail = format!(
            "cannot import {from}: --import takes a CID or another cluster's file; use `shoal cp`"
        );
        Fault::new(Kind::Invalid, detail)
    };
    let cid = match paths.place(from, Use::Read).await? {
        Place::Content(cid, inside) if inside.is_empty() => cid,
        place @ Place::Published(_) => match paths.find_at(&place, Prefer::File).await? {
            Found::Object(name, object) => cid_of(&name, &object)?,
            Found::Node(..) | Found::Folder(_) => return Err(refusal().into()),
        },
        Place::Content(..) | Place::Stored(_) | Place::Shared(_) => return Err(refusal().into()),
    };
    let name = name_of(&paths.stored(to, Use::WriteFile).await?)?;
    import::run(paths.endpoints, cid, &name, json).await
}

/// Returns the last part of a path, for the file or directory that receives it.
fn default_name(location: &BucketPrefix) -> Result<PathBuf, Fault> {
    let bucket = split_cluster(&location.bucket).map_or(&*location.bucket, |(_, bucket)| bucket);
    let last = location.prefix.rsplit('/').find(|part| !part.is_empty()).unwrap_or(bucket);
    platform::check_download_path(last).map_err(|reason| {
        Fault::new(
            Kind::Invalid,
            format!("cannot download {location}: {reason}; name the output with -o"),
        )
    })?;
    Ok(PathBuf::from(last))
}

async fn to_file(
    endpoints: &Endpoints,
    (origin, cid): (Origin<'_>, Cid),
    (root, size): (Bytes, u64),
    (path, target): (&Path, FileTarget),
    attributes: Restoration,
    args: &Download,
) -> Result<DownloadSize, Fault> {
    let failed = |error| io_fault("cannot write", path, &error);
    let range = byte_range(cid, args.range, size)?;
    let progress = Progress::start(&display_path(path), Some(bytes_of(range, size)));
    let fetch = fetch(endpoints, (origin, cid), root, range, &progress);
    let written = match target {
        FileTarget::Regular(resolved) => fetch.save(&resolved, args.force, attributes).await,
        FileTarget::Special => {
            let file = tokio::fs::File::options().write(true).open(path).await.map_err(failed)?;
            fetch.run(file.into_std().await, 0).await.map_err(|error| match error {
                FetchError::Write(error) => failed(error),
                FetchError::Fetch(fault) => fault,
            })
        }
    };
    progress.finish();
    written
}

/// Downloads every object below a prefix.
async fn folder(
    endpoints: &Endpoints,
    folder: &Folder,
    args: &Download,
    json: bool,
) -> Result<(), Failure> {
    let report = &Report::new(true);
    let jobs =
        if folder.is_foreign() { Jobs::at_most(OTHER_CLUSTER_JOBS) } else { Jobs::default() };
    let directory = &match args.output() {
        Some(output) => output.to_owned(),
        None => args.to.as_deref().unwrap_or(Path::new("")).join(default_name(folder.location())?),
    };
    let sync = SyncContext {
        endpoints,
        directory,
        folder,
        preserve: args.preserve,
        options: SyncOptions {
            filter: &Filter::default(),
            report,
            jobs,
            delete: false,
            max_delete: None,
            trust_source: false,
            dry_run: false,
            pass: None,
        },
    };
    pull::download(sync, args.force).await?;
    if json || !output::is_terminal() || report.status().is_err() {
        return report.summarize(json);
    }
    report.finish_progress();
    let (files, bytes, unchanged) = report.transfer_totals();
    let mut line = sentence(&human::count(files, "file"), bytes, &directory.join(""));
    if unchanged > 0 {
        line += &format!(", which already had {}", human::count(unchanged, "file"));
    }
    output::line(&line)
}

/// Whether the syntax alone denotes a directory, as in `out/` or `.`.
fn has_directory_syntax(path: &Path) -> bool {
    let text = path.to_string_lossy();
    path.file_name().is_none() || text.strip_suffix('.').unwrap_or(&text).ends_with(is_separator)
}

fn display_path(path: &Path) -> String {
    output::plain(&path.display().to_string())
}
