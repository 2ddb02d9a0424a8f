//! The operations that only fragments need. Otherwise the store treats a fragment as a block.

use bytes::Bytes;
use node_runtime::env::{Database, Disk, DiskError, Env, Map, MapReader, Net};
use protocol_base::erasure::{Fragment, Point};
use protocol_base::index::{self, BlockLocation};
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, Fault, Kind, OwnerId};

use super::command::Command;
use super::read::PageCache;
use super::suspects::{Evidence, Located};
use super::{Store, StoreError};

/// An upper bound on the stored forms of one block: its replica, and its fragments in any coding.
const FORMS_MAX: usize = 32;

impl<E: Env> Store<E> {
    /// Like [`Self::put_verified`], for an intact fragment. It must be this peer's own, or two
    /// holders could have the same one.
    ///
    /// A repair also replaces an intact fragment that differs. Its sender has decoded the block, and
    /// the checksum cannot show that a fragment was computed wrongly.
    pub async fn put_fragment(
        &self,
        key: Cid,
        bytes: Bytes,
        owner: OwnerId,
    ) -> Result<BlockOutcome, Fault> {
        let own = Point::of(self.shared.env.net().local_peer());
        if Fragment::parse(bytes.clone()).is_none_or(|fragment| fragment.point() != own) {
            return Err(Fault::new(Kind::Invalid, format!("fragment {key} is for another peer")));
        }
        if owner == OwnerId::REPAIR
            && let Ok(Some(held)) = self.load(key, PageCache::IfRepeated).await
            && held.bytes != bytes
        {
            let evidence = Evidence::WrongFragment(held.location);
            self.call_writer(|reply| Command::MarkCorrupt { cid: key, evidence, reply }).await?;
        }
        Ok(self.put_verified(key, bytes, owner, false).await?)
    }

    /// Returns the key and length of every form in which each block is stored: its replica and its
    /// fragments in any coding. That includes suspect forms and those on an absent volume, which need their references
    /// too. Cost: one index seek each.
    pub async fn forms(&self, cids: Vec<Cid>) -> Result<Vec<Vec<(Cid, u64)>>, StoreError> {
        self.shared.check()?;
        let lookup =
            move |reader: &dyn MapReader| cids.iter().map(|cid| forms_of(reader, cid)).collect();
        let found = self.shared.env.disk().query(Database::Blocks, lookup).await;
        found.map_err(|error| self.shared.disk_error(error))
    }
}

fn forms_of(reader: &dyn MapReader, cid: &Cid) -> Result<Vec<(Cid, u64)>, DiskError> {
    let (from, until) = index::range_of(cid.digest());
    let rows = reader.scan(Map::Blocks, &from, until.as_deref(), FORMS_MAX)?;
    let mut forms = Vec::new();
    for (key, value) in rows {
        let Some(key) = index::block_in(&key).filter(|key| key.block() == *cid) else { continue };
        let mut location = BlockLocation::decode(&value);
        if location == Some(BlockLocation::Corrupt) {
            location = Located::read(reader, &key)?.map(|block| block.entry.location());
        }
        forms.extend(location.filter(|it| it.is_held()).map(|it| (key, it.block_bytes())));
    }
    Ok(forms)
}
