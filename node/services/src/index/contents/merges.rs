//! Chooses the segments of the content index to merge, by their size in bytes.
//!
//! tantivy loads a segment's term dictionary and a term's positions whole, so the limit on a
//! segment's size also limits the memory of a merge or a search.

use std::path::PathBuf;
use std::{fs, io};

use tantivy::SegmentMeta;
use tantivy::index::{SegmentComponent, SegmentId};
use tantivy::indexer::{MergeCandidate, MergePolicy};
use tracing::{debug, warn};

use crate::index::integrity::DELETED_RATIO_MAX;

/// The total size of the inputs of one merge.
const MERGE_BYTES_MAX: u64 = 128 << 20;
/// The total size of their term dictionaries.
const DICTIONARY_BYTES_MAX: u64 = 16 << 20;
/// Smaller segments are in the same tier as those of this size.
const TIER_BYTES_MIN: u64 = 64 << 10;
/// The inputs of one merge, and the ratio between the sizes of adjacent tiers.
const FAN_IN: usize = 4;

#[derive(Debug)]
pub(in crate::index) struct SizeMergePolicy {
    pub(in crate::index) folder: PathBuf,
}

#[derive(Clone, Copy, Debug)]
struct SizedSegment {
    id: SegmentId,
    /// The size of the files, raised if the dictionary takes more than its share of them.
    bytes: u64,
    has_many_deletes: bool,
}

impl SizeMergePolicy {
    fn measure(&self, meta: &SegmentMeta) -> io::Result<SizedSegment> {
        use SegmentComponent::{FastFields, Positions, Postings, Store, Terms};
        let size = |component| {
            fs::metadata(self.folder.join(meta.relative_path(component))).map(|file| file.len())
        };
        let dictionary = size(Terms)?;
        let rest = size(Postings)? + size(Positions)? + size(Store)? + size(FastFields)?;
        let deletes_max = f64::from(meta.max_doc()) * f64::from(DELETED_RATIO_MAX);
        Ok(SizedSegment {
            id: meta.id(),
            bytes: (dictionary + rest).max(dictionary * (MERGE_BYTES_MAX / DICTIONARY_BYTES_MAX)),
            has_many_deletes: f64::from(meta.num_deleted_docs()) > deletes_max,
        })
    }

    fn candidates(&self, segments: &[SegmentMeta]) -> io::Result<Vec<MergeCandidate>> {
        let sized: io::Result<Vec<_>> = segments.iter().map(|meta| self.measure(meta)).collect();
        let space = rustix::fs::statvfs(self.folder.as_path())?;
        Ok(plan(sized?, space.f_bavail.saturating_mul(space.f_frsize)))
    }
}

impl MergePolicy for SizeMergePolicy {
    fn compute_merge_candidates(&self, segments: &[SegmentMeta]) -> Vec<MergeCandidate> {
        self.candidates(segments).unwrap_or_else(|err| {
            warn!(%err, "cannot measure the segments of the content index; postponing merges");
            Vec::new()
        })
    }
}

fn plan(segments: Vec<SizedSegment>, free_bytes: u64) -> Vec<MergeCandidate> {
    let total = |inputs: &[SizedSegment]| inputs.iter().map(|input| input.bytes).sum::<u64>();
    let tier = |segment: &SizedSegment| segment.bytes.max(TIER_BYTES_MIN).ilog(FAN_IN as u64);
    let (sparse, mut dense): (Vec<SizedSegment>, Vec<SizedSegment>) =
        segments.into_iter().partition(|segment| segment.has_many_deletes);
    dense.retain(|segment| segment.bytes < MERGE_BYTES_MAX / 2);
    dense.sort_by_key(|segment| segment.bytes);
    let mut merges: Vec<&[SizedSegment]> = sparse.chunks(1).collect();
    for similar in dense.chunk_by(|a, b| tier(a) == tier(b)) {
        for mut inputs in similar.chunks_exact(FAN_IN) {
            while total(inputs) > MERGE_BYTES_MAX {
                inputs = &inputs[..inputs.len() - 1];
            }
            merges.push(inputs);
        }
    }
    let mut candidates = Vec::new();
    for inputs in merges {
        // A merge that does not fit would fill the disk, fail, and start again at the next commit.
        if total(inputs) > free_bytes / 2 {
            debug!(free_bytes, "postponing a merge of the content index for lack of space");
        } else {
            candidates.push(MergeCandidate(inputs.iter().map(|input| input.id).collect()));
        }
    }
    candidates
}

#[cfg(test)]
mod tests {
    use super::{SegmentId, SizedSegment, plan};

    /// Returns the number of inputs of each planned merge.
    fn inputs(sizes_mib: &[u64], has_many_deletes: bool, free_mib: u64) -> Vec<usize> {
        let id = SegmentId::from_uuid_string(&"0".repeat(32)).unwrap();
        let sized =
            sizes_mib.iter().map(|mib| SizedSegment { id, bytes: mib << 20, has_many_deletes });
        plan(sized.collect(), free_mib << 20).iter().map(|merge| merge.0.len()).collect()
    }

    #[test]
    fn merges_similar_segments_within_the_size_limit_and_the_free_space() {
        assert_eq!(inputs(&[1, 40, 2, 3, 2], false, 1_000), [4]);
        assert_eq!(inputs(&[63; 4], false, 1_000), [2]);
        assert_eq!(inputs(&[100, 1], true, 1_000), [1, 1]);
        assert!(inputs(&[1, 1, 1, 40], false, 1_000).is_empty());
        assert!(inputs(&[64; 8], false, 1_000).is_empty());
        assert!(inputs(&[10; 4], false, 50).is_empty());
    }
}
