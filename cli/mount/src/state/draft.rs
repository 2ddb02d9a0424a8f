//! The changes to a file that the cluster has not committed yet.

use std::collections::BTreeMap;
use std::ops::Range;

use protocol_base::Cid;
use protocol_base::dag::Leaf;
use serde::{Deserialize, Serialize};

use super::stream::leaves_in;
use super::{Attributes, Entry, LEAF_BYTES, Stream, leaf_of};

/// A longer edit is sent as leaves, which adds at most this much.
const EDIT_BYTES_MAX: u64 = 2 * LEAF_BYTES;

/// Changes to a version of a file, its *base*. The journal holds the written bytes at their offsets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Draft {
    /// Names the draft in the journal.
    pub(crate) id: u64,
    pub(crate) size: u64,
    pub(crate) attributes: Attributes,
    /// The length of the base that no truncation has removed.
    kept: u64,
    /// The start and end of each written range. No two of them touch.
    written: BTreeMap<u64, u64>,
    /// Whether the journal has a record of it, from which a later mount would send it.
    pub(crate) is_saved: bool,
    /// Whether it must not replace its file, because a part of its content is missing.
    pub(crate) is_partial: bool,
    /// Whether a signal has killed the program that was rewriting the file, so that the base must stay recoverable.
    #[serde(default)]
    pub(crate) is_abandoned: bool,
    /// Whether another program has deleted a file of its name, whose links it must not inherit.
    pub(crate) reuses_name: bool,
    /// The bytes written since the last checkpoint.
    #[serde(skip)]
    pub(crate) recent_bytes: u64,
    #[serde(default)]
    pub(crate) stream: Stream,
    /// Where its base was, if it is held because it would gain readers.
    pub(crate) held_base: Option<BaseName>,
    /// Why its last commit failed.
    pub(crate) last_error: Option<String>,
}

/// The name under which the cluster can trace the base of a draft.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BaseName {
    pub(crate) path: String,
    pub(crate) version: u64,
}

/// A draft with everything that its commit needs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Unsent {
    pub(crate) path: String,
    /// `None` for a new file.
    pub(crate) base: Option<Entry>,
    pub(crate) draft: Draft,
    /// Makes the commit fail as a race, if it would have readers that this version lacked.
    #[serde(skip)]
    pub(crate) edit_of: Option<BaseName>,
}

/// Where a part of a draft's content is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Base,
    Journal,
    Zeros,
    /// A dropped leaf.
    Upload(Cid),
}

impl Draft {
    pub(crate) fn new(id: u64, base_size: u64, attributes: Attributes) -> Self {
        let (size, kept) = (base_size, base_size);
        Self {
            id,
            size,
            attributes,
            kept,
            written: BTreeMap::new(),
            is_saved: false,
            is_partial: false,
            is_abandoned: false,
            reuses_name: false,
            recent_bytes: 0,
            stream: Stream::default(),
            held_base: None,
            last_error: None,
        }
    }

    pub(crate) fn write(&mut self, Range { mut start, mut end }: Range<u64>) {
        self.recent_bytes += end - start;
        // A write beyond the end also lengthens the last leaf.
        self.stream.invalidate(start.min(self.size)..end);
        let finished = leaves_in(start.max(self.stream.position)..leaf_of(end));
        while let Some((&from, &to)) = self.written.range(..=end).next_back()
            && to >= start
        {
            self.written.remove(&from);
            (start, end) = (start.min(from), end.max(to));
        }
        self.written.insert(start, end);
        self.size = self.size.max(end);
        for leaf in finished.filter(|leaf| *leaf >= start) {
            self.stream.queue(leaf);
            self.stream.position = leaf + LEAF_BYTES;
        }
    }

    /// Queues every leaf with written bytes, and resumes sending.
    pub(crate) fn queue_changed_leaves(&mut self) {
        let changed = self.written.iter().flat_map(|(start, end)| leaves_in(*start..*end));
        changed.for_each(|leaf| self.stream.queue(leaf));
        self.stream.failure = None;
    }

