//! `shoal backup`: keeps a copy of a directory, with its modes and times, in a folder of its own.

use cli_base::failure::{Failure, io_fault};
use cli_base::pattern::Pattern;
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use cli_sync::Side;
use cli_sync::one_way::{Route, SyncContext, SyncOptions, claim};
use cli_transfer::filter::Filter;
use cli_transfer::jobs::Jobs;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use cli_transfer::share_binding::{BindOptions, OnReplacement};
use protocol_base::{Fault, Kind};

use crate::args::shortcut::BackupArgs;
use crate::common::vacated;
use crate::paths::{Resolver, Use};

pub(crate) async fn run(
    endpoints: &Endpoints,
    args: &BackupArgs,
    json: bool,
) -> Result<(), Failure> {
    let &BackupArgs { ref directory, trust_source, dry_run, .. } = args;
    let failed = |error| io_fault("cannot list", directory, &error);
    directory.read_dir().map_err(failed)?;
    let directory = &std::path::absolute(directory).map_err(failed)?;
    let name = directory.file_name().and_then(|name| name.to_str()).ok_or_else(|| {
        let detail =
            format!("cannot name the copy of {}; use `shoal sync`", args.directory.display());
        Fault::new(Kind::Invalid, detail)
    })?;
    let parent = Resolver::for_run(endpoints, dry_run).lasting(&args.to, Use::WriteFolder).await?;
    let location = BucketPrefix { prefix: parent.to_folder().prefix + name, ..parent };
    let on_replacement = if trust_source { OnReplacement::Accept } else { OnReplacement::Refuse };
    let binding = BindOptions { other_side: directory, on_replacement, dry_run };
    let folder = &Folder::new(location).bind(endpoints, binding).await?;
    Box::pin(claim(Side { endpoints, folder }, directory, trust_source, dry_run)).await?;

    let report = &if dry_run { Report::dry_run() } else { Report::new(true) };
    let filter =
        &Filter { patterns: Pattern::for_tree(&args.exclude, directory), no_hidden: false };
    let options = SyncOptions {
        filter,
        report,
        jobs: Jobs::default(),
        delete: false,
        max_delete: None,
        trust_source,
        dry_run,
        pass: None,
    };
    let sync = SyncContext { endpoints, directory, folder, preserve: true, options };
    let push = Box::pin(Route::Push { sync, follow_symlinks: false, is_backup: true }.run());
    vacated::report(endpoints, &[folder.to_string()], true, push).await?;
    report.summarize(json)
}
