//! Lets an offline command ask the running members of a cluster about its state.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use futures::{StreamExt, stream};
use node_drivers::net::{NetSettings, RealNet};
use node_peer::cluster::{PROBE_TIMEOUT, Probe, all_members, send_probe};
use node_runtime::env::SecretKey;
use protocol_base::address::for_ticket;
use protocol_base::invite::{Ticket, secret_hash};
use protocol_metadata::backup::Rows;
use protocol_metadata::metadata::Member;
use tokio::time::timeout;

use super::{print_line, random};

/// Members that are probed at once. With all their addresses, they fit the network's request queue.
const CONCURRENT_MEMBERS: usize = 16;
const CONNECTIONS_MAX: u32 = 1024;

/// Starts a network that only dials, under a temporary identity.
pub(super) fn start_network() -> anyhow::Result<RealNet> {
    let key = SecretKey::from_bytes(random());
    let settings = NetSettings { connections_max: CONNECTIONS_MAX, ..NetSettings::new(key) };
    RealNet::start(&settings).context("cannot contact the cluster's members")
}

/// Returns whether a member says that the ticket's cluster has peers that encrypt their data.
pub(super) async fn has_encryption(ticket: &Ticket) -> anyhow::Result<bool> {
    let net = start_network()?;
    let _stop = net.stop_on_drop();
    let probe = Probe::Ticket(secret_hash(&ticket.secret));
    let response = timeout(PROBE_TIMEOUT, send_probe(&net, ticket.addresses.clone(), probe)).await;
    Ok(matches!(response, Ok(Ok(Some(response))) if response.has_encryption))
}

/// Returns the members among some rows of a backup.
pub(super) fn members_in(rows: &Rows) -> anyhow::Result<Vec<Member>> {
    Ok(all_members(&rows.iter().cloned().collect::<BTreeMap<_, _>>())?)
}

/// Names the members that still run, before a recovery.
///
/// If they may have a quorum, it refuses to recover a directory that `was_member`. A restore into a
/// new directory goes ahead, because that is how an operator tests a backup.
pub(super) async fn check_stopped(members: &[Member], was_member: bool) -> anyhow::Result<()> {
    let net = &start_network()?;
    let _stop = net.stop_on_drop();
    let probes = stream::iter(members).map(|member| async move {
        let addresses = for_ticket(&[(member.peer, &member.addresses)]);
        let request = send_probe(net, addresses, Probe::Member(member.raft_id));
        let response = timeout(PROBE_TIMEOUT, request).await.ok()?.ok()?;
        Some((member.name.as_str(), response.is_none_or(|it| it.has_quorum)))
    });
    let responses: Vec<_> = probes.buffered(CONCURRENT_MEMBERS).collect().await;
    let (names, may_have_quorum): (Vec<&str>, Vec<bool>) = responses.into_iter().flatten().unzip();
    if names.is_empty() {
        return Ok(());
    }
    let names = names.join(", ");
    ensure!(
        !was_member || !may_have_quorum.contains(&true),
        "the cluster is still running on {names}, and a recovery would split it in two. Nothing was \
         changed. If this peer was removed or its metadata is damaged, start it with --rejoin \
         TICKET. To recover all the same, stop those peers first"
    );
    print_line(&format!(
        "Warning: the cluster is still running on {names}. Stop those peers before you start this \
         one, or keep it off their network.\n"
    ))
}
