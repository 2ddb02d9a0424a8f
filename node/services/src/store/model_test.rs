//! Checks the store against a model under random operations and crashes: no acknowledged write may
//! be lost, and no block may outlive its references.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use bytes::Bytes;
use node_runtime::env::{Disk, DiskFile};
use protocol_api::{DiskErrors, DiskState};
use protocol_base::cid::Codec;
use protocol_base::fault_injection::{Bug, inject};
use protocol_base::{Cid, OwnerId, Prng};

use super::testing::{MemoryDisk, TestEnv};
use super::{SKIPPED_RANGES, Store, StoreSettings, start};

const BLOCKS: u64 = 12;
const OWNERS: u64 = 4;

/// A reference in the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Reference {
    block: u64,
    owner: u64,
    root: bool,
}

struct Run {
    prng: Prng,
    disk: MemoryDisk,
    env: TestEnv<MemoryDisk>,
    store: Store<TestEnv<MemoryDisk>>,
    settings: StoreSettings,
    /// References that were acknowledged.
    certain: BTreeSet<Reference>,
    /// References whose put was interrupted by a crash, or whose release a crash may have undone.
    possible: BTreeSet<Reference>,
    /// References that were released without a sync since the last start.
    undoable: BTreeSet<Reference>,
}

/// Returns a test block and its CID. They are cached because debug builds hash slowly.
fn named(number: u64) -> &'static (Cid, Bytes) {
    static BLOCKS_MADE: OnceLock<Vec<(Cid, Bytes)>> = OnceLock::new();
    let made = BLOCKS_MADE.get_or_init(|| {
        let named = |bytes: Bytes| (Cid::of(Codec::Raw, &bytes), bytes);
        (0..BLOCKS).map(|number| named(made(number))).collect()
    });
    &made[usize::try_from(number).unwrap()]
}

fn block(number: u64) -> Bytes {
    named(number).1.clone()
}

fn cid(number: u64) -> Cid {
    named(number).0
}

fn made(number: u64) -> Bytes {
    // Small blocks, segment blocks of many sizes, and one as large as a segment.
    let lengths = [0, 1, 300, 511, 512, 700, 1500, 3000, 5000, 8000, 16_384, 2000];
    let mut prng = Prng::new(number);
    let length = lengths[usize::try_from(number).unwrap() % lengths.len()];
    (0..length).map(|_| prng.next_u64().to_le_bytes()[0]).collect()
}

fn owner(number: u64) -> OwnerId {
    OwnerId::from_bytes([u8::try_from(number).unwrap() + 1; 16])
}

impl Run {
    async fn new(seed: u64) -> Self {
        let disk = MemoryDisk::new(1 << 30);
        let env = TestEnv::new(disk.clone());
        let mut settings = StoreSettings::with_capacity(1 << 20);
        settings.segment_bytes = 16 << 10;
        settings.small_block_bytes = 512;
        settings.reserve_bytes = Some(1000);
        let store = start(env.clone(), settings.clone()).await.unwrap();
        let certain = BTreeSet::new();
        let possible = BTreeSet::new();
        let undoable = BTreeSet::new();
        Self { prng: Prng::new(seed), disk, env, store, settings, certain, possible, undoable }
    }

    fn reference(&mut self) -> Reference {
        let block = self.prng.below(BLOCKS);
        let owner = self.prng.below(OWNERS);
        Reference { block, owner, root: self.prng.chance(1, 3) }
    }

    /// Returns whether a block must be stored, and whether it may be.
    fn held(&self, number: u64) -> (bool, bool) {
        let of_block = |reference: &&Reference| reference.block == number;
        let must = self.certain.iter().any(|reference| of_block(&reference));
        (must, must || self.possible.iter().any(|reference| of_block(&reference)))
    }

    async fn step(&mut self) -> Result<(), String> {
        match self.prng.below(14) {
            0..5 => self.put_some().await,
            5 => {
                let reference = self.reference();
                let (must, may) = self.held(reference.block);
                let held = self
                    .store
                    .claim(vec![cid(reference.block)], owner(reference.owner), reference.root)
                    .await
                    .map_err(|error| error.to_string())?[0];
                check(!must || held.is_some(), "claim: an acknowledged block is not held")?;
                check(may || held.is_none(), "claim: a released block is held")?;
                if held.is_some() {
                    self.certain.insert(reference);
                }
                Ok(())
            }
            6 => {
                let number = self.prng.below(OWNERS);
                self.store.release(owner(number)).await.map_err(|error| error.to_string())?;
                self.certain.retain(|reference| reference.owner != number);
                self.possible.retain(|reference| reference.owner != number);
                Ok(())
            }
            7 => self.crash_while_putting().await,
            8 => {
                self.store.stop().await;
                self.restart(false).await
            }
            9 | 10 => self.release_dead().await,
            _ => {
                let number = self.prng.below(BLOCKS);
                self.check_block(number).await
            }
        }
    }

