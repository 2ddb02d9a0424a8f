//! `shoal cluster replace`: guides the replacement of a machine or a disk.
//!
//! The command polls the status and takes the step that follows from it, so it can stop at any point.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it polls in real time"
)]

mod journal;
mod removal;
mod step;
#[cfg(test)]
mod step_test;

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::{Endpoints, Routing};
use cli_client::error::EndpointError;
use cli_client::request::ApiRequest;
use cli_client::status::{self, Snapshot};
use cli_client::{discovery, profile};
use protocol_api::doctor::text::shell_word;
use protocol_api::{CreateInvite, Invited, Safety};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use self::step::{Replacement, Selection, Step};
use super::setup_line;
use crate::args::ReplaceArgs;
use crate::common::confirm::confirm;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the cluster may be unreachable or without a quorum before the command gives up.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

struct ReplaceCommand {
    endpoints: Endpoints,
    plan: Replacement,
    is_confirmed: bool,
    /// Whether this run has removed the old machine, which can end the client's own access.
    has_removed: bool,
    json: bool,
    /// The step that was last announced.
    announced: Option<Step>,
    /// The assessment that was last shown.
    safety: Safety,
}

pub(crate) async fn run(
    endpoints: &Endpoints,
    args: &ReplaceArgs,
    json: bool,
) -> Result<(), Failure> {
    let snapshot = observe(endpoints).await?;
    let selection =
        Selection { peer: &args.peer, with: args.with.as_deref(), disk: args.disk.as_deref() };
    let plan = Replacement::resume_or_start(&journal::load()?, selection, &snapshot)?;
    journal::save(&plan)?;
    if step::member(&snapshot, &plan.old_id).is_none() {
        output::warning(&format!(
            "{} ({}) has been removed already; to replace a newer peer of that name, give its ID",
            plan.old_name, plan.old_id
        ));
    }
    let runs_on_old = endpoints.uses_socket() && snapshot.status.peer_id == plan.old_id;
    let mut command = ReplaceCommand {
        endpoints: endpoints.with_learned(&[], endpoints.trust())?,
        plan,
        is_confirmed: args.yes,
        has_removed: false,
        json,
        announced: None,
        safety: Safety::default(),
    };
    let mut failing_since: Option<Instant> = None;
    loop {
        match Box::pin(command.advance()).await {
            Ok(Step::Done) => return command.finish(),
            Ok(_) if command.has_removed && runs_on_old => return command.finish_early(),
            Err(fault) if command.has_removed && fault.kind == Kind::Denied => {
                return command.finish_early();
            }
            Ok(_) => failing_since = None,
            Err(mut fault) if matches!(fault.kind, Kind::Unavailable | Kind::Busy) => {
                if failing_since.is_none() {
                    output::warning(&format!("retrying: {}", fault.detail));
                }
                let elapsed = failing_since.get_or_insert_with(Instant::now).elapsed();
                // A peer is busy for as long as it counts the copies.
                if elapsed > OUTAGE_MAX && fault.kind != Kind::Busy {
                    fault.detail += "; run the command again to continue the replacement";
                    return Err(fault.into());
                }
            }
            Err(fault) => return Err(fault.into()),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the status of a peer that has a quorum. A removed peer may still respond without one.
async fn observe(endpoints: &Endpoints) -> Result<Snapshot, Fault> {
    endpoints
        .with_failover(Routing::InOrder, async |peer| {
            let snapshot = status::fetch_from(endpoints, peer).await?;
            if snapshot.status.health.quorum {
                return Ok(snapshot);
            }
            let detail = format!("{peer}: {}", snapshot.status.health.summary);
            Err(EndpointError::Response(Fault::new(Kind::Unavailable, detail)))
        })
        .await
}

impl ReplaceCommand {
    /// Takes the next step, and returns it.
    async fn advance(&mut self) -> Result<Step, Fault> {
        let snapshot = observe(&self.endpoints).await?;
        if snapshot.status.cluster_id != self.plan.cluster_id {
            let detail = format!("{} belongs to another cluster", snapshot.endpoint);
            return Err(Fault::new(Kind::Conflict, detail));
        }
        let before = self.plan.clone();
        let step = self.plan.step(&snapshot);
        if self.plan != before {
            journal::save(&self.plan)?;
        }
        if self.announced.as_ref() != Some(&step) {
            if matches!(step, Step::Drain | Step::RemoveOffline) {
                removal::check_room(&snapshot, &self.plan)?;
            }
            Box::pin(self.learn_endpoints()).await?;
            self.announce(&step, &snapshot).await?;
            self.announced = Some(step.clone());
        }
        let safety = snapshot.status.safety.unwrap_or_default();
        if matches!(step, Step::Drain | Step::Repair | Step::Done) {
            if safety.summary != self.safety.summary {
                self.say(&format!("  {}", safety.summary));
            }
            self.safety = safety;
        }
        if step == Step::Drain {
            removal::drain(&self.endpoints, &self.plan).await?;
        } else if step == Step::RemoveDrained {
            removal::remove(&self.endpoints, &self.plan).await?;
            self.has_removed = true;
        } else if step == Step::RemoveOffline {
            Box::pin(self.remove_offline()).await?;
        }
        Ok(step)
    }

    /// Adds the current members' endpoints, because the one in use may be about to leave.
    async fn learn_endpoints(&mut self) -> Result<(), Fault> {
        match discovery::discover(&self.endpoints).await {
            Ok(found) => {
                profile::update_used(&self.endpoints, |saved| found.refresh(saved));
                self.endpoints = self.endpoints.with_learned(&found.urls, &found.trust)?;
            }
            Err(fault) if matches!(fault.kind, Kind::Unavailable | Kind::Busy) => {
                return Err(fault);
            }
            Err(fault) => output::warning(&format!("learned no endpoints: {}", fault.detail)),
        }
        Ok(())
    }

    /// Describes a step to the operator. Fails for a step that ends the command with an error.
    async fn announce(&self, step: &Step, snapshot: &Snapshot) -> Result<(), Fault> {
        let old = &self.plan.old_name;
        match step {
            Step::Join { zone, is_witness } => {
                let body = CreateInvite { valid_ms: None, label: "replacement".to_owned() };
                let request =
                    ApiRequest::write(Method::POST, "cluster/invites", "create a join ticket");
                let invited: Invited = request.json(&body).send(&self.endpoints).await?;
                let mut line = setup_line::join(&invited.ticket, snapshot);
                line += setup_line::encryption_flag(&self.endpoints).await;
                if !zone.is_empty() {
                    line += &format!(" --zone {}", shell_word(zone));
                }
                if *is_witness {
                    line += " --witness";
                }
                if snapshot
                    .status
                    .attendance
                    .0
                    .get(&self.plan.old_id)
                    .is_some_and(|it| it.part_time)
                {
                    line += " --part-time";
                }
                self.say(&format!("To replace {old}, install Shoal on the new machine and run:"));
                self.say(&format!("  {line}"));
                self.say("Waiting for it to join. If it has joined already, start again with --with PEER.");
            }
            Step::SwapDisk(path) => {
                self.say(&format!("On {old}, mount the new disk and run this with its directory:"));
                self.say(&format!(
                    "  sudo shoald setup --replace-disk {} --with NEW_DIR",
                    shell_word(path)
                ));
                self.say("Leave the old disk mounted, even if it is damaged, so that everything readable is saved. If it is disconnected, first try to reconnect it and mount it again.");
            }
            Step::Wait(condition) => self.say(&format!("Waiting until {condition}.")),
            Step::Drain => self.say(&format!("Moving the data off {old}. Keep it running.")),
            Step::RemoveDrained => self.say(&format!("Removing {old}, which is drained.")),
            Step::RemoveOffline => {
                self.say(&format!(
                    "{old} is offline. Checking that the other peers have every file."
                ));
            }
            Step::Repair => self.say("Waiting for repair. Keep every member running."),
            Step::Done => {
                if let Some(path) = self.plan.disk_in_use(snapshot) {
                    self.say(&format!(
                        "Leave the disk at {path} connected, because {old} uses it."
                    ));
                }
            }
            Step::Choose(joined) => {
                let detail = format!(
                    "cannot tell whether {} replaces {old}; name the new machine with --with PEER",
                    joined.join(" or ")
                );
                return Err(Fault::new(Kind::Conflict, detail));
            }
            Step::DataLost => {
                let detail =
                    "some files have lost blocks; keep the old disks, and run `shoal fsck`";
                return Err(Fault::new(Kind::Corrupt, detail));
            }
        }
        Ok(())
    }

    async fn remove_offline(&mut self) -> Result<(), Fault> {
        if !self.is_confirmed {
            let Replacement { old_name, old_id, .. } = &self.plan;
            confirm(&format!(
                "{old_name} ({old_id}) will be removed, and cannot return with its data"
            ))
            .await?;
            self.is_confirmed = true;
        }
        let snapshot = observe(&self.endpoints).await?;
        if self.plan.clone().step(&snapshot) == Step::RemoveOffline {
            removal::remove(&self.endpoints, &self.plan).await?;
            self.has_removed = true;
        }
        Ok(())
    }

    /// Ends a replacement whose repair this client can no longer watch.
    fn finish_early(&mut self) -> Result<(), Failure> {
        self.say(&format!(
            "Removed {}, which ended this command's access. `sudo shoal cluster status` on a member shows when your files are safe.",
            self.plan.old_name
        ));
        self.safety = Safety::default();
        if self.json { self.finish() } else { Ok(()) }
    }

    fn finish(&self) -> Result<(), Failure> {
        let Replacement { old_id, old_name, new_id, disk, .. } = &self.plan;
        // A machine's entry stays, so that a rerun does not replace its successor of the same name.
        if disk.is_some() {
            journal::forget(&self.plan)?;
        }
        if self.json {
            return output::json(&json!({
                "peer_id": old_id, "name": old_name, "new_peer_id": new_id, "disk": disk,
                "safety": self.safety,
            }));
        }
        let subject = disk.as_ref().unwrap_or(old_name);
        let verdict = if self.safety.state == "safe" {
            "Your files are safe again."
        } else {
            "Repair has finished, but one failure could still lose files."
        };
        output::line(&output::plain(&format!("Replaced {subject}. {verdict}")))
    }

    fn say(&self, text: &str) {
        // A closed pipe must not end an unfinished replacement with status 0.
        if self.json || output::line(&output::plain(text)).is_err() {
            output::warning(text);
        }
    }
}
