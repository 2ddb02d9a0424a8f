//! Remembers one value for each range of keys, so that a change invalidates only its own range.

use std::collections::BTreeMap;

/// The keys above `after`, up to and including `last`. `None` leaves that side open.
#[derive(Clone, Debug)]
pub struct Span<K> {
    pub after: Option<K>,
    last: Option<K>,
}

impl<K: Clone + Ord> Span<K> {
    /// Returns whether `key` is not above this span.
    pub(super) fn reaches(&self, key: &K) -> bool {
        self.last.as_ref().is_none_or(|last| key <= last)
    }

    /// Returns the part up to and including `end`, and the rest if there is any.
    pub(super) fn split(self, end: Option<K>) -> (Self, Option<Self>) {
        match end.filter(|end| self.last.as_ref().is_none_or(|last| end < last)) {
            None => (self, None),
            end => (
                Self { after: self.after, last: end.clone() },
                Some(Self { after: end, last: self.last }),
            ),
        }
    }
}

/// Disjoint spans with their values, as a map from `after` to `last` and the value.
#[derive(Debug, Default)]
pub(super) struct Ranges<K, T>(BTreeMap<Option<K>, (Option<K>, T)>);

impl<K: Clone + Ord, T> Ranges<K, T> {
    /// Stores the value of a span, which must lie within a gap.
    pub(super) fn insert(&mut self, span: Span<K>, value: T) {
        self.0.insert(span.after, (span.last, value));
    }

    /// Removes the spans that hold any key from `first` to `last`.
    pub(super) fn forget(&mut self, first: &K, last: K) {
        let last = Some(last);
        while let Some((after, (end, _))) = self.0.range(..last.clone()).next_back()
            && end.as_ref().is_none_or(|end| end >= first)
        {
            let after = after.clone();
            self.0.remove(&after);
        }
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&T) -> bool) {
        self.0.retain(|_, (_, value)| keeps(value));
    }

    /// Returns the values in key order.
    pub(super) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.values().map(|(_, value)| value)
    }

    /// Returns the spans that have no value.
    pub(super) fn gaps(&self) -> Vec<Span<K>> {
        let mut gaps = Vec::new();
        let mut covered = &None;
        for (after, (last, _)) in &self.0 {
            if after != covered {
                gaps.push(Span { after: covered.clone(), last: after.clone() });
            }
            if last.is_none() {
                return gaps;
            }
            covered = last;
        }
        gaps.push(Span { after: covered.clone(), last: None });
        gaps
    }
}
