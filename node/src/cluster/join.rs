//! Both sides of joining a cluster with a ticket.
//!
//! The metadata state machine validates the ticket, so all peers reach the same decision.

use std::time::Duration;

use protocol::invite::{
    JoinRequest, Ticket, WELCOME_PEERS_MAX, Welcome, decode_answer, encode_answer, secret_hash,
};
use protocol::metadata::{Actor, DisplayName, Member, MemberState, Op, Outcome, query};
use protocol::{ClusterId, Fault, Kind, PeerId};
use tokio::sync::mpsc;
use tracing::{info, warn};

use crate::env::{Env, GuestProtocol, GuestQuestion, Net};
use crate::log_limiter::LogLimiter;
use crate::meta::{Freshness, Meta};

/// Timeout for committing a new member.
const JOIN_TIMEOUT: Duration = Duration::from_secs(8);

/// Join attempts and the delay between them. The cluster may be electing a leader.
const JOIN_ATTEMPTS: u32 = 5;
/// See [`JOIN_ATTEMPTS`].
const JOIN_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Sends a join request to the peers in the ticket.
///
/// # Errors
/// The cluster's rejection, or [`Kind::Unavailable`] if none of those peers responds.
pub(crate) async fn request_join<E: Env>(
    env: &E,
    ticket: &Ticket,
    request: &JoinRequest,
) -> Result<Welcome, Fault> {
    let question = request.encode();
    let mut last = Fault::new(Kind::Unavailable, "no peer in the ticket was contacted");
    for attempt in 0..JOIN_ATTEMPTS {
        if attempt > 0 {
            env.sleep_until(env.now().after(JOIN_RETRY_DELAY)).await;
        }
        match env
            .net()
            .ask_guest(GuestProtocol::Join, ticket.addresses.clone(), question.clone())
            .await
        {
            Ok((_, answer)) => match decode_answer(&answer) {
                Err(fault) if matches!(fault.kind, Kind::Unavailable | Kind::Busy) => last = fault,
                decided => return decided,
            },
            Err(error) => {
                let at = ticket.addresses.join(", ");
                let detail = format!(
                    "cannot reach any peer in the ticket ({at}): {error}; check that one is running and reachable"
                );
                last = Fault::new(Kind::Unavailable, detail);
            }
        }
    }
    Err(last)
}

/// Serves join requests one at a time until the network stops.
pub(crate) async fn serve_joins<E: Env>(
    env: E,
    meta: Meta<E>,
    cluster: ClusterId,
    mut requests: mpsc::Receiver<GuestQuestion>,
) {
    let mut limiter = LogLimiter::new();
    while let Some(GuestQuestion { from, question, answer }) = requests.recv().await {
        let outcome = admit(&meta, cluster, from, &question).await;
        match &outcome {
            Ok(_) => info!(peer = %from, "peer joined"),
            // Non-members can trigger this message, so it is rate-limited.
            Err(fault) if limiter.may_log(from, env.now()) => {
                warn!(peer = %from, err = %fault, "join request rejected");
            }
            Err(_) => {}
        }
        // If the requester has disconnected, its retry gets the same response.
        drop(answer.send(encode_answer(&outcome)));
    }
}

async fn admit<E: Env>(
    meta: &Meta<E>,
    cluster: ClusterId,
    from: PeerId,
    question: &[u8],
) -> Result<Welcome, Fault> {
    let request = JoinRequest::decode(question)?;
    if request.cluster != cluster {
        return Err(Fault::new(
            Kind::Denied,
            format!(
                "the ticket is for cluster {}, but this peer belongs to cluster {cluster}",
                request.cluster
            ),
        ));
    }
    let name = DisplayName::new(&request.name)
        .map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    let member = Member {
        raft_id: request.raft_id,
        peer: from,
        name,
        zone: request.zone,
        capacity_bytes: request.capacity_bytes,
        addresses: request.addresses,
        state: MemberState::Active,
        joined: protocol::WallTime::default(),
    };
    let op = Op::Join { secret_hash: secret_hash(&request.secret), member };
    let outcome = meta.propose(op, Actor::System, JOIN_TIMEOUT).await?;
    if !matches!(outcome, Outcome::Joined { .. }) {
        return Err(Fault::new(Kind::Internal, "unexpected result type for a metadata command"));
    }
    let (settings, members) = meta
        .read(Freshness::Local, |state| {
            Ok((query::settings(state)?, query::members(state, None, WELCOME_PEERS_MAX + 1)?))
        })
        .await?;
    let peers = members.into_iter().filter(|member| member.peer != from);
    let peers =
        peers.map(|member| (member.peer, member.addresses)).take(WELCOME_PEERS_MAX).collect();
    let cluster_name = settings.map(|settings| settings.name.to_string()).unwrap_or_default();
    Ok(Welcome { cluster_name, peers })
}
