//! Derives the feed's records from what a command did to the state.

use std::collections::BTreeSet;

use super::ring::Mark;
use crate::metadata::keys::table::{ATTRIBUTES, BUCKET};
use crate::metadata::table::{corrupt_name, number_in};
use crate::metadata::{
    ApplyError, BucketName, Draft, Effect, ObjectKey, ObjectName, Outcome, Refusal, Source,
    StampedCommand, apply_stamped, query,
};

/// One change by one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub(super) mark: Mark,
    pub(super) bucket: BucketName,
    /// `None` if the bucket was removed.
    pub(super) key: Option<ObjectKey>,
}

impl Record {
    /// Returns whether it reports a change of this object.
    #[must_use]
    pub fn is_of(&self, name: &ObjectName) -> bool {
        self.bucket == name.bucket && self.key.as_ref().is_none_or(|key| *key == name.key)
    }
}

/// Like [`apply_stamped`], and appends the command's changes to `records`.
pub fn apply_recording<S: Source + ?Sized>(
    draft: &mut Draft<'_, S>,
    index: u64,
    entry: &StampedCommand,
    records: &mut Vec<Record>,
) -> Result<Result<Outcome, Refusal>, ApplyError> {
    // A nested draft separates this command's rows from those of the batch.
    let mut own = Draft::new(&*draft);
    let result = apply_stamped(&mut own, index, entry)?;
    let effects = own.take_effects();
    let mark = Mark::of(index, entry.command.request);

    let mut seen = BTreeSet::new();
    for effect in &effects {
        if let Effect::ObjectChanged { name } = effect
            && seen.insert((name.bucket.as_str(), name.key.as_str()))
        {
            records.push(Record { mark, bucket: name.bucket.clone(), key: Some(name.key.clone()) });
        }
    }
    // ACLs, retention and legal holds are in a side table, whose changes have no effect.
    for row in own.changed_under(&[ATTRIBUTES]) {
        let mut parts = row.split(|byte| *byte == 0).map(core::str::from_utf8);
        let (Some(Ok(bucket)), Some(Ok(key))) = (parts.next(), parts.next()) else {
            return Err(corrupt_name(row));
        };
        if seen.contains(&(bucket, key)) {
            continue;
        }
        let bucket = BucketName::new(bucket).map_err(|_| corrupt_name(row))?;
        let key = ObjectKey::new(key).map_err(|_| corrupt_name(row))?;
        let version = number_in(row)?;
        if query::object(&own, &bucket, &key)?.is_some_and(|current| current.version == version) {
            records.push(Record { mark, bucket, key: Some(key) });
        }
    }
    for name in own.changed_under(&[BUCKET]) {
        if own.get(&[[BUCKET].as_slice(), name].concat())?.is_none() {
            let bucket = core::str::from_utf8(name).ok().and_then(|it| BucketName::new(it).ok());
            records.push(Record {
                mark,
                bucket: bucket.ok_or_else(|| corrupt_name(name))?,
                key: None,
            });
        }
    }

    let (changes, _) = own.into_parts();
    draft.absorb((changes, effects));
    Ok(result)
}
