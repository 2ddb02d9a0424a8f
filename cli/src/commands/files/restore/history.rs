//! Reads the steps of a restore to an earlier time, or of an undo.

use std::collections::BTreeSet;

use cli_base::moment::Moment;
use cli_base::output;
use cli_base::target::{BucketPrefix, segment};
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_client::{clock, undo};
use cli_transfer::report::Report;
use protocol_api::{RestorePlan, RestoreStep, UndoPlan, UndoRequest, UndoStep};
use protocol_base::{Fault, Kind};

use super::procedure::Changes;
use super::{Summary, selection};
use crate::args::Restore;
use crate::common::{suggest, trash};
use crate::paths::presence;

/// Both kinds of plan return the changes, and note their times in a summary.
pub(super) struct Planner<'a> {
    pub(super) endpoints: &'a Endpoints,
    pub(super) target: &'a BucketPrefix,
    pub(super) args: &'a Restore,
    pub(super) report: &'a Report,
}

impl Planner<'_> {
    pub(super) async fn to_time(
        &self,
        at: &Moment,
        summary: &mut Summary,
    ) -> Result<Changes, Fault> {
        let Self { endpoints, target, args: Restore { recursive, .. }, .. } = *self;
        let invalid =
            |reason| Fault::new(Kind::Invalid, format!("cannot restore {target}: {reason}"));
        trash::check_target(target, *recursive).map_err(invalid)?;
        let at = at.resolve(clock::offset(endpoints).await?).map_err(invalid)?;
        let path = format!("restore-plan/{}", segment(&target.bucket));
        let request = ApiRequest::get(path, format!("restore {target} to {at}"));
        let pages: Vec<RestorePlan> =
            trash::fetch(endpoints, request.parameter("at", at.utc()), target, *recursive).await?;
        output::warning(&format!("the time is {at} ({})", at.utc()));
        summary.at = Some(at.utc());
        summary.undo_at = pages.last().map(|page| page.undo_at.clone());
        let moved_in = pages.iter().flat_map(|page| &page.moved_in);
        for key in
            BTreeSet::from_iter(moved_in.filter(|key| trash::covers(target, *recursive, key)))
        {
            output::warning(&format!(
                "{}/{key} stays, because it was moved here from elsewhere",
                target.bucket
            ));
            summary.changed_since.push(key.clone());
        }
        let mut steps: Vec<RestoreStep> = pages.into_iter().flat_map(|page| page.steps).collect();
        steps.retain(|step| trash::covers(target, *recursive, &step.key));
        steps.dedup_by(|one, other| one.key == other.key);
        if steps.is_empty()
            && !recursive
            && presence::is_folder(endpoints, target).await?
            && let Some(command) = suggest::recursive()
        {
            output::warning(&format!(
                "{target} is a folder; for the whole folder, run `{command}`"
            ));
        } else if steps.is_empty() && summary.changed_since.is_empty() {
            output::warning(&format!(
                "nothing in {target} has changed since then, or it does not exist"
            ));
        }
        let mut steps = Vec::from_iter(steps.into_iter().map(UndoStep::from));
        if *recursive {
            self.withhold(&mut steps).await?;
        }
        Ok(Changes::to_time(steps, &at.utc()))
    }

    pub(super) async fn undo(&self, id: u64, summary: &mut Summary) -> Result<Changes, Fault> {
        let BucketPrefix { bucket, prefix } = self.target;
        let body =
            UndoRequest { prefix: prefix.clone(), id: Some(id.to_string()), held: Vec::new() };
        let UndoPlan { mut steps, at, undo_at } = undo::plan(self.endpoints, bucket, &body).await?;
        (summary.at, summary.undo_at) = (at, Some(undo_at));
        steps.retain(|it| it.step.action != "same");
        for UndoStep { step, reason, .. } in steps.extract_if(.., |it| it.at.is_none()) {
            let stays =
                format!("{bucket}/{} stays, because {}", step.key, reason.unwrap_or_default());
            if step.action == "doubt" {
                self.report.fail(Fault::new(Kind::Conflict, format!("{stays}; it may be damaged")));
            } else {
                output::warning(&stays);
            }
            summary.changed_since.push(step.key);
        }
        self.withhold(&mut steps).await?;
        Ok(Changes::to_time(steps, ""))
    }

    /// Reports and removes the steps that would bring a deleted file back to new readers.
    async fn withhold(&self, steps: &mut Vec<UndoStep>) -> Result<(), Fault> {
        let Self { endpoints, target, args, report } = *self;
        if args.force || steps.is_empty() {
            return Ok(());
        }
        let deleted = trash::entries(endpoints, target, true).await?.into_iter();
        let withheld = deleted.filter(|it| selection::is_withheld(target, args, it));
        let withheld: BTreeSet<_> = withheld.map(|it| it.key).collect();
        for UndoStep { step, .. } in steps.extract_if(.., |it| withheld.contains(&it.step.key)) {
            report.fail(selection::withheld_fault(target, &step.key));
        }
        Ok(())
    }
}
