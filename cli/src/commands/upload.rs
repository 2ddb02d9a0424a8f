//! `shoal upload` and `shoal update`: store files, directories or standard input, and replace an
//! object's content.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cli_base::failure::{Failure, io_fault};
use cli_base::output::{self, Progress};
use cli_base::pattern::Pattern;
use cli_base::target::{BucketPrefix, Destination, Name};
use cli_client::endpoint::Endpoints;
use cli_client::home;
use cli_client::metadata::{cid_of, read_for_update, read_object};
use cli_client::request::Preconditions;
use cli_transfer::JOBS_DEFAULT;
use cli_transfer::filter::Filter;
use cli_transfer::ordered::in_order;
use cli_transfer::report::Report;
use cli_transfer::scan::{Role, Scan, VANISHED};
use cli_transfer::symlink::Signer;
use cli_transfer::upload::options::Labels;
use cli_transfer::upload::source::Source;
use cli_transfer::upload::store::{Uploader, with_live_file};
use cli_transfer::upload::tree::{self, TreeObject};
use futures::stream::{self, StreamExt};
use protocol_api::Object;
use protocol_base::{Codec, Fault, Kind};
use protocol_metadata::metadata::DIRECTORY_TYPE;

use crate::args::{Update, Upload};
use crate::commands::object::UPDATE_ATTEMPTS_MAX;
use crate::commands::path_advice;
use crate::render::totals::Totals;
use crate::render::{self, ObjectRow};

