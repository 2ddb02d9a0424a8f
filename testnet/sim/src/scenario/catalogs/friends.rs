//! Administrators who link clusters, remove friends and change the audience, and the check that a
//! cluster outside the audience gets nothing.

use std::sync::Arc;
use std::time::Duration;

use node_peer::federation::FriendLink;
use node_runtime::env::{Env as _, GuestProtocol, Net as _};
use node_services::meta::Freshness;
use protocol_base::invite::secret_hash;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{ClusterId, Prng};
use protocol_federation::catalog::parts::{BlockPath, PartsRequest};
use protocol_federation::catalog::{CatalogVersion, CopyRequest, OverlayRequest, OverlayResponse};
use protocol_metadata::metadata::friends::{self, Audience, FriendName, FriendOp};
use protocol_metadata::metadata::{AuditEntry, Op, SettingOp, Source, query};

use super::super::cluster::{Cluster, Host};
use super::clients::{self, OBJECTS, call, propose, read};
use crate::properties::Property;

/// Lifetime of an invitation. It exceeds any simulated clock error.
const TICKET_MILLIS: u64 = 7 * 24 * 3_600_000;
/// Mean pause between two actions, in milliseconds.
const MEAN_INTERVAL_MS: u64 = 700;

/// A cluster and its id, which is known even while all its peers are down.
#[derive(Clone, Debug)]
pub(super) struct Home {
    pub(super) id: ClusterId,
    pub(super) cluster: Arc<Cluster>,
}

impl Home {
    pub(super) fn of(cluster: &Arc<Cluster>) -> Option<Self> {
        let id = cluster.hosts().first()?.node()?.cluster();
        Some(Self { id, cluster: Arc::clone(cluster) })
    }

    pub(super) fn any_host(&self, prng: &mut Prng) -> Arc<Host> {
        let mut hosts = self.cluster.hosts();
        hosts.swap_remove(prng.index(hosts.len()).unwrap_or(0))
    }
}

/// Links two clusters by an invitation. A failure can leave only the inviter with a friend.
pub(super) async fn link(inviter: &Host, guest: &Host) -> Option<()> {
    let ticket = call(inviter, async |node| {
        node.new_friend_ticket(node.env().wall().after_millis(TICKET_MILLIS)).await
    });
    let ticket = ticket.await?;
    let secret_hash = secret_hash(&ticket.secret);
    let invite = FriendOp::Invite { secret_hash, expires: ticket.expires, name: None };
    propose(inviter, invite.into()).await?;
    let redeemed = call(guest, async move |node| node.redeem_friend_ticket(&ticket).await);
    let (key, roster) = redeemed.await.flatten()?;
    let name = FriendName::new(&format!("home-{}", key.cluster())).ok()?;
    propose(guest, FriendOp::Add { key, name, roster }.into()).await.map(drop)
}

/// Returns whether every peer of `home` reports that it reaches `other` as a friend.
pub(super) async fn is_linked(home: &Home, other: ClusterId) -> bool {
    for host in home.cluster.hosts() {
        let friend = read(&host, move |state| friends::query::friend(state, other)).await.flatten();
        let status = friend.zip(host.node()).map(|(friend, node)| node.friend_status(&friend));
        if status.is_none_or(|status| status.link != FriendLink::Direct) {
            return false;
        }
    }
    true
}

/// Changes and probes what `other` may get from `home`, until `until`.
pub(super) async fn run_administrator(home: Home, other: Home, mut prng: Prng, until: u64) {
    let clock = home.cluster.world.clock();
    while clock.nanos() < until {
        let host = home.any_host(&mut prng);
        let guest = other.any_host(&mut prng);
        let set_audience = |audience| propose(&host, Op::Setting(SettingOp::Audience(audience)));
        match prng.below(14) {
            0 => _ = set_audience(Audience::Everyone).await,
            1 | 2 => _ = set_audience(Audience::Friends).await,
            3 => _ = propose(&host, FriendOp::Remove { cluster: other.id }.into()).await,
            4 | 5 => _ = link(&host, &guest).await,
            6 => change_address(&home, &host, prng.chance(1, 2)).await,
            _ => {
                let request = any_request(&home, &mut prng);
                if let Some(response) = probe(&host, guest, other.id, &request).await {
                    let detail = format!("a stranger sent {request:?} and got {response:?}");
                    home.cluster.oracle.record_violation(Property::Permitted, detail);
                }
            }
        }
        clock.sleep(Duration::from_millis(prng.below(2 * MEAN_INTERVAL_MS))).await;
    }
}

