//! A fault-free reference replica of the metadata, which records every change for the checks.
//!
//! The ledger applies each log entry when the first peer does. It therefore knows the outcome of
//! every request, including those whose clients timed out. It uses the production state machine, so
//! it proves nothing by itself: the checks validate each change by independent rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use node_services::meta::{Observed, Observer};
use parking_lot::Mutex;
use protocol_base::erasure::StorageClass;
use protocol_base::{Cid, OwnerId, WallTime};
use protocol_metadata::metadata::folders::{FolderOp, record};
use protocol_metadata::metadata::{
    ClusterClock, Draft, Op, StampedCommand, UploadForm, feed, query, recall, session_of,
};
use protocol_metadata::raft::{Content, Record, decode};

use super::checks::folders::FolderStep;
use super::checks::options::OptionsView;
use super::checks::{self, Change};
use super::erasure::RECOVERED_ACROSS;
use super::timeline::{Timeline, timestamp};
use super::view::{Times, View, conversions, upload_of};
use super::webhooks::Notice;
use super::witness;
use super::workload::Workload;
use crate::properties::Property;
use crate::scenario::cluster::{Cluster, Host};
use crate::scenario::holdings::Holding;
use crate::{Oracle, World};

/// How far the clock of a machine is ahead at most, unless an incident sets it.
const CLOCK_ERROR_MS: u64 = 5_000;

/// The metadata as rows.
pub(super) type State = BTreeMap<Bytes, Bytes>;

#[derive(Debug, Default)]
struct Snapshot {
    /// The log entry that produced it.
    index: u64,
    /// The earliest real time at which that entry can have been proposed.
    proposed: Duration,
    view: Arc<View>,
    times: Times,
}

#[derive(Debug, Default)]
struct Inner {
    state: State,
    next_index: u64,
    /// One snapshot per visible change, in the order in which they happened.
    history: Vec<Snapshot>,
    /// Cluster time at the last clock reading, and the earliest real time of that reading.
    clock: Option<(ClusterClock, Duration)>,
    contents: BTreeMap<Cid, Bytes>,
    /// Uploads whose blocks were correctly freed before a recovery restored their metadata.
    unrecoverable: BTreeSet<OwnerId>,
    /// The next log index when each host's block index was last rebuilt.
    rebuilds: BTreeMap<usize, u64>,
    /// The next log index when a disk was lost.
    disk_lost_at: Option<u64>,
    /// The changes that webhooks must receive, each with the id of its webhook.
    notices: Vec<(u64, Notice)>,
    counts: BTreeMap<&'static str, u64>,
}

impl Inner {
    fn latest(&self) -> &Snapshot {
        self.history.last().expect("the history starts with an empty snapshot")
    }
}

#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) workload: Workload,
    world: World,
    oracle: Oracle,
    cluster: OnceLock<Weak<Cluster>>,
    inner: Mutex<Inner>,
}

impl Ledger {
    pub(super) fn new(world: &World, oracle: &Oracle, workload: Workload) -> Arc<Self> {
        let inner = Mutex::new(Inner { history: vec![Snapshot::default()], ..Inner::default() });
        let (world, oracle, cluster) = (world.clone(), oracle.clone(), OnceLock::new());
        Arc::new(Self { workload, world, oracle, cluster, inner })
    }

    /// Gives the ledger the machines to inspect. Call it before the first one starts.
    pub(super) fn attach(&self, cluster: &Arc<Cluster>) {
        self.cluster.get_or_init(|| Arc::downgrade(cluster));
    }

    pub(super) fn cluster(&self) -> Arc<Cluster> {
        self.cluster.get().and_then(Weak::upgrade).expect("the cluster outlives its requests")
    }

    /// Returns the observer through which peers report their log entries.
    pub(super) fn observer(self: &Arc<Self>) -> Observer {
        let ledger = Arc::clone(self);
        Observer::new(move |observed| {
            let Observed::Applied { index, bytes, .. } = observed else { return };
            ledger.oracle.applied(index, bytes);
            if let Err(error) = ledger.apply(index, bytes) {
                ledger.record_violation(
                    Property::Sound,
                    format!("cannot replay entry {index}: {error}"),
                );
            }
        })
    }

