//! The file in a rescue copy that says whose disk it is.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::Context;
use protocol_base::{ClusterId, PeerId, WallTime};
use protocol_metadata::metadata::FeatureLevel;
use serde::{Deserialize, Serialize};

use super::RESCUE;
use crate::daemon::data_dir::write_atomically;
use crate::daemon::file_system::is_missing;

const FILE: &str = "manifest";

/// Enough for the paths of 250 disks.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) level: FeatureLevel,
    pub(crate) cluster: ClusterId,
    pub(crate) peer: PeerId,
    pub(crate) written: WallTime,
    pub(crate) is_encrypted: bool,
    /// All blocks directories of the peer, in the format of `disk_list`.
    pub(crate) disks: String,
    /// The peer's private key, which only a member of the cluster can decrypt.
    pub(crate) sealed_key: Vec<u8>,
}

impl Manifest {
    /// Returns the manifest of a blocks directory, if it has one.
    pub(crate) fn read(blocks_dir: &Path) -> anyhow::Result<Option<Self>> {
        let (path, mut bytes) = (blocks_dir.join(RESCUE).join(FILE), Vec::new());
        let unreadable = || format!("cannot read {}", path.display());
        match File::open(&path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)) {
            Err(error) if is_missing(&error) => return Ok(None),
            read => read.with_context(unreadable)?,
        };
        let manifest: Self = super::decode(&bytes)
            .with_context(|| format!("{} (`shoald export` does not need it)", unreadable()))?;
        manifest.level.check_supported().with_context(unreadable)?;
        Ok(Some(manifest))
    }

    pub(super) fn write(&self, rescue_dir: &Path) -> anyhow::Result<()> {
        write_atomically(rescue_dir, FILE, &super::encode(self)?)
    }
}

#[cfg(test)]
mod tests {
    use super::{ClusterId, FeatureLevel, Manifest, PeerId, WallTime};
    use crate::daemon::rescue::{decode, encode};

    #[test]
    fn a_manifest_matches_its_golden_bytes_and_damage_is_detected() {
        let manifest = Manifest {
            level: FeatureLevel(5),
            cluster: ClusterId::from_bytes([2; 16]),
            peer: PeerId::from_public_key([3; 32]),
            written: WallTime::from_unix_millis(4),
            is_encrypted: true,
            disks: "d".into(),
            sealed_key: vec![6],
        };
        let mut file = encode(&manifest).unwrap();
        let golden = [&[1, 5][..], &[2; 16], &[3; 32], &[4, 1, 1, b'd', 1, 6]].concat();
        assert_eq!(file[..file.len() - 8], golden);
        assert_eq!(decode::<Manifest>(&file).unwrap(), manifest);
        file[5] ^= 1;
        assert!(decode::<Manifest>(&file).is_err());
    }
}
