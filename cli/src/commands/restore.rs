//! `shoal restore` without a version: brings back deleted objects, or the state at an earlier time.
//!
//! The whole plan is read before the first change, and each change requires the version that the
//! plan saw. An object that someone else writes meanwhile is therefore reported and left alone.

use futures::stream::{self, StreamExt};
use protocol::api::{RestorePlan, RestoreStep, TrashRequest};
use protocol::{Fault, Kind};
use serde::Serialize;

use crate::args::Restore;
use crate::args::moment::Moment;
use crate::args::target::{BucketPrefix, segment};
use crate::client::endpoint::Endpoints;
use crate::client::listing::Page;
use crate::client::request::ApiRequest;
use crate::commands::trash;
use crate::failure::Failure;
use crate::output;
use crate::transfer::report::Report;

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

impl Page for RestorePlan {
    fn row_count(&self) -> usize {
        self.steps.len()
    }

    fn next(&self) -> Option<&String> {
        self.next.as_ref()
    }
}

/// A key and the request that changes it.
type Change = (String, TrashRequest);

/// The JSON output. The lists hold keys.
#[derive(Debug, Default, Serialize)]
struct Summary {
    at: Option<String>,
    undo_at: Option<String>,
    dry_run: bool,
    restored: Vec<String>,
    deleted: Vec<String>,
    not_retained: Vec<String>,
    failed: Vec<String>,
}

/// # Errors
/// The status of the first failed change, or that of [`Kind::NotFound`] if nothing failed but an
/// earlier version is no longer retained.
pub(super) async fn run(endpoints: &Endpoints, args: &Restore, json: bool) -> Result<(), Failure> {
    let target = &args.target;
    let fault = |kind, reason: &str| Fault::new(kind, format!("cannot restore {target}: {reason}"));
    trash::check_target(target, args.recursive).map_err(|reason| fault(Kind::Invalid, &reason))?;
    let mut summary = Summary { dry_run: args.dry_run, ..Summary::default() };
    let (restores, deletes) = match args.at {
        Some(at) => plan_for_time(endpoints, args, at, &mut summary).await?,
        None => (plan_for_trash(endpoints, target).await?, Vec::new()),
    };
    if args.at.is_none() && restores.is_empty() {
        let reason = "the trash holds nothing there; in a bucket that keeps versions, --at TIME \
                      also undoes renames and overwrites";
        return Err(fault(Kind::NotFound, reason).into());
    }
    let runner = Runner { endpoints, args, json, report: Report::new(true) };
    summary.restored = runner.apply("restore", restores, &mut summary.failed).await;
    // A newer name may hold the only copy of a version that could not be restored.
    if summary.failed.is_empty() {
        summary.deleted = runner.apply("delete", deletes, &mut summary.failed).await;
    } else if !deletes.is_empty() {
        let count = deletes.len();
        output::warning(&format!(
            "newer objects were not deleted, because a restore failed: {count}"
        ));
    }
    for key in &summary.not_retained {
        let detail =
            format!("{}/{key}: the version of that time is no longer retained", target.bucket);
        runner.report.fail(Fault::new(Kind::NotFound, detail));
    }
    let printed = if json { output::json(&summary) } else { summary.print(args) };
    runner.report.status().and(printed)
}

async fn plan_for_trash(
    endpoints: &Endpoints,
    target: &BucketPrefix,
) -> Result<Vec<Change>, Fault> {
    let entries = trash::entries(endpoints, target, true).await?.into_iter();
    let changes = entries.filter_map(|entry| {
        if entry.version.is_none() {
            output::warning(&format!("{}/{} has no version left", target.bucket, entry.key));
        }
        Some((entry.key.clone(), TrashRequest::Restore { key: entry.key, version: entry.version? }))
    });
    Ok(changes.collect())
}