    /// Returns whether a commit would have to send more than `count` leaves.
    pub(crate) fn has_more_unsent_leaves_than(&self, count: usize) -> bool {
        let changed = self.written.iter().flat_map(|(start, end)| leaves_in(*start..*end));
        let mut previous = None;
        let distinct = changed.filter(|leaf| previous.replace(*leaf) != Some(*leaf));
        distinct.filter(|leaf| !self.stream.sent.contains_key(leaf)).nth(count).is_some()
    }

    pub(crate) fn range_of(&self, leaf: u64) -> Range<u64> {
        leaf..self.size.min(leaf + LEAF_BYTES)
    }

    /// Estimates the space that the draft takes on the local disk.
    pub(crate) fn journal_bytes(&self) -> u64 {
        let written: u64 = self.written.iter().map(|(start, end)| end - start).sum();
        written.saturating_sub(self.stream.dropped_count() * LEAF_BYTES)
    }

    pub(crate) fn truncate(&mut self, size: u64) {
        self.stream.truncate(size.min(self.size));
        self.written.split_off(&size);
        self.is_partial &= size > 0;
        self.is_abandoned &= size > 0;
        if let Some(end) = self.written.values_mut().next_back() {
            *end = size.min(*end);
        }
        (self.size, self.kept) = (size, self.kept.min(size));
    }

    /// Divides a range of the content by source.
    pub(crate) fn pieces(&self, Range { start, end }: Range<u64>) -> Vec<(Range<u64>, Source)> {
        let (mut pieces, mut at) = (Vec::new(), start);
        for (leaf, cid) in self.stream.dropped(start..end).filter(|_| start < end) {
            let dropped = leaf.max(start)..end.min(leaf + LEAF_BYTES);
            pieces.extend(self.local_pieces(at..dropped.start));
            at = dropped.end;
            pieces.push((dropped, Source::Upload(cid)));
        }
        pieces.extend(self.local_pieces(at..end));
        pieces
    }

    fn local_pieces(&self, Range { start, end }: Range<u64>) -> Vec<(Range<u64>, Source)> {
        let first = self.written.range(..=start).next_back().map_or(start, |(from, _)| *from);
        let written = self.written.range(first..end.max(first)).map(|(from, to)| (*from, *to));
        let (mut pieces, mut at) = (Vec::new(), start);
        for (from, to) in written.chain([(end, end)]) {
            let ends =
                [(from.min(self.kept), Source::Base), (from, Source::Zeros), (to, Source::Journal)];
            for (until, source) in ends.map(|(until, source)| (until.min(end), source)) {
                if at < until {
                    pieces.push((at..until, source));
                    at = until;
                }
            }
        }
        pieces
    }

    /// Replaces the bytes of the base, and those of lost leaves, with zeros.
    pub(crate) fn salvage(&mut self) {
        if self.stream.has_lost_leaves() {
            let local =
                self.pieces(0..self.size).into_iter().filter(|(_, it)| *it == Source::Journal);
            self.written = local.map(|(range, _)| (range.start, range.end)).collect();
            self.stream = Stream::default();
        }
        (self.kept, self.is_partial) = (0, true);
    }

    pub(crate) const fn uses_base(&self) -> bool {
        self.kept > 0
    }

    /// Returns whether any of the written bytes replace bytes of the base.
    pub(crate) fn overwrites_base(&self) -> bool {
        self.written.keys().next().is_some_and(|first| *first < self.kept)
    }

    /// Returns the one short range that has to be written over the base, if there is one.
    pub(crate) fn edit(&self, base: Option<Entry>) -> Option<Range<u64>> {
        let Self { size, kept, written, .. } = self;
        base.filter(|base| base.size == *kept)?;
        let start = written.keys().next().map_or(*kept, |first| *first.min(kept));
        let end = if size > kept { *size } else { *written.values().next_back()? };
        (end - start <= EDIT_BYTES_MAX).then_some(start..end)
    }

