//! `shoal restore`: brings back an older version, deleted objects, or the state at an earlier time,
//! or undoes a row of activity.
//!
//! The whole plan is read before the first change, and each change requires the version that the
//! plan saw. An object that someone else writes meanwhile is therefore reported and left alone.

mod history;
#[cfg(test)]
mod model_bucket;
#[cfg(test)]
mod model_test;
mod procedure;
mod selection;

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, segment};
use cli_client::endpoint::Endpoints;
use cli_client::moves::restore_shares;
use cli_client::request::ApiRequest;
use cli_transfer::report::Report;
use protocol_api::{ObjectOp, RestoreCheck, RestoreForecast};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde::Serialize;

use self::history::Planner;
use self::procedure::{Change, Changes, RestoreMode, RestoreResult, RestoreSite};
use crate::args::Restore;
use crate::common::{suggest, trash};
use crate::paths::{Resolver, Use, name_of};
use crate::render;
use crate::render::totals::Totals;

/// Timeout for one check, which looks for the blocks of objects of any size.
const CHECK_TIMEOUT: Duration = Duration::from_secs(600);

/// The JSON output.
#[derive(Debug, Default, Serialize)]
struct Summary {
    at: Option<String>,
    undo_at: Option<String>,
    dry_run: bool,
    /// The files that an undo leaves alone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed_since: Vec<String>,
    #[serde(flatten)]
    result: RestoreResult,
}

/// # Errors
/// The status of the first failed change, or that of [`Kind::NotFound`] if nothing failed but an
/// earlier version is no longer retained.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Restore, json: bool) -> Result<(), Failure> {
    let (endpoints, target) = (paths.endpoints, &paths.stored(&args.target, Use::Change).await?);
    if let Some(version) = args.version() {
        return restore_version(endpoints, &name_of(target)?, version, args, json).await;
    }
    let mut summary = Summary { dry_run: args.dry_run, ..Summary::default() };
    let report = Report::new(true);
    let target = &if args.undo.is_some() { target.to_folder() } else { target.clone() };
    let planner = Planner { endpoints, target, args, report: &report };
    let changes = match (&args.at, args.undo) {
        (Some(at), _) => Box::pin(planner.to_time(at, &mut summary)).await?,
        (None, Some(id)) => Box::pin(planner.undo(id, &mut summary)).await?,
        (None, None) => Changes::from_trash(
            Box::pin(selection::from_trash(endpoints, target, args, &report)).await?,
        ),
    };
    let totals = (!json && !args.dry_run && !output::shows_ids())
        .then(|| [Totals::of("Restored"), Totals::of("Deleted")]);
    let has_totals = totals.is_some();
    let mut runner = Runner { endpoints, target, args, json, report, totals };
    let mode = RestoreMode { dry_run: args.dry_run, force: args.force };
    summary.result = procedure::restore(&runner, changes, mode).await?;
    drop(runner.totals.take());
    if let Some(at) = summary.at.as_ref().filter(|_| !args.dry_run) {
        match restore_shares(endpoints, target, at).await {
            Ok(notices) => summary.result.notices.extend(notices),
            // Someone who may not write there has no shares to move.
            Err(fault) if fault.kind == Kind::Denied => {}
            Err(fault) => runner.report.fail(fault),
        }
    }
    summary.result.notices.iter().for_each(|notice| output::warning(notice));
    if let count @ 1.. = summary.result.kept.len() {
        output::warning(&format!(
            "newer objects are not deleted, because they may hold the only copy of what was not \
             restored: {count}; if the earlier content is gone for good, --force deletes them"
        ));
    }
    for key in &summary.result.not_retained {
        let detail =
            format!("{}/{key}: the version of that time is no longer retained", target.bucket);
        runner.report.fail(Fault::new(Kind::NotFound, detail));
    }
    let printed =
        if json { output::json(&summary) } else { summary.print(target, args, has_totals) };
    runner.report.status().and(printed)
}

