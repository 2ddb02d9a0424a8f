//! Recognises data loss, and records the content that it affects.
//!
//! A block is lost if all members together have no replica and too few fragments, while a pin or an
//! object version needs it. Each peer records the losses that it discovers, and `repair::lost` clears them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use node_runtime::env::Env;
use node_services::meta::Freshness;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::dag::pb::Node;
use protocol_base::limits::{LIST_ROWS_MAX, READ_LINKS_MAX};
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::{Source, query};
use tokio::sync::Notify;
use tracing::error;

use super::presence::{Holders, probe};
use super::{ObjectContext, Root, download};

/// Roots that a peer records, at 72 bytes each.
pub(crate) const LOST_ROOTS_MAX: usize = 4096;

/// Pages of pins and versions that a failed read searches for its root, because the metadata has no
/// index by root. `repair::lost` searches the rest for a root that was read by name.
const READ_PAGES_MAX: usize = 50;

/// Unreachable members named in an error.
const NAMES_MAX: usize = 5;

/// The roots known to have lost blocks, each with one of those blocks.
#[derive(Debug, Default)]
pub(crate) struct LostContent {
    roots: Mutex<BTreeMap<Cid, Cid>>,
    /// Roots with a block that no member had, which may or may not still be live.
    suspects: Mutex<BTreeMap<Cid, Cid>>,
    /// Whether content may be lost that `roots` does not list.
    needs_search: AtomicBool,
    /// Signalled when a root or a suspect is added, or a root is removed.
    pub(crate) changed: Notify,
}

impl LostContent {
    fn roots(&self) -> MutexGuard<'_, BTreeMap<Cid, Cid>> {
        self.roots.lock()
    }

    pub(crate) fn count(&self) -> u64 {
        self.roots().len() as u64
    }

    pub(crate) fn entries(&self) -> BTreeMap<Cid, Cid> {
        self.roots().clone()
    }

    pub(crate) fn record(&self, root: Cid, block: Cid) {
        let mut roots = self.roots();
        if roots.is_empty() {
            error!(%root, %block, "data loss: no member has a block; run `shoal fsck`");
        }
        if roots.len() < LOST_ROOTS_MAX || roots.contains_key(&root) {
            roots.insert(root, block);
            self.changed.notify_one();
        } else {
            self.request_search();
        }
    }

    /// Makes `repair::loss_search` survey all content.
    pub(crate) fn request_search(&self) {
        self.needs_search.store(true, Ordering::Relaxed);
    }

    pub(crate) fn take_search_request(&self) -> bool {
        self.needs_search.swap(false, Ordering::Relaxed)
    }

    /// Queues a root for a full search. If the queue is full, a later read queues it again.
    pub(crate) fn suspect(&self, root: Cid, block: Cid) {
        let mut suspects = self.suspects.lock();
        if suspects.len() < LOST_ROOTS_MAX {
            suspects.insert(root, block);
            self.changed.notify_one();
        }
    }

    pub(crate) fn take_suspects(&self) -> BTreeMap<Cid, Cid> {
        std::mem::take(&mut self.suspects.lock())
    }

    pub(crate) fn clear(&self, root: &Cid) {
        if self.roots().remove(root).is_some() {
            self.changed.notify_one();
        }
    }
}

/// Searches the local metadata for the pins and versions with these roots. Maps each root found to
/// whether it is live, as opposed to belonging to deleted objects.
pub(crate) async fn find_roots<E: Env>(
    context: &ObjectContext<E>,
    roots: &BTreeSet<Cid>,
) -> Result<BTreeMap<Cid, bool>, Fault> {
    Ok(find_roots_within(context, roots, usize::MAX).await?.0)
}

/// Like [`find_roots`], within `pages_max` pages. Also returns whether the result is final.
async fn find_roots_within<E: Env>(
    context: &ObjectContext<E>,
    roots: &BTreeSet<Cid>,
    pages_max: usize,
) -> Result<(BTreeMap<Cid, bool>, bool), Fault> {
    let mut found = BTreeMap::new();
    let mut after = None;
    let mut pages = 0;
    while found.values().filter(|is_live| **is_live).count() < roots.len() {
        if pages == pages_max {
            return Ok((found, false));
        }
        pages += 1;
        let read = move |state: &dyn Source| {
            query::contents(state, None, after.as_ref(), (LIST_ROWS_MAX, u64::MAX))
        };
        let page = context.meta.read(Freshness::Local, read).await?;
        for entry in page.entries.iter().filter(|entry| roots.contains(&entry.root)) {
            *found.entry(entry.root).or_default() |= !entry.is_deleted;
        }
        let Some(next) = page.next else { break };
        after = Some(next);
    }
    Ok((found, true))
}

