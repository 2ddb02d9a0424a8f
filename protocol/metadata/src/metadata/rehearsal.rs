//! Applies the commands of a restore to a discarded copy of the state, to learn what they would do.
//!
//! A long restore is rehearsed in parts. Each part starts from the real state, with the bucket's and
//! its owner's usage raised by what the earlier parts added.

use protocol_base::dag::ContentRoots;

use super::apply::apply_stamped;
use super::command::Op;
use super::files::sharing;
use super::log_entry::StampedCommand;
use super::outcome::Outcome;
use super::refusal::Refusal;
use super::source::{ApplyError, Draft, Source, SourceError};
use super::thinning::BucketHistory;
use super::trash::{TrashOp, obstacle_to_time, obstacle_to_version};
use super::value::Bucket;
use super::{keys, query, quota, table};

/// The first log index of a rehearsal, which must exceed that of every applied command.
const FIRST_INDEX: u64 = 1 << 62;

/// A client supplies the growth, so it is capped where no counter can overflow.
const GROWTH_MAX: u64 = 1 << 60;

/// What one command would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rehearsed {
    /// Its refusal, or the content that it makes current, if any.
    pub result: Result<Option<ContentRoots>, Refusal>,
    /// The file, or the folder with its final slash, that the restored object would clash with.
    pub obstacle: Option<String>,
    /// Sentences about the shares, links and publications that it ends.
    pub notices: Vec<String>,
}

/// The growth of a bucket over the parts that have been rehearsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rehearsal {
    pub added_bytes: u64,
    pub added_objects: u64,
}

impl Rehearsal {
    /// Continues after parts that added this much.
    #[must_use]
    pub fn after(added_bytes: u64, added_objects: u64) -> Self {
        Self {
            added_bytes: added_bytes.min(GROWTH_MAX),
            added_objects: added_objects.min(GROWTH_MAX),
        }
    }

    /// Rehearses the next part. `earlier` repeats the commands of earlier parts that this one depends
    /// on, whose growth is already counted.
    pub fn run(
        &mut self,
        source: &dyn Source,
        bucket: &Bucket,
        earlier: &[StampedCommand],
        commands: &[StampedCommand],
    ) -> Result<Vec<Rehearsed>, SourceError> {
        let mut draft = Draft::new(source);
        let mut indexes = FIRST_INDEX..;
        for (command, index) in earlier.iter().zip(&mut indexes) {
            drop(apply_stamped(&mut draft, index, command)?);
        }
        self.raise_usage(&mut draft, bucket)?;
        let mut results = Vec::new();
        for (command, index) in commands.iter().zip(indexes) {
            let obstacle = obstacle_to(&draft, bucket, &command.command.op)?;
            let shared = sharing::at_stake(&draft, &command.command.op)?;
            let result = apply_stamped(&mut draft, index, command)?.map(|outcome| {
                let Outcome::Written(written) = outcome else { return None };
                Some(ContentRoots::new(written.root, None))
            });
            // Someone who may not restore the object learns nothing about its neighbours.
            let obstacle = obstacle.filter(|_| matches!(result, Ok(Some(_))));
            let notices = sharing::ended(&draft, &bucket.name, shared)?;
            let notices = notices.iter().map(ToString::to_string).collect();
            results.push(Rehearsed { result, obstacle, notices });
        }
        if let Some(after) = query::bucket(&draft, &bucket.name)? {
            let free = BucketHistory::of(&draft, &bucket.name)?.restored_bytes;
            let free = free.saturating_sub(BucketHistory::of(source, &bucket.name)?.restored_bytes);
            self.added_bytes = after.bytes.saturating_sub(bucket.bytes).saturating_sub(free);
            self.added_objects = after.objects.saturating_sub(bucket.objects);
        }
        Ok(results)
    }

    fn raise_usage(
        &self,
        draft: &mut Draft<'_, dyn Source + '_>,
        bucket: &Bucket,
    ) -> Result<(), ApplyError> {
        let Some(mut record) = query::bucket(draft, &bucket.name)? else { return Ok(()) };
        record.bytes = bucket.bytes.saturating_add(self.added_bytes);
        record.objects = record.objects.max(bucket.objects + self.added_objects);
        record.versions += self.added_objects;
        let row = keys::bucket(&bucket.name);
        draft.put(row.clone(), table::bytes(&row, &record)?);

        let mut usage = query::user_usage(draft.base(), &bucket.owner)?;
        usage.objects = usage.objects.saturating_add(self.added_bytes);
        let row = quota::usage_key(&bucket.owner);
        draft.put(row.clone(), table::bytes(&row, &usage)?);
        Ok(())
    }
}

fn obstacle_to(
    source: &dyn Source,
    bucket: &Bucket,
    op: &Op,
) -> Result<Option<String>, ApplyError> {
    let Op::Trash(op) = op else { return Ok(None) };
    if let Some((name, to)) = op.destination(source)? {
        obstacle_to_time(source, bucket, &name.key, to)
    } else if let TrashOp::Undelete { name, version } = op {
        obstacle_to_version(source, bucket, &name.key, *version)
    } else {
        Ok(None)
    }
}
