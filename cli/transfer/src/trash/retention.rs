//! Decides which batches leave the local trash.

use std::path::PathBuf;
use std::time::Duration;

const AGE_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// A younger batch stays whatever its size, so that the user has time to react to a warning.
const AGE_MIN: Duration = Duration::from_secs(3600);
/// Applies only to content that was synced. A local edit may have no other copy.
const BYTES_MAX: u64 = 10 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) path: PathBuf,
    pub(super) age: Duration,
    /// Zero for a batch of local edits, or of the newest mass change.
    pub(super) bytes: u64,
}

/// Returns the batches to remove, newest first.
pub(super) fn expired(mut batches: Vec<Batch>) -> Vec<Batch> {
    batches.sort_by_key(|batch| batch.age);
    let mut total = 0_u64;
    batches.retain(|batch| {
        total = total.saturating_add(batch.bytes);
        batch.age > AGE_MAX || (total > BYTES_MAX && batch.age > AGE_MIN && batch.bytes > 0)
    });
    batches
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol_base::Prng;

    use super::{AGE_MAX, AGE_MIN, BYTES_MAX, Batch, expired};

    #[test]
    fn the_size_limit_spares_local_edits() {
        let synced = Batch { path: "synced".into(), age: AGE_MIN * 2, bytes: BYTES_MAX + 1 };
        let edits = Batch { path: "edits".into(), age: AGE_MAX, bytes: 0 };
        assert_eq!(expired(vec![edits, synced.clone()]), [synced]);
    }

    #[test]
    fn removes_the_oldest_batches_and_no_more_than_the_limits_require() {
        for seed in 0..500 {
            let mut random = Prng::new(seed);
            let mut kept = Vec::new();
            for number in 0..random.below(12) {
                let scale = if random.chance(1, 2) { AGE_MIN } else { AGE_MAX };
                let age = Duration::from_secs(random.below(2 * scale.as_secs()));
                let bytes = random.below(BYTES_MAX / 2);
                kept.push(Batch { path: number.to_string().into(), age, bytes });
            }
            let removed = expired(kept.clone());
            kept.retain(|batch| !removed.contains(batch));
            let bytes: u64 = kept.iter().map(|batch| batch.bytes).sum();
            let oldest = kept.iter().map(|batch| batch.age).max().unwrap_or_default();
            assert!(oldest <= AGE_MAX && (bytes <= BYTES_MAX || oldest <= AGE_MIN), "{seed}");
            if let Some(newest) = removed.first() {
                assert!(newest.age > AGE_MIN && newest.age >= oldest, "{seed}");
                assert!(newest.age > AGE_MAX || bytes + newest.bytes > BYTES_MAX, "{seed}");
            }
        }
    }
}
