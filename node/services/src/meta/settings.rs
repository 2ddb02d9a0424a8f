//! The settings of this peer's Raft node, and the simulator's hook for observing applied entries.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy, StepDownPolicy};
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::level::FeatureLevel;
use protocol_base::limits::META_ENTRIES_MAX;
use protocol_base::{ClusterId, Fault, Kind};
use protocol_metadata::metadata::{Command, Op};
use protocol_metadata::raft::{Content, Record, encode};

/// Interval between the leader's heartbeats.
const HEARTBEAT: Duration = Duration::from_millis(150);
/// Range of the random election timeout. It starts when the leader lease ends, and no peer votes
/// before then. openraft sets the lease to the maximum timeout, so the first election starts after
/// 1.5 to 2 s of silence. That is ten heartbeats, so a few lost messages cause no election, and
/// writes still resume within three seconds.
const ELECTION_MIN: Duration = Duration::from_millis(500);
const ELECTION_MAX: Duration = Duration::from_millis(1_000);

/// Interval between incarnation markers. Each costs a sync on this peer and on every voter.
const MARKER_INTERVAL: Duration = Duration::from_secs(60);

/// Entries applied between snapshots. A snapshot allows the log before it to be purged.
const SNAPSHOT_ENTRIES: u64 = 20_000;
/// Entries retained for followers that were briefly offline: about ten seconds of a busy cluster,
/// or minutes of a typical one.
const LOG_ENTRIES_KEPT: u64 = 10_000;

/// A callback for applied entries and installed snapshots, used by the simulator's checks.
#[derive(Clone, Default)]
pub struct Observer(Option<Watcher>);

type Watcher = Arc<dyn Fn(Observed<'_>) + Send + Sync>;

/// An event reported to an [`Observer`].
#[derive(Clone, Copy, Debug)]
pub enum Observed<'a> {
    /// An entry was applied. Its bytes must be the same on every peer.
    Applied {
        /// The entry's log index.
        index: u64,
        /// The encoded entry.
        bytes: &'a [u8],
        /// Its operation, if it is a command.
        op: Option<&'a Op>,
    },
    /// A snapshot was installed.
    Installed {
        /// The index of its last entry, plus one.
        applied: u64,
    },
}

impl Observer {
    pub fn new(watch: impl Fn(Observed<'_>) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(watch)))
    }

    pub(super) fn wants(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn applied(&self, index: u64, record: &Record) {
        let command = match &record.content {
            Content::Command(bytes) => Command::decode(bytes).ok(),
            Content::Blank | Content::Configuration(_) => None,
        };
        if let (Some(watch), Ok(bytes)) = (&self.0, encode("log entry", record)) {
            let op = command.as_ref().map(|command| &command.op);
            watch(Observed::Applied { index, bytes: &bytes, op });
        }
    }

    pub(super) fn installed(&self, applied: u64) {
        if let Some(watch) = &self.0 {
            watch(Observed::Installed { applied });
        }
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Observer").field(&self.wants()).finish()
    }
}

/// The settings of a peer's Raft node.
#[derive(Clone, Debug)]
pub struct MetaSettings {
    /// The cluster id. A data directory of another cluster is rejected.
    pub cluster: ClusterId,
    /// Interval between the leader's heartbeats.
    pub heartbeat: Duration,
    /// Minimum and maximum election timeout. The minimum must be at least three heartbeats.
    pub election: (Duration, Duration),
    /// Entries applied between two snapshots.
    pub snapshot_entries: u64,
    /// Entries retained in the log after a snapshot covers them.
    pub log_entries_kept: u64,
    /// Whether an append waits for its sync before returning. This is slower, but safe with any
    /// openraft configuration.
    pub sync_before_return: bool,
    /// Interval between incarnation markers. Restoring a copy of a running peer's directory is
    /// detected only if the copy is at least this old.
    pub mark_pause: Duration,
    /// Whether the leader runs its background tasks, such as voter changes, lease expiry and
    /// purging. Tests of single steps disable them.
    pub controller: bool,
    /// The highest feature level that this peer claims. The simulator lowers it to model older builds.
    pub level: FeatureLevel,
    /// The simulator's observer.
    pub observer: Observer,
}

impl MetaSettings {
    /// Returns the daemon's default settings.
    #[must_use]
    pub fn new(cluster: ClusterId) -> Self {
        Self {
            cluster,
            heartbeat: HEARTBEAT,
            election: (ELECTION_MIN, ELECTION_MAX),
            snapshot_entries: SNAPSHOT_ENTRIES,
            log_entries_kept: LOG_ENTRIES_KEPT,
            sync_before_return: false,
            mark_pause: MARKER_INTERVAL,
            controller: true,
            level: FeatureLevel::LATEST,
            observer: Observer::default(),
        }
    }

    /// Returns the openraft configuration. `docs/internals/design-decisions.md` explains the choices.
    pub(super) fn config(&self) -> Result<Arc<Config>, Fault> {
        let config = Config {
            cluster_name: self.cluster.to_string(),
            heartbeat_interval: millis(self.heartbeat),
            election_timeout_min: millis(self.election.0),
            election_timeout_max: millis(self.election.1),
            max_payload_entries: META_ENTRIES_MAX,
            max_append_entries: Some(META_ENTRIES_MAX),
            api_batch_capacity: Some(META_ENTRIES_MAX),
            api_channel_size: Some(1_024),
            notification_channel_size: Some(4_096),
            state_machine_channel_size: Some(256),
            replication_lag_threshold: self.snapshot_entries + self.log_entries_kept,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries),
            max_in_snapshot_log_to_keep: self.log_entries_kept,
            purge_batch_size: (self.log_entries_kept / 4).max(1),
            backoff: Some("100ms 200ms ...1s".to_owned()),
            removed_leader_step_down: StepDownPolicy::After(150),
            enable_pre_vote: Some(true),
            // Elections are enabled once the rollback check passes.
            enable_elect: false,
            // A former leader would campaign at once, before that check.
            enable_leader_restore: Some(Bugs::injected().has(Bug::LeaderRestoreOn)),
            allow_log_reversion: None,
            ..Config::default()
        };
        let config = config.validate().map_err(|error| {
            Fault::new(Kind::Invalid, format!("invalid election timeouts: {error}"))
        })?;
        Ok(Arc::new(config))
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
