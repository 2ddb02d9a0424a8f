//! Checks which peers store a version's replicas and fragments, by reading their devices.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_services::meta::Freshness;
use protocol_base::dag::pb::Node;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::placement::{Partition, Placement};
use protocol_base::{Cid, Codec, OwnerId};
use protocol_metadata::metadata::query::{self, ContentName};
use protocol_metadata::metadata::{Source, SourceError, UploadForm};

use super::cluster::{Cluster, Host};
use crate::properties::fragments;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A leaf is coded if it has `k` times this size.
const PIECE_BYTES_MIN: u64 = 64 << 10;

/// The content of a version or a pin.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holding {
    pub(super) upload: OwnerId,
    pub(super) root: Cid,
    pub(super) size: u64,
    pub(super) manifest: Option<Cid>,
    /// The class of its bucket.
    pub(super) class: StorageClass,
}

impl Holding {
    /// Returns the key under which the class stores each block.
    fn keys(&self, cluster: &Cluster) -> Result<BTreeSet<Cid>, String> {
        let is_coded = |bytes: u64| {
            self.class.coding().is_some_and(|it| bytes >= it.needed() as u64 * PIECE_BYTES_MIN)
        };
        let key = |(cid, bytes): (Cid, u64)| match cid.codec() == Codec::Raw && is_coded(bytes) {
            true => cid.in_class(self.class),
            false => cid,
        };
        Ok(blocks(cluster, self.root, self.size)?
            .into_iter()
            .map(key)
            .chain(self.manifest)
            .collect())
    }

    /// Checks that `k + m` peers have synced and referenced a fragment of each coded leaf, and that
    /// the other blocks survive as many losses. A peer that `is_rebuilt` has lost its references.
    /// `lost_disks` peers may have confirmed their part before they were destroyed.
    pub(super) fn check_durable(
        &self,
        cluster: &Cluster,
        is_rebuilt: impl Fn(&Host) -> bool,
        lost_disks: usize,
    ) -> Result<(), String> {
        let keys = self.keys(cluster)?;
        let losses = keys.iter().find_map(|key| key.class().coding()).map_or(0, |it| it.spare());
        for key in keys {
            let held = |host: &Arc<Host>| {
                let (device, mut copies) =
                    (host.machine.device(), host.machine.device().synced_copies(&key));
                // The index may lag behind the record, but only until the peer has started.
                let is_replayed = copies.iter().any(|copy| copy.owner == Some(self.upload))
                    && (host.node().is_none() || device.keys_of(self.upload).contains(&key));
                let is_referenced = is_replayed
                    || device.has_synced_reference(&key, self.upload)
                    || is_rebuilt(host);
                copies.pop().filter(|_| is_referenced).map(|copy| copy.bytes)
            };
            let copies: Vec<Bytes> = cluster.hosts().iter().filter_map(held).collect();
            let wanted = key.class().coding().map_or(losses + 1, |coding| coding.holders());
            if copies.len() + lost_disks < wanted {
                return Err(format!("{key} is durable on {} of {wanted} peers", copies.len()));
            }
            check_fragments(key, &copies)?;
        }
        Ok(())
    }

    /// Checks that each block is synced as a replica, or as all fragments of one of `codings`.
    pub(super) fn check_mixed(
        &self,
        cluster: &Cluster,
        codings: &BTreeSet<Coding>,
        lost_disks: usize,
    ) -> Result<(), String> {
        let hosts = cluster.hosts();
        let synced = |key: Cid| hosts.iter().filter(|host| is_intact(host, &key)).count();
        for cid in blocks(cluster, self.root, self.size)?.into_keys() {
            let is_complete = |coding: &Coding| {
                synced(cid.in_class(StorageClass::Coded(*coding))) + lost_disks >= coding.holders()
            };
            if synced(cid) == 0 && !codings.iter().any(is_complete) {
                return Err(format!("{cid} has neither a replica nor all its fragments"));
            }
        }
        Ok(())
    }

    /// Checks that exactly the assigned peers reference each block, and only in the class's form.
    fn check_placed(&self, cluster: &Cluster, placement: &Placement) -> Result<(), String> {
        let (keys, hosts) = (self.keys(cluster)?, cluster.hosts());
        let mut copies: BTreeMap<Cid, Vec<Bytes>> = BTreeMap::new();
        let wanted = |key: &Cid| match key.class().coding() {
            Some(coding) => coding.holders(),
            None => placement.topology().copies().get(),
        };
        for host in &hosts {
            let (device, peer, number) = (host.machine.device(), host.machine.peer(), host.number);
            let is_assigned = |key: &Cid| match key.class().coding() {
                Some(it) => placement.fragment_holders(Partition::of(key), it).contains(&peer),
                None => placement.replica_set(Partition::of(key)).any(|it| it == peer),
            };
            let held = device.keys_of(self.upload);
            if let Some(key) = held.iter().find(|key| !keys.contains(key) || !is_assigned(key)) {
                return Err(format!("n{number} has a surplus reference to {key}"));
            }
            for key in keys.iter().filter(|key| is_assigned(key)) {
                let copy = device.synced_copies(key).pop();
                let copy = copy.filter(|_| held.contains(key) && device.is_indexed(key));
                copies
                    .entry(*key)
                    .or_default()
                    .push(copy.ok_or(format!("n{number} lacks {key}"))?.bytes);
            }
        }
        let zones: BTreeSet<_> = placement.topology().peers().iter().map(|it| &it.zone).collect();
        for key in keys {
            let used: BTreeSet<_> = holders(cluster, &key).iter().map(|host| host.zone()).collect();
            if used.len() < zones.len().min(wanted(&key)) {
                return Err(format!("{key} is in only {} of {} zones", used.len(), zones.len()));
            }
            let copies = copies.remove(&key).unwrap_or_default();
            if copies.len() < wanted(&key) {
                return Err(format!("{key} is assigned to only {} peers", copies.len()));
            }
            check_fragments(key, &copies)?;
        }
        Ok(())
    }
}

