//! Converts one object version: stores its blocks in the new class under a new upload, and swaps the
//! uploads. Garbage collection then frees what only the old one referenced.
//!
//! The swap follows only after every assigned peer, or its substitute, has confirmed a durable reference
//! to every block.
//! An attempt that fails ends its upload, which frees what it stored.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::erasure::StorageClass;
use protocol_base::fault_injection::Bug;
use protocol_base::invariant::guard;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, OwnerId, PeerId};
use protocol_blocks::repair::{ContentRoots, DagWalk, Restore};
use protocol_blocks::work::{JobKind, JobSpec};
use protocol_metadata::metadata::query::{self, ContentName, NamedContent};
use protocol_metadata::metadata::{
    Actor, ClassOp, Op, PendingVersion, Source, SourceError, UploadForm,
};
use tokio::sync::Semaphore;

use super::COMMIT_TIMEOUT;
use super::space::{Demand, Reservation};
use crate::objects::coded::HolderChoice::OrSubstitutes;
use crate::objects::coded::{claim_on_holders, require_holders};
use crate::objects::end_upload;
use crate::objects::replica::has_each;
use crate::repair::RepairContext;
use crate::repair::jobs::read_block;

/// Blocks that are claimed together.
const BATCH_BLOCKS: usize = 512;

/// Times that jobs are queued for one batch. A change of topology can require a second time.
const JOB_ROUNDS_MAX: usize = 3;

/// How long a conversion that has stored some batches retries a failed one, rather than lose them.
const RETRY_FOR: Duration = Duration::from_secs(600);
/// The pause between retries of a failed batch.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The replica count that gives a job the lowest priority. The old form is still complete.
const LOWEST_PRIORITY_COPIES: u8 = u8::MAX;

/// A pending version and the class that it should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Conversion {
    upload: OwnerId,
    roots: ContentRoots,
    class: StorageClass,
}

/// The keys to store, each with the size of its block.
type BlockBatch = BTreeMap<Cid, u64>;

/// Returns whether it converted the version. It does not if the version has changed or is gone.
pub(super) async fn convert<E: Env>(
    context: &RepairContext<E>,
    jobs: &Semaphore,
    pending: &PendingVersion,
) -> Result<bool, Fault> {
    let Some(conversion) = conversion_of(context, pending).await? else { return Ok(false) };
    match attempt(context, jobs, pending, conversion).await {
        Err(_) if conversion_of(context, pending).await? != Some(conversion) => Ok(false),
        outcome => outcome,
    }
}

async fn attempt<E: Env>(
    context: &RepairContext<E>,
    jobs: &Semaphore,
    pending: &PendingVersion,
    conversion: Conversion,
) -> Result<bool, Fault> {
    // While too few peers are online or have space, do not even open an upload.
    let demand = demand_of(context, &conversion, pending.size).await?;
    let space = Reservation::new(context, demand).await?;
    let upload = context.objects.sessions.begin().await?;
    let stored = store_all(context, jobs, pending, conversion, upload.owner(), space).await;
    if stored != Ok(true) {
        // Otherwise the partial copy keeps its space until the session closes.
        end_upload(&context.objects, Actor::System, upload.owner()).await.ok();
        return stored;
    }
    let op = Op::Class(ClassOp::Convert {
        name: pending.name.clone(),
        version: pending.version,
        from: conversion.upload,
        to: upload.owner(),
        class: conversion.class,
    });
    context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await?;
    Ok(true)
}

/// Returns the bytes that each holder lacks of the new form.
async fn demand_of<E: Env>(
    context: &RepairContext<E>,
    conversion: &Conversion,
    size: u64,
) -> Result<Demand, Fault> {
    let mut walk = DagWalk::of_contents(&[conversion.roots]);
    let mut demand = Demand::new();
    loop {
        let batch = next_batch(context, &mut walk, conversion, size).await?;
        if batch.is_empty() {
            return Ok(demand);
        }
        for part in parts(batch) {
            let assigned = require_holders(&context.objects, part.keys().copied(), OrSubstitutes)?;
            let ask = |(peer, keys)| has_each(&context.objects, keys, peer, Class::Background);
            let responses = try_join_all(assigned.clone().into_iter().map(ask)).await?;
            for ((peer, keys), held) in assigned.into_iter().zip(responses) {
                for (key, _) in keys.into_iter().zip(held).filter(|(_, is_held)| !is_held) {
                    *demand.entry(peer).or_default() += stored_bytes(key, part[&key]);
                }
            }
        }
    }
}

/// Stores the new form for `owner`. Returns false if the version changed in the meantime.
async fn store_all<E: Env>(
    context: &RepairContext<E>,
    jobs: &Semaphore,
    pending: &PendingVersion,
    conversion: Conversion,
    owner: OwnerId,
    mut space: Reservation<'_, E>,
) -> Result<bool, Fault> {
    let mut walk = DagWalk::of_contents(&[conversion.roots]);
    let mut is_first = true;
    loop {
        let batch = next_batch(context, &mut walk, &conversion, pending.size).await?;
        if batch.is_empty() {
            return Ok(true);
        }
        for part in parts(batch) {
            if std::mem::take(&mut is_first) {
                store(context, jobs, owner, &part, &mut space).await?;
                continue;
            }
            let give_up_at = context.env.now().after(RETRY_FOR);
            loop {
                if conversion_of(context, pending).await? != Some(conversion) {
                    return Ok(false);
                }
                let stored = async {
                    space.confirm().await?;
                    store(context, jobs, owner, &part, &mut space).await
                };
                match stored.await {
                    Ok(()) => break,
                    // Fail instead of waiting for space, because uploads could not use the space of the
                    // earlier batches meanwhile.
                    Err(fault) if fault.kind == Kind::Full => return Err(fault),
                    Err(fault) if context.env.now() >= give_up_at => return Err(fault),
                    Err(_) => context.env.sleep_until(context.env.now().after(RETRY_PAUSE)).await,
                }
            }
        }
    }
}