/// Records those of these roots that are live. Each maps to a block that no member has.
pub(crate) async fn record_live<E: Env>(
    context: &ObjectContext<E>,
    lost: &BTreeMap<Cid, Cid>,
) -> Result<(), Fault> {
    let found = find_roots(context, &lost.keys().copied().collect()).await?;
    for (root, block) in lost.iter().filter(|(root, _)| found.get(root) == Some(&true)) {
        context.state.lost.record(*root, *block);
    }
    Ok(())
}

/// Fails if `root` is known to have a block that is still missing. A response can then be an error
/// instead of a body that breaks off.
///
/// # Errors
/// [`Kind::Corrupt`] if the block is lost, or [`Kind::Unavailable`] if a member did not respond.
pub async fn ensure_not_lost<E: Env>(context: &ObjectContext<E>, root: Root) -> Result<(), Fault> {
    let known = context.state.lost.roots().get(&root.cid()).copied();
    // A missing root fails the read by itself, unless the cache or another cluster has it.
    match known.filter(|block| *block != root.cid()) {
        Some(block) => diagnose(context, root, block).await.map_or(Ok(()), Err),
        None => Ok(()),
    }
}

/// Returns the error to report for a failed read of `block`, which is `root` or a descendant.
pub(crate) async fn explain<E: Env>(
    context: &ObjectContext<E>,
    root: Root,
    block: Cid,
    fault: Fault,
) -> Fault {
    if !matches!(fault.kind, Kind::NotFound | Kind::Unavailable | Kind::Corrupt) {
        return fault;
    }
    diagnose(context, root, block).await.unwrap_or(fault)
}

/// Like [`explain`], for a block that a client requested by CID. `above` is the path to it that the
/// client gave.
pub(crate) async fn explain_below<E: Env>(
    context: &ObjectContext<E>,
    above: &[Cid],
    block: Cid,
    fault: Fault,
) -> Fault {
    // Without this check, a client could declare any object lost.
    let children = above.iter().skip(1).chain([&block]);
    for (parent, child) in above.iter().zip(children) {
        let bytes = download::block(context, Root::Bare(*parent)).await;
        let node = bytes.ok().and_then(|bytes| Node::decode(&bytes, READ_LINKS_MAX).ok());
        if !node.is_some_and(|node| node.links.iter().any(|link| link.cid == *child)) {
            return fault;
        }
    }
    explain(context, Root::Bare(above.first().copied().unwrap_or(block)), block, fault).await
}

/// Returns an error if no reachable member has `block` although the metadata needs `root`.
async fn diagnose<E: Env>(context: &ObjectContext<E>, root: Root, block: Cid) -> Option<Fault> {
    let lost = &context.state.lost;
    let cid = root.cid();
    let presence = probe(context, &[block]).await.ok()?;
    if presence.holders.iter().any(Holders::can_read) {
        return None;
    }
    let is_named = matches!(root, Root::Named(_));
    let is_certain = presence.unreachable.is_empty();
    let is_live = if lost.roots().contains_key(&cid) || (is_named && !is_certain) {
        true
    } else {
        let pins = context.meta.read(Freshness::Local, move |state| query::pins_of(state, &cid, 1));
        if pins.await.ok()?.is_empty() {
            // Even a named root may have been purged since the read began.
            let roots = BTreeSet::from([cid]);
            let (found, is_final) =
                find_roots_within(context, &roots, READ_PAGES_MAX).await.ok()?;
            // Any client can request a bare CID that does not exist, so that starts no full search.
            if is_named && !is_final {
                lost.suspect(cid, block);
                return Some(suspected_loss(block));
            }
            *found.get(&cid)?
        } else {
            true
        }
    };
    if !is_certain {
        let names: Vec<String> = presence.unreachable.into_iter().take(NAMES_MAX).collect();
        let detail = format!(
            "cannot read block {block}: no reachable member has it; it may be on a failed disk, \
             or on a member that did not respond ({})",
            names.join(", ")
        );
        return Some(Fault::new(Kind::Unavailable, detail));
    }
    if is_live {
        lost.record(cid, block);
    }
    let detail = format!(
        "data loss: no member has an intact replica of block {block}; `shoal fsck` lists the \
         affected objects, and its --repair-from takes them from a copy"
    );
    Some(Fault::new(Kind::Corrupt, detail))
}

fn suspected_loss(block: Cid) -> Fault {
    let detail = format!(
        "cannot read block {block}: no member has an intact replica; unless the object was just \
         deleted, its data is lost; run `shoal fsck` to list the affected objects"
    );
    Fault::new(Kind::Unavailable, detail)
}
