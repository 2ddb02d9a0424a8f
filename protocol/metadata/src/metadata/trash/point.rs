//! A point in a bucket's history, to which objects can return.
//!
//! Records are sorted by timestamp, but only the log index orders them if the leader's clock was set
//! back. For example, a file is saved at "15:00", the clock is corrected to 12:05, and the file is
//! deleted at 12:10. At 12:09 the file existed, although both changes have later timestamps.

use protocol_base::WallTime;

use super::lineage::{Position, split_change};
use super::rows::{self, Replaced};
use crate::metadata::name::ObjectKey;
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::value::Bucket;
use crate::metadata::{clock, feature, query, table};

/// The records among which a search looks for the lowest log index. A change needs a new level.
const RECORDS_MAX: usize = 128;

/// The index of a point that only its time limits. No object is written at the start of the log.
pub(super) const FIRST_INDEX: u64 = 1;

/// A command is later than this point if both its timestamp and its log index are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    pub time: WallTime,
    /// Zero if the timestamps alone order the changes, as they do below feature level 8.
    pub index: u64,
}

impl From<WallTime> for Point {
    fn from(time: WallTime) -> Self {
        Self { time, index: 0 }
    }
}

impl Point {
    /// Without an index, returns the newest point in the log whose time is not later than `time`.
    pub fn resolve(
        source: &dyn Source,
        time: WallTime,
        index: Option<u64>,
    ) -> Result<Self, SourceError> {
        if query::level(source)? < feature::REWIND {
            return Ok(time.into());
        }
        let index = index.map_or_else(|| clock::corrected_by(source, time), Ok)?;
        Ok(Self { time, index: index.max(FIRST_INDEX) })
    }

    /// Returns the point just before a command.
    #[must_use]
    pub const fn before(at: WallTime, index: u64) -> Self {
        let time = WallTime::from_unix_millis(at.as_unix_millis().saturating_sub(1));
        Self { time, index: index.saturating_sub(1) }
    }

    pub(in crate::metadata) fn precedes(self, (at, index): Position) -> bool {
        at > self.time && (self.index == 0 || index > self.index)
    }

    /// Returns the first change of a key after this point, and the version that it replaced.
    pub(in crate::metadata) fn next_change(
        self,
        source: &dyn Source,
        bucket: &Bucket,
        key: &ObjectKey,
    ) -> Result<Option<(Position, Option<Replaced>)>, ApplyError> {
        let from = rows::change(bucket, key, self.time, u64::MAX);
        let limit = if self.index == 0 { 1 } else { RECORDS_MAX };
        let mut later = Vec::new();
        for (row, value) in
            table::rows(source, &rows::changes_of(bucket, key).end(), Some(&from), limit)?
        {
            let position = split_change(&row)?.1;
            if self.precedes(position) {
                later.push((position, table::value(&row, &value)?));
            }
        }
        Ok(later.into_iter().min_by_key(|((_, index), _)| *index))
    }
}
