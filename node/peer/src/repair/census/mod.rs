//! Measures how many losses the stored content survives, for the status.
//!
//! A peer counts copies only when it is asked for the status. A count holds until the topology
//! changes, or a member restarts, goes offline or finds damage. Later uploads do not outdate it,
//! because their gateways report the margins that they got.

mod count;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::peers::View;
use protocol_api::{CopyCount, CopyReport, UploadMargin};
use protocol_base::erasure::StorageClass;
use protocol_base::fault_injection::Bug;
use protocol_base::placement::Width;
use protocol_base::topology::Epoch;
use protocol_base::{Instant, PeerId};
use protocol_blocks::transfer::Margin;
use protocol_metadata::metadata::{Source, SourceError, query};
use tokio::sync::watch;
use tracing::debug;

use super::RepairContext;

/// How long a request waits for the count that it started. A small cluster then answers at once.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// A count that found too few copies is repeated after this multiple of its duration.
const PAUSE_FACTOR: u32 = 10;

/// A count that found all copies is repeated after this time.
const REFRESH_INTERVAL: Duration = Duration::from_secs(6 * 3600);

/// The reports of the members that responded.
type Reports = BTreeMap<PeerId, CopyReport>;

/// This peer's last count. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Census(watch::Sender<CensusState>);

#[derive(Debug, Default)]
struct CensusState {
    is_counting: bool,
    last: Option<FinishedCount>,
}

#[derive(Debug)]
struct FinishedCount {
    conditions: Conditions,
    /// The reports from just before the count.
    reports: Reports,
    found: CopyCount,
    /// The earliest time for a repeat under the same conditions.
    rests_until: Instant,
}

/// Everything whose change outdates a count.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Conditions {
    epoch: Epoch,
    /// The incarnation of each member, and whether it is online.
    members: BTreeMap<PeerId, (u64, bool)>,
    stamps: BTreeMap<PeerId, String>,
    /// The part-time members that are off as expected.
    resting: BTreeSet<PeerId>,
}

impl Conditions {
    fn observe<E: Env>(context: &RepairContext<E>, reports: &Reports) -> Self {
        let view = context.peers.view();
        let members = view.peers().iter();
        Self {
            epoch: view.placement().topology().epoch(),
            members: members
                .map(|(id, info)| (*id, (info.incarnation, view.is_online(*id))))
                .collect(),
            stamps: reports.iter().map(|(id, report)| (*id, report.stamp.clone())).collect(),
            resting: resting(&view).collect(),
        }
    }
}

impl CensusState {
    /// Returns the last count, lowered by the uploads that it may have missed, unless it is outdated.
    fn current(
        &self,
        conditions: &Conditions,
        reports: &Reports,
        target: Margin,
    ) -> Option<CopyCount> {
        let last = self.last.as_ref().filter(|last| last.conditions == *conditions)?;
        let mut found = last.found.clone();
        found.target = target;
        found.margin = found.margin.and(target);
        for (peer, report) in reports {
            let started_ms = last.reports.get(peer)?.clock_ms;
            let missed = report.uploads.iter().filter(|it| it.until_ms >= started_ms);
            found.margin = missed.map(|it| it.margin).fold(found.margin, Margin::and);
        }
        Some(found)
    }

    fn is_due(&self, now: Instant, current: Option<CopyCount>) -> bool {
        let Some((last, current)) = self.last.as_ref().zip(current) else { return true };
        // A member that does not report may accept uploads or lose blocks unnoticed.
        let is_final = current.margin == current.target
            && !current.has_unreadable
            && current.night_backlog == 0
            && current.incomplete_files == 0
            && last.conditions.members.keys().all(|peer| {
                last.reports.contains_key(peer) || last.conditions.resting.contains(peer)
            });
        now >= last.rests_until.after(if is_final { REFRESH_INTERVAL } else { Duration::ZERO })
    }
}

/// Returns what other members need to know to keep their counts current.
pub(crate) fn copy_report<E: Env>(context: &RepairContext<E>) -> CopyReport {
    let millis = |at: Instant| at.as_nanos() / 1_000_000;
    let view = context.peers.view();
    let incarnation = view.peers().get(&view.own()).map_or(0, |info| info.incarnation);
    let store = &context.store;
    let uploads = context.objects.upload_margins().into_iter();
    CopyReport {
        stamp: format!("{incarnation}-{}-{}", store.corrupt_found(), store.lost_files()),
        clock_ms: millis(context.env.now()),
        uploads: uploads
            .map(|(margin, at)| UploadMargin { margin, until_ms: millis(at) })
            .collect(),
    }
}

/// Returns the current count, or `None` while there is none. Starts a new one if that is due.
pub(crate) async fn count_copies<E: Env>(
    context: &RepairContext<E>,
    reports: &Reports,
) -> Option<CopyCount> {
    let view = context.peers.view();
    let target =
        context.meta.read(Freshness::Local, move |state| target(state, &view)).await.ok()?;
    let conditions = Conditions::observe(context, reports);
    let state = &context.census.0;
    let has_quorum = context.meta.check_quorum_contact().is_ok();
    let starts = state.send_if_modified(|state| {
        let current = state.current(&conditions, reports, target);
        let starts = has_quorum && !state.is_counting && state.is_due(context.env.now(), current);
        state.is_counting |= starts;
        starts
    });
    if starts {
        let mut changes = state.subscribe();
        context.env.spawn("census", run(context.clone(), conditions, reports.clone()));
        context.env.within(WAIT_MAX, changes.changed()).await;
    }
    let mut found =
        state.borrow().current(&Conditions::observe(context, reports), reports, target)?;
    if context.bugs.has(Bug::AssumeCopies) {
        found.margin = target;
    }
    Some(found)
}

async fn run<E: Env>(context: RepairContext<E>, conditions: Conditions, reports: Reports) {
    let started = context.env.now();
    let found = Box::pin(count::count(&context.objects)).await;
    let found = found.inspect_err(|err| debug!(%err, "cannot count the copies")).ok();
    let now = context.env.now();
    let rests_until = now.after(now.since(started) * PAUSE_FACTOR);
    let last = found.map(|found| FinishedCount { conditions, reports, found, rests_until });
    context.census.0.send_replace(CensusState { is_counting: false, last });
}

fn resting(view: &View) -> impl Iterator<Item = PeerId> {
    view.peers().keys().copied().filter(|peer| view.is_resting(*peer))
}

/// Returns the margin that placement gives the weakest class in use, without the resting members.
fn target(state: &dyn Source, view: &View) -> Result<Margin, SourceError> {
    let layout = query::layout(state)?;
    let topology = view.placement().topology();
    let resting = resting(view).filter(|peer| topology.part_time().contains(peer)).count();
    let margin = |class: StorageClass| {
        let width = class.coding().map_or(Width::of_replicas(layout.copies()), Width::of_coding);
        let off = resting.min(topology.most_on_part_time(width));
        let tolerance = layout.tolerance(class);
        let [peers, zones] = [tolerance.peers, tolerance.zones].map(|it| it.saturating_sub(off));
        Margin::new(peers as u64, zones as u64)
    };
    let coded = query::codings(state)?.into_iter().map(StorageClass::Coded).map(margin);
    Ok(coded.fold(margin(StorageClass::Replicated), Margin::and))
}