/// Returns the size of the replica or fragment `key` of a block.
fn stored_bytes(key: Cid, block_bytes: u64) -> u64 {
    let needed = key.class().coding().map_or(1, |coding| coding.needed() as u64);
    block_bytes.min(protocol_base::limits::BLOCK_BYTES_MAX.into()) / needed
}

async fn conversion_of<E: Env>(
    context: &RepairContext<E>,
    pending: &PendingVersion,
) -> Result<Option<Conversion>, Fault> {
    let PendingVersion { name, version, .. } = pending.clone();
    let read = move |state: &dyn Source| -> Result<_, SourceError> {
        let found = query::version(state, &name.bucket, &name.key, version)?;
        let Some(content) = found.and_then(|found| found.content) else { return Ok(None) };
        let upload = content.upload;
        let root = content.root;
        let size = content.size;
        let class = query::bucket_class(state, &name.bucket)?.class.for_size(size);
        if query::upload_form(state, upload)? == UploadForm::Uniform(class) {
            return Ok(None);
        }
        let name = ContentName::Version { name: name.clone(), version, current: None };
        let entry = NamedContent { name, root, size, upload, is_deleted: false };
        Ok(Some(Conversion { upload, roots: query::roots_of(state, &entry)?, class }))
    };
    context.meta.read(Freshness::Local, read).await
}

/// Continues the DAG walk until the batch has at least [`BATCH_BLOCKS`] blocks. The batch is empty once the
/// walk has ended.
async fn next_batch<E: Env>(
    context: &RepairContext<E>,
    walk: &mut DagWalk,
    Conversion { roots, class, .. }: &Conversion,
    size: u64,
) -> Result<BlockBatch, Fault> {
    let mut batch = BlockBatch::new();
    while batch.len() < BATCH_BLOCKS {
        let blocks = walk.next_sized_batch();
        if blocks.is_empty() {
            break;
        }
        for (block, declared) in blocks {
            // A wrong size only selects the less suitable form. The part list stays replicated.
            let mut bytes = declared.unwrap_or(if block.cid == roots.root { size } else { 0 });
            if block.is_node() {
                let node = read_block(context, block.cid).await?;
                walk.expand(block, &node).map_err(|error| {
                    Fault::new(Kind::Internal, format!("cannot parse block {}: {error}", block.cid))
                })?;
                bytes = node.len() as u64;
            }
            batch.insert(block.cid.in_class(class.for_size(bytes)), bytes);
        }
    }
    Ok(batch)
}

fn parts(batch: BlockBatch) -> Vec<BlockBatch> {
    let blocks: Vec<(Cid, u64)> = batch.into_iter().collect();
    blocks.chunks(BATCH_BLOCKS).map(|part| part.iter().copied().collect()).collect()
}

/// Returns once all holders reference a batch for `owner`. Only their own responses to a
/// claim count, not the results of the jobs.
async fn store<E: Env>(
    context: &RepairContext<E>,
    jobs: &Semaphore,
    owner: OwnerId,
    batch: &BlockBatch,
    space: &mut Reservation<'_, E>,
) -> Result<(), Fault> {
    for round in 0..=JOB_ROUNDS_MAX {
        let keys = batch.keys().copied().collect();
        let mut missing =
            claim_on_holders(&context.objects, owner, keys, OrSubstitutes, Class::Background)
                .await?;
        let is_confirmed = missing.is_empty();
        if context.bugs.has(Bug::ReleaseEarly) {
            missing.retain(|(key, peer)| !is_spare(context, key, *peer));
        }
        if missing.is_empty() {
            return Ok(guard(
                is_confirmed,
                "a conversion releases the old form only when the new one is whole",
            )?);
        }
        if round == JOB_ROUNDS_MAX {
            break;
        }
        // The jobs of one block then run together, and read it from memory.
        missing.sort_unstable();
        let copy = |(key, target)| run_job(context, jobs, owner, key, batch[&key], target);
        try_join_all(missing.clone().into_iter().map(copy)).await?;
        for (key, peer) in missing {
            space.release(peer, stored_bytes(key, batch[&key]));
        }
    }
    Err(Fault::new(Kind::Unavailable, "peers still lack blocks that were sent to them"))
}

async fn run_job<E: Env>(
    context: &RepairContext<E>,
    jobs: &Semaphore,
    owner: OwnerId,
    key: Cid,
    block_bytes: u64,
    target: PeerId,
) -> Result<(), Fault> {
    let _permit = jobs.acquire().await;
    let bytes = stored_bytes(key, block_bytes);
    let sources = context.peers.view().assigned(&key.block());
    // A target that has a replica codes it from its own disk, so nothing crosses the network.
    let holder = (key.is_fragment() && sources.contains(&target)).then_some(target);
    let restore = Restore { owner, target, sources };
    let job = restore.job(
        JobKind::Rebalance,
        key,
        u32::try_from(bytes).unwrap_or(0),
        LOWEST_PRIORITY_COPIES,
    );
    context.work.attempt(JobSpec { holder, ..job }).await
}

/// Returns whether a read can do without this peer's fragment while all others are there.
fn is_spare<E: Env>(context: &RepairContext<E>, key: &Cid, peer: PeerId) -> bool {
    let assigned = context.peers.view().assigned(key);
    key.class().coding().is_some_and(|it| assigned.iter().skip(it.needed()).any(|at| *at == peer))
}
