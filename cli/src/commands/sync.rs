//! `shoal sync`: makes a remote folder match a local directory, or the reverse.

use protocol::{Fault, Kind};

use crate::args::sync::{Location, SyncArgs};
use crate::client::endpoint::Endpoints;
use crate::failure::Failure;
use crate::transfer::filter::Filter;
use crate::transfer::remote::Folder;
use crate::transfer::report::Report;
use crate::transfer::{SyncContext, preserve, pull, push};

pub(crate) async fn run(endpoints: &Endpoints, args: &SyncArgs, json: bool) -> Result<(), Failure> {
    let invalid = |reason| Err(Fault::new(Kind::Invalid, format!("cannot sync: {reason}")).into());
    let (directory, location) = match (&args.source, &args.destination) {
        (Location::Local(directory), Location::Remote(location))
        | (Location::Remote(location), Location::Local(directory)) => (directory, location),
        (Location::Local(_), Location::Local(_)) => {
            return invalid(
                "both sides are local; write the remote one as shoal://BUCKET/PREFIX".to_owned(),
            );
        }
        (Location::Remote(_), Location::Remote(_)) => {
            return invalid("both sides are remote; use `shoal cp -r`".to_owned());
        }
    };
    if directory.metadata().is_ok_and(|found| !found.is_dir()) {
        let path = directory.display();
        return invalid(format!("{path} is not a directory; use upload or download for one file"));
    }
    if args.preserve {
        preserve::check_supported(endpoints).await?;
    }
    let report = &if args.dry_run { Report::dry_run() } else { Report::new(true) };
    let sync = SyncContext {
        endpoints,
        directory,
        folder: &Folder::new(location.clone()),
        filter: &Filter { patterns: args.exclude.clone(), no_hidden: args.no_hidden },
        report,
        jobs: args.jobs.into(),
        delete: args.delete,
        max_delete: args.max_delete,
        trust_source: args.trust_source,
        dry_run: args.dry_run,
        preserve: args.preserve,
    };
    match args.source {
        Location::Local(_) => push::run(sync, args.follow_symlinks).await?,
        Location::Remote(_) => {
            if args.follow_symlinks {
                report.warn("--follow-symlinks applies only to uploads and is ignored");
            }
            pull::run(sync).await?;
        }
    }
    report.summarize(json)
}