fn check_fragments(key: Cid, copies: &[Bytes]) -> Result<(), String> {
    let Some(coding) = key.class().coding() else { return Ok(()) };
    fragments::check(key.block(), coding.needed(), copies).map_err(|why| format!("{key}: {why}"))
}

/// Returns the blocks of a file. Each leaf comes with its size.
pub fn blocks(cluster: &Cluster, root: Cid, size: u64) -> Result<BTreeMap<Cid, u64>, String> {
    let (mut found, mut pending) = (BTreeMap::new(), vec![(root, size)]);
    while let Some((cid, bytes)) = pending.pop() {
        if found.insert(cid, bytes).is_some() || cid.codec() == Codec::Raw {
            continue;
        }
        let copy =
            cluster.hosts().iter().find_map(|host| host.machine.device().synced_copies(&cid).pop());
        let copy = copy.ok_or(format!("no peer has synced node {cid}"))?;
        let node = Node::decode(&copy.bytes, usize::MAX).map_err(|error| error.to_string())?;
        pending.extend(node.links.iter().map(|link| (link.cid, link.dag_bytes)));
    }
    Ok(found)
}

/// Returns the peers whose index lists a block or a fragment key.
pub fn holders(cluster: &Cluster, key: &Cid) -> Vec<Arc<Host>> {
    cluster.hosts().into_iter().filter(|host| host.machine.device().is_indexed(key)).collect()
}

/// Returns whether a peer's disk has an intact copy under a key.
pub fn is_intact(host: &Host, key: &Cid) -> bool {
    !host.machine.device().synced_copies(key).is_empty()
}

/// Checks that every version is in its bucket's class and on its assigned peers, and that pins have
/// no fragments.
pub async fn check_settled(cluster: &Cluster) -> Result<(), String> {
    let via = cluster.hosts().into_iter().find(|host| host.node().is_some());
    let list = async |node: node_peer::Node<_>| {
        let listing = node.meta().read(Freshness::Latest, list).await?;
        Ok((listing, Arc::clone(node.peers().view().placement())))
    };
    let response = via.ok_or("no peer is running")?.call(TIMEOUT, list).await;
    let (listing, placement) =
        response.ok_or("a peer does not respond")?.map_err(|it| it.detail)?;
    for (name, holding, form) in &listing.versions {
        let checked = match *form == UploadForm::Uniform(holding.class.for_size(holding.size)) {
            true => holding.check_placed(cluster, &placement),
            false => Err(format!("its form is {form:?} instead of {}", holding.class)),
        };
        checked.map_err(|why| format!("{name}, upload {}: {why}", holding.upload))?;
    }
    if listing.pending != (0, 0) {
        return Err(format!("all is converted, but {:?} is counted as pending", listing.pending));
    }
    for pin in listing.pins {
        let has_fragment =
            |host: &&Arc<Host>| host.machine.device().keys_of(pin).iter().any(Cid::is_fragment);
        if let Some(host) = cluster.hosts().iter().find(has_fragment) {
            return Err(format!("n{} keeps fragments for the pin with upload {pin}", host.number));
        }
    }
    Ok(())
}

#[derive(Debug)]
struct Listing {
    versions: Vec<(String, Holding, UploadForm)>,
    /// Empty after a recovery, when another upload's fragments may be all that a pin has.
    pins: Vec<OwnerId>,
    /// The versions and bytes that wait for conversion.
    pending: (u64, u64),
}

fn list(state: &dyn Source) -> Result<Listing, SourceError> {
    let (mut versions, mut pins) = (Vec::new(), Vec::new());
    for entry in query::contents(state, None, None, (LIST_ROWS_MAX, u64::MAX))?.entries {
        let ContentName::Version { name, version, .. } = &entry.name else {
            pins.push(entry.upload);
            continue;
        };
        let holding = Holding {
            upload: entry.upload,
            root: entry.root,
            size: entry.size,
            manifest: query::roots_of(state, &entry)?.manifest,
            class: query::bucket_class(state, &name.bucket)?.class,
        };
        let name = format!("version {version} of {}/{}", name.bucket, name.key);
        versions.push((name, holding, query::upload_form(state, entry.upload)?));
    }
    if query::recovery(state)?.is_some() {
        pins.clear();
    }
    Ok(Listing { versions, pins, pending: query::pending_totals(state)? })
}