/// Uploads every path. Prints everything that was stored, even if something else failed.
pub(crate) async fn run(endpoints: &Endpoints, args: &Upload, json: bool) -> Result<(), Failure> {
    if args.labels.public {
        let check = async {
            let mut files = args.paths.iter().filter(|path| path.as_os_str() != "-");
            files.try_for_each(|path| {
                path.symlink_metadata()
                    .map(drop)
                    .map_err(|error| io_fault("cannot read", path, &error))
            })
        };
        super::audience::settle(endpoints, args.labels.audience, check).await?;
    }
    let report = &Report::new(args.keep_going);
    let (labels, conditions) =
        (&Labels::from(&args.labels), &Preconditions::from(&args.conditions));
    let mut command =
        UploadCommand { endpoints, args, labels, conditions, report, rows: json.then(Vec::new) };
    match &args.to {
        Some(to) if args.tree => command.tree(to).await.unwrap_or_else(|fault| report.fail(fault)),
        Some(to) => command.objects(to).await.unwrap_or_else(|fault| report.fail(fault)),
        None => {
            for path in args.paths.iter().take_while(|_| !report.is_stopped()) {
                command.content(path).await.unwrap_or_else(|fault| report.fail(fault));
            }
            if output::is_terminal() && !json && report.status().is_ok() {
                let home = home::fetch(endpoints, false).await.ok().and_then(|home| home.bucket);
                report.warn(&format!(
                    "stored without a name, so it is in no folder and search cannot find it; `shoal ls --pinned` lists it; to name it, upload it with `--to {}/`",
                    home.as_deref().unwrap_or("BUCKET")
                ));
            }
        }
    }
    report.finish_progress();
    report.warn_of_exclusions();
    report.status().and(command.rows.map_or(Ok(()), |rows| output::json(&rows)))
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
    async fn tree(&mut self, to: &Destination) -> Result<(), Fault> {
        let Self { endpoints, args, labels, conditions, report, .. } = *self;
        let ([path], Destination::Name(name)) = (args.paths.as_slice(), to) else {
            let reason = "--tree needs one directory, and --to BUCKET/KEY without a trailing slash";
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
        let target = TreeObject { name, labels, conditions };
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

    async fn objects(&mut self, to: &Destination) -> Result<(), Fault> {
        let Self { endpoints, args, labels, conditions, report, .. } = *self;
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
                if !args.force && !file.is_in_tree && source.is_empty_stream() {
                    match read_object(endpoints, &file.name, None).await {
                        Err(fault) if fault.kind == Kind::NotFound => {}
                        object => refuse_empty_input(&file.name, &object?)?,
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
                (Ok(Some((_, object))), None) => {
                    render::line_or_total(&object, &totals).iter().for_each(|it| report.line(it));
                }
                (Ok(None), _) => report.skip(&file.path.display(), VANISHED),
                (Err(fault), _) => report.fail(fault),
            }
        }
        report.finish_progress();
        drop(totals);
        if let ([file], Ok(())) = (plan.as_slice(), report.status()) {
            path_advice::check_destination(endpoints, &file.name, &file.path).await;
        }
        Ok(())
    }

    /// Gives every file its key before anything is sent.
    async fn plan(&self, to: &Destination) -> Result<Plan, Fault> {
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

    async fn plan_path(&self, path: &Path, to: &Destination, plan: &mut Plan) -> Result<(), Fault> {
        let invalid = |reason: String| invalid(path, &reason);
        let is_stdin = path == Path::new("-");
        let (mut location, is_exact) = match to.clone() {
            Destination::Name(Name { bucket, key }) => {
                (BucketPrefix { bucket, prefix: key }, self.args.paths.len() == 1)
            }
            Destination::Prefix(location) => (location, false),
        };
        // A path without a file name, such as `.`, stands for its contents.
        if !is_exact && let Some(file_name) = path.file_name() {
            if is_stdin {
                return Err(invalid("standard input has no file name; use --to BUCKET/KEY".into()));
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

/// A command that fails writes nothing to its pipe, which must not replace the file that it was to renew.
fn refuse_empty_input(name: &Name, current: &Object) -> Result<(), Fault> {
    if current.size == 0 {
        return Ok(());
    }
    let detail =
        format!("cannot replace {name}: the input is empty; add --force to empty the file");
    Err(Fault::new(Kind::Conflict, detail))
}

fn invalid(path: &Path, reason: &str) -> Fault {
    Fault::new(Kind::Invalid, format!("cannot upload {}: {reason}", path.display()))
}

/// Replaces the content of an existing object. Keeps its labels, including concurrent changes.
pub(crate) async fn update(
    endpoints: &Endpoints,
    args: &Update,
    json: bool,
) -> Result<(), Failure> {
    let Update { path, name, if_match, force, storage } = args;
    let source = Source::open(path).await?;
    let mut attempt = 1;
    loop {
        let (before, version) = read_for_update(endpoints, name, if_match.as_ref()).await?;
        if before.content_type == DIRECTORY_TYPE && cid_of(name, &before)?.codec() == Codec::DagPb {
            let detail =
                format!("cannot update {name}: it is a directory; use `shoal upload --tree`");
            return Err(Fault::new(Kind::Invalid, detail).into());
        }
        if !force && source.is_empty_stream() {
            refuse_empty_input(name, &before)?;
        }
        let conditions = Preconditions { if_match: Some(version), ..Preconditions::default() };
        let progress = &Progress::start(&source.name(), source.bytes());
        let uploader = Uploader { endpoints, storage: (*storage).into(), progress };
        let stored = uploader.put(&source, name, &Labels::of(before), &conditions).await;
        progress.finish();
        match stored {
            Ok((_, object)) => return render::object(object, Totals::of("Updated"), json),
            Err(fault) if fault.kind != Kind::Precondition => return Err(fault.into()),
            Err(_) if !source.is_rereadable() => {
                let detail = format!(
                    "cannot replace {name}: it was modified concurrently and the input cannot be read twice; nothing was replaced; run the command again"
                );
                return Err(Fault::new(Kind::Precondition, detail).into());
            }
            Err(_) if attempt < UPDATE_ATTEMPTS_MAX => attempt += 1,
            Err(fault) => return Err(fault.into()),
        }
    }
}
