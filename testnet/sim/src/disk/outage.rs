//! Faults of a device that pass without changing a stored byte, as those of a loose cable do.

use bytes::Bytes;
use node_runtime::env::DiskError;

use super::device::Device;

/// What happens to the reads of segments and small blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// Each read fails.
    Errors,
    /// Each read returns zeros.
    Zeros,
    /// Three reads in four return a flipped bit.
    Flips,
}

impl Device {
    /// Starts or ends an outage. It outlasts a restart.
    pub(crate) fn set_outage(&self, outage: Option<Outage>) {
        self.state.lock().outage = outage;
    }

    /// Returns how many reads have met an outage.
    pub(crate) fn outage_reads(&self) -> u64 {
        self.state.lock().outage_reads
    }

    /// Returns what a process sees of these stored bytes.
    pub(super) fn deliver(&self, stored: Bytes) -> Result<Bytes, DiskError> {
        let outage = self.state.lock().outage.filter(|_| !stored.is_empty());
        self.state.lock().outage_reads += u64::from(outage.is_some());
        match outage {
            Some(Outage::Errors) => Err(DiskError::Corrupt { detail: "I/O error".to_owned() }),
            Some(Outage::Zeros) => Ok(vec![0; stored.len()].into()),
            Some(Outage::Flips) if self.rng.chance_ppm(750_000) => {
                let mut bytes = stored.to_vec();
                bytes[usize::try_from(self.rng.below(stored.len() as u64)).unwrap_or(0)] ^= 1;
                Ok(bytes.into())
            }
            Some(Outage::Flips) | None => Ok(stored),
        }
    }
}
