//! `shoal upload`: stores files, directories or standard input.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cli_base::failure::{Failure, io_fault};
use cli_base::output;
use cli_base::pattern::Pattern;
use cli_base::target::{BucketPrefix, Name, RemotePath};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_object;
use cli_client::request::ApiRequest;
use cli_client::request::Preconditions;
use cli_sync::{is_identical, replacing};
use cli_transfer::JOBS_DEFAULT;
use cli_transfer::filter::Filter;
use cli_transfer::ordered::in_order;
use cli_transfer::remote::RemoteFile;
use cli_transfer::report::Report;
use cli_transfer::scan::{Role, Scan, VANISHED};
use cli_transfer::symlink::Signer;
use cli_transfer::upload::options::Labels;
use cli_transfer::upload::source::Source;
use cli_transfer::upload::store::{Uploader, with_live_file};
use cli_transfer::upload::tree::{self, TreeObject};
use futures::stream::{self, StreamExt};
use protocol_api::{ClusterSettings, Object};
use protocol_base::dag::Root;
use protocol_base::{Fault, Kind};

use crate::args::Upload;
use crate::common::{audience, suggest};
use crate::paths::{Resolver, Use, name_of};
use crate::render::totals::Totals;
use crate::render::{self, ObjectRow};

/// Uploads every path. Prints everything that was stored, even if something else failed.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Upload, json: bool) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    let to = Box::pin(destination(paths, args)).await?;
    if args.labels.public {
        audience::settle(endpoints, args.labels.audience, async { Ok(()) }).await?;
    }
    let report = &Report::new(args.keep_going);
    let (labels, conditions) =
        (&Labels::from(&args.labels), &Preconditions::from(&args.conditions));
    let mut command =
        UploadCommand { endpoints, args, labels, conditions, report, rows: json.then(Vec::new) };
    match &to {
        Some(to) if args.tree => command.tree(to).await.unwrap_or_else(|fault| report.fail(fault)),
        Some(to) => command.objects(to).await.unwrap_or_else(|fault| report.fail(fault)),
        None => {
            for path in args.paths.iter().take_while(|_| !report.is_stopped()) {
                command.content(path).await.unwrap_or_else(|fault| report.fail(fault));
            }
        }
    }
    report.finish_progress();
    report.warn_of_exclusions();
    if let Some(replicas) = args.storage.replicas {
        note_replicas(endpoints, replicas).await;
    }
    report.status().and(command.rows.map_or(Ok(()), |rows| output::json(&rows)))
}

/// Checks the local paths, and returns where they go: `None` for pins, and a final slash for a folder
/// in which each keeps its name.
async fn destination(paths: &Resolver<'_>, args: &Upload) -> Result<Option<BucketPrefix>, Fault> {
    let is_file = |path: &PathBuf| path.as_os_str() != "-" && path.is_file();
    for path in args.paths.iter().filter(|path| path.as_os_str() != "-") {
        let Err(error) = path.symlink_metadata() else { continue };
        let mut fault = io_fault("cannot read", path, &error);
        if args.to.is_none() && args.paths.len() > 1 && Some(path) == args.paths.last() {
            let with_option = suggest::edited(|words| {
                let at = words.iter().rposition(|word| Path::new(word) == path);
                at.into_iter().for_each(|at| words.insert(at, "--to".to_owned()));
            });
            fault
                .detail
                .extend(with_option.map(|it| format!("; if it is the destination, run `{it}`")));
            return Err(fault);
        } else if !args.keep_going || args.labels.public {
            return Err(fault);
        }
    }
    let Some(to) = &args.to else {
        if args.pin {
            return Ok(None);
        } else if let Some(path) =
            args.paths.iter().find(|it| !is_file(it) && (it.exists() || it.as_os_str() == "-"))
        {
            let reason = "a directory or a stream needs --to, such as `--to .` for your home, or --pin to store it by CID alone";
            return Err(invalid(path, reason));
        }
        let home = paths.stored(&RemotePath::home(), Use::WriteFolder).await?;
        if paths
            .bucket(&home.bucket)
            .await?
            .is_some_and(|it| it.public || it.public_read || it.public_access)
        {
            return Err(invalid(
                &args.paths[0],
                "your whole home is public; add `--to .`, or --pin to store it by CID alone",
            ));
        }
        return Ok(Some(home));
    };
    Ok(Some(match args.paths.as_slice() {
        [_] if args.tree => paths.stored(to, Use::WriteFile).await?,
        [path] if path.as_os_str() == "-" || !path.is_dir() => paths.destination(to).await?,
        [_] => paths.stored(to, Use::WriteFolder).await?,
        _ => paths.stored(to, Use::WriteFolder).await?.to_folder(),
    }))
}