    /// Releases some owners as garbage collection does, and sometimes cuts the power soon after.
    async fn release_dead(&mut self) -> Result<(), String> {
        let dead: Vec<u64> = (0..OWNERS).filter(|_| self.prng.chance(1, 2)).collect();
        let owners: Vec<OwnerId> = dead.iter().copied().map(owner).collect();
        for page in owners.chunks(2) {
            self.store.release_dead(page).await.map_err(|error| error.to_string())?;
        }
        for references in [&mut self.certain, &mut self.possible] {
            self.undoable.extend(references.extract_if(.., |it| dead.contains(&it.owner)));
        }
        if self.prng.chance(1, 2) {
            return Ok(());
        }
        // Compaction gets part of the way.
        for _ in 0..self.prng.below(25) {
            tokio::task::yield_now().await;
        }
        self.restart(true).await
    }

    /// Puts several blocks concurrently and waits for all of them.
    async fn put_some(&mut self) -> Result<(), String> {
        let count = 1 + self.prng.below(6);
        let references: Vec<_> = (0..count).map(|_| self.reference()).collect();
        let puts = references.iter().map(|reference| {
            let Reference { block: number, owner: owner_number, root } = *reference;
            let store = self.store.clone();
            async move { store.put(cid(number), block(number), owner(owner_number), root).await }
        });
        for result in futures::future::join_all(puts).await {
            result.map_err(|error| error.to_string())?;
        }
        self.certain.extend(references);
        Ok(())
    }

