//! Reads and corrupts a peer's segment files directly.
//!
//! Records are located by parsing the `protocol_base::record` format, without the block index.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use protocol_base::Cid;
use protocol_base::record::{RECORD_HEADER_BYTES, RecordHeader, checksum};

/// How to corrupt a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    /// Flips one bit, which the record checksum detects.
    Flip,
    /// Flips one bit and recomputes the checksums, so that only the CID detects it.
    Forge,
}

/// The location of a block in a segment file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    path: PathBuf,
    offset: u64,
    header: RecordHeader,
}

/// Returns the last record of each block in a data directory's segment files.
pub(super) fn records(data_dir: &Path) -> anyhow::Result<BTreeMap<Cid, Record>> {
    let mut paths = Vec::new();
    for entry in
        std::fs::read_dir(data_dir.join("segments")).context("the segment directory is missing")?
    {
        paths.push(entry?.path());
    }
    // File names are fixed-width numbers, so this sorts them by age.
    paths.sort();
    let mut found = BTreeMap::new();
    for path in paths.iter().filter(|path| path.extension().is_some_and(|end| end == "segment")) {
        let file = File::open(path)?;
        let mut offset = 0;
        let mut bytes = [0; RECORD_HEADER_BYTES];
        // Stop at the end of the file or of its written part.
        while file.read_exact_at(&mut bytes, offset).is_ok() {
            let Ok(header) = RecordHeader::decode(&bytes) else { break };
            found.insert(header.cid, Record { path: path.clone(), offset, header });
            offset += header.record_bytes();
        }
    }
    Ok(found)
}

impl Record {
    /// Returns whether compaction or the rewrite of a missing replica made this record.
    pub(super) const fn is_copy(&self) -> bool {
        self.header.moved
    }

    /// Returns whether the payload matches `cid`.
    pub(super) fn is_intact(&self, cid: &Cid) -> anyhow::Result<bool> {
        let mut payload = vec![0; self.header.payload_bytes as usize];
        let file = File::open(&self.path)?;
        file.read_exact_at(&mut payload, self.offset + RECORD_HEADER_BYTES as u64)?;
        Ok(cid.matches(&payload))
    }

    /// Corrupts the byte at `at` modulo the payload length. Works while the daemon is running.
    pub(super) fn damage(&self, damage: Damage, at: u64) -> anyhow::Result<()> {
        if self.header.payload_bytes == 0 {
            bail!("an empty block has no byte to flip");
        }
        let file = OpenOptions::new().read(true).write(true).open(&self.path)?;
        let payload_at = self.offset + RECORD_HEADER_BYTES as u64;
        let position = payload_at + at % u64::from(self.header.payload_bytes);
        let mut byte = [0];
        file.read_exact_at(&mut byte, position)?;
        byte[0] ^= 1 << (at % 8);
        file.write_all_at(&byte, position)?;
        if damage == Damage::Forge {
            let mut payload = vec![0; self.header.payload_bytes as usize];
            file.read_exact_at(&mut payload, payload_at)?;
            let header = RecordHeader { payload_checksum: checksum(&payload), ..self.header };
            file.write_all_at(&header.encode(), self.offset)?;
        }
        Ok(())
    }
}
