//! `shoal sync`: makes a directory or remote folder match another, once or continuously.

mod sides;

use std::ops::ControlFlow;
use std::path::Path;

use cli_base::failure::Failure;
use cli_base::pattern::Pattern;
use cli_base::target::SCHEME;
use cli_client::endpoint::Endpoints;
use cli_sync::one_way::{AllBuckets, Mirror, Route, SyncContext, SyncOptions, continuous};
use cli_sync::two_way::TwoWay;
use cli_sync::{Side, termination};
use cli_transfer::filter::Filter;
use cli_transfer::jobs::Jobs;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use cli_transfer::share_binding::{BindOptions, OnReplacement};
use protocol_base::{Fault, Kind};

use self::sides::{Remote, Sides};
use crate::args::Common;
use crate::args::sync::SyncArgs;
use crate::common::folders::registry::Registry;
use crate::common::vacated;

pub(crate) async fn run(options: &Common, args: &SyncArgs) -> Result<(), Failure> {
    let sides = Sides::open(&options.connection(), args).await?;
    let written = match &sides {
        Sides::Push { to, .. } | Sides::Mirror { to, .. } => Some(to),
        Sides::Pull { from, .. } => args.two_way.then_some(from),
        Sides::AllBuckets { .. } => None,
    };
    let sync = Box::pin(sync(options, args, &sides));
    match written.filter(|_| !args.dry_run) {
        Some(it) => vacated::report(&it.endpoints, &[it.folder.to_string()], true, sync).await,
        None => sync.await,
    }
}

async fn sync(options: &Common, args: &SyncArgs, sides: &Sides<'_>) -> Result<(), Failure> {
    let report = &if args.dry_run { Report::dry_run() } else { Report::new(true) };
    let (remotes, patterns) = match sides {
        Sides::Push { directory, to: remote } | Sides::Pull { from: remote, directory } => {
            (vec![&remote.endpoints], Pattern::for_tree(&args.exclude, directory))
        }
        Sides::Mirror { from, to } => (vec![&from.endpoints, &to.endpoints], args.exclude.clone()),
        Sides::AllBuckets { endpoints, root } => {
            (vec![endpoints], Pattern::for_tree(&args.exclude, root))
        }
    };
    let filter = &Filter { patterns, no_hidden: args.no_hidden };
    for endpoints in remotes {
        endpoints.limit_bandwidth(args.limit_upload, args.limit_download);
    }
    if args.two_way {
        return Box::pin(two_way(sides, args, filter.clone(), report, options.json)).await;
    }
    let shared = SyncOptions {
        filter,
        report,
        jobs: jobs(args),
        delete: args.delete,
        max_delete: args.max_delete,
        trust_source: args.trust_source,
        dry_run: args.dry_run,
        pass: None,
    };
    if args.follow_symlinks && !matches!(sides, Sides::Push { .. }) {
        report.warn("--follow-symlinks applies only to uploads and is ignored");
    }
    let runs = async {
        while Box::pin(one_way(sides, args, shared, options.json)).await?.is_continue() {}
        Ok::<(), Failure>(())
    };
    if !args.continuous.watch {
        return runs.await;
    }
    let terminate = termination()?;
    tokio::select! {
        biased; // dropping a pass cancels its transfers without committing them
        () = terminate => Ok(()),
        result = runs => result,
    }
}

fn jobs(args: &SyncArgs) -> Jobs {
    args.jobs.map_or_else(Jobs::default, |jobs| Jobs::at_most(jobs.into()))
}