    fn apply(&self, index: u64, bytes: &[u8]) -> anyhow::Result<()> {
        let inner = &mut *self.inner.lock();
        if index < inner.next_index {
            return Ok(());
        }
        anyhow::ensure!(index == inner.next_index, "no peer applied entry {}", inner.next_index);
        inner.next_index += 1;
        let Record { content: Content::Command(bytes), .. } = decode("log entry", bytes)? else {
            return Ok(());
        };
        let stamped = StampedCommand::decode(&bytes)?;
        let command = &stamped.command;
        let old_options = OptionsView::read(&inner.state)?;
        let is_retry = recall(&inner.state, command.request)?.is_some();
        let step = if let Op::Folder(FolderOp::Step { id }) = command.op {
            record::operation(&inner.state, id)?
        } else {
            None
        };
        let (mut draft, mut records) = (Draft::new(&inner.state), Vec::new());
        let result = feed::apply_recording(&mut draft, index, &stamped, &mut records)?;
        for (key, value) in draft.into_changes() {
            match value {
                Some(value) => inner.state.insert(key, value),
                None => inner.state.remove(&key),
            };
        }
        self.check_clock(inner, index)?;
        let options = OptionsView::read(&inner.state)?;
        let is_accepted = result.is_ok() && !is_retry;
        if let Err(detail) = checks::options::check(command, is_accepted, &old_options, &options) {
            self.record_violation(
                Property::Permitted,
                format!("{detail}, by entry {index}: {command:?}"),
            );
        }
        if let Some(name) = witness::event(&old_options, &options) {
            *inner.counts.entry(name).or_default() += 1;
        }
        let (before, after) = (inner.latest(), View::read(&inner.state)?);
        let is_cleared = options.sole_holders.len() < old_options.sole_holders.len();
        if let Err(detail) =
            witness::check_copies(&self.cluster(), &before.view, &after, &options, is_cleared)
        {
            self.record_violation(
                Property::Synced,
                format!("{detail} when entry {index} commits: {command:?}"),
            );
        }
        if *before.view == after {
            return Ok(());
        }
        self.world.record(format_args!("change {index} {command:?} {result:?}"), &[]);
        let (mut command, mut context) =
            (command.clone(), stamped.client.clone().unwrap_or_default());
        if let Some(old) = step {
            let new = record::operation(&inner.state, old.id)?.unwrap_or_else(|| old.clone());
            match (FolderStep { records: [&old, &new], views: [&before.view, &after] }).command() {
                Ok(op) => (command.op, command.actor, context) = (op, old.actor, old.context),
                Err(detail) => self.record_violation(
                    Property::Kept,
                    format!("{detail}, by entry {index}: {old:?}"),
                ),
            }
        }
        let change = Change {
            command: &command,
            context: &context,
            is_accepted: result.is_ok(),
            before: &before.view,
            times: &before.times,
            after: &after,
            now: self.world.elapsed(),
        };
        let results = checks::CHECKS.iter().map(|(property, check)| (*property, check(&change)));
        let feed = (Property::Delivered, checks::feed::check(&change, &records));
        for (property, result) in results.chain([feed]) {
            if let Err(detail) = result {
                self.record_violation(property, format!("{detail}, by entry {index}: {command:?}"));
            }
        }
        if let Err(detail) = self.check_new_upload(&change, inner) {
            let detail = format!("{detail} when entry {index} commits: {command:?}");
            self.record_violation(Property::Synced, detail);
        }
        let notices = checks::notifications::expected(&change, index);
        let mut events = checks::timed_events(&change);
        events.extend(checks::classes::event(&change));
        events.extend(checks::trash::event(&change));
        let proposed = self.world.proposed(index);
        let date = command.at.max(self.world.date().after_millis(CLOCK_ERROR_MS));
        let mut times = before.times.advance(&before.view, &after, proposed, date);
        let view = Arc::new(after);
        times.timeline.push(
            timestamp(command.at, query::cluster_clock(&inner.state)?),
            index,
            &view,
        );
        inner.history.push(Snapshot { index, proposed, view, times });
        inner.notices.extend(notices);
        for name in events {
            *inner.counts.entry(name).or_default() += 1;
        }
        Ok(())
    }

