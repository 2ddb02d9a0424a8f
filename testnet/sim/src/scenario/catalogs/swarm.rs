//! Mirrors fetch a folder from a slow origin and from each other. One lies, one stalls and one leaves.
//!
//! Each honest mirror must converge on the origin's folder, and serve nothing that was withdrawn.
//! A private follower must serve nothing at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env as _, GuestProtocol, Net as _};
use parking_lot::Mutex;
use protocol_api::AddFollow;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, PeerId, Prng};
use protocol_federation::catalog::{OverlayRequest, OverlayResponse};
use protocol_federation::follow::{BlockState, FileState, MirrorRequest, MirrorResponse};
use protocol_metadata::metadata::{ObjectName, Op, Precondition, SettingOp, Source, query};

use super::super::cluster::{Cluster, Host};
use super::super::requests::{fetch, object_name};
use super::clients::{TIMEOUT, call, propose, put, read};
use super::follows::{add, file, root_of};
use super::friends::Home;
use crate::CrashKind;
use crate::net::Tamperer;
use crate::properties::Property;

/// The origin, the mirrors that lie, stall and leave, the private follower, and the honest mirrors.
pub(super) const PEERS: [usize; 8] = [1, 1, 1, 1, 1, 1, 1, 3];

const FILES: usize = 3;
const FILE_BYTES: usize = (3 << 20) + 1_000;
const UPLINK_BYTES_PER_S: u64 = 1 << 20;
const CONVERGENCE_TIMEOUT_S: u64 = 600;

/// Makes one mirror claim every block and send wrong bytes, and another promise blocks that it never sends.
#[derive(Debug, Default)]
pub(super) struct Cheats(Mutex<Option<(PeerId, PeerId)>>);

impl Tamperer for Cheats {
    fn response(&self, responder: PeerId, request: &Bytes, response: Bytes) -> Bytes {
        let altered = self.alter(responder, request, &response);
        altered.and_then(|it| it.encode().ok()).unwrap_or(response)
    }
}

impl Cheats {
    fn alter(&self, from: PeerId, request: &Bytes, response: &Bytes) -> Option<OverlayResponse> {
        let (liar, _) = self.0.lock().filter(|it| [it.0, it.1].contains(&from))?;
        let request = OverlayRequest::decode(request).ok()?;
        if let Some(MirrorRequest::Blocks { files, .. }) =
            MirrorRequest::from_overlay(&request).ok()?
        {
            let claim = if from == liar { BlockState::Stored } else { BlockState::Coming };
            let files =
                files.iter().map(|(_, blocks)| FileState::Partial(vec![claim; blocks.len()]));
            return MirrorResponse::Blocks(files.collect()).to_overlay().ok();
        }
        match (request, OverlayResponse::decode(response).ok()?) {
            (OverlayRequest::Parts(_), OverlayResponse::Block(body)) if from == liar => {
                let mut body = body.to_vec();
                *body.last_mut()? ^= 1;
                Some(OverlayResponse::Block(body.into()))
            }
            (OverlayRequest::Parts(_), _) => Some(OverlayResponse::Busy { retry_after_ms: 5_000 }),
            (_, _) => None,
        }
    }
}

struct Run {
    origin: Home,
    source: Arc<Host>,
    private: Arc<Host>,
    honest: Vec<Arc<Host>>,
    /// The origin's files, by their numbers.
    files: BTreeMap<usize, Cid>,
}

/// Returns the number of changes and of faults.
pub(super) async fn run(
    clusters: &[Arc<Cluster>],
    cheats: &Cheats,
    prng: &mut Prng,
) -> Option<(u64, u64)> {
    let world = &clusters[0].world;
    let mut hosts = Vec::from_iter(clusters.iter().map(|it| it.hosts()[0].clone()));
    let (followers, honest) = (hosts[1..].to_vec(), hosts.split_off(5));
    let [source, liar, staller, leaver, private] = hosts.try_into().ok()?;
    *cheats.0.lock() = Some((liar.machine.peer(), staller.machine.peer()));
    world.network().limit_uplink(source.machine.peer(), UPLINK_BYTES_PER_S);
    let origin = Home::of(&clusters[0])?;
    let mut run = Run { origin, source, private, honest, files: BTreeMap::new() };

    let ObjectName { bucket, key: prefix } = object_name("out/");
    let publish = SettingOp::PublishFolder { bucket: bucket.clone(), prefix, public: true };
    propose(&run.source, Op::Setting(publish)).await?;
    for number in 0..FILES {
        run.write(number, prng).await?;
    }
    run.watch(40).await;
    for host in &followers {
        let follow = AddFollow {
            cluster: run.origin.id.to_string(),
            from: format!("{bucket}/out"),
            to: format!("{bucket}/in"),
            max_bytes: 1 << 30,
            publish: !Arc::ptr_eq(host, &run.private),
            adopt: false,
            delete: true,
        };
        add(host, follow).await?;
    }
    run.watch(2 + prng.below(8)).await;
    leaver.crash(CrashKind::Power);
    run.converge(prng).await?;

    // The mirrors have part of the first file when it is withdrawn.
    run.write(FILES, prng).await?;
    run.watch(2 + prng.below(4)).await;
    let mut withdrawn = Vec::new();
    for number in [FILES, prng.index(FILES)?] {
        let ObjectName { bucket, key } = file("out", number);
        let delete = Op::Delete { bucket, key, precondition: Precondition::default() };
        propose(&run.source, delete).await?;
        withdrawn.extend(run.files.remove(&number));
    }
    run.watch(30).await;
    run.converge(prng).await?;
    for host in &run.honest {
        run.expect_service(host, &withdrawn, false).await;
        run.expect_service(host, &Vec::from_iter(run.files.values().copied()), true).await;
    }
    Some((FILES as u64 + 3, 3))
}

