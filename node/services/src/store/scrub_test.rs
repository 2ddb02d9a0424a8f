//! Tests the scrubber's store operations, on an in-memory disk.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol_base::{Cid, Codec, OwnerId};
use protocol_blocks::repair::ScrubPosition;

use super::store_test::{A, B, Fixture, TestStore, block};
use super::testing::{MemoryDisk, TestEnv};
use super::{ScrubBlock, ScrubRun, Store, StoreSettings, start};

async fn store(env: &TestEnv<MemoryDisk>) -> Store<TestEnv<MemoryDisk>> {
    let mut settings = StoreSettings::with_capacity(1 << 20);
    settings.reserve_bytes = Some(0);
    start(env.clone(), settings).await.unwrap()
}

#[tokio::test]
async fn a_corrupt_block_is_reported_until_it_is_repaired() {
    let store = store(&TestEnv::new(MemoryDisk::new(10 << 20))).await;
    let mut corrupt = store.take_corrupt().unwrap();
    assert!(store.take_corrupt().is_none(), "there is only one receiver");
    // Store bytes that do not match their CID.
    let wrong = Cid::of(Codec::Raw, b"right");
    store.put(wrong, Bytes::from_static(b"wrong"), A, false).await.unwrap();
    assert!(corrupt.try_recv().is_err(), "the block has not been verified yet");
    store.mark_corrupt(wrong).await;
    assert_eq!(corrupt.try_recv().unwrap(), wrong);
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

/// Returns the blocks from `next` to the end of the pass.
async fn rest_of_pass(
    store: &TestStore,
    mut next: Option<ScrubPosition>,
    last_segment: u32,
) -> Vec<ScrubBlock> {
    let mut blocks = Vec::new();
    while let Some(position) = next {
        let page = store.scrub_page(position, last_segment).await.unwrap();
        blocks.extend(page.blocks);
        next = page.next;
    }
    blocks
}

async fn put(store: &TestStore, seed: u64, length: usize, owner: OwnerId) -> Cid {
    let (cid, bytes) = block(seed, length);
    store.put(cid, bytes, owner, false).await.unwrap();
    cid
}

#[tokio::test]
async fn a_pass_reads_records_in_disk_order_and_then_small_and_suspect_blocks() {
    let store = Fixture::new().start().await;
    let (mut records, mut others) = (Vec::new(), BTreeSet::new());
    for seed in 0..300 {
        records.push(put(&store, seed, 1_000, A).await);
        others.insert(put(&store, seed, 100, A).await);
    }
    let suspect = Cid::of(Codec::Raw, b"other bytes");
    store.put(suspect, block(0, 1_000).1, A, false).await.unwrap();
    store.mark_corrupt(suspect).await;
    others.insert(suspect);

    let blocks = rest_of_pass(&store, Some(ScrubPosition::default()), store.last_segment()).await;
    assert!(blocks.iter().map(|block| &block.cid).eq(records.iter().chain(&others)));
    assert!(blocks.iter().all(|block| block.is_held == (block.cid != suspect)));

    let (mut rest, mut runs) = (&blocks[..records.len()], 0);
    while !rest.is_empty() {
        let mut run = ScrubRun::first_of(rest, u64::MAX);
        store.read_run(&mut run).await;
        for block in run.blocks() {
            assert!(run.record(block).is_some());
            let (bytes, _) = store.get_for_scrub(&run, block).await.unwrap().unwrap();
            assert!(block.cid.matches(&bytes));
        }
        (rest, runs) = (&rest[run.blocks().len()..], runs + 1);
    }
    let segments: BTreeSet<u32> = blocks[..300].iter().map(|block| block.next.record.0).collect();
    assert_eq!(runs, segments.len());
}

#[tokio::test]
async fn a_pass_covers_blocks_that_compaction_moves_beyond_its_last_segment() {
    let store = Fixture::new().start().await;
    let mut kept = BTreeSet::new();
    for seed in 0..600 {
        let owner = if seed % 3 == 0 { A } else { B };
        let cid = put(&store, seed, 1_000, owner).await;
        kept.extend((owner == A).then_some(cid));
    }
    let last_segment = store.last_segment();
    let first = store.scrub_page(ScrubPosition::default(), last_segment).await.unwrap();
    store.release(B).await.unwrap();
    // Each command is followed by a step of compaction.
    for _ in 0..200 {
        store.set_accepting(true).await.unwrap();
    }
    assert!(store.last_segment() > last_segment + 5);

    let rest = rest_of_pass(&store, first.next, last_segment).await;
    let mut read = BTreeSet::new();
    for block in first.blocks.iter().chain(&rest) {
        let mut run = ScrubRun::first_of(std::slice::from_ref(block), 1);
        store.read_run(&mut run).await;
        read.extend(store.get_for_scrub(&run, block).await.unwrap().map(|_| block.cid));
    }
    assert_eq!(read, kept);
}