/// Sets or clears the cluster's address, and compares the stored one with the accepted commands.
async fn change_address(home: &Home, host: &Host, is_set: bool) {
    let op = FriendOp::SetAddress { host: is_set.then(|| "home.example.net".to_owned()) };
    _ = propose(host, op.into()).await;
    let both = read(host, |state| {
        Ok((friends::query::address(state)?, query::audit_log(state, None, LIST_ROWS_MAX)?))
    });
    let Some((stored, log)) = both.await else { return };
    let accepted = log.into_iter().find_map(|entry| {
        let Op::Setting(SettingOp::Friend(FriendOp::SetAddress { host })) = entry.op else {
            return None;
        };
        Some(host)
    });
    if let Some(accepted) = accepted.filter(|accepted| *accepted != stored) {
        let detail = format!("the address is {stored:?}, but {accepted:?} was accepted last");
        home.cluster.oracle.record_violation(Property::Permitted, detail);
    }
}

fn any_request(home: &Home, prng: &mut Prng) -> OverlayRequest {
    let cluster = home.id;
    let root = home.cluster.oracle.record_content(&clients::key(prng.below(OBJECTS)).into());
    let copy = CopyRequest { cluster, since: CatalogVersion::default(), range: None, head: None };
    match prng.below(7) {
        6 => copy.to_overlay().unwrap_or(OverlayRequest::Heads),
        0 => OverlayRequest::Heads,
        1 => OverlayRequest::Changes { cluster, after: 0, has: None },
        2 => OverlayRequest::Summary { cluster, from: 0 },
        3 => OverlayRequest::Search { cluster, query: "buoy".to_owned(), limit: 10 },
        4 => OverlayRequest::Block { root, path: Vec::new() },
        _ => {
            OverlayRequest::Parts(PartsRequest::new(vec![BlockPath::new(root, Vec::new())], 0, 99))
        }
    }
}

/// Sends `request` from `guest` to `host`. Returns the response if it discloses anything although
/// `host` had applied the exclusion of the guest's cluster.
async fn probe(
    host: &Host,
    guest: Arc<Host>,
    guest_cluster: ClusterId,
    request: &OverlayRequest,
) -> Option<OverlayResponse> {
    let request = request.encode().ok()?;
    let peer = host.machine.peer().to_string();
    // This runs in the server's process, so that a restart with an older state cancels it.
    let disclosed = call(host, async move |node| {
        let audit_log = |state: &dyn Source| query::audit_log(state, None, LIST_ROWS_MAX);
        let before = node.meta().read(Freshness::Local, audit_log).await?;
        let response = call(&guest, async move |node| {
            let net = node.env().net();
            let mut addresses = net.strangers();
            addresses.retain(|address| address.ends_with(&peer));
            Ok(net.ask_guest(GuestProtocol::Overlay, addresses, request).await.ok())
        });
        let response = response.await.flatten();
        let after = node.meta().read(Freshness::Local, audit_log).await?;
        Ok(response.filter(|_| before == after && is_excluded(&before, guest_cluster)))
    });
    let (_, bytes) = disclosed.await??;
    OverlayResponse::decode(&bytes)
        .ok()
        .filter(|it| !matches!(it, OverlayResponse::NotFound | OverlayResponse::Busy { .. }))
}

/// Decides from the accepted commands, newest first, and not from the rows that the server reads.
fn is_excluded(log: &[AuditEntry], guest: ClusterId) -> bool {
    let mut audience = Audience::Everyone;
    let mut is_friend = false;
    for entry in log.iter().rev() {
        if let Op::Setting(SettingOp::Audience(new)) = entry.op {
            audience = new;
        } else if let Op::Setting(SettingOp::Friend(FriendOp::Add { key, .. })) = entry.op {
            is_friend |= key.cluster() == guest;
        } else if entry.op == Op::from(FriendOp::Remove { cluster: guest }) {
            is_friend = false;
        }
    }
    audience == Audience::Friends && !is_friend
}