async fn note_replicas(endpoints: &Endpoints, replicas: u8) {
    let request = ApiRequest::get("cluster/settings", "read the cluster's settings");
    if let Ok(ClusterSettings { replicas: factor, .. }) = request.send(endpoints).await
        && factor != replicas
    {
        let command = suggest::command(&["cluster", "config", "--replicas", &replicas.to_string()]);
        output::warning(&format!(
            "repair soon returns to the cluster's replication factor of {factor}; to change that for all files, run `{command}`"
        ));
    }
}

struct UploadCommand<'a> {
    endpoints: &'a Endpoints,
    args: &'a Upload,
    labels: &'a Labels,
    conditions: &'a Preconditions,
    report: &'a Report,
    /// The results, with `--json`.
    rows: Option<Vec<ObjectRow>>,
}

struct PlannedFile {
    path: PathBuf,
    name: Name,
    bytes: Option<u64>,
    /// Found in a directory instead of named on the command line.
    is_in_tree: bool,
    is_symlink: bool,
}

/// Everything that an upload will store.
#[derive(Default)]
struct Plan {
    files: Vec<PlannedFile>,
    /// The directories that need a marker.
    folders: Vec<(PathBuf, Name)>,
    /// Set if a file is a symlink.
    signer: Option<Signer>,
}

