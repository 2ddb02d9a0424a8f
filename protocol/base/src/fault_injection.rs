//! Deliberate bugs, used to prove that the tests and the simulator detect real ones.
//!
//! A test calls [`inject`] and then builds the component under test on the same thread. The
//! component copies [`Bugs::injected`] once, so it behaves the same on whichever thread it later
//! runs, and tests running in parallel do not affect each other.
//!
//! The daemon never calls [`inject`] and has no flag, environment variable or route that does.
//! Packages do not even contain the bugs: there [`Bugs::has`] is the constant `false`.

use std::cell::Cell;
use std::marker::PhantomData;

/// Whether this build contains the bugs. The simulator turns on the feature in every profile.
pub(crate) const COMPILED_IN: bool = cfg!(any(debug_assertions, feature = "fault-injection"));

/// A bug that can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The store acknowledges a block before syncing it.
    AckBeforeSync,
    /// A download delivers blocks without verifying them.
    SkipHashCheck,
    /// An upload counts two responses from one peer as two replicas.
    CountTwice,
    /// Garbage collection frees the blocks of active uploads.
    CollectUploads,
    /// A peer deletes a surplus replica before the assigned peers confirm theirs.
    DropEarly,
    /// Inventory summaries omit every eighth partition.
    SkipPartitions,
    /// A catalog pull accepts a version older than one already seen.
    BelieveLagging,
    /// A Raft vote counts before it is synced.
    VoteNotSynced,
    /// A restarted leader resumes leadership in its old term.
    LeaderRestoreOn,
    /// A leader serves linearizable reads without contacting a quorum.
    StaleRead,
    /// A new leader expires inherited leases immediately.
    LeaseCutShort,
    /// A data directory restored from an older copy passes as a normal restart.
    RollbackUndetected,
    /// The work queue accepts a job result under any lease token.
    JobLeaseUnchecked,
    /// The work queue forgets a job when another peer steals it.
    JobDroppedOnSteal,
    /// The work queue accepts the same grant more than once.
    DuplicateGrantAccepted,
    /// The work queue reuses job numbers after a crash.
    JobNumbersReused,
    /// A peer collects garbage after a recovery without first restoring its references.
    SkipReferenceRestore,
    /// Reference restoration omits the part list of a multipart object.
    SkipManifest,
    /// The leader treats every change of its wall clock as elapsed time.
    TrustWallClock,
    /// A conversion releases the replicas once enough fragments for a read are stored.
    ReleaseEarly,
    /// The leader removes events from an outbox although their request failed.
    AckBeforeDelivery,
    /// Recovery indexes records that a failed sync left only in the page cache.
    TrustPageCache,
    /// The store forgets a record that it fails to read, so that its bytes become garbage.
    ForgetUnreadable,
    /// A restore deletes newer objects although an earlier version is gone.
    DeleteDespiteLoss,
    /// A restore to an earlier time trims versions that its other steps may need.
    TrimOnRevert,
    /// A sync assumes that an object with an equal CID is readable.
    TrustEqualCid,
    /// A sync overwrites and deletes although its source went back in time.
    TrustOlderSource,
    /// A sync deletes what could not be copied, and the old names of files that failed.
    DeleteUncopied,
    /// The permission check ignores the Deny statements of a bucket policy.
    IgnoreDeny,
    /// A two-way sync discards a local file without comparing it after moving it aside.
    DiscardUnchecked,
    /// A two-way sync lets a deletion win over an edit.
    DeletionBeatsEdit,
    /// A two-way sync records local files before they are durable.
    RecordBeforeFlush,
    /// A two-way sync keeps its base although the cluster was recovered.
    KeepBaseAfterRecovery,
    /// A two-way sync forgets the uploads that a kill interrupted.
    ForgetInterruptedUploads,
    /// A peer clears its single-copy mark before another peer has its blocks.
    ForgetSingleCopies,
    /// The status assumes that every block has the copies that placement assigns to it.
    AssumeCopies,
    /// An upload is acknowledged once enough fragments for a read are synced.
    AckBeforeFragments,
    /// A share with a user or group passes to whatever takes the name of its deleted file.
    ShareOutlivesFile,
    /// A removed friend keeps its access.
    KeepRemovedFriend,
    /// A follow trims the versions that it replaces.
    TrimOnFollow,
    /// A two-way sync replaces and deletes files that are open for writing.
    ReplaceOpenFiles,
    /// A two-way sync sends the deletions that were made while its folder was removed.
    SendOldDeletions,
    /// A two-way sync takes a directory for the one that had its name before.
    TrustFolderName,
    /// A restore brings an earlier folder's files into a shared one.
    RestoreIntoShare,
    /// The permission check lets a disabled user act.
    IgnoreDisabled,
    /// The editors of a share see versions from before it.
    ShareAllHistory,
    /// A peer keeps using an upload session that expired while it was cut off.
    KeepEndedSession,
    /// The status subtracts offline peers from the replica count, although repair has replaced them.
    SubtractOfflineAgain,
    /// The recipient of a share takes a file's history along when they move it out of the share.
    TakeSharedHistory,
    /// A folder operation deletes and replaces versions that were saved after it began.
    FolderTakesNewer,
    /// Every [`guard`](crate::invariant::guard) passes, so that another bug reaches the oracle.
    Unguarded,
    /// A failed [`guard`](crate::invariant::guard) returns its error without a panic, as in a package.
    GuardsAsPackaged,
}