    /// Checks the disks when a version gets a converted upload or one with fragments. No peer has
    /// applied the entry yet, so the upload must be complete by itself.
    fn check_new_upload(
        &self,
        change: &Change<'_>,
        Inner { rebuilds, disk_lost_at, .. }: &Inner,
    ) -> Result<(), String> {
        let is_new = |upload| !change.before.uploads.contains_key(&upload);
        let added = change.after.all_versions().find(|(_, it)| upload_of(it).is_some_and(is_new));
        let Some((name, version)) = added else { return Ok(()) };
        let content = version.object.content.as_ref().ok_or("the version has no content")?;
        let form = change.after.forms.get(&content.upload).ok_or("the upload is not listed")?;
        let class = match form.codings().pop_first() {
            _ if change.converted().is_some() => change.after.buckets[&name.bucket].class,
            Some(coding) => StorageClass::Coded(coding),
            None => return Ok(()),
        };
        let holding = Holding {
            upload: content.upload,
            root: content.root,
            size: content.size,
            manifest: version.attributes.assembly.map(|assembly| assembly.manifest),
            class,
        };
        // A session's id is the index of the entry that opened it.
        let began = session_of(content.upload);
        let is_rebuilt = |host: &Host| rebuilds.get(&host.number).is_some_and(|at| *at > began);
        let lost_disks = usize::from(disk_lost_at.is_some_and(|at| at > began));
        if let UploadForm::Mixed(codings) = form {
            return holding.check_mixed(&self.cluster(), codings, lost_disks);
        }
        holding.check_durable(&self.cluster(), is_rebuilt, lost_disks)
    }

    pub(super) fn disk_lost(&self) {
        let inner = &mut *self.inner.lock();
        inner.disk_lost_at = Some(inner.next_index);
    }

    pub(super) fn index_rebuilt(&self, host: &Host) {
        let inner = &mut *self.inner.lock();
        inner.rebuilds.insert(host.number, inner.next_index);
    }

    /// Cluster time must not outrun real time, whether or not a deadline happens to depend on it.
    fn check_clock(&self, inner: &mut Inner, index: u64) -> anyhow::Result<()> {
        let Some(new) = query::cluster_clock(&inner.state)? else { return Ok(()) };
        if let Some((old, since)) = inner.clock {
            if old.reading == new.reading {
                return Ok(());
            }
            let (step, elapsed) = (new.now.since(old.now), self.world.elapsed() - since);
            if new.now < old.now || step > elapsed {
                let detail =
                    format!("entry {index} advanced cluster time by {step:?} in {elapsed:?}");
                self.record_violation(Property::Sound, detail);
            }
        }
        inner.clock = Some((new, self.world.proposed(index)));
        Ok(())
    }

    /// Continues from recovered metadata, whose last entry is `index`. It must equal the history up
    /// to `base`, unless the survivor `has_tail`: entries that it had not applied.
    pub(super) fn recovered(&self, state: State, index: u64, base: u64, has_tail: bool) {
        let inner = &mut *self.inner.lock();
        let view = match View::read(&state) {
            Ok(view) => view,
            Err(error) => return self.record_violation(Property::Sound, error.to_string()),
        };
        if let Err(error) = checks::token_file::check_recovered(&state) {
            self.record_violation(Property::Permitted, error.to_string());
        }
        // The events of the lost history are lost with it.
        inner.notices.retain(|(_, notice)| notice.index <= base);
        let base = inner.history.iter().rfind(|snapshot| snapshot.index <= base);
        let base = base.expect("the history starts at index 0");
        if !has_tail && (View { is_recovered: true, ..View::clone(&base.view) }) != view {
            let detail = format!("the recovered metadata differs from entry {}", base.index);
            self.record_violation(Property::Named, detail);
        }
        let lost = &inner.latest().view;
        let unrecoverable = unrecoverable(lost, &view, &inner.unrecoverable);
        let is_across = conversions(&view, lost).any(|(from, to)| {
            !lost.uploads.contains_key(&from) && view.forms[&from] != lost.forms[&to]
        });
        // The clock that timestamped the tail is unknown.
        let (proposed, date) = (base.proposed, WallTime::from_unix_millis(u64::MAX));
        let mut times = base.times.advance(&base.view, &view, proposed, date);
        let view = Arc::new(view);
        if has_tail {
            times.timeline.abandon(&view);
        }
        inner.history.push(Snapshot { index, proposed, view, times });
        inner.clock = None;
        if is_across {
            *inner.counts.entry(RECOVERED_ACROSS).or_default() += 1;
        }
        (inner.state, inner.next_index, inner.unrecoverable) = (state, index + 1, unrecoverable);
    }