/// Returns the restores and the deletions, and notes what is no longer retained.
async fn plan_for_time(
    endpoints: &Endpoints,
    Restore { target, recursive, .. }: &Restore,
    at: Moment,
    summary: &mut Summary,
) -> Result<(Vec<Change>, Vec<Change>), Fault> {
    let path = format!("restore-plan/{}", segment(&target.bucket));
    let request = ApiRequest::get(path, format!("restore {target} to {at}"));
    let pages: Vec<RestorePlan> =
        trash::fetch(endpoints, request.parameter("at", at.utc()), target, *recursive).await?;
    output::warning(&format!("the time is {at} ({})", at.utc()));
    summary.at = Some(at.utc());
    summary.undo_at = pages.last().map(|page| page.undo_at.clone());
    let mut steps: Vec<RestoreStep> = pages.into_iter().flat_map(|page| page.steps).collect();
    steps.retain(|step| trash::covers(target, *recursive, &step.key));
    steps.dedup_by(|one, other| one.key == other.key);
    if steps.is_empty() {
        output::warning(&format!(
            "nothing in {target} has changed since then, or it does not exist"
        ));
    }
    let (mut restores, mut deletes) = (Vec::new(), Vec::new());
    for RestoreStep { key, action, current } in steps {
        let request = TrashRequest::Revert { key: key.clone(), at: at.utc(), current };
        match action.as_str() {
            "lost" => summary.not_retained.push(key),
            "delete" => deletes.push((key, request)),
            _ => restores.push((key, request)),
        }
    }
    Ok((restores, deletes))
}

struct Runner<'a> {
    endpoints: &'a Endpoints,
    args: &'a Restore,
    json: bool,
    report: Report,
}

impl Runner<'_> {
    /// Returns the keys that it changed, and adds the others to `failed`.
    async fn apply(
        &self,
        verb: &str,
        changes: Vec<Change>,
        failed: &mut Vec<String>,
    ) -> Vec<String> {
        let Restore { target: BucketPrefix { bucket, .. }, dry_run, .. } = self.args;
        let results = stream::iter(&changes).map(|(key, body)| async move {
            let request = trash::change(bucket, body, format!("{verb} {bucket}/{key}"));
            if *dry_run { Ok(()) } else { request.execute(self.endpoints).await }
        });
        let mut results = results.buffered(REQUESTS_IN_FLIGHT);
        let (mut keys, mut done) = (changes.iter().map(|(key, _)| key.clone()), Vec::new());
        while let Some((result, key)) = results.next().await.zip(keys.next()) {
            let Err(fault) = result else {
                match (self.json, *dry_run) {
                    (true, _) => {}
                    (false, true) => self.report.line(&format!("would {verb} {bucket}/{key}")),
                    (false, false) => self.report.line(&format!("{verb}d {bucket}/{key}")),
                }
                done.push(key);
                continue;
            };
            let is_unavailable = fault.kind == Kind::Unavailable;
            self.report.fail(fault);
            failed.push(key);
            if is_unavailable {
                output::warning("stopping: the cluster is unavailable; run the command again");
                break;
            }
        }
        failed.extend(keys);
        done
    }
}

impl Summary {
    fn print(&self, args: &Restore) -> Result<(), Failure> {
        let [restored, deleted, lost, failed] =
            [&self.restored, &self.deleted, &self.not_retained, &self.failed].map(Vec::len);
        let mode = if self.dry_run { "dry run: " } else { "" };
        output::line(&format!(
            "{mode}{restored} restored, {deleted} deleted, {lost} no longer retained, {failed} failed"
        ))?;
        if let Some((at, undo_at)) = self.at.as_ref().zip(self.undo_at.as_ref()) {
            // A relative time would mean a later one in the next command.
            if args.dry_run || failed > 0 {
                output::warning(&format!("to restore to exactly this time, use --at {at}"));
            }
            if !args.dry_run && restored + deleted > 0 {
                output::warning(&format!("to undo this, run the command with --at {undo_at}"));
            }
        }
        Ok(())
    }
}
