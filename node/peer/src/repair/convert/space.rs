//! Keeps conversions from taking the space that uploads need.
//!
//! A version is stored in both its old and its new form (storage class) until its conversion ends. The leader
//! therefore asks the holders for their free space, and reserves what the whole new form needs before it
//! writes any of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use node_runtime::env::Env;
use node_services::calls::{GetConversionSpace, SpaceReport};
use node_services::store::Store;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId};

use crate::repair::RepairContext;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Conversions leave this fraction of a peer's space free. On a fuller peer they leave half of what
/// is free, because converting small versions is how such a peer gains space.
const HEADROOM_DIVISOR: u64 = 20;

/// The bytes that a conversion has yet to store on each peer.
pub(super) type Demand = BTreeMap<PeerId, u64>;

fn room_bytes(used_bytes: u64, free_bytes: u64) -> u64 {
    free_bytes - (used_bytes.saturating_add(free_bytes) / HEADROOM_DIVISOR).min(free_bytes / 2)
}

/// The space that this peer's conversions have reserved or wait for. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConversionSpace(Arc<Mutex<SpaceLedger>>);

#[derive(Debug, Default)]
struct SpaceLedger {
    reserved: Demand,
    waiting_for: Option<String>,
}

impl ConversionSpace {
    fn ledger(&self) -> MutexGuard<'_, SpaceLedger> {
        self.0.lock()
    }

    /// Sets the shortage to report, in words that complete "waiting for".
    pub(super) fn set_waiting_for(&self, shortage: Option<String>) {
        self.ledger().waiting_for = shortage;
    }

    /// Serves [`GetConversionSpace`].
    pub(crate) async fn report<E: Env>(&self, store: &Store<E>) -> SpaceReport {
        let free_bytes = store.disk_report().await.free_bytes;
        SpaceReport {
            room_bytes: free_bytes.map(|free| room_bytes(store.usage().used_bytes, free)),
            waiting_for: self.ledger().waiting_for.clone(),
        }
    }
}

async fn report_of<E: Env>(context: &RepairContext<E>, peer: PeerId) -> Result<SpaceReport, Fault> {
    let view = context.peers.view();
    if peer == view.own() {
        return Ok(context.conversion_space.report(&context.store).await);
    }
    context.rpc.call(peer, Class::Control, GetConversionSpace, TIMEOUT).await
}

/// Asks the leader which space a conversion lacks, in words that complete "waiting for".
pub(crate) async fn conversion_shortage<E: Env>(context: &RepairContext<E>) -> Option<String> {
    let (_, leader) = context.meta.status().leader?;
    report_of(context, leader?).await.ok()?.waiting_for
}

/// The space that one conversion has reserved. Dropping it returns what is left.
pub(super) struct Reservation<'a, E: Env> {
    context: &'a RepairContext<E>,
    left: Demand,
}

impl<'a, E: Env> Reservation<'a, E> {
    /// # Errors
    /// [`Kind::Full`] if the demand does not fit beside the other conversions.
    pub(super) async fn new(context: &'a RepairContext<E>, demand: Demand) -> Result<Self, Fault> {
        // What another conversion stores during the requests may be missing from the responses.
        let earlier = context.conversion_space.ledger().reserved.clone();
        let mut rooms = rooms_for(context, &demand).await?;
        let mut ledger = context.conversion_space.ledger();
        for (peer, room) in &mut rooms {
            let reserved = ledger.reserved.get(peer).max(earlier.get(peer));
            *room = room.saturating_sub(reserved.copied().unwrap_or(0));
        }
        check_fit(context, &demand, &rooms)?;
        for (peer, bytes) in &demand {
            *ledger.reserved.entry(*peer).or_default() += bytes;
        }
        Ok(Self { context, left: demand })
    }

    /// # Errors
    /// [`Kind::Full`] if uploads have taken the space that the rest of the conversion needs.
    pub(super) async fn confirm(&self) -> Result<(), Fault> {
        check_fit(self.context, &self.left, &rooms_for(self.context, &self.left).await?)
    }

    /// Returns reserved bytes that a peer has now stored, or no longer needs.
    pub(super) fn release(&mut self, peer: PeerId, bytes: u64) {
        let bytes = subtract(&mut self.left, peer, bytes);
        subtract(&mut self.context.conversion_space.ledger().reserved, peer, bytes);
    }
}

impl<E: Env> Drop for Reservation<'_, E> {
    fn drop(&mut self) {
        self.left.clone().into_iter().for_each(|(peer, bytes)| self.release(peer, bytes));
    }
}

/// Lowers a peer's demand by up to `bytes`, and returns by how much.
fn subtract(demand: &mut Demand, peer: PeerId, bytes: u64) -> u64 {
    let before = demand.remove(&peer).unwrap_or(0);
    if before > bytes {
        demand.insert(peer, before - bytes);
    }
    before.min(bytes)
}

async fn rooms_for<E: Env>(context: &RepairContext<E>, demand: &Demand) -> Result<Demand, Fault> {
    let peers = Vec::from_iter(demand.keys().copied());
    let reports = try_join_all(peers.clone().into_iter().map(|it| report_of(context, it))).await?;
    let rooms = reports.into_iter().map(|report| report.room_bytes.unwrap_or(u64::MAX));
    Ok(peers.into_iter().zip(rooms).collect())
}

fn check_fit<E: Env>(
    context: &RepairContext<E>,
    demand: &Demand,
    rooms: &Demand,
) -> Result<(), Fault> {
    let shortfalls = demand.iter().map(|(peer, bytes)| (bytes.saturating_sub(rooms[peer]), *peer));
    let Some((1.., peer)) = shortfalls.max() else { return Ok(()) };
    let view = context.peers.view();
    let name = view.peers().get(&peer).map_or_else(|| peer.to_string(), |it| it.name.to_string());
    let detail = format!(
        "a version needs {} MiB on peer {name}, which can spare {} MiB and still take uploads",
        demand[&peer].div_ceil(1 << 20),
        rooms[&peer] >> 20
    );
    Err(Fault::new(Kind::Full, detail))
}

#[cfg(test)]
mod tests {
    #[test]
    fn conversions_leave_room_for_uploads() {
        let rooms = [0, 820, 960, 1000].map(|used| super::room_bytes(used, 1000 - used));
        assert_eq!(rooms, [950, 130, 20, 0]);
    }
}
