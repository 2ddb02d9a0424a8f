//! Incremental pull: requests the changes since the last complete pull, one page at a time.
//!
//! Entries are applied in sequence order, so an interrupted pull resumes where it stopped. If the
//! remote peer cannot list the removals or the digests disagree, the pull falls back to
//! reconciliation.

use protocol::catalog::{Answer, Entry, EntryId, Left, Question, SignedEntry, Standing, Tally};
use tracing::debug;

use super::{Followed, Puller, Stop, put};
use crate::env::Env;

impl Followed {
    fn of(held: &[(u64, EntryId)]) -> Self {
        Self { last: held.last().map_or(0, |(sequence, _)| *sequence), tally: Tally::of(held) }
    }
}

impl<E: Env> Puller<E> {
    /// Applies the changes and returns the catalog version reached, or `None` if reconciliation is
    /// needed.
    pub(super) async fn follow(&mut self) -> Result<Option<Standing>, Stop> {
        let cluster = self.pull.cluster;
        // The cursor is invalid until the pull completes.
        let Followed { last: mut after, mut tally } = match self.followed.take() {
            Some(followed) => followed,
            None => Followed::of(&self.held().await?),
        };
        let mut has = Some(tally);
        let mut first: Option<Standing> = None;
        loop {
            let question = Question::Changes { cluster, after, has };
            let (told, answer) = self.current(&question).await?;
            let Answer::Changes { left, entries, next, .. } = answer else {
                return Err(Stop::Unreached);
            };
            if has.take().is_some() {
                self.remember().await?;
                let Some(stays) = self.leave(&left, tally).await? else { return Ok(None) };
                tally = stays;
            }
            // Contacts may be at different versions. The result is at least as recent as the
            // oldest.
            let standing = first.map_or(told, |first| first.min(told));
            first = Some(standing);
            let entries = self.check(entries, after).await?;
            debug!(%cluster, new = entries.len(), "a catalog was followed");
            let before = after;
            after = entries.last().map_or(after, |(_, entry)| entry.sequence);
            let new: Vec<_> = entries.iter().map(|(id, entry)| (entry.sequence, *id)).collect();
            tally = tally.and(Tally::of(&new));
            if tally.count > self.pull.entries_max {
                return Err(Stop::Outgrown);
            }
            let wall = self.context.env.wall();
            let entries = entries.into_iter().map(|(id, entry)| put(cluster, id, entry, wall));
            self.gathered.extend(entries);
            match next {
                Some(next) if next > before && next >= after => after = next,
                Some(_) => return Err(Stop::Lied("there is no end of its entries".to_owned())),
                None => break,
            }
            self.flush_if_many().await?;
        }
        self.flush().await?;
        self.followed = Some(Followed { last: after, tally });
        Ok(first)
    }

    /// Removes withdrawn entries and returns the digest of the rest, or `None` if reconciliation is
    /// needed.
    async fn leave(&mut self, left: &Left, had: Tally) -> Result<Option<Tally>, Stop> {
        match left {
            Left::All => Ok(Some(had)),
            Left::Runs { tally, .. } => {
                let held = self.held().await?;
                let Some(gone) = left.gone(&held) else { return Ok(None) };
                debug!(cluster = %self.pull.cluster, gone = gone.len(), "entries were withdrawn");
                self.let_go(gone.iter());
                Ok(Some(*tally))
            }
            Left::Unsaid => Ok(None),
        }
    }

    /// Verifies that the entries are signed by the cluster and follow `after` in order.
    async fn check(
        &self,
        told: Vec<SignedEntry>,
        after: u64,
    ) -> Result<Vec<(EntryId, Entry)>, Stop> {
        let key = self.pull.key;
        let check = move || {
            let mut last = after;
            let mut found = Vec::with_capacity(told.len());
            for entry in told {
                let (id, entry) = SignedEntry::checked(entry, &key)?;
                if entry.sequence <= last {
                    return Err(Stop::Lied("its entries are in no order".to_owned()));
                }
                last = entry.sequence;
                found.push((id, entry));
            }
            Ok(found)
        };
        self.context.env.compute(check).await
    }
}
