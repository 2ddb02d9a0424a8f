//! Lets the commit index travel with the next log entries, instead of in a message of its own.
//!
//! openraft tells each follower about every commit with an empty append, which doubles the messages
//! of a client that writes one object after another. The leader holds that notice back briefly,
//! unless a follower needs it. To Raft this looks like a delayed or lost message.
//!
//! A *burst* is a series of appends, without a pause, that no follower waits for. During a burst the
//! commit index that a follower sees advances only once per [`DELAY_MAX`], so it applies many
//! entries in one write. A *spare* follower, without which the last entries were committed, also
//! receives its entries that rarely, in one message and one sync. If the quorum stalls, the spare's
//! next response commits the entries, and it stops being spare.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use node_runtime::env::Env;
use openraft::raft::AppendEntriesRequest;
use protocol_base::Instant;
use protocol_metadata::metadata::Op;
use protocol_metadata::metadata::folders::FolderOp;
use protocol_metadata::metadata::s3::S3Op;

use super::convert::entry_bytes;
use super::types::{LogId, Payload, Types};
use super::watch::{FairReceiver, FairSender, channel};

/// The longest delay of a notice. It covers the gap between two writes of one client.
pub(super) const DELAY_MAX: Duration = Duration::from_millis(10);

/// Appends with entries after which a burst begins. Clients that alternate between writes and reads
/// stay below it.
const BURST_APPENDS_MIN: u32 = 8;

/// Entries of this total size are sent at once, so a follower that is catching up is not slowed.
const HELD_BYTES_MAX: usize = 16 << 10;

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
        is_spare: Arc<AtomicBool>,
        appends: impl Stream<Item = Append> + Send + Unpin + 'static,
    ) -> impl Stream<Item = Append> + Send + Unpin + 'static {
        let follower = Follower {
            env,
            appends: appends.fuse(),
            needed: self.needed.clone(),
            needed_seen: 0,
            told: None,
            announced: None,
            streak: 0,
            pending: None,
            is_spare,
        };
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
            | Op::Folder(FolderOp::Step { .. })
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
    /// The value of `needed` when `streak` was last checked.
    needed_seen: u64,
    /// The last commit position that was passed on unchanged, and when.
    announced: Option<(LogId, Instant)>,
    /// Appends with entries since the last pause or expedited entry.
    streak: u32,
    /// The append that comes before the rest of `appends`.
    pending: Option<Append>,
    is_spare: Arc<AtomicBool>,
}

impl<E: Env, S: Stream<Item = Append> + Unpin> Follower<E, S> {
    async fn next(&mut self) -> Option<Append> {
        let idle_since = self.env.now();
        let mut append = match self.pending.take() {
            Some(append) => append,
            None => self.appends.next().await?,
        };
        if self.env.now().since(idle_since) >= DELAY_MAX {
            self.streak = 0;
        }
        let deadline = self.env.now().after(DELAY_MAX);
        while self.may_hold(&append) {
            tokio::select! {
                biased; // a later append carries the same commit index or a higher one
                later = self.appends.next() => match later {
                    Some(later) if append.entries.is_empty() => append = later,
                    Some(later) if later.prev_log_id == last_of(&append) && is_light(&later) => {
                        append.leader_commit = later.leader_commit;
                        append.entries.extend(later.entries);
                    }
                    Some(later) => {
                        self.pending = Some(later);
                        break;
                    }
                    None => break,
                },
                changed = self.needed.next() => if changed.is_err() { break },
                () = self.env.sleep_until(deadline) => break,
            }
        }
        self.streak = if append.entries.is_empty() { 0 } else { self.streak.saturating_add(1) };
        self.defer_commit(&mut append);
        self.told = Some(append.leader_commit.min(last_of(&append)).map_or(0, |id| id.index));
        Some(append)
    }

    fn may_hold(&mut self, append: &Append) -> bool {
        if append.entries.is_empty() {
            return self.knows_needed();
        }
        self.check_burst() && self.is_spare.load(Ordering::Relaxed) && is_light(append)
    }

    fn knows_needed(&self) -> bool {
        self.told >= Some(*self.needed.value())
    }

    /// Returns whether a burst is under way. An expedited entry ends it.
    fn check_burst(&mut self) -> bool {
        let needed = *self.needed.value();
        if std::mem::replace(&mut self.needed_seen, needed) != needed {
            self.streak = 0;
        }
        self.streak >= BURST_APPENDS_MIN && self.knows_needed()
    }

    /// During a burst, moves the new commit position from `append` to a notice that follows it. A
    /// follower that is catching up always gets the position, which measures its lag.
    fn defer_commit(&mut self, append: &mut Append) {
        let now = self.env.now();
        let last = last_of(append);
        if self.check_burst()
            && append.leader_commit < last
            && let Some((announced, at)) = self.announced
            && now.since(at) < DELAY_MAX
        {
            let leader_commit = append.leader_commit.replace(announced);
            if leader_commit != append.leader_commit && self.pending.is_none() {
                let vote = append.vote;
                self.pending =
                    Some(Append { vote, prev_log_id: last, entries: Vec::new(), leader_commit });
            }
        } else {
            self.announced = append.leader_commit.map(|committed| (committed, now));
        }
    }
}

/// Returns the last entry that a follower is known to hold once it has accepted `append`.
fn last_of(append: &Append) -> Option<LogId> {
    append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id)
}

/// Returns whether `append` is small and has only commands, so that it may wait for more.
fn is_light(append: &Append) -> bool {
    append.entries.iter().all(|entry| matches!(entry.payload, Payload::Normal(_)))
        && append.entries.iter().map(entry_bytes).sum::<usize>() < HELD_BYTES_MAX
}
