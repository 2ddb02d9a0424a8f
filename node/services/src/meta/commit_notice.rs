//! Lets the commit index travel with the next log entries, instead of in a message of its own.
//!
//! openraft tells each follower about every commit with an empty append, which doubles the messages
//! of a client that writes one object after another. The leader holds that notice back briefly,
//! unless a follower needs it. To Raft this looks like a delayed or lost message.

use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use node_runtime::env::Env;
use openraft::raft::AppendEntriesRequest;
use protocol_metadata::metadata::Op;
use protocol_metadata::metadata::s3::S3Op;

use super::types::Types;
use super::watch::{FairReceiver, FairSender, channel};

/// The longest delay of a notice. It covers the gap between two writes of one client.
pub(super) const DELAY_MAX: Duration = Duration::from_millis(10);

type Append = AppendEntriesRequest<Types>;

/// The highest log index that followers must learn about without delay. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct CommitNotices {
    sender: FairSender<u64>,
    needed: FairReceiver<u64>,
}

impl Default for CommitNotices {
    fn default() -> Self {
        let (sender, needed) = channel(0);
        Self { sender, needed }
    }
}

impl CommitNotices {
    /// Sends the notices for entries up to `index` without delay.
    pub(super) fn expedite(&self, index: u64) {
        self.sender.modify(|needed| std::mem::replace(needed, index.max(*needed)) < index);
    }

    /// Returns whether the notice for entry `index` is known to be sent without delay.
    pub(super) fn is_expedited(&self, index: u64) -> bool {
        index <= *self.needed.value()
    }

    /// Passes on the appends for one follower, except for notices that the next append replaces.
    pub(super) fn coalesce<E: Env>(
        &self,
        env: E,
        appends: impl Stream<Item = Append> + Send + Unpin + 'static,
    ) -> impl Stream<Item = Append> + Send + Unpin + 'static {
        let follower =
            Follower { env, appends: appends.fuse(), needed: self.needed.clone(), told: None };
        Box::pin(stream::unfold(follower, |mut follower| async {
            Some((follower.next().await?, follower))
        }))
    }
}

/// Returns whether followers may learn late that `op` was committed. Only reads wait for an object
/// write, and they expedite it. Other commands have effects that peers act on, such as lock grants.
pub(super) fn may_delay(op: &Op) -> bool {
    matches!(
        op,
        Op::Put { .. }
            | Op::Delete { .. }
            | Op::S3(S3Op::Put(_) | S3Op::NativePut(_) | S3Op::Delete { .. })
    )
}

/// The appends for one follower.
struct Follower<E, S> {
    env: E,
    appends: stream::Fuse<S>,
    needed: FairReceiver<u64>,
    /// The highest entry that the previous append marked as committed. `None` before the first
    /// append, which may be a probe and is never delayed.
    told: Option<u64>,
}

impl<E: Env, S: Stream<Item = Append> + Unpin> Follower<E, S> {
    async fn next(&mut self) -> Option<Append> {
        let mut append = self.appends.next().await?;
        let deadline = self.env.now().after(DELAY_MAX);
        while append.entries.is_empty() && self.told >= Some(*self.needed.value()) {
            tokio::select! {
                biased; // a later append carries the same commit index or a higher one
                later = self.appends.next() => match later {
                    Some(later) => append = later,
                    None => break,
                },
                changed = self.needed.next() => if changed.is_err() { break },
                () = self.env.sleep_until(deadline) => break,
            }
        }
        let last = append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id);
        self.told = Some(append.leader_commit.min(last).map_or(0, |committed| committed.index));
        Some(append)
    }
}
