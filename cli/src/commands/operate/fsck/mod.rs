//! `shoal fsck`: lists the objects that have missing or under-replicated blocks.

mod lost;
mod repair;

use std::collections::BTreeSet;

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_client::status;
use cli_transfer::report::Report;
use protocol_api::{FsckPage, FsckProblem, FsckState, Status};
use protocol_base::{Fault, Kind};
use serde_json::json;

use self::repair::Repaired;
use crate::args::Fsck;
use crate::common::jobs::PAGE_TIMEOUT;
use crate::common::vacated;

#[derive(Default)]
struct Totals {
    checked: u64,
    lost: u64,
    /// The lost versions and pins that this run removed.
    removed: Vec<FsckProblem>,
    unavailable: u64,
    under_replicated: u64,
    resting: u64,
    unreachable_peers: BTreeSet<String>,
}

impl Totals {
    fn add(&mut self, page: &FsckPage) {
        self.checked += page.checked;
        self.resting += page.resting;
        self.unreachable_peers.extend(page.unreachable_peers.iter().cloned());
        for problem in &page.problems {
            match problem.state {
                FsckState::Lost => self.lost += 1,
                FsckState::Unavailable => self.unavailable += 1,
                FsckState::UnderReplicated => self.under_replicated += 1,
            }
        }
    }

    fn verdict(&self) -> Result<(), Fault> {
        if self.lost > self.removed.len() as u64 {
            let detail = "data loss: if a former peer still has its disks, as after a recovery, rejoin \
                          it and check again. If you have kept a damaged disk, try `shoald export` \
                          on it. If you have another copy of the files, run `shoal fsck --repair-from COPY`. Then remove \
                          the versions that are still lost with `shoal fsck --delete-lost`";
            return Err(Fault::new(Kind::Corrupt, detail));
        }
        if self.unavailable > 0 {
            let detail = "some objects are unreadable; start the offline peers. If one is permanently \
                          lost, `shoal cluster remove PEER --force` gives those objects up";
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        Ok(())
    }
}

/// Prints each page as it arrives. Fails if an object is unreadable.
pub(crate) async fn run(endpoints: &Endpoints, args: &Fsck, json: bool) -> Result<(), Failure> {
    let report = Report::new(true);
    let repaired = match &args.repair_from {
        Some(source) => Some(Box::pin(repair::run(endpoints, args, source, &report)).await?),
        None => None,
    };
    match check(endpoints, args, repaired, json).await {
        // A check that was cut short must not exit as if it had passed.
        Err(Failure::OutputClosed) => Err(Failure::Status(Kind::Internal.exit_status())),
        Err(failure) => Err(failure),
        Ok(totals) => {
            if let Ok(snapshot) = status::fetch(endpoints).await {
                warn_of_newer_names(&snapshot.status);
                if totals.lost + totals.unavailable > 0 {
                    lost::check_disks(&snapshot.status)?;
                }
            }
            totals.verdict()?;
            report.status()
        }
    }
}

/// The check covers only the names that the cluster has.
fn warn_of_newer_names(status: &Status) {
    for finding in status.findings.iter().flatten().filter(|it| it.check == "newer-names") {
        let remedy = finding.remedy.as_deref().unwrap_or_default();
        output::warning(&format!("{}. {remedy}", finding.message));
    }
}

fn page_request(args: &Fsck, after: Option<String>) -> ApiRequest {
    ApiRequest::get("fsck", "check the stored objects")
        .parameter_if("bucket", args.bucket.as_ref())
        .parameter_if("after", after)
        .timeout(PAGE_TIMEOUT)
}

async fn check(
    endpoints: &Endpoints,
    args: &Fsck,
    repaired: Option<Repaired>,
    json: bool,
) -> Result<Totals, Failure> {
    let delete_lost = args.delete_lost;
    if let Some(repaired) = repaired.as_ref().filter(|_| !json) {
        repaired.print(args)?;
    }
    let (mut totals, mut rows, mut after) = (Totals::default(), JsonRows::open("problems"), None);
    loop {
        let page: FsckPage = page_request(args, after).send(endpoints).await?;
        totals.add(&page);
        if json {
            rows.rows(&page.problems)?;
        } else {
            page.problems.iter().try_for_each(|problem| output::line(&describe(problem)))?;
        }
        if delete_lost
            && page.problems.iter().any(|problem| problem.state == FsckState::Lost)
            && lost::check_disks(&status::fetch(endpoints).await?.status).is_ok()
        {
            let buckets: Vec<_> = page.problems.iter().filter_map(|it| it.bucket.clone()).collect();
            let removal = Box::pin(lost::remove(endpoints, &page.problems));
            totals.removed.extend(vacated::report(endpoints, &buckets, true, removal).await?);
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    let Totals {
        checked,
        lost,
        removed,
        unavailable,
        under_replicated,
        resting,
        unreachable_peers,
    } = &totals;
    if json {
        let mut fields = vec![
            ("checked", json!(checked)),
            ("lost", json!(lost)),
            ("removed", json!(removed.len())),
            ("unavailable", json!(unavailable)),
            ("under_replicated", json!(under_replicated)),
            ("resting", json!(resting)),
            ("unreachable_peers", json!(unreachable_peers)),
        ];
        if let Some(Repaired { count, only_in_source }) = repaired {
            fields.extend([("repaired", json!(count)), ("only_in_source", json!(only_in_source))]);
        }
        rows.close(&fields)?;
    } else {
        output::line(&format!(
            "Checked {checked} versions and pins: {lost} lost, {unavailable} unavailable, \
             {under_replicated} under-replicated."
        ))?;
        if *resting > 0 {
            output::line(&format!("{resting} have a copy on a part-time machine that is off."))?;
        }
        if delete_lost {
            let count = removed.len();
            output::line(&format!("Removed {count} of the {lost} lost versions and pins."))?;
            removed
                .iter()
                .try_for_each(|problem| output::line(&format!("  {}", describe(problem))))?;
        }
        if !unreachable_peers.is_empty() {
            let names = Vec::from_iter(unreachable_peers.iter().cloned()).join(", ");
            output::warning(&format!("the copies on {names} are out of reach, and not counted"));
        }
    }
    Ok(totals)
}

fn describe(problem: &FsckProblem) -> String {
    let (state, blocks) = match problem.state {
        FsckState::Lost => ("lost", problem.lost_blocks),
        FsckState::Unavailable => ("unavailable", problem.unavailable_blocks),
        FsckState::UnderReplicated => ("under-replicated", problem.under_replicated_blocks),
    };
    let text = |field: &Option<String>| field.clone().unwrap_or_default();
    let (name, detail) = match &problem.pinned_by {
        Some(user) => (problem.cid.clone(), format!("pinned by {user}")),
        None => {
            let label = if problem.current { "version" } else { "older version" };
            let name = format!("{}/{}", text(&problem.bucket), text(&problem.key));
            (name, format!("{label} {}", text(&problem.version)))
        }
    };
    let plural = if blocks == 1 { "" } else { "s" };
    output::plain(&format!("{state:16}  {name}  ({detail}, {blocks} block{plural})"))
}