/// A set of bugs, empty by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bugs(u64);

thread_local! {
    static INJECTED: Cell<Bugs> = const { Cell::new(Bugs::NONE) };
}

impl Bugs {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// Returns the bugs currently injected on this thread.
    #[must_use]
    pub fn injected() -> Self {
        INJECTED.get()
    }

    /// Returns whether the set contains `bug`.
    #[must_use]
    #[inline]
    pub const fn has(self, bug: Bug) -> bool {
        COMPILED_IN && self.0 & (1 << bug as u32) != 0
    }

    /// Returns the set with `bug` added if `enabled` is true.
    ///
    /// # Panics
    /// If it would add a bug to a build that contains none.
    #[must_use]
    pub const fn with(self, bug: Bug, enabled: bool) -> Self {
        assert!(COMPILED_IN || !enabled, "injected bugs need debug assertions or the simulator");
        Self(self.0 | ((enabled as u64) << bug as u32))
    }
}

/// Injects `bugs` into components built on this thread until the guard is dropped.
/// Nested guards must be dropped in reverse order.
pub fn inject(bugs: impl IntoIterator<Item = Bug>) -> InjectionGuard {
    let previous = Bugs::injected();
    INJECTED.set(bugs.into_iter().fold(previous, |set, bug| set.with(bug, true)));
    InjectionGuard { previous, _not_send: PhantomData }
}

/// Restores the thread's previous set of bugs when dropped.
#[derive(Debug)]
#[must_use = "the injection ends when the guard is dropped"]
pub struct InjectionGuard {
    previous: Bugs,
    _not_send: PhantomData<*const ()>,
}

impl Drop for InjectionGuard {
    fn drop(&mut self) {
        INJECTED.set(self.previous);
    }
}

#[cfg(test)]
mod tests {
    use super::{Bug, Bugs, inject};

    #[test]
    fn injections_nest_and_end_with_their_guards() {
        let outer = inject([Bug::StaleRead]);
        let inner = inject([Bug::DropEarly]);
        assert!(Bugs::injected().has(Bug::StaleRead) && Bugs::injected().has(Bug::DropEarly));
        drop(inner);
        assert!(Bugs::injected().has(Bug::StaleRead) && !Bugs::injected().has(Bug::DropEarly));
        drop(outer);
        assert_eq!(Bugs::injected(), Bugs::NONE);
    }

    #[test]
    fn other_threads_are_unaffected() {
        let _bugs = inject([Bug::StaleRead]);
        let seen = std::thread::scope(|scope| scope.spawn(Bugs::injected).join().unwrap());
        assert_eq!(seen, Bugs::NONE);
    }
}