/// Returns `Continue` if a watch must start again, because a share has changed.
async fn one_way(
    sides: &Sides<'_>,
    args: &SyncArgs,
    shared: SyncOptions<'_>,
    json: bool,
) -> Result<ControlFlow<()>, Failure> {
    let report = shared.report;
    let (source, destination);
    let route = match sides {
        Sides::AllBuckets { endpoints, root } => {
            let sync = AllBuckets { endpoints, root, preserve: args.preserve, options: shared };
            Box::pin(sync.run()).await?;
            return report.summarize(json).map(ControlFlow::Break);
        }
        Sides::Push { directory, to } => {
            destination = bind(to, directory, args).await?;
            let sync = context(args, &to.endpoints, directory, &destination, shared)?;
            Route::Push { sync, follow_symlinks: args.follow_symlinks, is_backup: false }
        }
        Sides::Pull { from, directory } => {
            source = bind(from, directory, args).await?;
            Route::Pull(context(args, &from.endpoints, directory, &source, shared)?)
        }
        Sides::Mirror { from, to } => {
            let as_path = |remote: &Remote| Path::new("/").join(remote.folder.to_string());
            source = bind(from, &as_path(to), args).await?;
            destination = bind(to, &as_path(from), args).await?;
            let mirror = Mirror {
                source: Side { endpoints: &from.endpoints, folder: &source },
                destination: Side { endpoints: &to.endpoints, folder: &destination },
                options: shared,
            };
            let profiles = [&args.from_profile, &args.to_profile];
            Route::Mirror { mirror, profiles: profiles.map(|name| name.as_deref().unwrap_or("")) }
        }
    };
    if args.continuous.watch {
        let options = continuous::Options {
            settle: args.continuous.settle,
            checksum: args.continuous.checksum,
            max_delete: args.max_delete,
            json,
        };
        return tokio::select! {
            biased; // an error ends the command, even if a share has changed too
            result = Box::pin(continuous::run(route, options)) => {
                result.map(ControlFlow::Break).map_err(Failure::from)
            }
            () = route.outdated() => Ok(ControlFlow::Continue(())),
        };
    }
    route.run().await?;
    if args.trust_source && !args.dry_run {
        continuous::trust_source(route).await.unwrap_or_else(|fault| report.fail(fault));
    }
    report.summarize(json).map(ControlFlow::Break)
}

async fn bind(remote: &Remote, other_side: &Path, args: &SyncArgs) -> Result<Folder, Fault> {
    let is_trusted = args.trust_source && !args.continuous.watch;
    let on_replacement = if is_trusted { OnReplacement::Accept } else { OnReplacement::Refuse };
    let options = BindOptions { other_side, on_replacement, dry_run: args.dry_run };
    remote.folder.bind(&remote.endpoints, options).await
}

async fn two_way(
    sides: &Sides<'_>,
    args: &SyncArgs,
    mut filter: Filter,
    report: &Report,
    json: bool,
) -> Result<(), Failure> {
    let (Sides::Push { directory, to: remote } | Sides::Pull { from: remote, directory }) = sides
    else {
        return Err(
            Fault::new(Kind::Invalid, "cannot sync: --two-way needs one local directory").into()
        );
    };
    let folder = &remote.folder;
    let mut registry = Registry::load()?;
    registry.check_nesting(directory, &format!("{SCHEME}{folder}"))?;
    let mut max_delete = args.max_delete;
    if let Ok(registered) = registry.require(directory) {
        filter.patterns.extend(registered.patterns()?);
        max_delete = max_delete.or(registered.max_delete);
    }
    let sync = TwoWay {
        endpoints: &remote.endpoints,
        directory,
        folder,
        filter: &filter,
        jobs: jobs(args),
        max_delete,
        checksum: args.continuous.checksum,
    };
    if args.continuous.watch {
        let terminate = termination()?;
        return tokio::select! {
            biased; // the next start completes whatever this interrupts
            () = terminate => Ok(()),
            fault = Box::pin(sync.watch(args.continuous.settle, json)) => Err(fault.into()),
        };
    }
    let folder = &sync.bind(args.dry_run).await?;
    let sync = sync.with_folder(folder);
    let result = if args.dry_run {
        Box::pin(sync.preview(report)).await
    } else {
        Box::pin(sync.run(report)).await
    };
    result.inspect_err(|_| report.finish_progress())?;
    report.summarize(json)
}

/// Checks the arguments of a sync between a directory and a remote folder.
fn context<'a>(
    args: &SyncArgs,
    endpoints: &'a Endpoints,
    directory: &'a Path,
    folder: &'a Folder,
    options: SyncOptions<'a>,
) -> Result<SyncContext<'a>, Fault> {
    if directory.metadata().is_ok_and(|found| !found.is_dir()) {
        let detail = format!(
            "cannot sync: {} is not a directory; use upload or download for one file",
            directory.display()
        );
        return Err(Fault::new(Kind::Invalid, detail));
    }
    Ok(SyncContext { endpoints, directory, folder, preserve: args.preserve, options })
}
