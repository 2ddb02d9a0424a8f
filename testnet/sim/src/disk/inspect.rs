//! Lets checks see what a device has synced, without a running process and in no simulated time.

use bytes::Bytes;
use node_runtime::env::Map;
use protocol_base::index::{self, BlockEntry, BlockLocation};
use protocol_base::record::{RECORD_HEADER_BYTES, RECORD_MAGIC, StoredHeader, checksum};
use protocol_base::sealing::{Cipher, SEAL_BYTES};
use protocol_base::{Cid, OwnerId};

use super::device::Device;

/// The flag of a record that implies no reference.
const FLAG_MOVED: u8 = 1 << 1;

/// The kind of an encrypted record.
const KIND_SEALED: u8 = 2;

/// An intact copy of a block or a fragment that survives a power cut. It may already be freed.
#[derive(Debug)]
pub(crate) struct SyncedCopy {
    pub(crate) bytes: Bytes,
    /// The owner whose reference a restart recovers from the record.
    pub(crate) owner: Option<OwnerId>,
}

impl Device {
    /// Returns the copies under a key, oldest first.
    pub(crate) fn synced_copies(&self, key: &Cid) -> Vec<SyncedCopy> {
        let (state, key) = (self.state.lock(), index::block_key(key));
        let (values, mut copies) = (self.reading_cipher(), Vec::new());
        for file in state.files.values() {
            find_records(file.lock().durable(), &key, values.cipher(), &mut copies);
        }
        let small = state.blocks.maps.durable(Map::Small, &key);
        let small = small.and_then(|stored| values.open(Map::Small, &key, stored).ok());
        copies.extend(small.map(|bytes| SyncedCopy { bytes, owner: None }));
        copies
    }

    /// Returns whether any file or map value holds these bytes as they are.
    #[must_use]
    pub fn reveals(&self, bytes: &[u8]) -> bool {
        let state = self.state.lock();
        let has_them = |stored: &[u8]| stored.windows(bytes.len()).any(|window| window == bytes);
        let entries =
            |map: Map| state.database(map.database()).maps.entries(map, &[], None, usize::MAX);
        state.files.values().any(|file| has_them(file.lock().durable()))
            || Map::ALL.into_iter().flat_map(entries).any(|(_, value)| has_them(&value))
    }

    /// Returns whether a reference in the index survives a power cut.
    pub(crate) fn has_synced_reference(&self, key: &Cid, owner: OwnerId) -> bool {
        let [by_block, _] = index::reference_keys(key, &owner);
        self.state.lock().blocks.maps.durable(Map::References, &by_block).is_some()
    }

    /// Returns whether the index lists a key as stored and not corrupt.
    pub(crate) fn is_indexed(&self, key: &Cid) -> bool {
        let row = self.state.lock().blocks.maps.get(Map::Blocks, &index::block_key(key));
        let location = row.ok().flatten().and_then(|row| BlockLocation::decode(&row));
        location.is_some_and(BlockLocation::is_held)
    }

    /// Returns an indexed block whose record a failed sync left only in the page cache.
    pub(crate) fn unwritten_block(&self) -> Option<Cid> {
        let state = self.state.lock();
        let rows = state.blocks.maps.entries(Map::Blocks, &[], None, usize::MAX);
        rows.iter().find_map(|(key, row)| {
            let entry = BlockEntry::decode(row)?;
            let BlockLocation::Segment { number, offset, .. } = entry.location() else {
                return None;
            };
            let name = format!("{number:010}.segment");
            let file = state.files.iter().find(|(path, _)| path.ends_with(&name))?.1.lock();
            let len = RECORD_HEADER_BYTES + usize::try_from(entry.stored_bytes()).ok()?;
            let is_unwritten =
                file.has_failed_sync && file.read(offset, len) != file.read_uncached(offset, len);
            index::block_in(key).filter(|_| is_unwritten)
        })
    }

    /// Returns the keys that an owner references in the index, synced or not.
    pub(crate) fn keys_of(&self, owner: OwnerId) -> Vec<Cid> {
        let (from, until) = index::range_of(&index::owned_by(&owner));
        let state = self.state.lock();
        let rows = state.blocks.maps.entries(Map::References, &from, until.as_deref(), usize::MAX);
        rows.iter().filter_map(|(key, _)| index::block_in(key)).collect()
    }
}

/// Reads a segment by the format in [`protocol_base::record`]. A power cut can leave gaps in it.
fn find_records(
    mut rest: &[u8],
    key: &[u8],
    cipher: Option<&Cipher>,
    copies: &mut Vec<SyncedCopy>,
) {
    while let Some(start) = rest.windows(RECORD_MAGIC.len()).position(|at| at == RECORD_MAGIC) {
        let record = &rest[start..];
        let Some((header, body)) = record.split_first_chunk::<RECORD_HEADER_BYTES>() else {
            return;
        };
        rest = &rest[start + 1..];
        let length = u32::from_be_bytes([header[8], header[9], header[10], header[11]]);
        let is_valid = header[72..] == checksum(&header[..72]).to_be_bytes();
        let seal_bytes = if header[5] == KIND_SEALED { SEAL_BYTES } else { 0 };
        let split = body.get(seal_bytes..).and_then(|body| body.split_at_checked(length as usize));
        let Some((payload, next)) = split.filter(|_| is_valid) else { continue };
        rest = next;
        if header[16..48] != key[..32] || header[7] != key[32] {
            continue;
        }
        let intact = match cipher {
            Some(cipher) => StoredHeader::decode(record)
                .ok()
                .and_then(|header| cipher.open_record(&header, Bytes::copy_from_slice(payload))),
            None => (header[64..72] == checksum(payload).to_be_bytes())
                .then(|| Bytes::copy_from_slice(payload)),
        };
        if let Some(bytes) = intact {
            let owner = header[48..64].try_into().ok().filter(|_| header[6] & FLAG_MOVED == 0);
            copies.push(SyncedCopy { bytes, owner: owner.map(OwnerId::from_bytes) });
        }
    }
}
