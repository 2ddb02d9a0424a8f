//! Lists the blocks that are stored next to a given one, so that repair can copy them in disk order. Only the index
//! is read.

use node_runtime::env::{Database, Disk, DiskError, Env, Map, MapReader};
use protocol_base::index::{self, BlockLocation};
use protocol_base::{Cid, OwnerId};
use protocol_blocks::repair::{EXTENT_BLOCKS_MAX, EXTENT_BYTES, Extent, ExtentBlock};

use super::{Store, StoreError};

impl<E: Env> Store<E> {
    /// Returns the extent that has `cid`. It is empty if that block is missing, unreadable or in the index.
    /// Cost: two index lookups per block.
    pub async fn extent_of(&self, cid: Cid) -> Result<Extent, StoreError> {
        self.shared.check()?;
        let absent = self.shared.volumes.absent();
        let list = move |reader: &dyn MapReader| read(&absent.mask(reader), &cid);
        let extent = self.shared.env.disk().query(Database::Blocks, list).await;
        extent.map_err(|error| self.shared.disk_error(error))
    }
}

fn read(reader: &dyn MapReader, wanted: &Cid) -> Result<Extent, DiskError> {
    let Some(BlockLocation::Segment { number, offset, .. }) = location_of(reader, wanted)? else {
        return Ok(Extent::default());
    };
    let start = offset / EXTENT_BYTES * EXTENT_BYTES;
    let mut from = index::record_key(number, start);
    let own = index::record_key(number, offset);
    let until = index::record_key(number, start + EXTENT_BYTES);
    let records = loop {
        let page = reader.scan(Map::Segments, &from, Some(&until), EXTENT_BLOCKS_MAX)?;
        match page.last() {
            Some((last, _)) if *last < own => from = index::key_after(last),
            Some(_) | None => break page,
        }
    };
    let mut blocks = Vec::new();
    let cids = records.iter().filter_map(|(_, value)| index::block_in(value));
    for cid in cids.filter(|cid| cid.class() == wanted.class()) {
        let location = location_of(reader, &cid)?.filter(|location| location.is_held());
        let bytes = location.and_then(|location| u32::try_from(location.block_bytes()).ok());
        if let Some((bytes, owner)) = bytes.zip(an_owner_of(reader, &cid)?) {
            blocks.push(ExtentBlock { cid, owner, bytes });
        }
    }
    Ok(Extent { blocks })
}

fn location_of(reader: &dyn MapReader, cid: &Cid) -> Result<Option<BlockLocation>, DiskError> {
    let row = reader.get(Map::Blocks, &index::block_key(cid))?;
    Ok(row.and_then(|value| BlockLocation::decode(&value)))
}

/// Returns one owner of a block, other than the placeholder of an index rebuild.
fn an_owner_of(reader: &dyn MapReader, cid: &Cid) -> Result<Option<OwnerId>, DiskError> {
    let (from, until) = index::range_of(&index::references_of(cid));
    let rows = reader.scan(Map::References, &from, until.as_deref(), 2)?;
    let mut owners = rows.iter().filter_map(|(key, _)| index::owner_in(key));
    Ok(owners.find(|owner| *owner != OwnerId::REPAIR))
}

#[cfg(test)]
mod tests {
    use protocol_base::wire::OwnedBlock;

    use super::{EXTENT_BLOCKS_MAX, ExtentBlock};
    use crate::store::store_test::{A, B, Fixture, block, put};

    #[tokio::test]
    async fn blocks_that_are_put_together_share_a_sync_and_are_listed_in_their_order() {
        let store = Fixture::new().start().await;
        let blocks: Vec<_> = (0..8).map(|seed| block(seed, 1_000)).collect();
        let owned = blocks.iter().cloned().map(|(cid, bytes)| OwnedBlock { cid, owner: A, bytes });
        let outcomes = store.put_in_order(owned.collect()).await.unwrap();
        assert!(outcomes.iter().all(Result::is_ok));
        assert_eq!(store.metrics().syncs.get(), 1);
        let (small, freed) = (block(8, 100), block(9, 1_000));
        put(&store, &small, A).await.unwrap();
        put(&store, &freed, B).await.unwrap();
        store.release(B).await.unwrap();

        let listed =
            blocks.iter().map(|(cid, _)| ExtentBlock { cid: *cid, owner: A, bytes: 1_000 });
        assert_eq!(store.extent_of(blocks[5].0).await.unwrap().blocks, listed.collect::<Vec<_>>());
        for (cid, _) in [small, freed] {
            assert!(store.extent_of(cid).await.unwrap().blocks.is_empty());
        }
    }

    #[tokio::test]
    async fn an_extent_of_many_blocks_is_cut_to_the_part_that_has_the_wanted_one() {
        let mut fixture = Fixture::new();
        fixture.settings.segment_bytes = 1 << 20;
        let store = fixture.start().await;
        let blocks: Vec<_> = (0..).take(EXTENT_BLOCKS_MAX + 2).map(|n| block(n, 512)).collect();
        for block in &blocks {
            put(&store, block, A).await.unwrap();
        }
        for part in blocks.chunks(EXTENT_BLOCKS_MAX) {
            let extent = store.extent_of(part[part.len() - 1].0).await.unwrap();
            assert!(extent.blocks.iter().map(|it| it.cid).eq(part.iter().map(|(cid, _)| *cid)));
        }
    }
}
