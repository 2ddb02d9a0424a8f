//! Tracks the partitions that a survey did not finish, and where the next survey resumes.
//!
//! A survey processes its batches in order. It skips the rest once it has found as many differences
//! as it can hold, and it stops querying a peer that has used up its time.

use std::collections::BTreeSet;

use protocol_base::placement::Partition;

use super::survey_order::{SurveyBatch, SurveyPosition};

/// The unfinished part of one survey.
#[derive(Clone, Debug, Default)]
pub struct SurveyRemainder {
    /// The position at which this survey was told to start.
    from: Option<SurveyPosition>,
    first_surveyed: Option<SurveyPosition>,
    is_short: bool,
    partitions: BTreeSet<Partition>,
    goes_on: Option<SurveyPosition>,
}

impl SurveyRemainder {
    /// Starts tracking a survey. `from` is the previous survey's [`Self::goes_on`].
    #[must_use]
    pub fn new(from: Option<SurveyPosition>) -> Self {
        Self { from, ..Self::default() }
    }

    /// Returns the remainder of a skipped survey: every partition.
    #[must_use]
    pub fn all(from: Option<SurveyPosition>) -> Self {
        Self { partitions: Partition::all().collect(), goes_on: from, ..Self::new(from) }
    }

    /// Records a batch that was skipped for lack of room.
    pub fn pass_over(&mut self, part: &SurveyBatch) {
        self.goes_on = self.goes_on.or(Some(part.first));
        self.partitions.extend(&part.partitions);
    }

    /// Records a surveyed batch. `is_short` means that a peer queried earlier has been dropped from
    /// the survey. `is_covered` returns whether all of a partition's differences were kept.
    pub fn look_into(
        &mut self,
        part: &SurveyBatch,
        is_short: bool,
        is_covered: impl Fn(Partition) -> bool,
    ) {
        let first_surveyed = *self.first_surveyed.get_or_insert(part.first);
        self.is_short |= is_short;
        // Resume where a peer was skipped, but after the first batch, which could use up its time
        // again.
        if self.is_short && part.first != first_surveyed {
            self.goes_on = self.goes_on.or(Some(part.first));
        }
        let left = part.partitions.iter().copied().filter(|partition| !is_covered(*partition));
        for partition in left {
            // Never resume where this survey started, or one oversized partition would stall every
            // survey.
            let position = Some(SurveyPosition { partition, ..part.first });
            self.goes_on = self.goes_on.or(position.filter(|_| position != self.from));
            self.partitions.insert(partition);
        }
    }

    /// Returns whether every partition was finished.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Returns whether `partition` is unfinished.
    #[must_use]
    pub fn contains(&self, partition: Partition) -> bool {
        self.partitions.contains(&partition)
    }

    /// Returns where the next survey resumes, or `None` to start from the beginning.
    #[must_use]
    pub const fn goes_on(&self) -> Option<SurveyPosition> {
        self.goes_on
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol_base::placement::Partition;

    use super::SurveyRemainder;
    use crate::repair::{SurveyBatch, SurveyPosition};

    fn position(partition: usize) -> SurveyPosition {
        SurveyPosition { agreeing: 1, partition: Partition::all().nth(partition).unwrap() }
    }

    /// Returns a batch of four partitions.
    fn part(first: usize) -> SurveyBatch {
        let partitions = Partition::all().skip(first).take(4).collect();
        SurveyBatch { first: position(first), partitions, differing: BTreeMap::new() }
    }

    fn left(rest: &SurveyRemainder) -> Vec<usize> {
        let all = Partition::all().enumerate();
        all.filter(|(_, partition)| rest.contains(*partition)).map(|(number, _)| number).collect()
    }

    #[test]
    fn complete_survey_leaves_no_remainder() {
        let mut rest = SurveyRemainder::new(Some(position(4)));
        rest.look_into(&part(4), false, |_| true);
        rest.look_into(&part(0), false, |_| true);
        assert!(rest.is_empty() && rest.goes_on().is_none());
    }

    #[test]
    fn resumes_at_the_first_unfinished_partition() {
        let mut rest = SurveyRemainder::new(None);
        rest.look_into(&part(0), false, |_| true);
        rest.look_into(&part(4), false, |partition| partition < position(6).partition);
        rest.pass_over(&part(8));
        assert_eq!(rest.goes_on(), Some(position(6)));
        assert_eq!(left(&rest), [6, 7, 8, 9, 10, 11]);
    }

    #[test]
    fn oversized_partition_does_not_stall_surveys() {
        let mut rest = SurveyRemainder::new(Some(position(4)));
        rest.look_into(&part(4), false, |_| false);
        assert_eq!(rest.goes_on(), Some(position(5)));
        assert_eq!(left(&rest), [4, 5, 6, 7]);
    }

    #[test]
    fn resumes_after_the_batch_in_which_a_peer_timed_out() {
        let mut rest = SurveyRemainder::new(None);
        // The peer timed out in the first batch, so resuming there would stall again.
        rest.look_into(&part(0), true, |_| true);
        assert_eq!(rest.goes_on(), None);
        rest.look_into(&part(4), false, |_| true);
        rest.look_into(&part(8), false, |_| true);
        assert_eq!(rest.goes_on(), Some(position(4)));
        assert!(rest.is_empty(), "the other peers were compared");
    }

    #[test]
    fn skipped_survey_keeps_its_cursor() {
        let rest = SurveyRemainder::all(Some(position(7)));
        assert_eq!(rest.goes_on(), Some(position(7)));
        assert_eq!(left(&rest).len(), Partition::all().count());
    }
}
