//! A reader that cannot reach an origin gets its catalog from two holders, one of which lies.
//!
//! In each round the origin changes its catalog, and is then switched off. The reader must only
//! ever hold a version that the origin published, and must reach the newest one that the honest holder
//! has. Finally the origin narrows its audience, after which nobody may pass its catalog on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env as _, GuestProtocol, Net as _};
use parking_lot::Mutex;
use protocol_base::format::Blob;
use protocol_base::{ClusterId, PeerId, Prng};
use protocol_federation::catalog::{
    CatalogVersion, CopyRequest, CopyResponse, Entry, OverlayRequest, OverlayResponse, Reachability,
};
use protocol_metadata::metadata::friends::Audience;
use protocol_metadata::metadata::{Op, SettingOp};

use super::super::cluster::{Cluster, Host};
use super::super::requests::object_name;
use super::checker::published_by;
use super::clients::{OBJECTS, call, propose, put, set_public};
use super::friends::{Home, link};
use crate::CrashKind;
use crate::net::Tamperer;
use crate::properties::Property;

/// The sizes of the origin, the honest holder, the liar and the reader.
pub(super) const PEERS: [usize; 4] = [1, 1, 1, 3];

/// Simulated gossip is not forwarded, so the reader needs a head sync with the right peer.
const CONVERGENCE_TIMEOUT_S: u64 = 900;

#[derive(Clone, Copy, Debug)]
enum Lie {
    Omit,
    Add,
    Replace,
    /// Sends the first digest and range that the origin ever served.
    Replay,
}

/// Alters one peer's copies of one catalog.
#[derive(Debug, Default)]
pub(super) struct Liar {
    /// The lying peer, the catalog and the current lie.
    lie: Mutex<Option<(PeerId, ClusterId, Lie)>>,
    /// The first response for each catalog's digest, and for its range.
    first: Mutex<BTreeMap<(ClusterId, bool), Bytes>>,
}

impl Tamperer for Liar {
    fn response(&self, responder: PeerId, request: &Bytes, response: Bytes) -> Bytes {
        self.alter(responder, request, &response).unwrap_or(response)
    }
}

impl Liar {
    fn alter(&self, responder: PeerId, request: &Bytes, response: &Bytes) -> Option<Bytes> {
        let request = CopyRequest::from_overlay(&OverlayRequest::decode(request).ok()?).ok()??;
        let mut copy = CopyResponse::from_overlay(&OverlayResponse::decode(response).ok()?)?;
        let kind = (request.cluster, request.range.is_some());
        let first = self.first.lock().entry(kind).or_insert_with(|| response.clone()).clone();
        let (.., lie) =
            self.lie.lock().filter(|it| (it.0, it.1) == (responder, request.cluster))?;
        if let Lie::Replay = lie {
            return Some(first);
        }
        let added = &mut copy.changes.as_mut()?.added;
        let last = Entry::decode(&added.pop()?.0).ok()?;
        let forged = Entry { key: object_name("forged").key, ..last.clone() };
        let entries = match lie {
            Lie::Add => vec![last.clone(), Entry { sequence: last.sequence + 1_000, ..forged }],
            Lie::Replace => vec![Entry { sequence: last.sequence + 1_000, ..forged }],
            Lie::Omit | Lie::Replay => Vec::new(),
        };
        added.extend(entries.iter().map(|entry| Blob(entry.bytes())));
        copy.to_overlay().ok()?.encode().ok()
    }
}

struct Run {
    origin: Home,
    readers: Vec<Arc<Host>>,
    /// The versions that were published to everyone, by their sequence numbers.
    versions: BTreeSet<BTreeSet<u64>>,
}