    /// Checks that the cluster has finished every folder operation, whatever happened to its client.
    pub(super) fn check_operations_ended(&self) {
        let running = record::running(&self.inner.lock().state);
        if !running.as_ref().is_ok_and(Vec::is_empty) {
            self.record_violation(
                Property::Heals,
                format!("folder operations still run: {running:?}"),
            );
        }
    }

    pub(super) fn has_single_copies(&self) -> bool {
        !query::single_copies(&self.inner.lock().state).is_ok_and(|marks| marks.is_empty())
    }

    pub(super) fn is_unrecoverable(&self, upload: OwnerId) -> bool {
        self.inner.lock().unrecoverable.contains(&upload)
    }

    /// Returns whether the metadata still lists an unrecoverable upload.
    pub(super) fn is_damaged(&self) -> bool {
        self.view().uploads.keys().any(|upload| self.is_unrecoverable(*upload))
    }

    pub(super) fn expected_notices(&self) -> Vec<(u64, Notice)> {
        self.inner.lock().notices.clone()
    }

    /// Returns the current metadata.
    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&self.inner.lock().latest().view)
    }

    /// Returns the recent states by timestamp.
    pub(super) fn timeline(&self) -> Timeline {
        self.inner.lock().latest().times.timeline.clone()
    }

    /// Returns the number of changes so far.
    pub(super) fn position(&self) -> usize {
        self.inner.lock().history.len() - 1
    }

    /// Returns whether a condition held at `position` or at any time since.
    pub(super) fn held_since(&self, position: usize, condition: impl Fn(&View) -> bool) -> bool {
        self.inner.lock().history.iter().skip(position).any(|snapshot| condition(&snapshot.view))
    }

    /// Records the bytes that a client stored under a root.
    pub(super) fn record_content(&self, root: Cid, bytes: Bytes) {
        self.inner.lock().contents.insert(root, bytes);
    }

    pub(super) fn content(&self, root: &Cid) -> Option<Bytes> {
        self.inner.lock().contents.get(root).cloned()
    }

    pub(super) fn count(&self, name: &'static str) {
        *self.inner.lock().counts.entry(name).or_default() += 1;
    }

    pub(super) fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.inner.lock().counts.clone()
    }

    pub(super) fn record_violation(&self, property: Property, detail: String) {
        self.oracle.record_violation(property, detail);
    }
}

/// Returns the `restored` uploads whose content the `lost` history no longer kept under any upload.
fn unrecoverable(lost: &View, restored: &View, earlier: &BTreeSet<OwnerId>) -> BTreeSet<OwnerId> {
    let manifest = |view: &View, upload: OwnerId| {
        let mut versions = view.all_versions().filter(|(_, each)| upload_of(each) == Some(upload));
        versions.find_map(|(_, version)| Some(version.attributes.assembly?.manifest))
    };
    let is_kept = |upload: OwnerId, root: Cid| {
        let needed = manifest(restored, upload);
        let mut intact = lost.uploads.iter().filter(|(other, _)| !earlier.contains(other));
        intact.any(|(other, other_root)| {
            *other == upload
                || (*other_root == root && (needed.is_none() || needed == manifest(lost, *other)))
        })
    };
    let freed = restored.uploads.iter().filter(|(upload, root)| !is_kept(**upload, **root));
    freed.map(|(upload, _)| *upload).collect()
}
