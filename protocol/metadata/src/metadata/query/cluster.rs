//! Queries for cluster settings, members, tickets, topologies and the due list.

use protocol_base::limits::TOPOLOGIES_KEPT;
use protocol_base::topology::{Epoch, Topology};
use protocol_base::{PeerId, WallTime};

use super::page;
use crate::metadata::accounts::maker::{self, Issued};
use crate::metadata::keys;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::{Catalog, DueEntry, Member, Settings, Ticket, TicketState, Totals};

/// Returns the cluster's settings, or `None` before it is created. Cost: one read.
pub fn settings(source: &dyn Source) -> Result<Option<Settings>, SourceError> {
    Ok(table::get(source, keys::SETTINGS)?)
}

/// Returns the catalog's signing key, or `None` if the cluster has none. Cost: one read.
pub fn catalog_key(source: &dyn Source) -> Result<Option<[u8; 32]>, SourceError> {
    Ok(table::get(source, keys::CATALOG_KEY)?)
}

/// Returns the catalog's version and size. Cost: one read.
pub fn catalog(source: &dyn Source) -> Result<Catalog, SourceError> {
    Ok(table::get(source, keys::CATALOG)?.unwrap_or_default())
}

/// Returns the counts of resources that have a limit. Cost: one read.
pub fn totals(source: &dyn Source) -> Result<Totals, SourceError> {
    Ok(table::get(source, keys::TOTALS)?.unwrap_or_default())
}

/// Returns a member by its Raft id. Cost: one read.
pub fn member(source: &dyn Source, raft_id: u64) -> Result<Option<Member>, SourceError> {
    Ok(table::get(source, &keys::member(raft_id))?)
}

/// Returns whether a Raft id was removed, and so can never rejoin. Cost: one read.
pub fn is_removed(source: &dyn Source, raft_id: u64) -> Result<bool, SourceError> {
    Ok(source.get(&keys::removed(raft_id))?.is_some())
}

/// Returns a member by its peer id. Cost: two reads.
pub fn member_of(source: &dyn Source, peer: PeerId) -> Result<Option<Member>, SourceError> {
    let raft_id: Option<u64> = table::get(source, &keys::member_peer(peer))?;
    raft_id.map_or(Ok(None), |raft_id| member(source, raft_id))
}

/// Returns a page of members, sorted by Raft id.
pub fn members(
    source: &dyn Source,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<Member>, SourceError> {
    let from = after.map(|after| keys::next(keys::member(after)));
    Ok(table::values(source, &[keys::table::MEMBER], from.as_deref(), page(limit))?)
}

/// Returns a ticket by the SHA-256 of its secret. An open one counts as revoked while its maker is
/// not active. Cost: at most six reads.
pub fn ticket(source: &dyn Source, hash: &[u8; 32]) -> Result<Option<Ticket>, SourceError> {
    let Some(mut ticket) = table::get::<Ticket>(source, &keys::ticket(hash))? else {
        return Ok(None);
    };
    if ticket.state == TicketState::Open && !maker::is_active(source, Issued::Id(ticket.id))? {
        ticket.state = TicketState::Revoked;
    }
    Ok(Some(ticket))
}

/// Returns a page of tickets, oldest first. Used, revoked and expired ones stay listed for a day.
pub fn tickets(
    source: &dyn Source,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<Ticket>, SourceError> {
    let from = after.map(|after| keys::next(keys::ticket_id(after)));
    let rows = table::rows(source, &[keys::table::TICKET_ID], from.as_deref(), page(limit))?;
    let mut tickets = Vec::with_capacity(rows.len());
    for (key, value) in rows {
        let hash = table::value(&key, &value)?;
        tickets.push(ticket(source, &hash)?.ok_or_else(|| table::missing(&keys::ticket(&hash)))?);
    }
    Ok(tickets)
}

/// Returns the current topology, or `None` before the cluster is created. Cost: three reads.
pub fn topology(source: &dyn Source) -> Result<Option<Topology>, SourceError> {
    let epoch: Option<Epoch> = table::get(source, keys::EPOCH)?;
    let Some(epoch) = epoch else { return Ok(None) };
    let stored: Option<Topology> = table::get(source, &keys::topology(epoch))?;
    stored.map(|topology| with_marks(source, topology)).transpose()
}

fn with_marks(source: &dyn Source, topology: Topology) -> Result<Topology, SourceError> {
    let marked = table::get(source, &keys::part_time_peers(topology.epoch()))?;
    Ok(topology.with_part_time(&marked.unwrap_or_default()))
}

/// Returns the current topology and the earlier ones that are kept, newest first.
pub fn topologies(source: &dyn Source) -> Result<Vec<Topology>, SourceError> {
    let limit = TOPOLOGIES_KEPT + 1;
    let kept: Vec<Topology> = table::values(source, &[keys::table::TOPOLOGY], None, limit)?;
    kept.into_iter().rev().map(|topology| with_marks(source, topology)).collect()
}

/// Returns the entries that are due by the cluster time `now`, earliest first.
pub fn due(source: &dyn Source, now: WallTime, limit: usize) -> Result<Vec<DueEntry>, SourceError> {
    let until = keys::due_until(now);
    let rows = source.scan(&[keys::table::DUE], Some(&until), page(limit))?;
    rows.iter().map(|(key, value)| Ok(table::value(key, value)?)).collect()
}