/// Runs the rounds, and returns the number of changes and of faults.
pub(super) async fn run(
    clusters: &[Arc<Cluster>],
    liar: &Liar,
    prng: &mut Prng,
) -> Option<(u64, u64)> {
    let (world, network) = (&clusters[0].world, clusters[0].world.network());
    let [source, holder, lying] = [0, 1, 2].map(|at: usize| clusters[at].hosts()[0].clone());
    let origin = Home::of(&clusters[0])?;
    let mut run = Run { origin, readers: clusters[3].hosts(), versions: BTreeSet::new() };
    let readers = run.readers.clone();
    let pairs = |host: &Host| {
        Vec::from_iter(readers.iter().map(|it| (it.machine.peer(), host.machine.peer())))
    };
    let first = run.publish().await?;
    run.wait(&readers, &first).await?;
    pairs(&source).into_iter().for_each(|(one, other)| network.cut(world, one, other));
    let mut lies = [Lie::Omit, Lie::Add, Lie::Replace, Lie::Replay];
    prng.shuffle(&mut lies);
    for (round, lie) in (0..).zip(lies) {
        *liar.lie.lock() = Some((lying.machine.peer(), run.origin.id, lie));
        pairs(&holder).into_iter().for_each(|(one, other)| network.cut(world, one, other));
        let name = object_name(&format!("round {round}"));
        put(&source, name, Bytes::from_static(b"new"), true).await.then_some(())?;
        run.publish().await?;
        set_public(&source, prng.below(OBJECTS), false).await.then_some(())?;
        let latest = run.publish().await?;
        run.wait(&[Arc::clone(&holder), Arc::clone(&lying)], &latest).await?;
        source.crash(CrashKind::Power);
        // The reader hears only from the liar for a while.
        run.watch(60 + prng.below(60)).await;
        pairs(&holder).into_iter().for_each(|(one, other)| network.restore(world, one, other));
        run.wait(&readers, &latest).await?;
        source.boot();
        run.watch(15).await;
    }

    let set_audience =
        async |host: &Host, it| propose(host, Op::Setting(SettingOp::Audience(it))).await;
    run.expect_service(&holder, true, "a public catalog").await;
    set_audience(&holder, Audience::Friends).await?;
    run.expect_service(&holder, false, "a catalog although its own audience is friends").await;
    set_audience(&holder, Audience::Everyone).await?;
    link(&source, &lying).await?;
    set_audience(&source, Audience::Friends).await?;
    put(&source, object_name("for friends"), Bytes::from_static(b"ours"), true)
        .await
        .then_some(())?;
    run.wait(std::slice::from_ref(&lying), &published_by(&run.origin.cluster).await?).await?;
    run.watch(5).await;
    run.expect_service(&holder, false, "a catalog whose origin has narrowed its audience").await;
    run.expect_service(&lying, false, "a friend's catalog").await;
    run.watch(90).await;
    Some((3 * lies.len() as u64, lies.len() as u64))
}

impl Run {
    fn violate(&self, property: Property, detail: String) {
        self.origin.cluster.oracle.record_violation(property, detail);
    }

    /// Records the origin's current version, and returns it.
    async fn publish(&mut self) -> Option<BTreeSet<u64>> {
        let version = published_by(&self.origin.cluster).await?;
        self.versions.insert(version.clone());
        Some(version)
    }

    /// Waits until `hosts` have exactly these entries.
    async fn wait(&self, hosts: &[Arc<Host>], entries: &BTreeSet<u64>) -> Option<()> {
        for _ in 0..CONVERGENCE_TIMEOUT_S {
            if hosts.iter().all(|host| host.entries_of(self.origin.id).as_ref() == Ok(entries)) {
                return Some(());
            }
            self.watch(1).await;
        }
        self.violate(Property::Heals, format!("a peer never got the entries {entries:?}"));
        None
    }

    /// Checks the readers once a second.
    async fn watch(&self, seconds: u64) {
        for _ in 0..seconds {
            self.origin.cluster.world.clock().sleep(Duration::from_secs(1)).await;
            // Before the first change, readers may have any of the versions that filled the catalog.
            for reader in self.readers.iter().filter(|_| self.versions.len() > 1) {
                let held = reader.entries_of(self.origin.id).unwrap_or_default();
                if !self.versions.contains(&held) {
                    self.violate(Property::Genuine, format!("the reader has entries {held:?}"));
                }
                let known = reader.node().map(|node| node.catalogs().known()).unwrap_or_default();
                if known.iter().any(|known| known.reach == Reachability::Banned) {
                    self.violate(Property::Heals, "a holder's lie got a cluster banned".to_owned());
                }
            }
        }
    }

    /// Checks whether `holder` gives a reader the origin's digest.
    async fn expect_service(&self, holder: &Host, is_expected: bool, what: &str) {
        let since = CatalogVersion::default();
        let request = CopyRequest { cluster: self.origin.id, since, range: None, head: None };
        let request = request.to_overlay().ok().and_then(|it| it.encode().ok()).unwrap_or_default();
        let peer = holder.machine.peer().to_string();
        let response = call(&self.readers[0], async move |node| {
            let mut addresses = node.env().net().strangers();
            addresses.retain(|address| address.ends_with(&peer));
            Ok(node.env().net().ask_guest(GuestProtocol::Overlay, addresses, request).await.ok())
        });
        let response = response.await.flatten().and_then(|it| OverlayResponse::decode(&it.1).ok());
        match (response, is_expected) {
            (Some(OverlayResponse::Block(_)), true) | (Some(OverlayResponse::NotFound), false) => {}
            (_, true) => self.violate(Property::Heals, format!("a holder did not serve {what}")),
            (_, false) => self.violate(Property::Permitted, format!("a holder offered {what}")),
        }
    }
}