    async fn crash_while_putting(&mut self) -> Result<(), String> {
        let references: Vec<_> = (0..4).map(|_| self.reference()).collect();
        let mut acks = Vec::new();
        for reference in &references {
            let Reference { block: number, owner: owner_number, root } = *reference;
            let store = self.store.clone();
            let put = async move {
                store.put(cid(number), block(number), owner(owner_number), root).await
            };
            #[expect(
                clippy::disallowed_methods,
                reason = "the test environment spawns real tasks"
            )]
            acks.push(tokio::spawn(put));
        }
        for _ in 0..self.prng.below(25) {
            tokio::task::yield_now().await;
        }
        self.env.kill().await;
        for (ack, reference) in acks.into_iter().zip(references) {
            match ack.await.unwrap() {
                Ok(_) => self.certain.insert(reference),
                Err(_) => self.possible.insert(reference),
            };
        }
        self.restart(true).await
    }

    async fn restart(&mut self, power_cut: bool) -> Result<(), String> {
        self.env.kill().await;
        if power_cut {
            self.disk.crash(&mut self.prng);
            self.possible.append(&mut self.undoable);
        }
        self.undoable.clear();
        let started = start(self.env.clone(), self.settings.clone()).await;
        self.store = started.map_err(|error| format!("start: {error}"))?;
        for number in 0..BLOCKS {
            self.check_block(number).await?;
        }
        Ok(())
    }

    async fn check_block(&mut self, number: u64) -> Result<(), String> {
        let (must, may) = self.held(number);
        let bytes = self.store.get(cid(number)).await.map_err(|error| error.to_string())?;
        let has = self.store.has(vec![cid(number)]).await.map_err(|error| error.to_string())?;
        check(has == [bytes.is_some()], "has and get disagree")?;
        check(!must || bytes.is_some(), "an acknowledged block is gone")?;
        check(may || bytes.is_none(), "a released block is still held")?;
        if let Some(bytes) = &bytes {
            check(*bytes == block(number), "a block has the wrong bytes")?;
        }
        let found = self.store.owners(cid(number)).await.map_err(|error| error.to_string())?;
        for owner_number in 0..OWNERS {
            let reference = Reference { block: number, owner: owner_number, root: true };
            let is_listed = found.contains(&owner(owner_number));
            check(
                !self.certain.contains(&reference) || is_listed,
                "a root reference is not listed",
            )?;
            let known = self.certain.contains(&reference) || self.possible.contains(&reference);
            check(known || !is_listed, "an unknown root reference is listed")?;
        }
        let referrers =
            self.store.referrers(cid(number), 1).await.map_err(|error| error.to_string())?;
        check(referrers.is_empty() == bytes.is_none(), "a block and its references disagree")
    }

    /// Zeroes a part of every record of some blocks. Returns those blocks, and the ranges as a move lists them.
    async fn damage(&mut self) -> (BTreeSet<u64>, String) {
        let is_in_segment = |number: &u64| block(*number).len() >= 512;
        let damaged: BTreeSet<u64> =
            (0..BLOCKS).filter(is_in_segment).filter(|_| self.prng.chance(1, 3)).collect();
        let mut list = String::new();
        for (name, length) in self.disk.list().await.unwrap() {
            let file = self.disk.open(&name, false).await.unwrap();
            let content = file.read_at(0, usize::try_from(length).unwrap()).await.unwrap();
            for bytes in damaged.iter().copied().map(block) {
                for start in (0..content.len()).filter(|at| content[*at..].starts_with(&bytes)) {
                    let from = start + self.prng.index(bytes.len() - 16).unwrap();
                    self.disk.corrupt(&name, |content| content[from..from + 16].fill(0));
                    list += &format!("{name} {from} {}\n", from + 16);
                }
            }
        }
        (damaged, list)
    }

    /// Starts the store, and cuts the power at random moments until its first volume is in `state`.
    async fn crash_until(&mut self, state: DiskState) -> Result<(), String> {
        for attempt in 1..100 {
            self.env.kill().await;
            self.disk.crash(&mut self.prng);
            let started = start(self.env.clone(), self.settings.clone()).await;
            self.store = started.map_err(|error| format!("start: {error}"))?;
            for _ in 0..self.prng.below(100 * attempt) {
                tokio::task::yield_now().await;
            }
            if self.store.disk_report().await.disks[0].state == state {
                return Ok(());
            }
        }
        Err(format!("the volume never became {state:?}"))
    }

    /// Damages the volume and leaves it, by a drain or as a move does. Only the damaged blocks may be lost.
    async fn leave_damaged_volume(mut self) -> Result<(), String> {
        self.restart(true).await?;
        self.store.stop().await;
        let (damaged, list) = self.damage().await;
        self.disk.add_volume(1 << 29);
        if self.prng.chance(1, 2) {
            self.disk.add_volume(1 << 29);
            self.disk.change_volume(0, |it| {
                (it.volume.id, it.volume.is_draining) = ("old".to_owned(), true);
            });
            self.crash_until(DiskState::Drained).await?;
            self.env.kill().await;
            self.disk.crash_losing_all();
            self.disk.change_volume(0, |it| it.is_removed = true);
        } else {
            let file = self.disk.open(SKIPPED_RANGES, true).await.unwrap();
            file.write_at(0, vec![list.into()]).await.unwrap();
            file.sync().await.unwrap();
        }
        self.crash_until(DiskState::Online).await?;
        for number in (0..BLOCKS).filter(|number| self.held(*number).0) {
            let is_intact = !damaged.contains(&number);
            let has = self.store.has(vec![cid(number)]).await.map_err(|error| error.to_string())?;
            check(has == [is_intact], "the inventory does not match the damage")?;
            let bytes = self.store.get(cid(number)).await.ok().flatten();
            check(bytes == is_intact.then(|| block(number)), "a readable block was left behind")?;
        }
        let errors = self.store.disk_report().await.disks[0].errors;
        check(errors == Some(DiskErrors::default()), "the new volume has the old one's errors")
    }

    /// Releases every owner that a sweep finds after a restart, and checks that the space is reclaimed.
    async fn end(mut self) -> Result<(), String> {
        self.restart(true).await?;
        for owner in self.store.owners_after(None, 100).await.map_err(|error| error.to_string())? {
            self.store.release(owner).await.map_err(|error| error.to_string())?;
        }
        self.certain.clear();
        self.possible.clear();
        // The gaps that the crashes left must read the same twice, with time in between.
        for _ in 0..4 {
            let mut after = None;
            while let Some((gap, _)) = self.store.retry_gap(after).await.unwrap() {
                after = Some(gap);
            }
            self.env.advance(std::time::Duration::from_secs(3600));
        }
        for _ in 0..2000 {
            tokio::task::yield_now().await;
        }
        let usage = self.store.usage();
        check(usage.blocks == 0, "released blocks are still counted")?;
        check(usage.used_bytes < self.settings.segment_bytes, "space was not reclaimed")?;
        self.restart(true).await?;
        check(self.store.usage().blocks == 0, "blocks came back")
    }
}

fn check(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

async fn run(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let _bugs = inject(bug);
    let mut run = Run::new(seed).await;
    for _ in 0..60 {
        run.step().await?;
    }
    run.end().await
}

#[tokio::test(start_paused = true)]
#[ignore = "long"]
async fn store_matches_the_model_across_crashes() {
    let mut failures = BTreeMap::new();
    for seed in 0..300 {
        if let Err(failure) = run(seed, None).await {
            failures.insert(seed, failure);
        }
    }
    assert_eq!(failures, BTreeMap::new());
}

#[tokio::test(start_paused = true)]
async fn leaving_a_damaged_volume_keeps_every_readable_block() {
    for seed in 0..24 {
        let mut run = Run::new(seed).await;
        for _ in 0..20 {
            run.step().await.unwrap();
        }
        assert_eq!(run.leave_damaged_volume().await, Ok(()), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn detects_acknowledgement_before_sync() {
    for seed in 0..300 {
        if let Err(failure) = run(seed, Some(Bug::AckBeforeSync)).await {
            assert!(failure.contains("acknowledged") || failure.contains("corrupt"), "{failure}");
            return;
        }
    }
    panic!("300 seeds did not find it");
}
