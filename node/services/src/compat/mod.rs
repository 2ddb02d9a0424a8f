//! Keeps released methods that were renamed, or that the daemon no longer uses.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use protocol_base::placement::Partition;
use protocol_base::{Cid, Fault, PeerId};
use protocol_blocks::repair::Bucket;
use protocol_blocks::transfer::Candidate;
use protocol_blocks::work::{DeadLetter, JobSpec, Summary};
use protocol_metadata::raft::NoQuorum;

use crate::meta::{Meta, RaftId};
use crate::peers::View;
use crate::store::{DeletedPartitions, DeletionGuard, Store, StoreError};
use crate::work::{FailedJobAction, Work};

impl View {
    /// Returns whether some retained topology assigns a block to this peer and to others, all of
    /// which are offline or draining.
    #[must_use]
    pub fn is_left_alone_with(&self, cid: &Cid) -> bool {
        let stays = |peer: &PeerId| self.peers().get(peer).is_some_and(|info| !info.draining);
        let counts = |peer: &PeerId| *peer == self.own() || (self.is_online(*peer) && stays(peer));
        std::iter::once(self.placement()).chain(self.earlier()).any(|placement| {
            let set = || placement.replica_set(Partition::of(cid));
            set().count() > 1 && set().filter(counts).eq([self.own()])
        })
    }

    /// See [`Self::is_online`].
    #[must_use]
    pub fn is_there(&self, peer: PeerId) -> bool {
        self.is_online(peer)
    }

    /// See [`Self::remaining_peers`].
    #[must_use]
    pub fn besides(&self, tried: &[PeerId]) -> Vec<Candidate> {
        self.remaining_peers(tried)
    }

    /// See [`Self::other_online_replicas`].
    #[must_use]
    pub fn other_copies(&self, cid: &Cid) -> usize {
        self.other_online_replicas(cid)
    }
}

impl Work {
    /// See [`Self::submit_and_wait`].
    pub async fn do_now(&self, spec: JobSpec) -> Result<(), Fault> {
        self.submit_and_wait(spec).await
    }

    /// See [`Self::submit`].
    pub async fn put(&self, spec: JobSpec) -> Result<(), Fault> {
        self.submit(spec).await
    }

    /// See [`Self::try_submit`].
    pub fn leave(&self, spec: JobSpec) {
        self.try_submit(spec);
    }

    /// See [`Self::deliver`].
    pub fn listen(&self, from: PeerId, body: Bytes) {
        self.deliver(from, body);
    }

    /// See [`Self::inspect`].
    pub async fn look(&self) -> Result<(Summary, Vec<DeadLetter>), Fault> {
        self.inspect().await
    }

    /// See [`Self::resolve_failed_job`].
    pub async fn settle_letter(&self, number: u64, action: FailedJobAction) -> Result<(), Fault> {
        self.resolve_failed_job(number, action).await
    }
}

impl<E: Env> Store<E> {
    /// See [`Self::delete_partitions`].
    pub async fn depart(
        &self,
        partitions: Vec<(Partition, Bucket)>,
        guard: DeletionGuard,
    ) -> Result<DeletedPartitions, StoreError> {
        self.delete_partitions(partitions, guard).await
    }

    /// See [`Self::report_corrupt`].
    pub async fn tell_corrupt(&self, cid: Cid) -> Result<(), StoreError> {
        self.report_corrupt(cid).await
    }

    /// See [`Self::scrub_position`].
    pub async fn scrub_place(&self) -> Result<Option<Bytes>, StoreError> {
        self.scrub_position().await
    }

    /// See [`Self::save_scrub_position`].
    pub async fn keep_scrub_place(&self, position: Bytes) -> Result<(), StoreError> {
        self.save_scrub_position(position).await
    }

    /// See [`Self::set_accepting`].
    pub async fn take_new(&self, is_open: bool) -> Result<(), StoreError> {
        self.set_accepting(is_open).await
    }

    /// See [`Self::writer_progress`].
    #[must_use]
    pub fn step_under_way(&self) -> Option<u64> {
        self.writer_progress()
    }

    /// See [`Self::fail`].
    pub fn give_up(&self, why: String) {
        self.fail(why);
    }
}

impl<E: Env> Meta<E> {
    /// See [`Self::fetch_members`].
    pub async fn ask_seats(
        &self,
        peer: PeerId,
        timeout: Duration,
    ) -> Result<Vec<(RaftId, PeerId)>, Fault> {
        self.fetch_members(peer, timeout).await
    }

    /// See [`Self::check_quorum_contact`].
    pub fn in_touch(&self) -> Result<(), NoQuorum> {
        self.check_quorum_contact()
    }

    /// See [`Self::has_leader_contact`].
    #[must_use]
    pub fn is_in_touch(&self) -> bool {
        self.has_leader_contact()
    }
}