impl Run {
    fn violate(&self, property: Property, detail: String) {
        self.origin.cluster.oracle.record_violation(property, detail);
    }

    async fn write(&mut self, number: usize, prng: &mut Prng) -> Option<()> {
        // The line's length is odd, so no two blocks are equal.
        let line = format!("{:020}\n", prng.next_u64());
        let bytes = Bytes::from(line.repeat(FILE_BYTES / line.len()));
        self.files.insert(number, self.origin.cluster.oracle.record_content(&bytes));
        put(&self.source, file("out", number), bytes, false).await.then_some(())
    }

    async fn watch(&self, seconds: u64) {
        for _ in 0..seconds {
            self.origin.cluster.world.clock().sleep(Duration::from_secs(1)).await;
            let roots = Vec::from_iter(self.files.values().copied());
            self.expect_service(&self.private, &roots, false).await;
        }
    }

    /// Waits until each honest mirror has exactly the origin's files, and reads them.
    async fn converge(&self, prng: &mut Prng) -> Option<()> {
        let mut checks = 0..CONVERGENCE_TIMEOUT_S;
        for host in &self.honest {
            while !self.is_equal(host).await {
                checks.next()?;
                self.watch(1).await;
            }
            for &root in self.files.values() {
                let (oracle, mut prng) = (self.origin.cluster.oracle.clone(), prng.fork());
                let bytes = oracle.content(&root)?;
                let fetched = host.call(TIMEOUT, async move |node| {
                    fetch(&node, &oracle, root, &bytes, ByteRange::default(), &mut prng).await
                });
                if fetched.await != Some(Ok(())) {
                    self.violate(Property::Readable, format!("a mirror cannot read {root}"));
                }
            }
        }
        Some(())
    }

    async fn is_equal(&self, host: &Host) -> bool {
        let mut is_equal = true;
        for number in 0..=FILES {
            let ObjectName { bucket, key } = file("in", number);
            let versions = move |state: &dyn Source| query::versions(state, &bucket, &key, None, 9);
            let Some(versions) = read(host, versions).await else { return false };
            let original = self.files.get(&number).copied();
            if original.is_some() && versions.iter().any(|it| it.is_delete_marker()) {
                self.violate(Property::Kept, format!("a mirror deleted file {number}"));
            }
            is_equal &= versions.first().and_then(root_of) == original;
        }
        is_equal
    }

    /// Checks whether `holder` gives a stranger the first block of each root.
    async fn expect_service(&self, holder: &Host, roots: &[Cid], is_expected: bool) {
        for &root in roots {
            let request = OverlayRequest::Block { root, path: Vec::new() }.encode();
            let peer = holder.machine.peer().to_string();
            let response = call(&self.source, async move |node| {
                let (net, request) = (node.env().net(), request.unwrap_or_default());
                let mut addresses = net.strangers();
                addresses.retain(|address| address.ends_with(&peer));
                Ok(net.ask_guest(GuestProtocol::Overlay, addresses, request).await.ok())
            });
            let response =
                response.await.flatten().and_then(|it| OverlayResponse::decode(&it.1).ok());
            match (matches!(response, Some(OverlayResponse::Block(_))), is_expected) {
                (true, false) => {
                    self.violate(Property::Permitted, format!("a follower served {root}"))
                }
                (false, true) => self.violate(Property::Heals, format!("a mirror withheld {root}")),
                (true, true) | (false, false) => {}
            }
        }
    }
}