async fn restore_version(
    endpoints: &Endpoints,
    name: &Name,
    version: &str,
    args: &Restore,
    json: bool,
) -> Result<(), Failure> {
    let op = ObjectOp::Restore { version: version.to_owned() };
    let request = ApiRequest::on_object(name, &op, format!("restore version {version} of {name}"));
    let object =
        request.if_match(args.if_match.as_ref()).send(endpoints).await.map_err(|mut fault| {
            if fault.kind == Kind::NotFound {
                let command = suggest::command(&["versions", &name.to_string()]);
                let reason = fault.detail.trim_end_matches("; list the object's versions");
                fault.detail = format!("{reason}; `{command}` lists the version numbers");
            }
            fault
        })?;
    render::object(object, Totals::of(&format!("Restored version {version} of")), json)
}

struct Runner<'a> {
    endpoints: &'a Endpoints,
    target: &'a BucketPrefix,
    args: &'a Restore,
    json: bool,
    report: Report,
    /// The restored and the deleted files. On a terminal, they take the place of a line for each.
    totals: Option<[Totals; 2]>,
}

const fn verb(change: &Change) -> &'static str {
    if change.is_deletion { "delete" } else { "restore" }
}

impl Runner<'_> {
    fn operation(&self, change: &Change) -> String {
        format!("{} {}/{}", verb(change), self.target.bucket, change.key)
    }
}

impl RestoreSite for Runner<'_> {
    const CHECKED_TOGETHER: usize = RestoreCheck::CHANGES_MAX;

    async fn check(&self, body: &RestoreCheck) -> Result<RestoreForecast, Fault> {
        let target = self.target;
        let path = format!("restore-check/{}", segment(&target.bucket));
        let request =
            ApiRequest::write(Method::POST, path, format!("check the restore of {target}"));
        request.json(body).timeout(CHECK_TIMEOUT).send(self.endpoints).await
    }

    async fn apply(&self, change: &Change) -> Result<(), Fault> {
        let bucket = &self.target.bucket;
        trash::change(bucket, &change.request, self.operation(change)).execute(self.endpoints).await
    }

    fn report_done(&self, change: &Change) {
        let bucket = &self.target.bucket;
        if let Some([restored, deleted]) = &self.totals {
            let totals = if change.is_deletion { deleted } else { restored };
            return totals.add(&format!("{bucket}/{}", change.key), None);
        }
        match (self.json, self.args.dry_run) {
            (true, _) => {}
            (false, true) => self.report.line(&format!("would {}", self.operation(change))),
            (false, false) => {
                self.report.line(&format!("{}d {bucket}/{}", verb(change), change.key))
            }
        }
    }

    fn report_refused(&self, change: &Change, reason: Fault) {
        let detail = format!("cannot {}: {}", self.operation(change), reason.detail);
        self.report.fail(Fault { detail, ..reason });
    }

    fn report_failed(&self, fault: Fault) {
        let is_unavailable = fault.kind == Kind::Unavailable;
        self.report.fail(fault);
        if is_unavailable {
            output::warning("stopping: the cluster is unavailable; run the command again");
        }
    }
}

impl Summary {
    fn print(
        &self,
        target: &BucketPrefix,
        args: &Restore,
        has_totals: bool,
    ) -> Result<(), Failure> {
        let RestoreResult { restored, deleted, not_retained, failed, .. } = &self.result;
        let [restored, deleted, lost, failed] =
            [restored, deleted, not_retained, failed].map(Vec::len);
        let mode = if self.dry_run { "dry run: " } else { "" };
        if !has_totals || failed + lost > 0 || restored + deleted == 0 {
            output::line(&format!(
                "{mode}{restored} restored, {deleted} deleted, {lost} no longer retained, {failed} failed"
            ))?;
        }
        if let Some((at, undo_at)) = self.at.as_ref().zip(self.undo_at.as_ref()) {
            // A relative time would mean a later one in the next command.
            if args.at.is_some() && (args.dry_run || failed + lost > 0) {
                output::warning(&format!("to restore to exactly this time, use --at {at}"));
            }
            if !args.dry_run && restored + deleted > 0 {
                let target = target.to_string();
                let mut words = vec!["restore", &target, "--at", undo_at];
                words.extend((args.recursive || args.undo.is_some()).then_some("-r"));
                output::warning(&format!("to undo this, run `{}`", suggest::command(&words)));
            }
        }
        Ok(())
    }
}
