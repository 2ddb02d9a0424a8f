//! Sends and serves [`Probe`] requests.

use std::time::Duration;

use futures::future::select_ok;
use node_runtime::env::{Env, GuestProtocol, Net};
use node_services::meta::{Freshness, Meta};
use protocol_base::address::for_ticket;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Source, query};

use super::{Probe, ProbeResponse, all_members};

/// How long to wait for a response, including the time to connect over a distant link.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a probe to all addresses at once, and returns the first response. That is `None` if the
/// peer refuses the probe or is too old for it.
///
/// # Errors
/// [`Kind::Unavailable`] if no peer responds.
pub async fn send_probe(
    net: &impl Net,
    addresses: Vec<String>,
    probe: Probe,
) -> Result<Option<ProbeResponse>, Fault> {
    let unreachable = || Fault::new(Kind::Unavailable, "no member responded");
    if addresses.is_empty() {
        return Err(unreachable());
    }
    let requests = addresses
        .into_iter()
        .map(|address| Box::pin(net.ask_guest(GuestProtocol::Join, vec![address], probe.encode())));
    let ((_, response), _) = select_ok(requests).await.map_err(|_| unreachable())?;
    Ok(ProbeResponse::decode(&response))
}

/// Returns whether this peer's own metadata, or that of one other member, records its removal.
/// Successive values of `round` select each member in turn.
///
/// # Errors
/// Fails if the metadata cannot be read, or that member does not respond.
pub async fn was_removed<E: Env>(meta: &Meta<E>, round: usize) -> Result<bool, Fault> {
    let own = meta.raft_id().0;
    let read = move |state: &dyn Source| Ok((query::is_removed(state, own)?, all_members(state)?));
    let (is_removed, mut others) = meta.read(Freshness::Local, read).await?;
    others.retain(|member| member.raft_id != own);
    if is_removed || others.is_empty() {
        return Ok(is_removed);
    }
    let member = &others[round % others.len()];
    let addresses = for_ticket(&[(member.peer, &member.addresses)]);
    let request = send_probe(meta.env().net(), addresses, Probe::Member(own));
    Ok(meta.env().in_time(PROBE_TIMEOUT, request).await?.is_some_and(|it| it.is_removed))
}

/// Responds from the local metadata, so that it works without a quorum.
pub(super) async fn serve_probe<E: Env>(
    meta: &Meta<E>,
    probe: Probe,
) -> Result<ProbeResponse, Fault> {
    let read = move |state: &dyn Source| {
        let (is_current, is_removed) = match probe {
            Probe::Member(id) => {
                (query::member(state, id)?.is_some(), query::is_removed(state, id)?)
            }
            Probe::Ticket(hash) => (query::ticket(state, &hash)?.is_some(), false),
        };
        if !is_current && !is_removed {
            return Ok(None);
        }
        let mut has_encryption = false;
        for member in all_members(state)? {
            has_encryption |= query::encrypts(state, member.raft_id)?;
        }
        Ok(Some((is_removed, has_encryption)))
    };
    let Some((is_removed, has_encryption)) = meta.read(Freshness::Local, read).await? else {
        return Err(Fault::new(Kind::Denied, "the member or ticket is unknown"));
    };
    Ok(ProbeResponse {
        has_quorum: meta.check_quorum_contact().is_ok(),
        is_removed,
        has_encryption: has_encryption || meta.env().is_encrypted(),
    })
}