    pub(crate) fn is_only(&self, source: Source, range: Range<u64>) -> bool {
        self.pieces(range).iter().all(|(_, found)| *found == source)
    }

    /// Divides the content into leaves. Those that were sent, and those of `base` that have not changed, come with their CID.
    pub(crate) fn leaves(
        &self,
        base: impl Iterator<Item = Leaf>,
    ) -> Vec<(Range<u64>, Option<Cid>)> {
        let Stream { upload, sent, .. } = &self.stream;
        let chunks = |Range { mut start, end }: Range<u64>| {
            std::iter::from_fn(move || {
                // Sent leaves are aligned, even if those of the base are not.
                let from = if upload.is_some() { leaf_of(start) } else { start };
                let range = start..end.min(from + LEAF_BYTES);
                let cid = sent.get(&start).copied().filter(|_| upload.is_some());
                start = range.end;
                (!range.is_empty()).then_some((range, cid))
            })
        };
        let (mut leaves, mut at) = (Vec::new(), 0);
        for leaf in base.take_while(|leaf| leaf.end() <= self.kept) {
            let grows = leaf.end() == self.kept
                && leaf.end() < self.size
                && u64::from(leaf.bytes_len) < LEAF_BYTES;
            let is_sent = sent.range(leaf_of(leaf.start)..leaf.end()).next().is_some();
            if leaf.cid.is_some()
                && !grows
                && !is_sent
                && self.is_only(Source::Base, leaf.start..leaf.end())
            {
                leaves.extend(chunks(at..leaf.start));
                leaves.push((leaf.start..leaf.end(), leaf.cid));
                at = leaf.end();
            }
        }
        leaves.extend(chunks(at..self.size));
        leaves
    }
}

impl Unsent {
    /// Returns whether it is a new file that has no content to lose.
    pub(crate) const fn is_blank(&self) -> bool {
        self.base.is_none() && self.draft.size == 0
    }

    /// Returns whether the draft has removed content of its base.
    pub(crate) fn is_truncated(&self) -> bool {
        self.base.is_some_and(|base| self.draft.kept < base.size)
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::dag::Leaf;
    use protocol_base::{Cid, Codec};

    use super::{Attributes, Draft, LEAF_BYTES};

    #[test]
    fn only_touched_leaves_and_a_short_last_one_that_grows_are_sent() {
        let (leaf, cid) = (LEAF_BYTES, Some(Cid::of(Codec::Raw, b"leaf")));
        let whole = u32::try_from(leaf).unwrap();
        let base = [(0, whole), (leaf, whole), (2 * leaf, 9)];
        let sent = |change: &dyn Fn(&mut Draft)| {
            let mut draft = Draft::new(1, 2 * leaf + 9, Attributes::default_for("file", 0));
            change(&mut draft);
            let leaves = draft
                .leaves(base.map(|(start, bytes_len)| Leaf { start, bytes_len, cid }).into_iter());
            let end = leaves
                .iter()
                .try_fold(0, |at, (range, _)| (range.start == at).then_some(range.end));
            assert_eq!(end, Some(draft.size));
            let new = leaves.into_iter().filter(|(_, reused)| reused.is_none());
            Vec::from_iter(new.map(|(range, _)| (range.start, range.end)))
        };
        assert_eq!(sent(&|draft| draft.write(leaf..leaf + 1)), [(leaf, 2 * leaf)]);
        assert_eq!(sent(&|draft| draft.truncate(leaf + 5)), [(leaf, leaf + 5)]);
        assert_eq!(sent(&|draft| draft.truncate(2 * leaf)), []);
        assert_eq!(
            sent(&|draft| draft.write(3 * leaf..3 * leaf + 1)),
            [(2 * leaf, 3 * leaf), (3 * leaf, 3 * leaf + 1)]
        );
    }
}
