//! Tests the scrubber's store operations, on an in-memory disk.

use bytes::Bytes;
use protocol_base::{Cid, Codec, OwnerId};

use super::store_test::A;
use super::testing::{MemoryDisk, TestEnv};
use super::{IndexedBlock, Store, StoreSettings, start};

async fn store(env: &TestEnv<MemoryDisk>) -> Store<TestEnv<MemoryDisk>> {
    let mut settings = StoreSettings::with_capacity(1 << 20);
    settings.reserve_bytes = Some(0);
    start(env.clone(), settings).await.unwrap()
}

async fn all(store: &Store<TestEnv<MemoryDisk>>, limit: usize) -> Vec<IndexedBlock> {
    let mut found = Vec::new();
    let mut after = None;
    loop {
        let page = store.blocks_after(after, limit).await.unwrap();
        assert!(page.len() <= limit);
        let Some(last) = page.last() else { return found };
        after = Some(last.cid);
        found.extend(page);
    }
}

#[tokio::test]
async fn lists_each_block_once_and_reports_corrupt_ones() {
    let store = store(&TestEnv::new(MemoryDisk::new(10 << 20))).await;
    let mut corrupt = store.take_corrupt().unwrap();
    assert!(store.take_corrupt().is_none(), "there is only one receiver");
    let mut cids = Vec::new();
    for number in 0..50u8 {
        let bytes = Bytes::from(vec![number; 9]);
        for codec in [Codec::Raw, Codec::DagPb] {
            let cid = Cid::of(codec, &bytes);
            store.put(cid, bytes.clone(), A, false).await.unwrap();
            cids.push(cid);
        }
    }
    // Store bytes that do not match their CID.
    let wrong = Cid::of(Codec::Raw, b"right");
    store.put(wrong, Bytes::from_static(b"wrong"), A, false).await.unwrap();
    assert!(corrupt.try_recv().is_err(), "the block has not been verified yet");
    store.mark_corrupt(wrong).await;
    assert_eq!(corrupt.try_recv().unwrap(), wrong);
    cids.push(wrong);
    cids.sort();
    for limit in [1, 7, 500] {
        let found = all(&store, limit).await;
        assert!(found.iter().map(|block| &block.cid).eq(&cids), "{limit}");
        for block in found {
            assert_eq!(block.bytes.is_none(), block.cid == wrong);
        }
    }
    // It can be reported again until it is repaired.
    store.report_corrupt(wrong).await.unwrap();
    assert_eq!(corrupt.try_recv().unwrap(), wrong);
    store.put(wrong, Bytes::from_static(b"right"), OwnerId::REPAIR, false).await.unwrap();
    store.report_corrupt(wrong).await.unwrap();
    assert!(corrupt.try_recv().is_err());
    assert_eq!(store.get(wrong).await.unwrap().unwrap(), "right");
}

#[tokio::test]
async fn scrub_position_survives_a_restart() {
    let env = TestEnv::new(MemoryDisk::new(10 << 20));
    let first = store(&env).await;
    assert_eq!(first.scrub_position().await.unwrap(), None);
    first.save_scrub_position(Bytes::from_static(b"here")).await.unwrap();
    first.stop().await;
    let second = store(&env).await;
    assert_eq!(second.scrub_position().await.unwrap().unwrap(), "here");
}
