//! Has every peer send a test message, because any of them may have to send an alert.

use std::time::Duration;

use futures::future::join_all;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::calls::{AlertOutcome, TestAlert};
use protocol_api::alerts::{AlertTest, Message, Sent};
use protocol_api::doctor::text::name;
use protocol_api::{PeerStatus, Status};
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId};

use super::send::{Attempt, SEND_TIMEOUT, send};
use super::{record, stored};
use crate::monitor::cluster;
use crate::monitor::findings::Assessor;

/// Longer than a peer waits for the leader and the receiver.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The most characters of the mail server's responses that a test shows.
const RESPONSE_CHARS_MAX: usize = 600;

pub(crate) async fn test_everywhere(
    node: &Node<RealEnv>,
    status: &Status,
    receiver: u64,
) -> Vec<AlertTest> {
    let test = async |member: &PeerStatus| {
        let (is_sent, reason) = match ask(node, member, receiver).await {
            Ok(failure) => (Some(failure.is_none()), failure),
            Err(reason) => (None, Some(reason)),
        };
        AlertTest { machine: name(&member.peer).to_owned(), is_sent, reason }
    };
    join_all(status.peers.iter().map(test)).await
}

async fn ask(node: &Node<RealEnv>, member: &PeerStatus, receiver: u64) -> AlertOutcome {
    let peer = member.peer.peer_id.parse::<PeerId>().ok().filter(|_| member.reachable);
    let peer = peer.ok_or("it is offline")?;
    let reply = if peer == node.peers().view().own() {
        node.env().in_time(TIMEOUT, node.peers().stats().test_alert(receiver)).await
    } else {
        node.objects().rpc.call(peer, Class::Control, TestAlert(receiver), TIMEOUT).await
    };
    reply.map_err(|fault| fault.detail)?
}

/// Sends this peer's test message.
pub(super) async fn serve(assessor: &Assessor, receiver: u64) -> AlertOutcome {
    send_own(assessor, receiver).await.map_err(|fault| fault.detail)
}

async fn send_own(assessor: &Assessor, id: u64) -> Result<Option<String>, Fault> {
    let node = &assessor.node;
    let receiver = stored(node).await?.into_iter().find(|(it, _)| *it == id);
    let unknown = || Fault::new(Kind::NotFound, "it has not learned of this receiver yet");
    let (_, receiver) = receiver.ok_or_else(unknown)?;
    let cluster = cluster(node).await?;
    let peers = cluster.peers.into_iter().map(|peer| PeerStatus { peer, ..PeerStatus::default() });
    let message = Message::test(&Status {
        cluster_name: cluster.name,
        peer_id: node.peers().view().own().to_string(),
        peers: peers.collect(),
        ..Status::default()
    });
    let Attempt { sent, responses } = send(node.env(), &receiver, &message, SEND_TIMEOUT).await;
    record(assessor, id, &message, &sent).await;
    let (Sent::Partly(reason, _) | Sent::Failed(reason) | Sent::Refused(reason)) = sent else {
        return Ok(None);
    };
    let responses = responses.iter().flat_map(|response| "; ".chars().chain(response.chars()));
    Ok(Some(reason + &responses.take(RESPONSE_CHARS_MAX).collect::<String>()))
}