impl UploadCommand<'_> {
    async fn scan(&self, path: &Path) -> Result<Scan, Fault> {
        let patterns = Pattern::for_tree(&self.args.exclude, path);
        let filter = Filter { patterns, no_hidden: self.args.no_hidden };
        Scan::of(path, &filter, Role::Source { follow_symlinks: self.args.follow_symlinks }).await
    }

    /// Stores one path without a name.
    async fn content(&mut self, path: &Path) -> Result<(), Fault> {
        let (endpoints, storage, report) = (self.endpoints, self.args.storage.into(), self.report);
        let label = path.display().to_string();
        let (root, kind, size) = if path != Path::new("-") && path.is_dir() {
            let scan = self.scan(path).await?;
            let bytes = scan.files().map(|(_, bytes)| bytes).sum();
            let progress = &report.start_progress(&label, Some(bytes));
            let uploader = Uploader { endpoints, storage, progress };
            let Some((root, _)) = tree::upload(uploader, path, &scan, report, None).await? else {
                return Ok(());
            };
            (root, "directory", root.dag_bytes)
        } else {
            let source = Source::open(path).await?;
            let progress = &report.start_progress(&label, source.bytes());
            let root = Uploader { endpoints, storage, progress }.pin(&source).await?;
            (root, "file", root.size)
        };
        match &mut self.rows {
            Some(rows) => rows.push(ObjectRow {
                path: Some(label),
                dag_bytes: Some(root.dag_bytes),
                ..ObjectRow::new(root.cid, kind, size)
            }),
            None => report.line(&format!("{}  {label}", root.cid)),
        }
        Ok(())
    }

    /// Stores one directory as a single object.
    async fn tree(&mut self, to: &BucketPrefix) -> Result<(), Fault> {
        let Self { endpoints, args, labels, conditions, report, .. } = *self;
        let ([path], false) = (args.paths.as_slice(), to.is_folder()) else {
            let reason = "--tree needs one directory, and --to NAME without a final slash";
            return Err(invalid(&args.paths[0], reason));
        };
        if !path.metadata().map_err(|error| io_fault("cannot read", path, &error))?.is_dir() {
            return Err(invalid(path, "--tree needs a directory"));
        }
        labels.validate().map_err(|reason| invalid(path, &reason))?;
        let (label, scan) = (path.display().to_string(), self.scan(path).await?);
        let bytes = scan.files().map(|(_, bytes)| bytes).sum();
        let progress = &report.start_progress(&label, Some(bytes));
        let uploader = Uploader { endpoints, storage: args.storage.into(), progress };
        let target = TreeObject { name: &name_of(to)?, labels, conditions };
        let stored = tree::upload(uploader, path, &scan, report, Some(target)).await?;
        let Some((root, Some(object))) = stored else { return Ok(()) };
        match &mut self.rows {
            Some(rows) => rows.push(ObjectRow {
                kind: Some("directory"),
                path: Some(label),
                dag_bytes: Some(root.dag_bytes),
                ..ObjectRow::of(object)
            }),
            None => {
                report.finish_progress();
                let line =
                    render::line_or_total(&object, &Totals::of("Uploaded the directory tree"));
                line.iter().for_each(|line| report.line(line));
            }
        }
        Ok(())
    }

    async fn objects(&mut self, to: &BucketPrefix) -> Result<(), Fault> {
        let Self { endpoints, args, labels, conditions, report, .. } = *self;
        let replaces_any = args.force || !conditions.is_empty();
        let Plan { files: plan, folders, signer } = self.plan(to).await?;
        let label = match plan.as_slice() {
            [only] => only.path.display().to_string(),
            files => format!("{} files", files.len()),
        };
        let progress = &report.start_progress(&label, plan.iter().map(|file| file.bytes).sum());
        let uploader = Uploader { endpoints, storage: args.storage.into(), progress };
        let put_folder =
            async |(path, name): (PathBuf, Name)| uploader.put_folder(&path, &name).await;
        report.for_each(folders, JOBS_DEFAULT.into(), put_folder).await;
        let (is_stopped, totals) = (Cell::new(report.is_stopped()), Totals::to("Uploaded"));
        let upload = async |file: &PlannedFile| {
            let put = async |source: &Source| {
                if !replaces_any && (file.is_in_tree || to.is_folder()) {
                    return Box::pin(put_unless_different(uploader, source, file, labels)).await;
                } else if !args.force && source.is_empty_stream() {
                    match read_object(endpoints, &file.name, None).await {
                        Err(fault) if fault.kind == Kind::NotFound => {}
                        object => source.check_replaces(&file.name, &object?)?,
                    }
                }
                uploader.put(source, &file.name, labels, conditions).await
            };
            let outcome = if file.is_in_tree {
                with_live_file(
                    || Source::entry(&file.path, signer.as_ref().filter(|_| file.is_symlink)),
                    put,
                )
                .await
            } else {
                async { put(&Source::open(&file.path).await?).await.map(Some) }.await
            };
            outcome.inspect_err(|_| is_stopped.set(!args.keep_going))
        };
        // After a failure no upload starts, but those in progress finish and are printed.
        let files = plan.iter().take_while(|_| !is_stopped.get());
        let outcomes = in_order(files.map(|file| Box::pin(upload(file))), JOBS_DEFAULT.into());
        let mut outcomes = stream::iter(&plan).zip(outcomes.boxed_local());
        while let Some((file, outcome)) = outcomes.next().await {
            match (outcome, &mut self.rows) {
                (Ok(Some((root, object))), Some(rows)) => rows.push(ObjectRow {
                    kind: Some("file"),
                    path: Some(file.path.display().to_string()),
                    dag_bytes: Some(root.dag_bytes),
                    ..ObjectRow::of(object)
                }),
                (Ok(Some((root, object))), None) => {
                    if args.to.is_none() && !output::shows_ids() {
                        report.line(&format!("{}  {}", root.cid, file.path.display()));
                    }
                    render::line_or_total(&object, &totals).iter().for_each(|it| report.line(it));
                }
                (Ok(None), _) => report.skip(&file.path.display(), VANISHED),
                (Err(fault), _) => report.fail(fault),
            }
        }
        report.finish_progress();
        Ok(())
    }

    /// Gives every file its key before anything is sent.
    async fn plan(&self, to: &BucketPrefix) -> Result<Plan, Fault> {
        self.labels.validate().map_err(|reason| invalid(&self.args.paths[0], &reason))?;
        let mut plan = Plan::default();
        for path in self.args.paths.iter().take_while(|_| !self.report.is_stopped()) {
            let planned = self.plan_path(path, to, &mut plan).await;
            planned.unwrap_or_else(|fault| self.report.fail(fault));
        }
        let mut names = BTreeSet::new();
        if let Some(file) = plan.files.iter().find(|file| !names.insert(&file.name)) {
            let reason = format!("another file gets the name {}; nothing was sent", file.name);
            return Err(invalid(&file.path, &reason));
        }
        if plan.files.len() != 1 && self.conditions.names_one_version() && !self.report.is_stopped()
        {
            let detail = format!(
                "a version or CID precondition is about one object, but {} would be written; nothing was sent",
                plan.files.len()
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        Ok(plan)
    }

    async fn plan_path(
        &self,
        path: &Path,
        to: &BucketPrefix,
        plan: &mut Plan,
    ) -> Result<(), Fault> {
        let invalid = |reason: String| invalid(path, &reason);
        let is_stdin = path == Path::new("-");
        let (mut location, is_exact) = (to.clone(), !to.is_folder());
        // A path without a file name, such as `.`, stands for its contents.
        if !is_exact && let Some(file_name) = path.file_name() {
            if is_stdin {
                return Err(invalid("standard input has no file name; name one with --to".into()));
            }
            let file_name = file_name.to_str().ok_or("its name is not UTF-8".to_owned());
            location.prefix = file_name.and_then(|name| location.join(name)).map_err(invalid)?.key;
        }
        let metadata = (!is_stdin).then(|| path.metadata()).transpose();
        let metadata = metadata.map_err(|error| io_fault("cannot read", path, &error))?;
        if !metadata.as_ref().is_some_and(|found| found.is_dir()) {
            let name = Name::new(&location.bucket, &location.prefix).map_err(invalid)?;
            let bytes = metadata.filter(|found| found.is_file()).map(|found| found.len());
            plan.files.push(PlannedFile {
                path: path.to_owned(),
                name,
                bytes,
                is_in_tree: false,
                is_symlink: false,
            });
            return Ok(());
        }
        let scan = self.scan(path).await?;
        scan.report_omissions(path, self.report);
        if plan.signer.is_none() {
            plan.signer = scan.signer(self.endpoints).await?;
        }
        // A directory that only adds its contents to a folder does not decide that folder's mode.
        let root = (is_exact || path.file_name().is_some()).then_some("");
        for relative in root.into_iter().chain(scan.directories()) {
            let directory = path.join(relative);
            if directory
                .metadata()
                .is_ok_and(|it| scan.needs_marker(relative, &it, self.args.labels.preserve))
            {
                let marker =
                    if relative.is_empty() { String::new() } else { format!("{relative}/") };
                plan.folders.push((directory, location.join(&marker).map_err(invalid)?));
            }
        }
        let mut files: Vec<_> = scan.files().collect();
        if files.is_empty() {
            self.report.warn(&format!("{} has no files to upload", path.display()));
        }
        // The output lists the files of a directory before its subdirectories.
        files.sort_by(|a, b| Path::new(a.0).parent().cmp(&Path::new(b.0).parent()));
        for (relative, bytes) in files {
            let (path, name) = (path.join(relative), location.join(relative).map_err(invalid)?);
            let is_symlink = scan.is_symlink(relative);
            plan.files.push(PlannedFile {
                path,
                name,
                bytes: Some(bytes),
                is_in_tree: true,
                is_symlink,
            });
        }
        Ok(())
    }
}

/// Stores a file in a folder, unless a different one has its name. The user may not know what the folder holds.
async fn put_unless_different(
    uploader: Uploader<'_>,
    source: &Source,
    file: &PlannedFile,
    labels: &Labels,
) -> Result<(Root, Object), Fault> {
    let PlannedFile { path, name, is_symlink, .. } = file;
    match uploader.put(source, name, labels, &Preconditions::absent()).await {
        Err(fault) if fault.kind == Kind::Precondition => {}
        stored => return stored,
    }
    let current = RemoteFile::of(name, &read_object(uploader.endpoints, name, None).await?)?;
    let is_same = match is_symlink {
        true => current.is_symlink && source.root()?.cid == current.cid,
        false => {
            source.is_rereadable() && is_identical(uploader.endpoints, path, name, &current).await?
        }
    };
    if !is_same {
        let detail = format!(
            "cannot upload {}: {name} is a different file; add --force to replace it",
            path.display()
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    // The labels may differ, and the cluster may have lost the content.
    uploader.put(source, name, labels, &replacing(Some(&current.version))).await
}

fn invalid(path: &Path, reason: &str) -> Fault {
    Fault::new(Kind::Invalid, format!("cannot upload {}: {reason}", path.display()))
}
