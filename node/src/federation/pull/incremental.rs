//! What changed in a catalog since this peer had all of it: one question, and more while not all that is new fits an answer.
//!
//! Entries are taken in the order of their sequences, so that after a pull that ended early the next one goes on behind what is
//! there. Never: guesses; where the other side cannot tell what is gone, or it does not come out, catalogs are compared.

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
    /// Takes what changed since this peer had what it has. Returns at which standing of the catalog it has all; `None` when that
    /// takes a comparison.
    pub(super) async fn follow(&mut self) -> Result<Option<Standing>, Stop> {
        let cluster = self.pull.cluster;
        // Until all was taken nobody knows in short what is there.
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
            // Contacts may be at different ones: what was told is of the earliest at least.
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

    /// Lets go of what is gone, and returns what stays; `None` when that takes a comparison.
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

    /// Returns the entries of an answer, which are its cluster's and in order behind the last one that was known.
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
